//! The path from workload clients to existing servers.

pub(crate) use crate::clients::transport::connect;

/// How a server announces the addresses of other servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Announcements {
    /// In the replies of Redis Cluster and Sentinel.
    Redis,
    /// Not at all, or in a form that cannot be rewritten.
    Opaque,
}

/// Makes a future that will run in another task connect as the current client.
pub(crate) fn inherit<F: Future>(future: F) -> impl Future<Output = F::Output> {
    future
}

/// Makes a future connect directly, also within a client.
pub(crate) fn bypass<F: Future>(future: F) -> impl Future<Output = F::Output> {
    future
}

/// Returns the address at which the current client's program reaches the server at `address`.
pub(crate) async fn expose(address: &str, _announcements: Announcements) -> Result<String, String> {
    Ok(address.to_owned())
}
