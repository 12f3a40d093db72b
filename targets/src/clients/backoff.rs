//! Limits a client to ten requests per second to a server that refuses them.
//!
//! One operation can be many requests: a login, the commands of a transaction, retries. They are
//! therefore counted where they are written. The count belongs to the task of a client thread, so it
//! outlives connections and processes. Outside [`limited`], nothing is counted or delayed.

use std::cell::RefCell;
use std::time::Duration;

use checkers::{Event, EventType};
use tokio::time::Instant;
use workloads::generator::per_second;

#[doc(hidden)]
pub use crate::compat::backoff::*;

const REQUESTS_PER_SECOND: f64 = 10.0;
/// What the clients together leave for the harness's own discovery and status requests.
const HARNESS_REQUESTS_PER_SECOND: f64 = 5.0;
/// Bounds the pause after an operation whose many requests succeeded until the last one.
const MAX_PAUSE: Duration = Duration::from_secs(4);

tokio::task_local! {
    static REQUESTS: RefCell<Requests>;
}

/// The requests of a client since it was last served.
#[derive(Default)]
struct Requests {
    /// The earliest time of the next request to each server.
    due: Vec<(String, Option<Instant>)>,
    was_refused: bool,
    /// The pause that one request costs.
    interval: Duration,
}

fn with<T>(action: impl FnOnce(&mut Requests) -> T) -> Option<T> {
    REQUESTS.try_with(|requests| action(&mut requests.borrow_mut())).ok()
}

/// Runs all operations of one of `clients` threads under the limit.
pub async fn limited<T>(clients: u32, client: impl Future<Output = T>) -> T {
    let rate = REQUESTS_PER_SECOND - HARNESS_REQUESTS_PER_SECOND / f64::from(clients.max(1));
    let requests = Requests { interval: per_second(rate), ..Requests::default() };
    REQUESTS.scope(RefCell::new(requests), client).await
}

/// Counts requests that are being sent to the server at `address`.
pub fn count(address: &str, requests: usize) {
    with(|all| {
        let at = all.due.iter().position(|(known, _)| known == address).unwrap_or_else(|| {
            all.due.push((address.to_owned(), None));
            all.due.len() - 1
        });
        let (now, due) = (Instant::now(), &mut all.due[at].1);
        let cost = all.interval * u32::try_from(requests).unwrap_or(u32::MAX);
        *due = Some((due.unwrap_or(now).max(now) + cost).min(now + MAX_PAUSE));
    });
}

/// Forgets the requests so far, because the server has served them.
pub(crate) fn served() {
    with(|all| {
        all.due.iter_mut().for_each(|(_, due)| *due = None);
        all.was_refused = false;
    });
}

/// Returns when a refused request may be repeated.
pub(crate) fn due() -> Instant {
    let now = Instant::now();
    // The minimum covers what is not counted: failed connections and the requests of client programs.
    with(|all| all.due.iter().filter_map(|(_, due)| *due).fold(now + all.interval, Instant::max))
        .unwrap_or(now)
}

/// Returns how long the client must pause after this completion, if at all.
pub fn pause_after(completion: &Event) -> Option<Duration> {
    let was_refused = with(|all| std::mem::replace(&mut all.was_refused, true))?;
    if !is_refusal(completion) {
        served();
        return None;
    }
    // A single failure may be a normal answer in a client program's own words. Its requests stay counted.
    was_refused.then(|| due().saturating_duration_since(Instant::now()))
}

/// Returns whether an operation failed for another reason than contention with other clients.
pub fn is_refusal(completion: &Event) -> bool {
    match completion.event_type {
        EventType::Invoke | EventType::Ok => false,
        EventType::Fail => !workloads::internal::is_contention(completion),
        EventType::Info => true,
    }
}
