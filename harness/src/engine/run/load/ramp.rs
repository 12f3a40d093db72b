//! Adds clients at the start of the load, as long as the system serves them.
//!
//! Ten clients find flaws of pools and shared connections that two do not, but they overload a service that answers
//! one request at a time or has a rate limit. So their number doubles whenever each client has had a quick answer,
//! and goes back at a timeout or a refusal. This is a pure state machine, and its times are those of the history, in ns.

use std::time::Duration;

use checkers::{Event, EventType};
use results::internal::{ClientsEvent, Overload, overload_in};
use targets::clients::backoff::is_refusal;

/// The first fault waits for the clients for at most this long, and a quarter of the time limit.
const MAX_WAIT: Duration = Duration::from_secs(4);
/// An answer is quick within this part of the timeout. Twice as many clients then still meet none, and the requests
/// that pile up during a pause drain afterwards.
const QUICK_DIVISOR: u64 = 4;

#[derive(Clone, Copy, Default)]
struct Client {
    invoked_at: u64,
    /// Whether its latest answer was quick, and came for a request to the current number of clients.
    is_served: bool,
    /// It leaves only when it has released them.
    locks: u32,
}

pub(in crate::engine::run) struct Ramp {
    /// The numbers of clients so far. The last one holds now, and the system has served the others.
    levels: Vec<u32>,
    clients: Vec<Client>,
    changed_at: u64,
    timeout: u64,
    ends_at: u64,
    /// Whether the system has served the current number, and gets no more.
    is_settled: bool,
    is_over: bool,
    /// Whether the first clients have had such errors too, which then say nothing about further ones.
    is_often_unavailable: bool,
    overload: Option<Overload>,
}

impl Ramp {
    /// Starts with `first` of `most` clients at `now`.
    pub(in crate::engine::run) fn new(
        first: u32,
        most: u32,
        timeout: Duration,
        load: Duration,
        now: u64,
    ) -> Self {
        Ramp {
            levels: vec![first],
            clients: vec![Client::default(); most as usize],
            changed_at: now,
            timeout: timeout.as_nanos() as u64,
            ends_at: now + MAX_WAIT.min(load / 4).as_nanos() as u64,
            is_settled: false,
            is_over: false,
            is_often_unavailable: false,
            overload: None,
        }
    }

    /// Returns the number of clients that get operations.
    pub(super) fn count(&self) -> u32 {
        self.levels.last().copied().unwrap_or_default()
    }

    /// Returns whether the thread gets further operations.
    pub(super) fn keeps(&self, thread: u32) -> bool {
        thread < self.count() || self.clients[thread as usize].locks > 0
    }

    /// Returns whether the first fault may begin. Until it does, an overload still takes clients away.
    pub(super) fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Returns when it ends at the latest, unless it has ended.
    pub(super) fn ends_at(&self) -> Option<u64> {
        (!self.is_over).then_some(self.ends_at)
    }

    /// Fixes the number of clients at one that the system has served.
    pub(super) fn end(&mut self) {
        if !self.is_settled && self.levels.len() > 1 {
            self.levels.pop();
        }
        self.is_settled = true;
        self.is_over = true;
    }

    pub(super) fn outcome(&self) -> ClientsEvent {
        ClientsEvent { count: self.count(), stopped_by: self.overload }
    }

    /// Takes each event of a client thread.
    pub(super) fn note(&mut self, thread: u32, event: &Event) {
        let client = &mut self.clients[thread as usize];
        match (event.event_type, event.f.as_str()) {
            (EventType::Invoke, _) => return client.invoked_at = event.time,
            (EventType::Ok, "acquire") => client.locks += 1,
            (EventType::Info, _) => client.locks = 0,
            (_, "release") => client.locks = client.locks.saturating_sub(1),
            _ => {}
        }
        // An earlier request met another number of clients.
        if self.is_over || client.invoked_at < self.changed_at {
            return;
        }
        let latency = event.time.saturating_sub(client.invoked_at);
        client.is_served = latency <= self.timeout / QUICK_DIVISOR;
        match overload_in(event, latency, self.timeout).filter(|_| is_refusal(event)) {
            Some(Overload::Unavailable) if self.levels.len() == 1 || self.is_often_unavailable => {
                self.is_often_unavailable = true;
                self.advance(event.time);
            }
            // The system may still be starting.
            Some(Overload::Timeouts) if self.levels.len() == 1 => {}
            Some(overload) => self.retreat(overload, event.time),
            None => self.advance(event.time),
        }
    }

