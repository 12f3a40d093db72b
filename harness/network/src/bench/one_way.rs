//! Measures one-way latency and loss.

use std::io::{self, IoSliceMut};
use std::net::UdpSocket;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::cmsg_space;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use nix::sys::time::TimeSpec;
use serde::Serialize;

use super::{Route, quantile};

/// A datagram that has not arrived after this long counts as lost.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(500);
/// Large enough that datagrams are not dropped while the receiver waits for a CPU.
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;

/// The latency and loss measured in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[non_exhaustive]
pub struct OneWayLatency {
    /// The number of datagrams sent.
    pub sent: usize,
    /// The fraction that did not arrive.
    pub lost: f64,
    /// The median time from just before the send until the receiver's kernel had the datagram.
    pub p50_ms: f64,
    /// The 99th percentile of that time.
    pub p99_ms: f64,
}

/// Sends 64-byte datagrams, `pause` apart, and measures their latency and loss.
///
/// # Errors
///
/// Fails if a socket cannot be opened or no datagram arrives.
pub fn one_way(route: &Route<'_>, datagrams: usize, pause: Duration) -> io::Result<OneWayLatency> {
    let (near, far) = (route.from.datagram_socket()?, route.to.datagram_socket()?);
    near.connect(far.local_addr()?)?;
    far.set_read_timeout(Some(RECEIVE_TIMEOUT))?;
    // Without privileges, the kernel silently caps the buffer size.
    let _ = setsockopt(&far, sockopt::RcvBufForce, &RECEIVE_BUFFER_BYTES)
        .or_else(|_| setsockopt(&far, sockopt::RcvBuf, &RECEIVE_BUFFER_BYTES));
    setsockopt(&far, sockopt::ReceiveTimestampns, &true)?;
    let all_are_sent = AtomicBool::new(false);
    let mut times = std::thread::scope(|scope| {
        let receiver = scope.spawn(|| {
            let mut times = Vec::with_capacity(datagrams);
            loop {
                match receive(&far) {
                    Some((sent, arrived)) => times.push((arrived - sent) as f64 / 1e6),
                    None if all_are_sent.load(Relaxed) => return times,
                    None => {}
                }
            }
        });
        let mut datagram = [0; 64];
        let sent = (0..datagrams).try_for_each(|_| {
            datagram[..8].copy_from_slice(&now().to_ne_bytes());
            near.send(&datagram)?;
            std::thread::sleep(pause);
            Ok::<_, io::Error>(())
        });
        all_are_sent.store(true, Relaxed);
        let times = receiver.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        sent.map(|()| times)
    })?;
    if times.is_empty() {
        return Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "no datagram arrived; heal the link and try again",
        ));
    }
    times.sort_by(f64::total_cmp);
    Ok(OneWayLatency {
        sent: datagrams,
        lost: 1.0 - times.len() as f64 / datagrams as f64,
        p50_ms: quantile(&times, 0.5),
        p99_ms: quantile(&times, 0.99),
    })
}

/// Returns the send and arrival times of the next datagram, in nanoseconds since the Unix epoch.
///
/// The arrival time is a kernel timestamp, so the scheduling of this thread does not affect it.
fn receive(socket: &UdpSocket) -> Option<(i64, i64)> {
    let mut datagram = [0; 64];
    let mut control = cmsg_space!(TimeSpec);
    let mut buffer = [IoSliceMut::new(&mut datagram)];
    let message =
        recvmsg::<()>(socket.as_raw_fd(), &mut buffer, Some(&mut control), MsgFlags::empty()).ok()?;
    let arrived = message.cmsgs().ok()?.find_map(|note| match note {
        ControlMessageOwned::ScmTimestampns(time) => Some(time.tv_sec() * 1_000_000_000 + time.tv_nsec()),
        _ => None,
    })?;
    Some((i64::from_ne_bytes(*datagram.first_chunk()?), arrived))
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as i64)
}
