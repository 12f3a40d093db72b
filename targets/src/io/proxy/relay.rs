//! A listener at a fixed address, for nodes that have no network of their own.

use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::door::{Door, Server};
use super::listener::Route;
use super::port::{self, Port};
use super::{Caller, Link, Proxy};
use crate::types::Announcements;

/// Who connects to a relay.
pub enum RelayUsers {
    /// The client with this number.
    One(u32),
    /// This returns the number of the client that has connected from an address.
    Several(Box<dyn Fn(SocketAddr) -> BoxFuture<'static, u32> + Send>),
}

/// Leads connections to one port of a server.
pub struct Relay(Arc<Door>);

impl Relay {
    /// Listens as long as the current runtime lasts.
    ///
    /// # Errors
    /// Fails if the address is taken.
    pub fn open(
        proxy: &Arc<Proxy>,
        at: SocketAddrV4,
        behind: SocketAddrV4,
        users: RelayUsers,
    ) -> io::Result<Self> {
        let behind = behind.to_string();
        let server = proxy.server_at(&behind);
        let link = if let RelayUsers::One(client) = users { Some(Link { client, server }) } else { None };
        let door = proxy.add_door(Port::open(port::socket()?, *at.ip(), at.port(), None)?, behind, link);
        let relay = Relay(Arc::clone(&door));
        let proxy = Arc::clone(proxy);
        tokio::spawn(async move {
            loop {
                let (stream, source) = door.accept().await;
                let client = match &users {
                    RelayUsers::One(client) => Box::pin(std::future::ready(*client)),
                    RelayUsers::Several(identify) => identify(source),
                };
                let proxy = Arc::clone(&proxy);
                let door = Arc::clone(&door);
                tokio::spawn(async move {
                    let caller = Caller { proxy, client: client.await };
                    Route { caller, door, announcements: Announcements::Opaque }.carry(stream).await;
                });
            }
        });
        Ok(relay)
    }

    /// Accepts connections only while the server listens.
    pub fn mirror(&self, is_listening: bool) {
        self.0.set_server(if is_listening { Server::Up } else { Server::Down });
    }
}
