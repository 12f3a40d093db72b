//! How the clients of a built-in target adapt to the servers of a deployment.

use crate::clients::driver::Driver;

/// The workloads that need no fixed server, as the locks of PostgreSQL do.
const REPLICATED_WORKLOADS: [&str; 9] =
    ["set", "register", "counter", "append", "rw-register", "bank", "write-skew", "long-fork", "convergence"];

/// What the outline of a deployment shows of its servers.
#[derive(Default)]
pub(crate) struct Shape {
    pub(crate) is_replicated: bool,
    /// Whether the only server is certainly no cluster of one.
    pub(crate) is_standalone: bool,
    /// The name for the clients' data, if the servers have other users.
    pub(crate) run_name: Option<String>,
}

/// What the first contact shows of them.
pub(crate) struct FoundServers {
    /// Their number, without proxies.
    pub(crate) count: usize,
    /// Whether one of them reports that it is in no cluster.
    pub(crate) has_standalone: bool,
}

/// The changes to the clients for one [`Shape`]. The default changes nothing.
#[derive(Default)]
pub(crate) struct ClientChanges {
    /// A variant of the client with the same fields.
    pub(crate) driver: Option<&'static Driver>,
    /// Replaces the workloads of the target.
    pub(crate) workloads: Option<&'static [&'static str]>,
    pub(crate) default_workload: Option<&'static str>,
    /// Whether clients follow the primary, and get the option `reads`.
    pub(crate) follows_primary: bool,
    /// Fields of `[client]`, with their templates.
    pub(crate) fields: &'static [(&'static str, &'static str)],
    /// Whether a read can show a write before that is safe. Its client has no acknowledgment then.
    pub(crate) shows_uncommitted: bool,
}

impl ClientChanges {
    /// Returns the changes for an SQL database whose built-in target has a single server.
    pub(crate) fn for_sql(shape: &Shape) -> Self {
        ClientChanges {
            workloads: shape.is_replicated.then_some(&REPLICATED_WORKLOADS),
            follows_primary: shape.is_replicated,
            shows_uncommitted: shape.is_replicated,
            ..ClientChanges::default()
        }
    }
}
