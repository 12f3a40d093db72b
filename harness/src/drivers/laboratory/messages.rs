//! What an API node and the database say to each other.

use serde::{Deserialize, Serialize};
use serving::simple::Response;

#[derive(Serialize, Deserialize)]
pub(super) struct Ask {
    pub(super) ticket: u64,
    pub(super) is_change: bool,
    /// The client, the name and the value. A probe has none, because it must leave the data alone.
    pub(super) operation: Option<(u32, String, String)>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) ticket: u64,
    pub(super) response: Response,
}
