//! Reads the sockets of this network namespace, which needs no privileges.
//!
//! Netlink answers in microseconds. `/proc` takes milliseconds, and serves kernels without that interface.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::os::fd::AsRawFd;
use std::sync::LazyLock;

use nix::libc;
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

/// The state of an open connection.
pub const ESTABLISHED: u8 = 1;
const FIN_WAIT_1: u8 = 4;
const TIME_WAIT: u8 = 6;
/// The state of a listener.
pub const LISTENING: u8 = 10;
const USER_COLUMN: usize = 7;
const INODE_COLUMN: usize = 9;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const HEADER_BYTES: usize = 16;

/// Since Linux 6.17, a closed socket shows its user until the other end has acknowledged the close.
static SHOWS_USER_OF_CLOSED: LazyLock<bool> = LazyLock::new(|| {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    numbers.ge([6, 17])
});

/// A listener, or one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Socket {
    /// Its own address.
    pub local: SocketAddr,
    /// The address of the other end.
    pub remote: SocketAddr,
    /// The kernel's number for its state.
    pub state: u8,
    /// 0 if no process has it open.
    pub inode: u64,
    /// The user who has opened it. The kernel may show 0 once it is closed.
    user: Option<u32>,
}

/// Who has made a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// The user of this process.
    Owner,
    /// Root, if that is not the owner.
    Root,
    /// Any other user of this machine.
    Other,
    /// The connection comes from another machine, or its socket is closed already.
    Unknown,
}

/// Tells who has connected to a listener. It stays with the network and the users of the namespaces in which it was
/// opened, so it also works after the process has entered a sandbox.
pub struct Peers {
    kernel: Option<File>,
    tables: Vec<File>,
    owner: u32,
}

impl Peers {
    /// Opens the tables of the current namespaces.
    pub fn open() -> Self {
        let tables = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().flat_map(File::open).collect();
        Peers { kernel: open_netlink(), tables, owner: nix::unistd::geteuid().as_raw() }
    }

    /// Returns who is at the other end of an accepted connection.
    pub fn of(&mut self, stream: &tokio::net::TcpStream) -> Peer {
        let ends = stream.peer_addr().and_then(|peer| Ok([peer, stream.local_addr()?]));
        let socket = ends.ok().and_then(|ends| self.find(ends));
        let shows_user =
            |socket: &Socket| socket.inode != 0 || socket.state == FIN_WAIT_1 && *SHOWS_USER_OF_CLOSED;
        let user = socket.filter(shows_user).and_then(|socket| socket.user);
        // This ends `keep_peers_known` for the connection.
        set_option(stream, libc::SO_DETACH_FILTER, &0_i32);
        match user {
            Some(user) if user == self.owner => Peer::Owner,
            Some(0) => Peer::Root,
            Some(_) => Peer::Other,
            None => Peer::Unknown,
        }
    }

    fn find(&mut self, ends: [SocketAddr; 2]) -> Option<Socket> {
        let ends = ends.map(|end| SocketAddr::new(end.ip().to_canonical(), end.port()));
        let family = if ends[0].is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
        let answer = self.kernel.as_mut().and_then(|kernel| ask_at(kernel, family, u32::MAX, Some(ends)));
        let sockets = answer.unwrap_or_else(|| {
            let mut text = String::new();
            for table in &mut self.tables {
                let _ = table.rewind().and_then(|()| table.read_to_string(&mut text));
            }
            parse(&text)
        });
        sockets.into_iter().find(|socket| [socket.local, socket.remote] == ends)
    }
}