    fn advance(&mut self, now: u64) {
        let count = self.count();
        if self.is_settled || !self.clients[..count as usize].iter().all(|client| client.is_served) {
            return;
        }
        let most = self.clients.len() as u32;
        if count == most {
            self.is_settled = true;
        } else {
            self.levels.push((2 * count).min(most));
            self.begin_level(now);
        }
    }

    fn retreat(&mut self, overload: Overload, now: u64) {
        // A rate limit refuses only once its burst is used up, so the earlier numbers have proved nothing.
        let kept = if overload == Overload::RateLimit { 1 } else { self.levels.len() - 1 };
        self.levels.truncate(kept);
        self.overload = Some(overload);
        self.is_settled = true;
        self.begin_level(now);
    }

    fn begin_level(&mut self, now: u64) {
        self.changed_at = now;
        self.clients.iter_mut().for_each(|client| client.is_served = false);
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Process, Value};
    use model::answer::ErrorCause;

    use super::*;

    const MS: u64 = 1_000_000;

    /// Lets all clients ask in rounds. `answer` gives the latency in ms and the error, for a number of clients and a time.
    fn outcome(answer: impl Fn(u32, u64) -> (u64, Option<&'static str>)) -> (u32, Option<Overload>) {
        let mut ramp = Ramp::new(2, 10, Duration::from_secs(2), Duration::from_secs(30), 0);
        let mut now = 0;
        while ramp.ends_at().is_some_and(|end| now < end) {
            let count = ramp.count();
            let (latency_ms, error) = answer(count, now / MS);
            let event = |time, event_type| Event::new(time, Process::NEMESIS, event_type, "read", Value::Nil);
            (0..count).for_each(|thread| ramp.note(thread, &event(now, EventType::Invoke)));
            now += latency_ms * MS;
            let mut completion = event(now, if error.is_some() { EventType::Fail } else { EventType::Ok });
            completion.extra = error.map(|text| ErrorCause::Unserved.error(text).into_fields());
            (0..count).for_each(|thread| ramp.note(thread, &completion));
        }
        ramp.end();
        (ramp.count(), ramp.outcome().stopped_by)
    }

    #[test]
    fn a_system_gets_as_many_clients_as_it_serves() {
        assert_eq!(outcome(|_, _| (5, None)), (10, None));
        // One request at a time, of 100 or 300 ms.
        assert_eq!(outcome(|count, _| (100 * u64::from(count), None)), (4, None));
        assert_eq!(outcome(|count, _| (300 * u64::from(count), None)), (2, None));
        let has_four_threads = |count, _| if count > 4 { (2000, Some("timeout")) } else { (5, None) };
        assert_eq!(outcome(has_four_threads), (4, Some(Overload::Timeouts)));
        let sheds_load = |count, _| (5, (count > 8).then_some("HTTP 503"));
        assert_eq!(outcome(sheds_load), (8, Some(Overload::Unavailable)));
    }

    #[test]
    fn a_rate_limit_takes_all_further_clients_away_even_after_its_burst() {
        assert_eq!(outcome(|_, ms| (5, (ms > 900).then_some("HTTP 429"))), (2, Some(Overload::RateLimit)));
    }

    #[test]
    fn errors_that_the_first_clients_have_too_stop_nothing() {
        assert_eq!(outcome(|_, ms| (5, (ms % 10 == 0).then_some("HTTP 503"))), (10, None));
        assert_eq!(outcome(|_, ms| if ms == 0 { (2000, Some("timeout")) } else { (5, None) }), (10, None));
    }
}
