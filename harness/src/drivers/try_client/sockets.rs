//! Breaks the TCP connections from clients to nodes.
//!
//! Killing a server would also discard the requests that it has not read. Shutting down the client's
//! socket keeps them, so that a wrong `fail` can be proved.

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::{fs, io};

use machines::nodes::process_tree;
use targets::NodeAddress;

/// Shuts down each connection to a node, in this process and in its descendants outside the nodes.
///
/// # Errors
/// Fails if no connection was shut down.
pub(super) fn break_connections(nodes: &[NodeAddress]) -> Result<(), String> {
    let is_node = |address: SocketAddr| {
        nodes.iter().any(|node| [node.client, node.peer].contains(&address.ip().to_canonical()))
    };
    let network = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
    let own = nix::unistd::getpid().as_raw();
    let mut result = Err("the client has no TCP connection to a node".to_owned());
    for process in process_tree::find(own).iter().filter(|process| network(process.pid) == network(own)) {
        for fd in sockets_of(process.pid) {
            match duplicate(process.pid, fd).map(TcpStream::from) {
                Ok(socket)
                    if socket.peer_addr().is_ok_and(is_node) && socket.shutdown(Shutdown::Both).is_ok() =>
                {
                    result = Ok(());
                }
                Err(error) if matches!(error.raw_os_error(), Some(libc::EPERM | libc::ENOSYS)) => {
                    return Err(format!("this machine does not allow pidfd_getfd ({error})"));
                }
                _ => {}
            }
        }
    }
    result
}

fn sockets_of(pid: i32) -> Vec<RawFd> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    entries
        .filter(|entry| {
            fs::read_link(entry.path()).is_ok_and(|to| to.to_string_lossy().starts_with("socket:"))
        })
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

fn duplicate(pid: i32, fd: RawFd) -> io::Result<OwnedFd> {
    let open = |call, first: i32, second: i32| {
        // SAFETY: both calls take only integers.
        match unsafe { libc::syscall(call, first, second, 0) } {
            ..0 => Err(io::Error::last_os_error()),
            // SAFETY: both calls return a new descriptor that nothing else owns.
            opened => Ok(unsafe { OwnedFd::from_raw_fd(opened as RawFd) }),
        }
    };
    let process = open(libc::SYS_pidfd_open, pid, 0)?;
    open(libc::SYS_pidfd_getfd, process.as_raw_fd(), fd)
}
