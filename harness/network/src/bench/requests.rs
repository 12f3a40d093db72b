//! Measures the throughput of small concurrent TCP requests.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};

use super::Route;

const REQUEST_BYTES: usize = 64;
/// Excluded from the measurement, so that connections can reach a steady state.
const WARM_UP: Duration = Duration::from_millis(300);
const POLL_TIMEOUT_MS: u8 = 50;

/// The concurrency and duration of a throughput benchmark.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// The number of connections per route.
    pub connections: usize,
    /// The number of outstanding requests per connection. Each response triggers the next request.
    pub in_flight: usize,
    /// The duration of the measurement.
    pub time: Duration,
}

/// Returns the number of 64-byte requests answered per second, summed over all routes.
///
/// One thread sends all requests and another answers them, so the result measures the network rather
/// than the scheduler.
///
/// # Errors
///
/// Fails if a connection is refused or closed.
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

/// Keeps requests in flight and returns the responses per second.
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

/// Answers requests until `is_over` is set. On an error, the peer sees its connections close.
fn answer(connections: Vec<TcpStream>, is_over: &AtomicBool) {
    if let Ok(mut pool) = EchoPool::new(connections) {
        while !is_over.load(Relaxed) && pool.serve(|_| {}).is_ok() {}
    }
}

/// Connections that echo everything they receive. Both ends use this: an echoed response is the next
/// request.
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

    /// Serves the readable connections and reports the number of bytes read from each.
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
