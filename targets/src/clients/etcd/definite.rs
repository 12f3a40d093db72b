//! Which errors of etcd prove that a request had no effect.

use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};
use crate::clients::definite::ErrorTable;
use crate::clients::error::ClientError;

/// The messages in etcd's `rpctypes`. The gRPC codes are too coarse: `Unavailable` covers both a request
/// that was never accepted and one that timed out.
const ERRORS: ErrorTable = ErrorTable::new(&[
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
]);

impl ClientError {
    /// Classifies an etcd error by its message.
    pub(crate) fn etcd(message: &str) -> Self {
        Self::classify(ERRORS, message, message.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_quota_error_is_indeterminate() {
        let error = ClientError::etcd("etcdserver: mvcc: database space exceeded");
        assert_eq!(error.meaning, Doubtful);
    }
}
