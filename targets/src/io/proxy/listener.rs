//! Loopback addresses through which client programs use the proxy. Each pair of client and server has
//! its own port, which identifies the client.
//!
//! Every user of the machine can reach such a port, so it passes on only the connections of the run's user and of root.

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use socket2::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::announced::Rewriter;
use super::dialer::Dialer;
use super::door::Door;
use super::port::{self, Filler, Port};
use super::{Caller, HOST, Link, Proxy, lock};
use crate::io::route;
use crate::io::socket_table::{Peer, Peers, keep_peers_known};
use crate::io::transport::{Transport, unix_path};
use crate::types::Announcements;

/// Servers decide how many addresses they announce, and each takes a port for each client.
const MAX_LISTENERS: usize = 10_000;
const MAX_OUTSIDE_PORTS: usize = 128;
/// Less than the time after which TCP repeats a lost handshake.
const HANDSHAKE_LIMIT: Duration = Duration::from_millis(500);
/// A buffer starts small, since most connections carry short messages, and grows whenever a read fills it.
const MIN_BUFFER: usize = 16 << 10;
const MAX_BUFFER: usize = 256 << 10;

/// A proxy without faults. It serves those who open their own sockets, and so cannot use a router.
static FOR_ROUTER: LazyLock<Caller> = LazyLock::new(|| Caller {
    proxy: Arc::new(Proxy::new(Vec::new()).with_listeners(str::to_owned)),
    client: 0,
});

type Resolve = Box<dyn Fn(&str) -> String + Send + Sync>;

pub(super) struct Listeners {
    resolve: Resolve,
    ports: Mutex<HashMap<(u32, String), Listening>>,
    pub(super) outside: Option<Arc<OutsideClient>>,
}

/// A client in another process, which stays outside the run's sandbox.
pub struct OutsideClient {
    number: u32,
    /// A socket stays in the network namespace in which it was created, also if it is bound later.
    sockets: Mutex<Vec<Socket>>,
    filler: Arc<Filler>,
    dialer: Option<Dialer>,
    peers: Mutex<Peers>,
}

impl OutsideClient {
    /// Call this before the sandbox is entered, while the program has one thread. `servers` are the addresses outside
    /// the sandbox to which the client may connect.
    ///
    /// # Errors
    /// Fails if the process is out of files.
    pub fn new(number: u32, servers: Vec<String>) -> io::Result<Self> {
        // The helper must not inherit the sockets below.
        let dialer = (!servers.is_empty()).then(|| Dialer::start(servers)).transpose()?;
        let sockets = (0..MAX_OUTSIDE_PORTS).map(|_| port::socket()).collect::<io::Result<_>>()?;
        Ok(OutsideClient {
            number,
            sockets: Mutex::new(sockets),
            filler: Arc::new(Filler::new()?),
            dialer,
            peers: Mutex::new(Peers::open()),
        })
    }

    fn listen(&self, number: u16) -> io::Result<Port> {
        let used_up = || io::Error::other(format!("the limit is {MAX_OUTSIDE_PORTS} addresses"));
        let socket = lock(&self.sockets).pop().ok_or_else(used_up)?;
        Port::open(socket, Ipv4Addr::LOCALHOST, number, Some(Arc::clone(&self.filler)))
    }
}

struct Listening {
    port: u16,
    /// It ends with the runtime that has opened the port.
    task: JoinHandle<()>,
}

impl Listeners {
    pub(super) fn new(resolve: Resolve) -> Self {
        Listeners { resolve, ports: Mutex::default(), outside: None }
    }

    pub(super) fn dialer(&self) -> Option<&Dialer> {
        self.outside.as_ref()?.dialer.as_ref()
    }
}

/// Returns the address at which the current client's program reaches the server at `address`. That is
/// `address` itself unless the proxy has listeners or the run has a router. Listeners last as long as the current runtime.
///
/// # Errors
/// Fails if no port can be opened.
pub async fn expose(address: &str, announcements: Announcements) -> Result<String, String> {
    let current = Caller::current().filter(|caller| caller.proxy.listeners.is_some());
    let Some(caller) = current.or_else(|| route::installed().map(|_| FOR_ROUTER.clone())) else {
        return Ok(address.to_owned());
    };
    match listen(&caller, address, announcements) {
        Ok(port) => Ok(format!("{HOST}:{port}")),
        Err(error) => Err(format!("cannot open a proxy port for {address}: {error}; lower --concurrency")),
    }
}

/// Makes `number` the port that [`expose`] returns for this address.
pub(crate) fn expose_at(number: u16, address: &str, announcements: Announcements) -> io::Result<()> {
    listen_at(number, &Caller::current().ok_or(io::ErrorKind::Unsupported)?, address, announcements).map(drop)
}

fn listen(caller: &Caller, address: &str, announcements: Announcements) -> io::Result<u16> {
    listen_at(0, caller, address, announcements)
}

fn listen_at(number: u16, caller: &Caller, address: &str, announcements: Announcements) -> io::Result<u16> {
    let listeners = caller.proxy.listeners.as_ref().ok_or(io::ErrorKind::Unsupported)?;
    let address = (listeners.resolve)(address);
    let key = (caller.client, address.clone());
    let mut ports = lock(&listeners.ports);
    if let Some(open) = ports.get(&key).filter(|open| !open.task.is_finished()) {
        return Ok(open.port);
    }
    if ports.len() >= MAX_LISTENERS {
        return Err(io::Error::other(format!("the limit is {MAX_LISTENERS} ports")));
    }
    let port = match listeners.outside.as_ref().filter(|outside| outside.number == caller.client) {
        Some(outside) => outside.listen(number)?,
        None => Port::open(port::socket()?, Ipv4Addr::LOCALHOST, number, None)?,
    };
    if is_only_way(&caller.proxy, &address) {
        keep_peers_known(&port.socket);
    }
    let link = Link { client: caller.client, server: caller.proxy.server_at(&address) };
    let door = caller.proxy.add_door(port, address, Some(link));
    let port = door.number;
    let task = tokio::spawn(Route { caller: caller.clone(), door, announcements }.serve());
    ports.insert(key, Listening { port, task });
    Ok(port)
}

