//! What a client program needs to connect to a target's servers.

use std::path::PathBuf;

use serde::Serialize;

use super::masking::url_encode;
use super::options::Kind;

/// The addresses and credentials of a system.
#[derive(Clone, Default)]
pub struct Access {
    /// The client address of each node.
    pub(crate) addresses: Vec<String>,
    /// The protocol, if it has URLs.
    pub(crate) kind: Option<Kind>,
    /// The index of the node that was primary at the start, if only that node accepts writes.
    pub(crate) primary: Option<usize>,
    /// Whether the servers are a Redis Cluster.
    pub(crate) is_sharded: bool,
    pub(crate) sentinel: Option<SentinelAccess>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) database: u32,
    pub(crate) tls: Option<TlsFiles>,
    /// The text that the name of every key must contain.
    pub(crate) prefix: String,
    /// The addresses of all roles, if the system has roles.
    pub(crate) roles: Option<serde_json::Value>,
    /// The name of the built-in protocol that the servers speak, if that is known.
    pub(crate) protocol: Option<&'static str>,
    /// The databases of that protocol.
    pub(crate) database_name: Option<DatabaseNames>,
}

#[derive(Clone)]
pub(crate) struct DatabaseNames {
    /// The database or virtual host with the data.
    pub(crate) of_data: Option<String>,
    /// The database that has the user.
    pub(crate) of_user: Option<String>,
}

#[derive(Clone, Serialize)]
pub(crate) struct SentinelAccess {
    /// The name by which the sentinels know the primary.
    pub(crate) name: String,
    pub(crate) addresses: Vec<String>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
}

#[derive(Clone, Serialize)]
pub(crate) struct TlsFiles {
    pub(crate) ca: Option<PathBuf>,
    pub(crate) cert: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
}

/// How a server announces the addresses of other servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Announcements {
    /// In the replies of Redis Cluster and Sentinel.
    Redis,
    /// Not at all, or in a form that cannot be rewritten.
    Opaque,
}

impl Access {
    /// Returns whether the proxy can read the addresses that these servers announce.
    pub fn announcements(&self) -> Announcements {
        if self.kind == Some(Kind::Redis) && self.tls.is_none() {
            Announcements::Redis
        } else {
            Announcements::Opaque
        }
    }

    /// Returns the URL of a server, in the form that its client libraries accept.
    pub(crate) fn url(&self, address: &str) -> Option<String> {
        let secure = if self.tls.is_some() { "s" } else { "" };
        let user = url_encode(self.user.as_deref().unwrap_or_default());
        let database = self.database;
        let login = self.password.as_deref().map(|password| format!("{user}:{}@", url_encode(password)));
        let login = login.unwrap_or_default();
        Some(match (self.kind?, address.strip_prefix("unix:")) {
            (Kind::Redis, None) => format!("redis{secure}://{login}{address}/{database}"),
            (Kind::Redis, Some(path)) => format!("unix://{login}{path}?db={database}"),
            (Kind::Etcd, None) => format!("http{secure}://{address}"),
            (Kind::Etcd, Some(path)) => format!("unix{secure}://{path}"),
        })
    }

    /// Describes servers that need no login, given the `host:port` of each node.
    pub fn new(addresses: impl IntoIterator<Item = String>) -> Self {
        Access { addresses: addresses.into_iter().collect(), ..Access::default() }
    }
}
