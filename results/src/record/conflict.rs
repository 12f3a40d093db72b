//! The conflict between clients that a guarantee is about.

use serde::{Deserialize, Serialize};

use crate::record::nemesis::events::Payload;

/// A kind of conflict. A system that never meets it passes whether or not it handles it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Conflict {
    /// A client asks for a lock that others hold.
    Lock,
    /// Two participants name the leader of one term.
    Election,
    /// A transaction changes what a concurrent one reads.
    Transactions,
    /// Two clients ask for an id at once.
    Ids,
    /// A `cas` overlaps another change of its key.
    CompareAndSet,
    /// Two clients increment a counter at once.
    Increments,
    /// Two clients dequeue at once.
    Dequeues,
    /// Two clients append to a log at once.
    Sends,
}

impl Conflict {
    /// Returns whether the guarantee says next to nothing without it. The other workloads also test that one client's
    /// changes are kept.
    pub fn is_essential(self) -> bool {
        matches!(self, Conflict::Lock | Conflict::Election | Conflict::Transactions | Conflict::Ids)
    }

    /// Says that it did not happen, and what is therefore untested.
    pub(crate) fn absence(self) -> String {
        let (missing, guarantee) = match self {
            Conflict::Lock => ("No client asked for a lock while another held it", "mutual exclusion"),
            Conflict::Election => {
                ("No two participants named the leader of the same term", "their agreement")
            }
            Conflict::Transactions => ("No two transactions on the same data overlapped", "isolation"),
            Conflict::Ids => ("No two requests for an id overlapped", "uniqueness under concurrency"),
            Conflict::CompareAndSet => ("No `cas` overlapped another change of its key", "its atomicity"),
            Conflict::Increments => ("No two increments of a counter overlapped", "their atomicity"),
            Conflict::Dequeues => ("No two dequeues competed for an element", "their atomicity"),
            Conflict::Sends => ("No two sends to a log overlapped", "their atomicity"),
        };
        format!("{missing}, so {guarantee} was not tested")
    }
}

/// The load ended without a conflict that the run needs. Imported histories and the runs of versions before 0.8 never
/// have this event, so they keep their verdicts.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct NoConflictEvent {
    /// The conflict that did not happen.
    pub conflict: Conflict,
}

impl Payload for NoConflictEvent {
    const NAME: &'static str = "no-conflict";
}
