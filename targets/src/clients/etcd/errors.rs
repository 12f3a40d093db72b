//! Recognizes the etcd errors that the client acts on. `definite` says which errors are definite.

use crate::clients::error::ClientError;

pub(super) const PERMISSION_DENIED: &str = "etcdserver: permission denied";
pub(super) const WRONG_PASSWORD: &str = "etcdserver: authentication failed";
pub(super) const AUTH_DISABLED: &str = "etcdserver: authentication is not enabled";
pub(super) const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
pub(super) const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
pub(super) const LEASE_NOT_FOUND: &str = "etcdserver: requested lease not found";
pub(super) const LEADER_CHANGED: &str = "etcdserver: leader changed";
pub(super) const NOT_ELECTED: &str = "election: no leader";
const NO_USER: &str = "etcdserver: user name is empty";
const NAME_A_USER: &str = "give --opt user and --opt password, or a client certificate that names a user";
const USER_WITHOUT_PASSWORD: &str = "auth: authentication failed";

pub(super) const NO_GRPC: &str = "the server does not offer etcd's gRPC interface; check the address, or \
    use --opt interface=json behind an HTTP/1 proxy";
pub(super) const NO_GATEWAY: &str = "the server has no JSON gateway at /v3: it is disabled, or the server \
    is not etcd 3.4 or later; use --opt interface=grpc";
pub(super) const COMMON_NAME: &str =
    "etcd's JSON gateway rejects client certificates with a common name; use --opt interface=grpc";

/// Classifies an error message of the server.
pub(super) fn from_server(message: &str) -> ClientError {
    // Watches and the lock service pass on the errors of inner calls in this form.
    let inner = message.strip_prefix("rpc error: code = ").and_then(|rest| rest.split_once(" desc = "));
    let message = match inner.map_or(message, |(_, inner)| inner) {
        // The maintenance service of etcd 3.4 returns the internal form of these errors.
        "auth: permission denied" => PERMISSION_DENIED,
        "auth: user name is empty" => NO_USER,
        message => message,
    };
    let mut error = ClientError::etcd(&shorten(message));
    if is(&error, NO_USER) {
        error.reason += &format!("; {NAME_A_USER}");
    }
    error
}

pub(super) fn unexpected(response: &str) -> ClientError {
    ClientError::unanswered(format!("unexpected response from etcd: {:?}", shorten(response)))
}

fn shorten(text: &str) -> String {
    text.chars().take(200).collect()
}

pub(super) fn is(error: &ClientError, message: &str) -> bool {
    error.reason.starts_with(message)
}

/// Returns whether the request was not executed and a new token may help. etcd's own client logs in
/// again after the same errors (`shouldRefreshToken`).
pub(super) fn needs_new_token(error: &ClientError) -> bool {
    let messages = [
        NO_USER,
        "etcdserver: invalid auth token",
        "etcdserver: revision of auth store is old",
        "auth: invalid auth token",
        "auth: revision in header is old",
    ];
    messages.iter().any(|message| is(error, message))
}

/// Returns the cause and the remedy, if the server wants a login and got none.
pub(crate) fn missing_login(error: &ClientError) -> Option<(&'static str, &'static str)> {
    is(error, NO_USER).then_some((NO_USER, NAME_A_USER))
}

/// Returns whether the address, the credentials or the options are wrong, so that no retry can succeed.
pub(crate) fn is_denied(error: &ClientError) -> bool {
    [PERMISSION_DENIED, WRONG_PASSWORD, USER_WITHOUT_PASSWORD, NO_USER, NO_GRPC, NO_GATEWAY, COMMON_NAME]
        .iter()
        .any(|message| is(error, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};

    #[test]
    fn only_errors_that_precede_execution_are_definite() {
        for (message, class) in [
            (COMPACTED, Refused),
            (LEASE_NOT_FOUND, Refused),
            ("etcdserver: too many operations in txn request", Refused),
            ("etcdserver: duplicate key given in txn request", Refused),
            ("rpc error: code = Unauthenticated desc = etcdserver: invalid auth token", Refused),
            ("etcdserver: no leader", NotHere),
            ("etcdserver: too many requests", NotHere),
            (NO_SPACE, Doubtful),
            ("etcdserver: leader changed", Doubtful),
            ("etcdserver: request canceled", Doubtful),
            ("etcdserver: request timed out, possibly due to connection lost", Doubtful),
        ] {
            let error = from_server(message);
            assert_eq!(error.meaning, class, "{message}");
            assert!(message.ends_with(&error.reason), "{error}");
        }
    }
}
