//! A listening port that can also refuse handshakes or ignore them, without privileges and without giving up its number.
//!
//! A socket that is bound but does not listen refuses. One whose queue of connections is full stays silent.

use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};
use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

use super::lock;

const BACKLOG: i32 = 1024;
/// A handshake on loopback is usually complete when `connect` returns.
const FILL_LIMIT_MS: u8 = 200;
const MAX_BINDS: usize = 100;

/// What a handshake gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handshake {
    Accepted,
    Refused,
    Ignored,
}

pub(super) fn socket() -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// A socket that makes a connection and resets it, any number of times. It stays in the network namespace in which it
/// was created.
pub(super) struct Filler(Mutex<Socket>);

impl Filler {
    pub(super) fn new() -> io::Result<Self> {
        let socket = socket()?;
        socket.set_linger(Some(Duration::ZERO))?;
        Ok(Filler(Mutex::new(socket)))
    }

    /// Leaves a dead connection in the queue of `listener`, and returns where it came from.
    fn fill(&self, listener: &Socket) -> io::Result<Option<SocketAddr>> {
        let socket = lock(&self.0);
        // It does not block, so it reports that it is in progress.
        let _ = socket.connect(&listener.local_addr()?);
        let _ = poll(&mut [PollFd::new(listener.as_fd(), PollFlags::POLLIN)], FILL_LIMIT_MS);
        let source = socket.local_addr()?.as_socket();
        let nowhere = libc::sockaddr { sa_family: libc::AF_UNSPEC as _, sa_data: [0; 14] };
        // SAFETY: the address outlives the call, and has the given size.
        unsafe { libc::connect(socket.as_raw_fd(), &raw const nowhere, size_of_val(&nowhere) as _) };
        Ok(source)
    }
}

pub(super) struct Port {
    pub(super) socket: Socket,
    pub(super) number: u16,
    /// Only a port in another network namespace needs a prepared one.
    filler: Option<Arc<Filler>>,
    filled_from: Vec<SocketAddr>,
    handshake: Handshake,
    /// Tokio never forgets that a socket has hung up, so each time of listening gets a new one.
    listener: Option<TcpListener>,
    acceptor: Waker,
    counted_drops: u32,
}

impl Port {
    /// Listens at this address, or for the number 0 on any free port.
    pub(super) fn open(
        socket: Socket,
        host: Ipv4Addr,
        number: u16,
        filler: Option<Arc<Filler>>,
    ) -> io::Result<Self> {
        let number = match number {
            0 => bind_to_free_port(&socket, host)?,
            fixed => {
                // Closed connections of an earlier run may linger there. Another listener is still an error.
                socket.set_reuse_address(true)?;
                socket.bind(&SocketAddr::from((host, fixed)).into())?;
                fixed
            }
        };
        let mut port = Port {
            socket,
            number,
            filler,
            filled_from: Vec::new(),
            handshake: Handshake::Refused,
            listener: None,
            acceptor: Waker::noop().clone(),
            counted_drops: 0,
        };
        port.answer(Handshake::Accepted)?;
        Ok(port)
    }

    /// The change is in force when this returns.
    pub(super) fn answer(&mut self, handshake: Handshake) -> io::Result<()> {
        if handshake == self.handshake {
            return Ok(());
        }
        // Listening again must tolerate the port's own connections. Until then, nobody else may bind it.
        self.socket.set_reuse_address(handshake != Handshake::Refused)?;
        match handshake {
            Handshake::Accepted => self.socket.listen(BACKLOG)?,
            Handshake::Refused => {
                self.listener = None;
                self.filled_from.clear();
                self.socket.shutdown(Shutdown::Read)?;
            }
            Handshake::Ignored => {
                // Without the count, a partition would have no evidence.
                self.counted_drops = self.drops()?;
                let filler = self.filler.clone().map_or_else(|| Filler::new().map(Arc::new), Ok)?;
                self.socket.listen(BACKLOG)?;
                self.filled_from.extend(filler.fill(&self.socket)?);
                self.socket.listen(0)?;
            }
        }
        self.handshake = handshake;
        self.acceptor.wake_by_ref();
        Ok(())
    }

