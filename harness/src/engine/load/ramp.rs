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
/// The previous number may be the limit itself, and would leave no connection for the probes of the harness.
const STEPS_FROM_LIMIT: usize = 2;
/// An added client is turned away once it has had so many failures and no success.
const MAX_FAILURES: u32 = 5;

#[derive(Clone, Copy, Default)]
struct Client {
    /// When it sent the request that has no answer yet.
    invoked_at: Option<u64>,
    has_succeeded: bool,
    /// It leaves only when it has released them.
    locks: u32,
    answers: Answers,
}

/// What a client has got for its requests to the current number of clients.
#[derive(Clone, Copy, Default)]
struct Answers {
    is_latest_quick: bool,
    has_success: bool,
    failures: u32,
}

pub(in crate::engine) struct Ramp {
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
    pub(in crate::engine) fn new(first: u32, most: u32, timeout: Duration, load: Duration, now: u64) -> Self {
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
            // A client that has asked in vain may have met a limit, although it has had no timeout yet.
            let has_asked = |client: &Client| client.invoked_at.is_some() || client.answers.failures > 0;
            let is_left_out = |at: usize| has_asked(&self.clients[at]) && self.lacks_success(at);
            let may_be_at_limit = (0..self.count() as usize).any(is_left_out);
            self.go_back(if may_be_at_limit { STEPS_FROM_LIMIT } else { 1 });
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
            (EventType::Invoke, _) => return client.invoked_at = Some(event.time),
            (EventType::Ok, "acquire") => client.locks += 1,
            (EventType::Info, _) => client.locks = 0,
            (_, "release") => client.locks = client.locks.saturating_sub(1),
            _ => {}
        }
        let has_failed = is_refusal(event);
        client.has_succeeded |= !has_failed;
        // An earlier request met another number of clients.
        let invoked_at = client.invoked_at.take().filter(|time| *time >= self.changed_at);
        let Some(invoked_at) = invoked_at.filter(|_| !self.is_over) else { return };
        let latency = event.time.saturating_sub(invoked_at);
        client.answers.is_latest_quick = latency <= self.timeout / QUICK_DIVISOR;
        client.answers.has_success |= !has_failed;
        client.answers.failures += u32::from(has_failed);
        let is_turned_away = client.answers.failures >= MAX_FAILURES && self.lacks_success(thread as usize);
        let has_added = self.levels.len() > 1;
        match has_failed.then(|| overload_in(event, latency, self.timeout)).flatten() {
            Some(Overload::RateLimit) => self.retreat(Overload::RateLimit, event.time),
            // The first clients can meet a system that is still starting.
            Some(Overload::Timeouts) if has_added => self.retreat(Overload::Timeouts, event.time),
            Some(Overload::Unavailable) if has_added && !self.is_often_unavailable => {
                self.retreat(Overload::Unavailable, event.time);
            }
            _ if has_added && is_turned_away => self.retreat(Overload::Unavailable, event.time),
            overload => {
                self.is_often_unavailable |= overload == Some(Overload::Unavailable);
                self.advance(event.time);
            }
        }
    }

    /// Returns whether the client has had no success at the current number, although its node is no standby.
    fn lacks_success(&self, thread: usize) -> bool {
        // The first clients are a multiple of the nodes, so this one has the same home node.
        let peer = &self.clients[thread % self.levels[0] as usize];
        peer.has_succeeded && !self.clients[thread].answers.has_success
    }

    fn advance(&mut self, now: u64) {
        let count = self.count();
        let is_served = |at: usize| self.clients[at].answers.is_latest_quick && !self.lacks_success(at);
        let has_success = self.clients.iter().any(|client| client.answers.has_success);
        if self.is_settled || !has_success || !(0..count as usize).all(is_served) {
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
        self.go_back(if overload == Overload::RateLimit { self.levels.len() } else { STEPS_FROM_LIMIT });
        self.overload = Some(overload);
        self.is_settled = true;
        self.begin_level(now);
    }

    fn go_back(&mut self, steps: usize) {
        self.levels.truncate(self.levels.len().saturating_sub(steps).max(1));
    }

    fn begin_level(&mut self, now: u64) {
        self.changed_at = now;
        self.clients.iter_mut().for_each(|client| client.answers = Answers::default());
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Process, Value};
    use model::answer::ErrorCause;

    use super::*;

    const MS: u64 = 1_000_000;

    /// The latency in ms, and the error.
    type Answer = (u64, Option<&'static str>);

    /// Lets all clients ask in rounds. `answer` gets the thread, the number of clients and the time in ms.
    fn outcome(answer: impl Fn(u32, u32, u64) -> Answer) -> (u32, Option<Overload>) {
        let mut ramp = Ramp::new(2, 10, Duration::from_secs(2), Duration::from_secs(30), 0);
        let end = ramp.ends_at().unwrap();
        let event = |time, event_type| Event::new(time, Process::NEMESIS, event_type, "read", Value::Nil);
        let mut now = 0;
        while now < end {
            let count = ramp.count();
            let began = now;
            (0..count).for_each(|thread| ramp.note(thread, &event(began, EventType::Invoke)));
            for thread in 0..count {
                let (latency_ms, error) = answer(thread, count, began / MS);
                now = now.max(began + latency_ms * MS);
                let mut completion =
                    event(now, if error.is_some() { EventType::Fail } else { EventType::Ok });
                completion.extra = error.map(|text| ErrorCause::Unserved.error(text).into_fields());
                if now < end {
                    ramp.note(thread, &completion);
                }
            }
        }
        ramp.end();
        (ramp.count(), ramp.outcome().stopped_by)
    }

    #[test]
    fn a_system_gets_as_many_clients_as_it_answers_quickly() {
        assert_eq!(outcome(|_, _, _| (5, None)), (10, None));
        // One request at a time, of 70 or 300 ms.
        assert_eq!(outcome(|_, count, _| (70 * u64::from(count), None)), (4, None));
        assert_eq!(outcome(|_, count, _| (300 * u64::from(count), None)), (2, None));
    }

    #[test]
    fn the_clients_stay_well_below_a_limit_whatever_its_error() {
        let with_limit =
            |limit, beyond| outcome(|thread, _, _| if thread < limit { (5, None) } else { beyond });
        assert_eq!(with_limit(8, (2000, Some("timeout"))), (4, Some(Overload::Timeouts)));
        assert_eq!(with_limit(4, (2000, Some("timeout"))), (2, Some(Overload::Timeouts)));
        assert_eq!(with_limit(8, (9000, Some("timeout"))), (4, None));
        for error in ["HTTP 503", "HTTP 500", "sorry, too many clients already"] {
            assert_eq!(with_limit(5, (5, Some(error))), (2, Some(Overload::Unavailable)), "{error}");
        }
    }

    #[test]
    fn a_rate_limit_takes_all_further_clients_away_even_after_its_burst() {
        let limited = outcome(|_, _, ms| (5, (ms > 900).then_some("HTTP 429")));
        assert_eq!(limited, (2, Some(Overload::RateLimit)));
    }

    #[test]
    fn errors_that_the_first_clients_have_too_stop_nothing() {
        assert_eq!(outcome(|_, _, ms| (5, (ms % 10 == 0).then_some("HTTP 503"))), (10, None));
        assert_eq!(outcome(|_, _, ms| if ms == 0 { (2000, Some("timeout")) } else { (5, None) }), (10, None));
        let has_standby = outcome(|thread, _, _| (5, (thread % 2 == 1).then_some("not the leader")));
        assert_eq!(has_standby, (10, None));
    }
}