/// Lets [`Peers::of`] also know a caller that sends a request and closes before it is accepted. Until that call, the
/// connections of `listener` ignore a close, which TCP repeats after 200 ms.
pub(super) fn keep_peers_known(listener: &impl AsRawFd) {
    const FLAGS_BYTE: u32 = 13;
    const FIN: u32 = 1;
    if !*SHOWS_USER_OF_CLOSED {
        return;
    }
    let step = |code: u32, jf: u8, k: u32| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, 0, FLAGS_BYTE),
        step(libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K, 1, FIN),
        step(libc::BPF_RET | libc::BPF_K, 0, 0),
        step(libc::BPF_RET | libc::BPF_K, 0, u32::MAX),
    ];
    let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
    set_option(listener, libc::SO_ATTACH_FILTER, &filter);
}

/// After a failure, a closed peer is unknown.
fn set_option<T>(socket: &impl AsRawFd, name: i32, value: &T) {
    let size = size_of::<T>() as libc::socklen_t;
    // SAFETY: the value outlives the call, and has the given size.
    unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, name, std::ptr::from_ref(value).cast(), size)
    };
}

/// Returns all TCP sockets.
pub fn tcp() -> Vec<Socket> {
    dump(u32::MAX).unwrap_or_else(|| from_proc("tcp"))
}

/// Leaves out the ended connections, of which there can be very many.
pub fn connected() -> Vec<Socket> {
    let mut all = dump(!(1 << LISTENING | 1 << TIME_WAIT)).unwrap_or_else(|| from_proc("tcp"));
    all.retain(|socket| ![LISTENING, TIME_WAIT].contains(&socket.state));
    all
}

/// Returns the TCP listeners.
pub fn listening() -> Vec<Socket> {
    let mut all = dump(1 << LISTENING).unwrap_or_else(|| from_proc("tcp"));
    all.retain(|socket| socket.state == LISTENING);
    all
}

/// Finds one end of a TCP connection.
pub fn find(local: SocketAddrV4, remote: SocketAddrV4) -> Option<Socket> {
    let is_it = |socket: &Socket| socket.local == local.into() && socket.remote == remote.into();
    ask(libc::AF_INET, u32::MAX, Some([local.into(), remote.into()]))
        .unwrap_or_else(tcp)
        .into_iter()
        .find(is_it)
}

/// Reads the table of `tcp` or `udp` in `/proc`.
pub fn from_proc(protocol: &str) -> Vec<Socket> {
    let read =
        |version| std::fs::read_to_string(format!("/proc/net/{protocol}{version}")).unwrap_or_default();
    parse(&["", "6"].map(read).concat())
}

/// Parses such a table.
pub fn parse(table: &str) -> Vec<Socket> {
    let socket = |line: &str| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, local, remote, state, ..] = fields[..] else { return None };
        Some(Socket {
            local: address(local)?,
            remote: address(remote)?,
            state: u8::from_str_radix(state, 16).ok()?,
            inode: fields.get(INODE_COLUMN).and_then(|inode| inode.parse().ok()).unwrap_or(0),
            user: fields.get(USER_COLUMN).and_then(|user| user.parse().ok()),
        })
    };
    table.lines().filter_map(socket).collect()
}

/// The kernel prints each 32-bit word of an address in the machine's byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for word in host.as_bytes().chunks(8) {
        bytes.extend(u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok()?.to_ne_bytes());
    }
    Some(SocketAddr::new(ip(&bytes)?, u16::from_str_radix(port, 16).ok()?))
}

fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let ip = <[u8; 4]>::try_from(bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(bytes).map(IpAddr::from));
    Some(ip.ok()?.to_canonical())
}

fn dump(states: u32) -> Option<Vec<Socket>> {
    Some([ask(libc::AF_INET, states, None)?, ask(libc::AF_INET6, states, None)?].concat())
}

