//! The byte streams below TLS: TCP and Unix sockets.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream, UnixStream};

use super::route::{self, Routed};

/// What a read would find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unread {
    Nothing,
    Bytes,
    Closed,
}

/// A byte stream to a server.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Unpin + Send + Sync {
    /// Returns what a read would find, without reading.
    fn unread(&self) -> Unread;

    /// Returns whether the connection appears open and has no unsolicited data. Sends nothing.
    fn is_idle(&self) -> bool {
        self.unread() == Unread::Nothing
    }

    /// Makes closing the stream reset the connection, if the transport has resets.
    fn reset_on_close(&self) {}
}

impl Transport for TcpStream {
    fn unread(&self) -> Unread {
        peek(self)
    }

    fn reset_on_close(&self) {
        // If this fails, the peer sees an ordinary close.
        let _ = setsockopt(self, sockopt::Linger, &nix::libc::linger { l_onoff: 1, l_linger: 0 });
    }
}

impl Transport for UnixStream {
    fn unread(&self) -> Unread {
        peek(self)
    }
}

fn peek(socket: &impl AsRawFd) -> Unread {
    match recv(socket.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT) {
        Err(Errno::EAGAIN) => Unread::Nothing,
        Ok(0) | Err(_) => Unread::Closed,
        Ok(_) => Unread::Bytes,
    }
}

/// Returns the path if `address` is a Unix socket: `unix:PATH` or an absolute path.
pub(crate) fn unix_path(address: &str) -> Option<&str> {
    match address.strip_prefix("unix:") {
        // `unix:6379` is a host with that name.
        Some(path) => path.parse::<u16>().is_err().then_some(path),
        None => address.starts_with('/').then_some(address),
    }
}

pub(crate) async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

pub(super) async fn connect_from(source: Ipv4Addr, address: &str) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    // Otherwise closed connections would use up the ports, and could keep other programs from listening.
    let _ = setsockopt(&socket, sockopt::IpBindAddressNoPort, &true);
    socket.set_nodelay(true)?;
    socket.bind((source, 0).into())?;
    socket.connect(address.parse().map_err(io::Error::other)?).await
}

/// Connects to `host:port` or a Unix socket, past the proxy.
pub(crate) async fn connect(address: &str) -> io::Result<Box<dyn Transport>> {
    if let Some(router) = route::installed() {
        let (host, port) = route::split(address).ok_or_else(|| io::Error::other("expected HOST:PORT"))?;
        return Ok(match router.connect(host, port).await? {
            Routed::Direct(stream) => Box::new(stream),
            Routed::Relayed(stream) => Box::new(stream),
        });
    }
    Ok(match unix_path(address) {
        Some(path) => Box::new(UnixStream::connect(path).await?),
        None => Box::new(connect_tcp(address).await?),
    })
}
