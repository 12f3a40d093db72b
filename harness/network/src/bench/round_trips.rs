//! Round trips of small datagrams between two nodes.

use std::io;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::{Route, quantile};

/// A round trip that takes longer counts as lost, to a full queue or a cut link.
const TIMEOUT: Duration = Duration::from_millis(500);
/// This many consecutive losses mean that the link is down.
const MAX_CONSECUTIVE_LOSSES: usize = 3;
/// Rounds excluded from the measurement while caches warm up and both threads start.
const WARM_UP: usize = 100;

/// Round-trip times between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[non_exhaustive]
pub struct RoundTrips {
    /// The number of datagrams that returned.
    pub returned: usize,
    /// The number of datagrams that did not return.
    pub lost: usize,
    /// The shortest round-trip time.
    pub min_us: f64,
    /// The median round-trip time.
    pub p50_us: f64,
    /// The 99th percentile.
    pub p99_us: f64,
}

/// Measures the round-trip times of 64-byte datagrams on a route.
///
/// # Errors
///
/// Fails if a socket cannot be opened or several consecutive datagrams are lost.
pub fn round_trips(route: &Route<'_>, rounds: usize) -> io::Result<RoundTrips> {
    let (ping, pong) = (route.from.datagram_socket()?, route.to.datagram_socket()?);
    for socket in [&ping, &pong] {
        socket.set_read_timeout(Some(TIMEOUT))?;
    }
    ping.connect(pong.local_addr()?)?;
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| echo(&pong, &done));
        let measured = measure(&ping, rounds);
        done.store(true, Ordering::Relaxed);
        measured
    })
}

fn echo(socket: &UdpSocket, done: &AtomicBool) {
    let mut datagram = [0; 64];
    while !done.load(Ordering::Relaxed) {
        if let Ok((length, from)) = socket.recv_from(&mut datagram) {
            // The peer counts a failed send as a loss.
            let _ = socket.send_to(&datagram[..length], from);
        }
    }
}

fn measure(socket: &UdpSocket, rounds: usize) -> io::Result<RoundTrips> {
    let mut times = Vec::with_capacity(rounds);
    let mut consecutive_losses = 0;
    for round in 0..rounds + WARM_UP {
        let time = round_trip(socket, round as u64)?;
        consecutive_losses = if time.is_some() { 0 } else { consecutive_losses + 1 };
        if consecutive_losses == MAX_CONSECUTIVE_LOSSES {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("{MAX_CONSECUTIVE_LOSSES} datagrams in a row were lost; heal the link and try again"),
            ));
        }
        if let Some(time) = time
            && round >= WARM_UP
        {
            times.push(time.as_nanos() as f64 / 1000.0);
        }
    }
    if times.is_empty() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the number of rounds must be at least 1"));
    }
    times.sort_by(f64::total_cmp);
    Ok(RoundTrips {
        returned: times.len(),
        lost: rounds - times.len(),
        min_us: times[0],
        p50_us: quantile(&times, 0.5),
        p99_us: quantile(&times, 0.99),
    })
}

/// Times one round trip, or returns `None` if it is lost. The round number filters out late replies.
fn round_trip(socket: &UdpSocket, round: u64) -> io::Result<Option<Duration>> {
    let mut datagram = [0; 64];
    datagram[..8].copy_from_slice(&round.to_ne_bytes());
    let started = Instant::now();
    socket.send(&datagram)?;
    let mut answer = [0; 64];
    while started.elapsed() < TIMEOUT {
        match socket.recv(&mut answer) {
            Ok(_) if answer[..8] == datagram[..8] => return Ok(Some(started.elapsed())),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(_) => return Ok(None),
        }
    }
    Ok(None)
}
