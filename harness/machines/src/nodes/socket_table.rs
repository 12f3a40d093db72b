//! Reads the sockets of this network namespace, which needs no privileges.
//!
//! Netlink answers in microseconds. `/proc` takes milliseconds, and serves kernels without that interface.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, SocketAddrV4};

use data_encoding::HEXUPPER;
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

pub(crate) const ESTABLISHED: u8 = 1;
pub(crate) const TIME_WAIT: u8 = 6;
pub(crate) const LISTENING: u8 = 10;
const INODE_COLUMN: usize = 9;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const HEADER_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) state: u8,
    /// 0 if no process has it open.
    pub(crate) inode: u64,
}

pub(crate) fn tcp() -> Vec<Socket> {
    dump(u32::MAX).unwrap_or_else(|| from_proc("tcp"))
}

/// Leaves out the ended connections, of which there can be very many.
pub(crate) fn connected() -> Vec<Socket> {
    let mut all = dump(!(1 << LISTENING | 1 << TIME_WAIT)).unwrap_or_else(|| from_proc("tcp"));
    all.retain(|socket| ![LISTENING, TIME_WAIT].contains(&socket.state));
    all
}

pub(crate) fn listening() -> Vec<Socket> {
    let mut all = dump(1 << LISTENING).unwrap_or_else(|| from_proc("tcp"));
    all.retain(|socket| socket.state == LISTENING);
    all
}

/// Finds one end of a TCP connection.
pub(crate) fn find(local: SocketAddrV4, remote: SocketAddrV4) -> Option<Socket> {
    let is_it = |socket: &Socket| socket.local == local.into() && socket.remote == remote.into();
    ask(libc::AF_INET, u32::MAX, Some([local, remote])).unwrap_or_else(tcp).into_iter().find(is_it)
}

/// Returns the inodes of a process's sockets.
pub(crate) fn of_process(pid: i32) -> BTreeSet<u64> {
    let _owner = super::user::Peer::of(pid);
    let files = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let links = files.filter_map(|file| file.path().read_link().ok());
    links
        .filter_map(|link| link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok())
        .collect()
}

/// Returns whether a process forbids others to see its sockets, as one does that has changed its user.
pub(crate) fn are_hidden(pid: i32) -> bool {
    let _owner = super::user::Peer::of(pid);
    std::fs::read_link(format!("/proc/{pid}/exe"))
        .is_err_and(|it| it.kind() == std::io::ErrorKind::PermissionDenied)
}

pub(crate) fn from_proc(protocol: &str) -> Vec<Socket> {
    let read =
        |version| std::fs::read_to_string(format!("/proc/net/{protocol}{version}")).unwrap_or_default();
    parse(&["", "6"].map(read).concat())
}

pub(crate) fn parse(table: &str) -> Vec<Socket> {
    let socket = |line: &str| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, local, remote, state, ..] = fields[..] else { return None };
        Some(Socket {
            local: address(local)?,
            remote: address(remote)?,
            state: u8::from_str_radix(state, 16).ok()?,
            inode: fields.get(INODE_COLUMN).and_then(|inode| inode.parse().ok()).unwrap_or(0),
        })
    };
    table.lines().filter_map(socket).collect()
}

/// The kernel prints each 32-bit word of an address in the machine's byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let printed = HEXUPPER.decode(host.as_bytes()).ok()?;
    let (words, _) = printed.as_chunks::<4>();
    let bytes = Vec::from_iter(words.iter().flat_map(|word| u32::from_be_bytes(*word).to_ne_bytes()));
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
fn request(family: i32, states: u32, ends: Option<[SocketAddrV4; 2]>) -> [u8; 72] {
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
        put(28 + 16 * side, &end.ip().octets());
    }
    // Any cookie matches this one.
    put(64, &[0xff; 8]);
    request
}

fn ask(family: i32, states: u32, ends: Option<[SocketAddrV4; 2]>) -> Option<Vec<Socket>> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let mut kernel =
        File::from(socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkSockDiag).ok()?);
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
    })
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_connection_leads_to_its_process() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let [local, remote] = [stream.local_addr(), stream.peer_addr()]
            .map(|it| SocketAddrV4::new(Ipv4Addr::LOCALHOST, it.unwrap().port()));
        let socket = find(local, remote).unwrap();
        assert!(of_process(std::process::id() as i32).contains(&socket.inode));
        assert!(listening().iter().any(|it| it.local == socket.remote));
    }
}
