//! Classifies client errors as definite (the request had no effect) or indeterminate.
//!
//! An error that no table lists is indeterminate, and its message starts with `unclassified:`.

use ErrorClass::{Doubtful, NotHere, Refused};

pub use crate::compat::client_error::ClientError;
#[doc(hidden)]
pub use crate::compat::definite::*;

/// What an error implies about the outcome of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The request had no effect and never will. Any other node would reject it too.
    Refused,
    /// The request had no effect and never will. Another node may be able to serve it.
    NotHere,
    /// The outcome is unknown: the request may have taken effect, or may do so later.
    Doubtful,
}

/// Returns the error of a command inside a script, which Redis 6 wraps in a generic error.
pub(super) fn script_error(text: &str) -> Option<&str> {
    let (_, located) = text.strip_prefix("ERR Error running script")?.rsplit_once("@user_script:")?;
    Some(located.split_once(": ")?.1.trim_start_matches('-').trim_end())
}

/// Maps error prefixes to classes. The first match wins.
pub(super) type ErrorTable = &'static [(&'static str, ErrorClass)];

/// Redis returns these errors before it executes a command (`processCommand` in `server.c`). Inside a
/// script they come from the rejected command, and the script's earlier writes remain. The table is
/// therefore correct only for scripts with a single write after which nothing can fail.
pub(super) const REDIS: ErrorTable = &[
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
    ("NOGROUP", Refused),
    ("DENIED", NotHere),
    ("ERR value is not an integer", Refused),
    ("ERR increment or decrement would overflow", Refused),
    // A forbidden command inside a script, in Redis 6, 7.0 and later.
    ("The user executing the script can't", Refused),
    ("ERR The user executing the script can't", Refused),
    ("ERR ACL failure in script", Refused),
];

/// The messages in etcd's `rpctypes`. The gRPC codes are too coarse: `Unavailable` covers both a request
/// that was never accepted and one that timed out.
pub(super) const ETCD: ErrorTable = &[
    ("etcdserver: no leader", NotHere),
    ("etcdserver: not leader", NotHere),
    ("etcdserver: too many requests", NotHere),
    ("etcdserver: rpc not supported for learner", NotHere),
    ("etcdserver: not capable", NotHere),
    ("raft proposal dropped", NotHere),
    // etcd can return this before proposing a request or after applying it (`quotaApplierV3`).
    ("etcdserver: mvcc: database space exceeded", Doubtful),
    ("etcdserver: request is too large", Refused),
    ("etcdserver: key is not provided", Refused),
    ("etcdserver: permission denied", Refused),
    ("etcdserver: user name is empty", Refused),
    ("etcdserver: invalid auth token", Refused),
    ("etcdserver: authentication failed", Refused),
    ("etcdserver: authentication is not enabled", Refused),
    ("etcdserver: revision of auth store is old", Refused),
    ("auth: invalid auth token", Refused),
    ("auth: revision in header is old", Refused),
    ("auth: authentication failed", Refused),
    ("etcdserver: too many operations in txn request", Refused),
    ("etcdserver: duplicate key given", Refused),
    ("etcdserver: mvcc: required revision", Refused),
    ("etcdserver: bad leader transferee", Refused),
    ("etcdserver: member not found", Refused),
    ("election: no leader", Refused),
    ("mutex: session is expired", Refused),
    ("etcdserver: requested lease not found", Refused),
    ("etcdserver: unhealthy cluster", Refused),
    ("etcdserver: re-configuration failed due to not enough started members", Refused),
    ("etcdserver: too many learner members", Refused),
    ("etcdserver: can only promote a learner member", Refused),
    ("etcdserver: request timed out", Doubtful),
    ("etcdserver: leader changed", Doubtful),
    ("etcdserver: server stopped", Doubtful),
    ("etcdserver: request canceled", Doubtful),
    ("etcdserver: context deadline exceeded", Doubtful),
    ("etcdserver: corrupt cluster", Doubtful),
    ("context ", Doubtful),
];