/// Encodes an `inet_diag_req_v2`, as in sock_diag(7).
fn request(family: i32, states: u32, ends: Option<[SocketAddr; 2]>) -> [u8; 72] {
    let flags = libc::NLM_F_REQUEST | if ends.is_some() { 0 } else { libc::NLM_F_DUMP };
    let mut request = [0; 72];
    let mut put = |at: usize, bytes: &[u8]| request[at..at + bytes.len()].copy_from_slice(bytes);
    put(0, &72_u32.to_ne_bytes());
    put(4, &SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    put(6, &(flags as u16).to_ne_bytes());
    put(16, &[family as u8, libc::IPPROTO_TCP as u8]);
    put(20, &states.to_ne_bytes());
    for (side, end) in ends.iter().flatten().enumerate() {
        put(24 + 2 * side, &end.port().to_be_bytes());
        match end.ip() {
            IpAddr::V4(ip) => put(28 + 16 * side, &ip.octets()),
            IpAddr::V6(ip) => put(28 + 16 * side, &ip.octets()),
        }
    }
    // Any cookie matches this one.
    put(64, &[0xff; 8]);
    request
}

fn open_netlink() -> Option<File> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkSockDiag).ok().map(File::from)
}

fn ask(family: i32, states: u32, ends: Option<[SocketAddr; 2]>) -> Option<Vec<Socket>> {
    ask_at(&mut open_netlink()?, family, states, ends)
}

fn ask_at(kernel: &mut File, family: i32, states: u32, ends: Option<[SocketAddr; 2]>) -> Option<Vec<Socket>> {
    kernel.write_all(&request(family, states, ends)).ok()?;
    let mut buffer = vec![0; 32 << 10];
    let mut found = Vec::new();
    while ends.is_none() || found.is_empty() {
        let length = kernel.read(&mut buffer).ok()?;
        let mut rest = &buffer[..length];
        while let Some(length) = rest.first_chunk().map(|it| u32::from_ne_bytes(*it) as usize) {
            let body = rest.get(HEADER_BYTES..length)?;
            // Both the end and an error carry an error number.
            if u16::from_ne_bytes([rest[4], rest[5]]) != SOCK_DIAG_BY_FAMILY {
                return body.starts_with(&[0; 4]).then_some(found);
            }
            found.push(decode(body.first_chunk()?)?);
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
    Some(found)
}

/// Decodes an `inet_diag_msg`.
fn decode(body: &[u8; 72]) -> Option<Socket> {
    let width = if i32::from(body[0]) == libc::AF_INET { 4 } else { 16 };
    let end = |side: usize| {
        let port = u16::from_be_bytes(*body[4 + 2 * side..].first_chunk()?);
        Some(SocketAddr::new(ip(&body[8 + 16 * side..][..width])?, port))
    };
    Some(Socket {
        local: end(0)?,
        remote: end(1)?,
        state: body[1],
        inode: u32::from_ne_bytes(*body.last_chunk()?).into(),
        user: Some(u32::from_ne_bytes(*body[64..].first_chunk()?)),
    })
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn a_peer_is_known_by_its_user_with_and_without_netlink() {
        for address in ["127.0.0.1:0", "[::1]:0", "[::ffff:127.0.0.1]:0"] {
            // A machine may lack IPv6.
            let Ok(listener) = TcpListener::bind(address).await else { continue };
            let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (stream, _) = listener.accept().await.unwrap();
            for mut peers in [Peers::open(), Peers { kernel: None, ..Peers::open() }] {
                assert_eq!(peers.of(&stream), Peer::Owner, "{address}");
                let expected = if peers.owner == 0 { Peer::Root } else { Peer::Other };
                peers.owner += 1;
                assert_eq!(peers.of(&stream), expected, "{address}");
            }
        }
    }

    #[tokio::test]
    async fn a_closed_peer_is_known_only_where_the_kernel_keeps_its_user() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        keep_peers_known(&listener);
        drop(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        let (stream, _) = listener.accept().await.unwrap();
        let expected = if *SHOWS_USER_OF_CLOSED { Peer::Owner } else { Peer::Unknown };
        assert_eq!(Peers::open().of(&stream), expected);
        // The close arrives now.
        stream.readable().await.unwrap();
    }
}
