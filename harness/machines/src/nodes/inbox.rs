//! The ports on this machine at which workers report their jobs.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, UdpSocket};
use std::sync::Arc;

/// The variable that tells a node's processes where to report.
pub const VARIABLE: &str = "STORMGLASS_JOBS";
/// Any port will do to ask the kernel for a route.
const DISCARD_PORT: u16 = 9;

/// Returns the node that has an address now. Other machines may reach a port too.
pub type Senders = Arc<dyn Fn(IpAddr) -> Option<String> + Send + Sync>;

/// Where the workers of some nodes report.
pub struct Inbox {
    /// It does not block.
    pub listener: TcpListener,
    /// Tells those nodes apart.
    pub senders: Senders,
}

impl Inbox {
    /// Opens the inbox of a node with fixed addresses. This machine reaches it at `client`.
    ///
    /// # Errors
    /// Fails if there is no route or no free port.
    pub fn of_node(node: &str, client: IpAddr, peer: IpAddr) -> io::Result<Self> {
        let node = node.to_owned();
        // Nodes without a sandbox all connect from the same address, so only the port tells them apart.
        let is_own = move |sender: IpAddr| {
            [client, peer].contains(&sender) || client.is_loopback() && sender.is_loopback()
        };
        let senders = move |sender| is_own(sender).then(|| node.clone());
        Ok(Inbox { listener: listen(own_address_towards(client)?)?, senders: Arc::new(senders) })
    }
}

pub(crate) fn listen(address: IpAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind((address, 0))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Returns the address from which this machine reaches `node`. No packet is sent.
pub(crate) fn own_address_towards(node: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if node.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((node, DISCARD_PORT))?;
    Ok(socket.local_addr()?.ip())
}