/// Returns whether another user may be unable to reach the server at this address without the proxy.
fn is_only_way(proxy: &Proxy, address: &str) -> bool {
    proxy.is_own_server(address) || route::installed().is_some() || unix_path(address).is_some()
}

fn recycle(buffer: &mut Vec<u8>) {
    let was_full = buffer.len() == buffer.capacity();
    buffer.clear();
    if was_full {
        buffer.reserve_exact(MAX_BUFFER.min(2 * buffer.capacity()));
    }
}

/// Where the connections of one caller lead.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) caller: Caller,
    pub(super) door: Arc<Door>,
    pub(super) announcements: Announcements,
}

impl Route {
    async fn serve(self) {
        loop {
            let (program, _) = self.door.accept().await;
            if self.admits(&program) {
                tokio::spawn(self.clone().carry(program));
            } else {
                program.reset_on_close();
            }
        }
    }

    fn admits(&self, program: &TcpStream) -> bool {
        let Caller { proxy, client } = &self.caller;
        let outside = proxy.listeners.as_ref().and_then(|listeners| listeners.outside.as_ref());
        let peer = match outside.filter(|outside| outside.number == *client) {
            Some(outside) => lock(&outside.peers).of(program),
            None => Peers::open().of(program),
        };
        match peer {
            Peer::Owner | Peer::Root => true,
            Peer::Other => false,
            // On an older kernel, a caller that has sent its request and closed at once could be any user.
            Peer::Unknown => !is_only_way(proxy, &self.door.behind),
        }
    }

    pub(super) async fn carry(self, mut program: TcpStream) {
        if let Err(error) = self.relay(&mut program).await {
            program.reset_on_close();
            if self.caller.proxy.may_probe_after(&error, &self.door) {
                tokio::spawn(self.door.follow());
            }
        }
    }

    async fn relay(&self, program: &mut TcpStream) -> io::Result<()> {
        program.set_nodelay(true)?;
        let (mut from_program, mut to_program) = program.split();
        let mut request = Vec::with_capacity(MIN_BUFFER);
        let mut connecting = std::pin::pin!(self.caller.proxy.connect(self.caller.client, &self.door.behind));
        let server = loop {
            tokio::select! {
                server = &mut connecting => break server?,
                read = from_program.read_buf(&mut request), if request.len() < MIN_BUFFER => {
                    if read? > 0 {
                        continue;
                    }
                    // Without the proxy, a program that gives up on a blocked link would have sent nothing. One
                    // that only closes early must not lose its request.
                    if request.is_empty() || self.caller.proxy.is_cut_off(self.caller.client, &self.door.behind) {
                        return Ok(());
                    }
                    break tokio::time::timeout(HANDSHAKE_LIMIT, &mut connecting).await??;
                }
            }
        };
        let (mut from_server, mut to_server) = tokio::io::split(server);
        let rewriter = (self.announcements == Announcements::Redis)
            .then(|| Mutex::new(Rewriter::new(&self.door.behind)));
        let requests = async {
            while !request.is_empty() || from_program.read_buf(&mut request).await? > 0 {
                if let Some(rewriter) = &rewriter {
                    lock(rewriter).note_requests(&request)?;
                }
                to_server.write_all(&request).await?;
                recycle(&mut request);
            }
            to_server.shutdown().await
        };
        let replies = async {
            let mut reply = Vec::with_capacity(MIN_BUFFER);
            let ended = loop {
                let read = from_server.read_buf(&mut reply).await;
                if !matches!(read, Ok(1..)) {
                    break read.map(drop);
                }
                if let Some(rewriter) = &rewriter {
                    let port_for = |address: &str| listen(&self.caller, address, self.announcements);
                    lock(rewriter).rewrite_replies(&mut reply, &port_for)?;
                }
                to_program.write_all(&reply).await?;
                recycle(&mut reply);
            };
            // Without the proxy, a library would have this part, and might keep it for its next connection.
            let part = rewriter.as_ref().map(|rewriter| lock(rewriter).incomplete_reply());
            to_program.write_all(&part.unwrap_or_default()).await?;
            ended
        };
        tokio::select! {
            Err(error) = requests => Err(error),
            ended = replies => ended,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_program_gets_the_beginning_of_a_reply_that_is_cut_off() {
        let server = TcpListener::bind((HOST, 0)).await.unwrap();
        let address = server.local_addr().unwrap().to_string();
        let caller =
            Caller { proxy: Arc::new(Proxy::new(Vec::new()).with_listeners(str::to_owned)), client: 0 };
        let port = listen(&caller, &address, Announcements::Redis).unwrap();
        let mut program = TcpStream::connect((HOST, port)).await.unwrap();
        server.accept().await.unwrap().0.write_all(b"+OK\r\n*2\r\n:1").await.unwrap();
        let mut received = String::new();
        program.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, "+OK\r\n*2\r\n:1");
    }

    #[test]
    fn a_port_is_opened_again_after_its_runtime_has_ended() {
        let caller =
            Caller { proxy: Arc::new(Proxy::new(Vec::new()).with_listeners(str::to_owned)), client: 0 };
        for _ in 0..2 {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let _entered = runtime.enter();
            let port = listen(&caller, "127.0.0.1:1", Announcements::Opaque).unwrap();
            std::net::TcpStream::connect((HOST, port)).unwrap();
        }
    }
}
