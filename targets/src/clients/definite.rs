//! Whose error means that nothing happened: declared here for every client, and nowhere else.
//!
//! An error that nobody has classified may have happened after all, and says so in its text.

#[doc(hidden)]
pub use crate::compat::definite::*;

/// What an error says of the request that met it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// It did not happen and never will, and no other node would do it either.
    Refused,
    /// It did not happen and never will; another node may be able to do it.
    NotHere,
    /// It may have happened, or may yet.
    Doubtful,
}

use ErrorClass::{Doubtful, NotHere, Refused};

/// Why a request was not answered as it should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct ClientError {
    /// What that says of the request.
    pub meaning: ErrorClass,
    /// In words.
    pub reason: String,
}

impl ClientError {
    /// It never left us: there is no connection.
    pub fn unsent(reason: impl ToString) -> Self {
        ClientError { meaning: NotHere, reason: reason.to_string() }
    }

    /// It was sent, and no whole answer came.
    pub fn unanswered(reason: impl ToString) -> Self {
        ClientError { meaning: Doubtful, reason: reason.to_string() }
    }

    /// The server looked at it and did not do it.
    pub fn refused(reason: impl ToString) -> Self {
        ClientError { meaning: Refused, reason: reason.to_string() }
    }

    /// A compare-and-set found another value than it was to find.
    pub fn cas_mismatch() -> Self {
        Self::refused("the register has another value")
    }

    /// An error reply of Redis: its code and its text, as they came.
    pub fn redis(text: &str) -> Self {
        Self::classify(REDIS, text, text.to_owned())
    }

    /// An error of etcd, by its message.
    pub fn etcd(message: &str) -> Self {
        Self::classify(ETCD, message, message.to_owned())
    }

    /// An error of PostgreSQL, by its SQLSTATE.
    pub fn postgres(state: &str, message: &str) -> Self {
        Self::classify(POSTGRES, state, format!("{message} (SQLSTATE {state})"))
    }

    fn classify(table: ErrorTable, error: &str, reason: String) -> Self {
        match table.iter().find(|(prefix, _)| error.starts_with(prefix)) {
            Some((_, meaning)) => ClientError { meaning: *meaning, reason },
            None => ClientError { meaning: Doubtful, reason: format!("unclassified: {reason}") },
        }
    }
}

/// How an error begins, and what it means. The first that fits counts.
type ErrorTable = &'static [(&'static str, ErrorClass)];

/// Redis refuses these before it executes a command (`processCommand` in its `server.c`). In a script they
/// come from the command that was refused, and what the script had written before stays: they count for
/// scripts whose only write is the last thing that can fail.
const REDIS: ErrorTable = &[
    ("READONLY", NotHere),
    ("MOVED", NotHere),
    ("ASK", NotHere),
    ("TRYAGAIN", NotHere),
    ("CLUSTERDOWN", NotHere),
    ("MASTERDOWN", NotHere),
    ("LOADING", NotHere),
    ("BUSY", NotHere),
    ("NOREPLICAS", NotHere),
    ("MISCONF", NotHere),
    ("ERR max number of clients", NotHere),
    ("OOM", Refused),
    ("NOAUTH", Refused),
    ("WRONGPASS", Refused),
    ("NOPERM", Refused),
    ("WRONGTYPE", Refused),
    ("ERR unknown command", Refused),
    ("ERR wrong number of arguments", Refused),
    ("ERR invalid password", Refused),
    ("ERR AUTH", Refused),
    ("EXECABORT", Refused),
    ("CROSSSLOT", Refused),
];

/// The messages of etcd's `rpctypes`. Its codes do not tell: `Unavailable` is both a cluster that
/// never took the request and one that timed out with it.
const ETCD: ErrorTable = &[
    ("etcdserver: no leader", NotHere),
    ("etcdserver: not leader", NotHere),
    ("etcdserver: too many requests", NotHere),
    ("etcdserver: rpc not supported for learner", NotHere),
    ("raft proposal dropped", NotHere),
    // Said before it is proposed, and also after it was applied (`quotaApplierV3`).
    ("etcdserver: mvcc: database space exceeded", Doubtful),
    ("etcdserver: request is too large", Refused),
    ("etcdserver: key is not provided", Refused),
    ("etcdserver: permission denied", Refused),
    ("etcdserver: user name is empty", Refused),
    ("etcdserver: invalid auth token", Refused),
    ("etcdserver: authentication failed", Refused),
    ("etcdserver: requested lease not found", Refused),
    ("etcdserver: unhealthy cluster", Refused),
    ("etcdserver: re-configuration failed due to not enough started members", Refused),
    ("etcdserver: too many learner members", Refused),
    ("etcdserver: can only promote a learner member", Refused),
    ("etcdserver: request timed out", Doubtful),
    ("etcdserver: leader changed", Doubtful),
    ("etcdserver: server stopped", Doubtful),
    ("context ", Doubtful),
];

/// Appendix A of PostgreSQL's manual. Each of our statements is a transaction of its own, and an error
/// within it takes it back. In doubt is what can also come with the commit or after it, from PostgreSQL or
/// from others that speak its protocol and try again by themselves: a lack of room or memory, a time limit,
/// a duplicate that may be their own first attempt, and all that ends the connection.
const POSTGRES: ErrorTable = &[
    ("08", Doubtful),
    ("22", Refused),
    ("23", Doubtful),
    ("25006", NotHere),
    ("25P02", Refused),
    ("25", Doubtful),
    ("28", Refused),
    ("3D", Refused),
    ("40003", Doubtful),
    ("40", Refused),
    ("42", Refused),
    ("53300", NotHere),
    ("53", Doubtful),
    ("54", Refused),
    ("55P03", Refused),
    ("55", Doubtful),
    ("57014", Doubtful),
    ("57P01", Doubtful),
    ("57P02", Doubtful),
    ("57P03", NotHere),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_classified_may_have_happened_and_says_so() {
        for error in [
            ClientError::redis("ERR no idea"),
            ClientError::etcd("etcdserver: no idea"),
            ClientError::postgres("XX000", "no idea"),
        ] {
            assert_eq!(error.meaning, Doubtful);
            assert!(error.reason.starts_with("unclassified: ") && error.reason.contains("no idea"));
        }
    }

    #[test]
    fn etcd_may_have_applied_what_it_had_no_room_for() {
        let error = ClientError::etcd("etcdserver: mvcc: database space exceeded");
        assert_eq!(error.meaning, Doubtful);
    }

    #[test]
    fn a_narrow_entry_stands_before_the_class_that_would_hide_it() {
        for table in [REDIS, ETCD, POSTGRES] {
            for (at, (narrow, _)) in table.iter().enumerate() {
                let hidden = table[..at].iter().find(|(wide, _)| narrow.starts_with(wide));
                assert_eq!(hidden, None, "{narrow}");
            }
        }
        for state in ["23505", "25P04", "53100", "53200", "57014", "57P01"] {
            assert_eq!(ClientError::postgres(state, "").meaning, Doubtful, "{state}");
        }
        assert_eq!(ClientError::postgres("25006", "").meaning, NotHere);
        assert_eq!(ClientError::postgres("40001", "").meaning, Refused);
        assert_eq!(ClientError::postgres("40003", "").meaning, Doubtful);
    }
}
