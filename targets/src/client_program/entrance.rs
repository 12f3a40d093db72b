//! The address at which one of the user's own tests reaches a node.

use serde::Serialize;
use thiserror::Error;

use crate::adapter::Adapter;
use crate::io::{proxy, route, transport};
use crate::types::given_server::GivenServer;
use crate::types::{Access, Announcements, NodeAddress, SentinelAccess, TargetOptions};

/// A listener of the proxy that leads to one port of a node.
#[derive(Serialize)]
pub struct Entrance {
    node: String,
    address: String,
    host: String,
    port: u16,
    url: String,
    sentinel: Option<SentinelAccess>,
    #[serde(skip)]
    behind: String,
}

/// Why a node has no address.
#[derive(Debug, Error)]
pub enum EntranceError {
    /// Neither the target nor the test has named one.
    #[error("the port of {0} is not known; name it, as in `{0}:8000`")]
    NoPort(String),
    /// A running server has only the port that was given.
    #[error("{0} has no other port; add that one to the target, as a server of its own")]
    OtherPort(String),
    /// The port that the test has fixed cannot be used.
    #[error(
        "cannot listen on the local port {0}: {1}; choose another, or leave it out if tests run in parallel"
    )]
    FixedPort(u16, std::io::Error),
    /// No listener can be opened.
    #[error("{0}")]
    Proxy(String),
}

impl Entrance {
    /// Opens the current client's listener for a port of `node`, by default the one on which it serves clients.
    ///
    /// # Errors
    /// Fails if that port is not known, or the proxy cannot listen.
    pub async fn open(
        target: &dyn Adapter,
        cluster: &[NodeAddress],
        options: &TargetOptions,
        node: &NodeAddress,
        port: Option<u16>,
    ) -> Result<Self, EntranceError> {
        if let Some(server) = target.given_server(&node.name) {
            return Self::of_given(server, port).await;
        }
        let (mut access, position) = access_to(target, cluster, options, node).unwrap_or_default();
        let usual = access.addresses.get(position).filter(|address| address.contains(':')).cloned();
        let split = usual.as_deref().and_then(route::split);
        let behind = match port.filter(|port| split.is_none_or(|(_, usual)| usual != *port)) {
            Some(port) => {
                access = Access::default();
                let host = split.map_or_else(|| node.client.to_string(), |(host, _)| host.to_owned());
                if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
            }
            None => usual.ok_or_else(|| EntranceError::NoPort(node.name.to_string()))?,
        };
        // A lone server announces no address, so its bytes can pass unread.
        let has_peers = access.is_sharded || access.sentinel.is_some();
        let announcements = if has_peers { access.announcements() } else { Announcements::Opaque };
        let mut sentinel = access.sentinel.clone();
        for address in sentinel.iter_mut().flat_map(|sentinel| &mut sentinel.addresses) {
            *address = proxy::expose(address, announcements).await.map_err(EntranceError::Proxy)?;
        }
        let address = proxy::expose(&behind, announcements).await.map_err(EntranceError::Proxy)?;
        let (host, port) = route::split(&address).unwrap_or_default();
        let url = access.usual_url(&address);
        Ok(Entrance {
            node: node.name.to_string(),
            host: host.to_owned(),
            port,
            url,
            sentinel,
            address,
            behind,
        })
    }

    async fn of_given(server: &GivenServer, port: Option<u16>) -> Result<Self, EntranceError> {
        let node = server.name.clone();
        if port.is_some() {
            return Err(EntranceError::OtherPort(node));
        }
        let behind = server.address.clone();
        if let Some(fixed) = server.local_port {
            proxy::expose_at(fixed, &behind, server.announcements())
                .map_err(|error| EntranceError::FixedPort(fixed, error))?;
        }
        let address = proxy::expose(&behind, server.announcements()).await.map_err(EntranceError::Proxy)?;
        let (host, port) = route::split(&address).unwrap_or_default();
        Ok(Entrance {
            node,
            host: host.to_owned(),
            port,
            url: server.url_at(&address),
            sentinel: None,
            address,
            behind,
        })
    }

    /// Returns whether the node accepts a connection on this port.
    pub async fn is_open(&self) -> bool {
        transport::connect(&self.behind).await.is_ok()
    }
}

/// Returns the addresses of the node's role or cluster, and its position among them.
fn access_to(
    target: &dyn Adapter,
    cluster: &[NodeAddress],
    options: &TargetOptions,
    node: &NodeAddress,
) -> Option<(Access, usize)> {
    let Some(service) = target.capabilities().service else {
        let of_commands = || {
            let addresses = target.command_context(cluster, options).addresses;
            Access::new(addresses.into_iter().map(|(_, address)| address))
        };
        let access = target.access(cluster, options).unwrap_or_else(|_| of_commands());
        return Some((access, cluster.iter().position(|other| other.name == node.name)?));
    };
    let role = service.roles().iter().find(|role| role.has(&node.name))?;
    let position = role.nodes.iter().position(|name| name == node.name.as_str())?;
    Some((service.access_to_role(role, cluster, options)?, position))
}
