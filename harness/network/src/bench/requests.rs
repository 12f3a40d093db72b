//! Many small requests at once, over TCP.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};

use super::Route;

const REQUEST_BYTES: usize = 64;
/// Not measured: connections are finding their speed.
const WARM_UP: Duration = Duration::from_millis(300);
const POLL_TIMEOUT_MS: u8 = 50;

/// How much is asked at once, and for how long.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// On each way.
    pub connections: usize,
    /// On each connection: an answer is followed by the next request.
    pub in_flight: usize,
    /// How long is measured.
    pub time: Duration,
}

/// Requests of 64 bytes that are answered within a second, over all ways.
///
/// One thread asks for all and another answers, so that it is the network that
/// is measured and not the scheduler.
///
/// # Errors
///
/// When a connection is refused or ends.
pub fn requests(routes: &[Route<'_>], load: Load) -> io::Result<f64> {
    let mut near = Vec::new();
    let mut far = Vec::new();
    for route in routes {
        let listener = route.to.namespace.run(|| TcpListener::bind((route.to.address, 0)))??;
        let address = listener.local_addr()?;
        for _ in 0..load.connections {
            near.push(route.from.namespace.run(|| TcpStream::connect(address))??);
            far.push(listener.accept()?.0);
        }
    }
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| answer(far, &is_over));
        let rate = send_requests(near, load);
        is_over.store(true, Relaxed);
        rate
    })
}

/// Keeps requests in flight and counts the answers, per second.
fn send_requests(connections: Vec<TcpStream>, load: Load) -> io::Result<f64> {
    let mut pool = EchoPool::new(connections)?;
    for connection in &mut pool.connections {
        connection.write_all(&vec![1; load.in_flight * REQUEST_BYTES])?;
    }
    let mut begun = Instant::now();
    let mut is_warm = false;
    let mut answered_bytes = 0;
    loop {
        pool.serve(|bytes| answered_bytes += bytes)?;
        if !is_warm && begun.elapsed() >= WARM_UP {
            (is_warm, begun, answered_bytes) = (true, Instant::now(), 0);
        }
        if is_warm && begun.elapsed() >= load.time {
            return Ok((answered_bytes / REQUEST_BYTES) as f64 / begun.elapsed().as_secs_f64());
        }
    }
}

/// Answers until it is over. Should it fail, the other side sees its connections end.
fn answer(connections: Vec<TcpStream>, is_over: &AtomicBool) {
    if let Ok(mut pool) = EchoPool::new(connections) {
        while !is_over.load(Relaxed) && pool.serve(|_| {}).is_ok() {}
    }
}

/// Connections that send back whatever they get: as many bytes of requests as
/// there were of answers, and the other way round.
struct EchoPool {
    connections: Vec<TcpStream>,
    epoll: Epoll,
    events: [EpollEvent; 64],
    buffer: Vec<u8>,
}

impl EchoPool {
    fn new(connections: Vec<TcpStream>) -> io::Result<Self> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        for (at, connection) in connections.iter().enumerate() {
            connection.set_nodelay(true)?;
            connection.set_nonblocking(true)?;
            epoll.add(connection, EpollEvent::new(EpollFlags::EPOLLIN, at as u64))?;
        }
        Ok(Self { connections, epoll, events: [EpollEvent::empty(); 64], buffer: vec![0; 1 << 16] })
    }

    /// Serves whoever is ready, and says how many bytes each has sent.
    fn serve(&mut self, mut note: impl FnMut(usize)) -> io::Result<()> {
        let limit = EpollTimeout::from(POLL_TIMEOUT_MS);
        let ready = self.epoll.wait(&mut self.events, limit)?;
        for event in &self.events[..ready] {
            let connection = &mut self.connections[event.data() as usize];
            match connection.read(&mut self.buffer) {
                Ok(0) => return Err(io::ErrorKind::ConnectionReset.into()),
                // So little is in flight that it always fits into the buffer.
                Ok(length) => {
                    connection.write_all(&self.buffer[..length])?;
                    note(length);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
