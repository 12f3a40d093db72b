//! Counts the connections of a server that has other users.

use async_trait::async_trait;

use super::error::ClientError;

/// How Redis, PostgreSQL and MySQL refuse a connection at a limit that a census can show, in lower case.
const REFUSALS: [&str; 4] =
    ["max number of clients", "too many clients", "connection slots are reserved", "too many connections"];
/// The same for PgBouncer and for the limit of a MySQL account, which none shows.
const HIDDEN_REFUSALS: [&str; 2] = ["no more connections allowed", "max_user_connections"];

/// Returns whether an error says that a server has no connection left.
pub fn is_too_many_connections(error: &str) -> bool {
    let error = error.to_lowercase();
    REFUSALS.iter().any(|refusal| error.contains(refusal))
}

/// Returns whether an error names a limit on connections that no count of them shows.
pub fn is_hidden_limit(error: &str) -> bool {
    HIDDEN_REFUSALS.iter().any(|refusal| error.contains(refusal))
}

/// The connections of all users of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connections {
    /// Those that count toward the limit, without the one that asks.
    pub used: u64,
    /// The number at which the server refuses an ordinary user.
    pub limit: u64,
    /// The product's name for the limit.
    pub setting: &'static str,
}

impl Connections {
    /// `open` includes the connection that asks.
    pub(super) fn of(open: u64, limit: u64, setting: &'static str) -> Self {
        Connections { used: open.saturating_sub(1), limit, setting }
    }

    /// Returns how many more the server accepts once the connection that asks is closed.
    pub fn free(&self) -> u64 {
        self.limit.saturating_sub(self.used)
    }
}

/// A connection that is kept for counting, because a full server accepts no new one.
#[async_trait]
pub trait Census: Send {
    /// Returns `None` if the server does not show its use or its limit to this login.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    async fn count(&mut self) -> Result<Option<Connections>, ClientError>;
}
