//! The free memory, storage or connections of servers that have other users, and what a run did to it. Also
//! what the run has lost hold of there.

use serde::{Deserialize, Serialize};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;

/// The detail of the result `headroom` that lists the damage.
pub(crate) const DAMAGE: &str = "damage";

/// A fact about the room on a server. Sizes are in bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum RoomEvent {
    /// The first reading, or one with a new limit. A limit of zero means none.
    Measured { server: String, used: u64, limit: u64 },
    /// The server does not show its use or its limit.
    Unreadable { server: String },
    /// The load became slower than `--rate`, to fit on this server.
    Slowed { server: String },
    /// The load or the whole run ended early. `missing_operations` is what it lacked of `--min-operations`.
    Stopped { server: String, free: u64, missing_operations: u64 },
    /// The same as `Stopped`, for a server with only `free` connections left.
    Crowded { server: String, free: u64, missing_operations: u64 },
    /// Redis evicted keys since the last such event. A cache also does so in normal use.
    Evicted { server: String, keys: u64, is_cache: bool },
    /// etcd has a NOSPACE alarm.
    Alarm { server: String },
    /// Another process has removed the run's keys. Without its notice, the run was only out of contact for long enough.
    KeysRemoved { has_notice: bool },
    /// At the end, a server outside the selected containers was primary.
    PrimaryOutside,
    /// What all clients added to etcd between the start of the run and the end of its cleanup.
    Revisions { count: u64, bytes: u64 },
}

impl Payload for RoomEvent {
    const NAME: &'static str = "room";
}

impl RoomEvent {
    /// Reads the events, each with its time.
    pub(crate) fn all(log: &NemesisLog) -> impl Iterator<Item = (u64, Self)> {
        log.marks_of::<Self>().filter_map(|mark| {
            Some((mark.time, serde_json::to_value(&mark.value).and_then(serde_json::from_value).ok()?))
        })
    }
}