    /// Returns the number of handshakes that were ignored since the last call.
    pub(super) fn take_ignored(&mut self) -> u32 {
        if self.handshake != Handshake::Ignored {
            return 0;
        }
        let drops = self.drops().unwrap_or(self.counted_drops);
        drops.wrapping_sub(std::mem::replace(&mut self.counted_drops, drops))
    }

    fn drops(&self) -> io::Result<u32> {
        const DROPS: usize = libc::SK_MEMINFO_DROPS as usize;
        let mut counters = [0_u32; DROPS + 1];
        let mut size = size_of_val(&counters) as libc::socklen_t;
        let socket = self.socket.as_raw_fd();
        // SAFETY: the array outlives the call, and has the given size.
        nix::errno::Errno::result(unsafe {
            libc::getsockopt(
                socket,
                libc::SOL_SOCKET,
                libc::SO_MEMINFO,
                counters.as_mut_ptr().cast(),
                &raw mut size,
            )
        })?;
        Ok(counters[DROPS])
    }

    pub(super) fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        self.acceptor.clone_from(cx.waker());
        if self.handshake != Handshake::Accepted {
            return Poll::Pending;
        }
        let listener = match &mut self.listener {
            Some(listener) => listener,
            none => none.insert(TcpListener::from_std(self.socket.try_clone()?.into())?),
        };
        loop {
            let (stream, source) = ready!(listener.poll_accept(cx))?;
            match self.filled_from.iter().position(|own| *own == source) {
                Some(at) => _ = self.filled_from.remove(at),
                None => return Poll::Ready(Ok((stream, source))),
            }
        }
    }
}

/// The kernel takes back a number of its own choice when the socket stops listening. So another socket asks for one.
fn bind_to_free_port(own: &Socket, host: Ipv4Addr) -> io::Result<u16> {
    for _ in 0..MAX_BINDS {
        let scout = socket()?;
        scout.bind(&SocketAddr::from((host, 0)).into())?;
        let free = scout.local_addr()?;
        drop(scout);
        if own.bind(&free).is_ok() {
            return Ok(free.as_socket().map_or(0, |address| address.port()));
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::io::ErrorKind::{AddrInUse, ConnectionRefused, TimedOut};

    use super::Handshake::{Accepted, Ignored, Refused};
    use super::*;

    #[tokio::test]
    async fn a_port_changes_between_all_answers_and_keeps_its_number() {
        let filler = Some(Arc::new(Filler::new().unwrap()));
        let mut port = Port::open(socket().unwrap(), Ipv4Addr::LOCALHOST, 0, filler).unwrap();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port.number));
        let mut kept = Vec::new();
        for handshake in [Accepted, Refused, Accepted, Ignored, Refused, Ignored, Accepted] {
            port.answer(handshake).unwrap();
            let limit = Duration::from_millis(if handshake == Ignored { 50 } else { 60_000 });
            let connected = std::net::TcpStream::connect_timeout(&address, limit);
            match handshake {
                Accepted => {
                    let (stream, source) = poll_fn(|cx| port.poll_accept(cx)).await.unwrap();
                    assert_eq!(source, connected.as_ref().unwrap().local_addr().unwrap());
                    kept.push((stream, connected));
                }
                Refused => assert_eq!(connected.unwrap_err().kind(), ConnectionRefused),
                Ignored => assert_eq!(connected.unwrap_err().kind(), TimedOut),
            }
            assert_eq!(port.take_ignored() > 0, handshake == Ignored);
            assert_eq!(std::net::TcpListener::bind(address).unwrap_err().kind(), AddrInUse);
        }
    }
}