/// SQLSTATE codes from Appendix A of the PostgreSQL manual.
///
/// An error during a statement rolls its transaction back. An error
/// is indeterminate if it can also occur during or after the commit, in PostgreSQL or in a compatible
/// server that retries internally. That covers lack of disk space or memory, timeouts, duplicate keys
/// (the server's first attempt may have inserted the row) and lost connections.
pub(super) const POSTGRES: ErrorTable = &[
    ("08", Doubtful),
    // A standby refuses serializable transactions.
    ("0A000", NotHere),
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

/// The error numbers of MySQL and MariaDB.
pub(super) const MYSQL: ErrorTable = &[
    // A conflict with another transaction: a changed row, a lock timeout, a deadlock or a lost certification.
    ("1020:", Refused),
    ("1205:", Refused),
    ("1213:", Refused),
    // Group Replication also rolls back a transaction that it has already sent to the other members.
    ("3101:", Doubtful),
    // Too many connections, a Galera member without a quorum, and a read-only server.
    ("1040:", NotHere),
    ("1047:", NotHere),
    ("1290:", NotHere),
    ("1836:", NotHere),
    // Missing permissions, a missing database and a missing table.
    ("1044:", Refused),
    ("1142:", Refused),
    ("1049:", Refused),
    ("1146:", Refused),
    // A shutdown, an error during the commit, and an interrupted statement or connection.
    ("1053:", Doubtful),
    ("1180:", Doubtful),
    ("1317:", Doubtful),
    ("1927:", Doubtful),
];

/// MongoDB's error codes, outside `writeConcernError`.
pub(super) const MONGODB: ErrorTable = &[
    // The member is not the primary, or is not ready.
    ("10107:", NotHere),
    ("13435:", NotHere),
    ("13436:", NotHere),
    ("94:", NotHere),
    ("134:", NotHere),
    // The transaction or the write was aborted: a lock timeout, a write conflict, an unavailable snapshot, an
    // unknown transaction, and two inserts of one key.
    ("24:", Refused),
    ("112:", Refused),
    ("246:", Refused),
    ("251:", Refused),
    ("11000:", Refused),
    // No permission.
    ("13:", Refused),
    // A timeout, a shutdown or a change of the primary during the operation.
    ("50:", Doubtful),
    ("64:", Doubtful),
    ("91:", Doubtful),
    ("189:", Doubtful),
    ("262:", Doubtful),
    ("11600:", Doubtful),
    ("11602:", Doubtful),
];

/// The values of `err_code` in JetStream's answers.
pub(super) const NATS: ErrorTable = &[
    // The last sequence number is not the expected one.
    ("10071:", Refused),
    ("10164:", Refused),
    // This server does not know the stream.
    ("10059:", NotHere),
    // JetStream is temporarily unavailable.
    ("10008:", Doubtful),
];

/// The reply codes with which an AMQP server closes a channel or a connection.
pub(super) const AMQP: ErrorTable = &[
    ("403:", Refused),
    // The queue's node is down, the server shuts down, or a request to the queue failed.
    ("404:", Doubtful),
    ("320:", Doubtful),
    ("541:", Doubtful),
];

/// The bodies of Consul's error responses.
pub(super) const CONSUL: ErrorTable = &[
    ("No cluster leader", NotHere),
    ("node is not the leader", NotHere),
    // The server could not connect to the leader, so it forwarded nothing.
    ("rpc error getting client", NotHere),
    ("Permission denied", Refused),
    ("leadership lost", Doubtful),
    ("timed out", Doubtful),
    ("EOF", Doubtful),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::error::ClientError;

    #[test]
    fn unclassified_error_is_indeterminate() {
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
    fn etcd_quota_error_is_indeterminate() {
        let error = ClientError::etcd("etcdserver: mvcc: database space exceeded");
        assert_eq!(error.meaning, Doubtful);
    }

    #[test]
    fn no_table_entry_is_hidden_by_an_earlier_prefix() {
        for table in [REDIS, ETCD, POSTGRES, MYSQL, MONGODB, NATS, AMQP, CONSUL] {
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
