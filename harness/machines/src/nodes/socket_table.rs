//! Finds the sockets of this network namespace, and the processes that have them open.

use std::collections::BTreeSet;

pub(crate) use targets::internal::socket_table::{
    ESTABLISHED, LISTENING, Socket, connected, find, from_proc, listening, tcp,
};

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

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream};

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
