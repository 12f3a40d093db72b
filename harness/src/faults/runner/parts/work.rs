//! What each client and worker has done lately, and what the service has yet to deliver.
//!
//! This is a pure record. Times are those of the history, in ns. A job is an element too.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use checkers::{Event, EventType, Value};
use results::internal::thresholds::workers::LARGE_SHARE;
use targets::clients::backoff::is_refusal;

const SECOND: u64 = 1_000_000_000;

/// How a service shows the work that it does after its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// Its workers report each job.
    Jobs,
    /// An element appears in the reads.
    Set,
    /// An element can be dequeued.
    Queue,
}

impl Delivery {
    /// Returns the operation that hands an element to the service.
    pub(crate) fn send(self) -> &'static str {
        match self {
            Delivery::Jobs => "submit",
            Delivery::Set => "add",
            Delivery::Queue => "enqueue",
        }
    }

    /// Returns the operation that shows what has arrived.
    pub(crate) fn look(self) -> Option<&'static str> {
        match self {
            Delivery::Jobs => None,
            Delivery::Set => Some("read"),
            Delivery::Queue => Some("dequeue"),
        }
    }
}

/// The work that shows a recovery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Since {
    /// An element that was sent at this time or later.
    pub(crate) sent: u64,
    /// Or an older one whose work began at this time or later.
    pub(crate) begun: u64,
}

impl Since {
    /// Accepts only what was sent at `time` or later.
    pub(crate) fn sent(time: u64) -> Self {
        Since { sent: time, begun: u64::MAX }
    }
}

/// The latest times among the elements that have arrived.
#[derive(Clone, Copy, Default)]
struct Arrivals {
    sent: u64,
    begun: u64,
}

impl Arrivals {
    fn add(&mut self, sent: u64, begun: u64) {
        self.sent = self.sent.max(sent);
        self.begun = self.begun.max(begun);
    }

    fn show(self, since: Since) -> bool {
        self.sent >= since.sent || self.begun >= since.begun
    }
}

#[derive(Default)]
struct Worker {
    /// `None` until it has finished a job.
    arrivals: Option<Arrivals>,
    /// One that only gets retries has no work while nothing fails.
    takes_new_jobs: bool,
    /// How many jobs it has finished, and how many all workers had by its latest.
    finished: usize,
    finished_of: usize,
    open_attempts: usize,
    last_start: u64,
}

#[derive(Default)]
struct Client {
    invoked_at: u64,
    /// When its latest operation that was served began.
    served: Option<u64>,
    has_failed: bool,
    /// When it got the lock that it has not released.
    holds_since: Option<u64>,
}

struct Waiting {
    sent_at: u64,
    is_acknowledged: bool,
    is_started: bool,
}

#[derive(Default)]
pub(crate) struct Work {
    delivery: Option<Delivery>,
    waiting: HashMap<i64, Waiting>,
    arrived: HashSet<i64>,
    /// The number of waiting elements that were acknowledged.
    backlog: usize,
    acknowledged: u64,
    arrivals: Option<Arrivals>,
    first_sent_at: Option<u64>,
    first_arrival_at: Option<u64>,
    last_arrival_at: u64,
    /// When the latest successful look began. An element that it lacked has arrived later.
    looked_at: u64,
    /// The number of arrivals in each of the latest seconds.
    by_second: BTreeMap<u64, usize>,
    workers: BTreeMap<String, Worker>,
    clients: BTreeMap<u32, Client>,
    /// For each node, when the latest change that it served began.
    changes: BTreeMap<String, u64>,
    /// The same for the latest operation that it did not serve.
    refusals: BTreeMap<String, u64>,
}

impl Work {
    pub(super) fn of(delivery: Option<Delivery>) -> Self {
        Work { delivery, ..Work::default() }
    }

    /// Notes an event of a client thread.
    pub(crate) fn note(&mut self, thread: u32, event: &Event) {
        let client = self.clients.entry(thread).or_default();
        if event.is_invoke() {
            client.invoked_at = event.time;
        } else {
            client.has_failed = is_refusal(event);
            client.served = client.served.max((!client.has_failed).then_some(client.invoked_at));
        }
        match (event.event_type, event.f.as_str()) {
            (EventType::Ok, "acquire") => client.holds_since = Some(event.time),
            (EventType::Info, _) | (_, "release") | (EventType::Fail, "renew") => client.holds_since = None,
            _ => {}
        }
        let invoked_at = client.invoked_at;
        if let Some(node) = event.node.as_ref().filter(|_| is_refusal(event)) {
            self.refusals.insert(node.to_string(), invoked_at);
        }
        let Some(delivery) = self.delivery else { return };
        if event.f == *delivery.send() {
            self.note_sending(event);
        } else if event.event_type == EventType::Ok && delivery.look() == Some(event.f.as_str()) {
            self.note_look(event, invoked_at);
        }
    }

    /// Demands nothing more of a client thread that has left the load.
    pub(crate) fn forget(&mut self, thread: u32) {
        self.clients.remove(&thread);
    }

    /// Notes that a node has served a change that began at `invoked_at`.
    pub(crate) fn note_change(&mut self, node: &str, invoked_at: u64) {
        match self.changes.get_mut(node) {
            Some(latest) => *latest = invoked_at.max(*latest),
            None => _ = self.changes.insert(node.to_owned(), invoked_at),
        }
    }

    fn note_sending(&mut self, event: &Event) {
        self.acknowledged += u64::from(event.event_type == EventType::Ok);
        let Some(id) = event.value.as_int().filter(|id| !self.arrived.contains(id)) else { return };
        self.first_sent_at.get_or_insert(event.time);
        let waiting = self.waiting.entry(id).or_insert(Waiting {
            sent_at: event.time,
            is_acknowledged: false,
            is_started: false,
        });
        if event.event_type == EventType::Ok && !waiting.is_acknowledged {
            waiting.is_acknowledged = true;
            self.backlog += 1;
        }
    }

    fn note_look(&mut self, event: &Event, invoked_at: u64) {
        let elements = event.value.as_list().unwrap_or(std::slice::from_ref(&event.value));
        for id in elements.iter().filter_map(Value::as_int) {
            self.arrive(id, self.looked_at, event.time);
        }
        self.looked_at = self.looked_at.max(invoked_at);
    }

    /// Returns when the element was sent, or `None` if it has arrived before.
    fn arrive(&mut self, id: i64, begun: u64, now: u64) -> Option<u64> {
        let Waiting { sent_at, is_acknowledged, .. } = self.waiting.remove(&id)?;
        self.arrived.insert(id);
        self.backlog -= usize::from(is_acknowledged);
        self.arrivals.get_or_insert_default().add(sent_at, begun);
        self.first_arrival_at.get_or_insert(now);
        self.last_arrival_at = now;
        *self.by_second.entry(now / SECOND).or_default() += 1;
        self.by_second.retain(|second, _| second + 1 >= now / SECOND);
        Some(sent_at)
    }

    pub(crate) fn begin_attempt(&mut self, node: &str, job: i64, now: u64) {
        let worker = self.workers.entry(node.to_owned()).or_default();
        if let Some(waiting) = self.waiting.get_mut(&job) {
            worker.takes_new_jobs |= !waiting.is_started;
            waiting.is_started = true;
        }
        worker.open_attempts += 1;
        worker.last_start = now;
    }

    pub(crate) fn end_attempt(&mut self, node: &str) {
        if let Some(worker) = self.workers.get_mut(node) {
            worker.open_attempts = worker.open_attempts.saturating_sub(1);
        }
    }

    /// Notes that an attempt which began at `begun` has finished its job. A repeat shows no work.
    pub(crate) fn finish_job(&mut self, node: &str, job: i64, begun: u64, now: u64) {
        if let Some(sent_at) = self.arrive(job, begun, now) {
            let worker = self.workers.entry(node.to_owned()).or_default();
            worker.arrivals.get_or_insert_default().add(sent_at, begun);
            worker.finished += 1;
            worker.finished_of = self.arrived.len();
        }
    }

    /// Returns whether the service as a whole has done such work.
    pub(crate) fn has_delivered(&self, since: Since) -> bool {
        self.arrivals.is_some_and(|arrivals| arrivals.show(since))
    }

    /// Returns whether an element has arrived, or a worker has begun a job.
    pub(crate) fn has_begun(&self) -> bool {
        self.arrivals.is_some() || !self.workers.is_empty()
    }

    pub(super) fn has_ever_delivered(&self) -> bool {
        self.arrivals.is_some()
    }

    pub(super) fn first_delivery_took(&self) -> Duration {
        let times = self.first_arrival_at.zip(self.first_sent_at);
        Duration::from_nanos(times.map_or(0, |(arrived, sent)| arrived.saturating_sub(sent)))
    }

    pub(super) fn has_worked(&self, node: &str, since: Since) -> bool {
        self.workers.get(node).and_then(|worker| worker.arrivals).is_some_and(|it| it.show(since))
    }

    /// Returns the workers that take new jobs, and have ever finished one.
    pub(crate) fn workers(&self) -> Vec<String> {
        let known =
            self.workers.iter().filter(|(_, worker)| worker.takes_new_jobs && worker.arrivals.is_some());
        known.map(|(node, _)| node.clone()).collect()
    }

    pub(super) fn silent_workers(&self, since: Since) -> Vec<String> {
        let mut silent = self.workers();
        silent.retain(|node| !self.has_worked(node, since));
        silent
    }

    /// Returns the workers that have begun an attempt at `time` or later.
    pub(super) fn active_since(&self, time: u64) -> Vec<String> {
        let active = self.workers.iter().filter(|(_, worker)| worker.last_start >= time);
        active.map(|(node, _)| node.clone()).collect()
    }

    pub(super) fn has_large_share(&self, node: &str) -> bool {
        let is_large =
            |it: &Worker| it.finished >= 2 * LARGE_SHARE && it.finished * LARGE_SHARE >= it.finished_of;
        self.workers.get(node).is_some_and(is_large)
    }

    /// Demands nothing of a worker until it takes a new job.
    pub(super) fn excuse(&mut self, node: &str) {
        if let Some(worker) = self.workers.get_mut(node) {
            worker.takes_new_jobs = false;
        }
    }

    /// Returns how many acknowledged elements that were sent at `time` or later have not arrived. If some of them
    /// have, only those that were sent `before` a later time count, because the rest may be under way.
    pub(super) fn left_waiting(&self, time: u64, before: u64) -> usize {
        let end = if self.has_delivered(Since::sent(time)) { before } else { u64::MAX };
        self.waiting.values().filter(|it| it.is_acknowledged && (time..end).contains(&it.sent_at)).count()
    }

    /// Returns the acknowledged elements that have not arrived, each with the time at which it was sent.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = (i64, u64)> {
        self.waiting.iter().filter(|(_, it)| it.is_acknowledged).map(|(id, it)| (*id, it.sent_at))
    }

    pub(super) fn is_in_job(&self, node: &str) -> bool {
        self.workers.get(node).is_some_and(|worker| worker.open_attempts > 0)
    }

    /// Returns whether a client that had been served has not been served since `time`. One that has had no reason
    /// to ask for a while does not count.
    pub(super) fn has_unserved_client(&self, time: u64, now: u64) -> bool {
        let is_idle = |client: &Client| client.invoked_at < time && !client.has_failed && now > time + SECOND;
        let is_unserved = |client: &Client| client.served.is_some_and(|served| served < time);
        self.clients.values().any(|client| is_unserved(client) && !is_idle(client))
    }

    /// Returns the client that was the last to get a lock which it still holds.
    pub(in crate::faults::runner) fn holder(&self) -> Option<u32> {
        let holders = self.clients.iter().filter_map(|(thread, client)| Some((client.holds_since?, *thread)));
        holders.max().map(|(_, thread)| thread)
    }

    /// Returns when the latest change began that the node has served.
    pub(super) fn last_change_at(&self, node: &str) -> Option<u64> {
        self.changes.get(node).copied()
    }

    pub(super) fn last_refusal_at(&self, node: &str) -> Option<u64> {
        self.refusals.get(node).copied()
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    pub(super) fn last_arrival_at(&self) -> u64 {
        self.last_arrival_at
    }

    /// Returns the number of acknowledged elements that have not arrived.
    pub(crate) fn backlog(&self) -> usize {
        self.backlog
    }

    pub(crate) fn arrived_count(&self) -> usize {
        self.arrived.len()
    }

    /// Returns about how many elements have arrived in the last second.
    pub(crate) fn recent_arrivals(&self, now: u64) -> usize {
        let recent = self.by_second.range((now / SECOND).saturating_sub(1)..);
        recent.map(|(_, count)| *count).max().unwrap_or(0)
    }

    /// Returns whether the latest operation of some client was not served.
    pub(crate) fn has_failing_client(&self) -> bool {
        self.clients.values().any(|client| client.has_failed)
    }

    pub(crate) fn has_open_attempt(&self) -> bool {
        self.workers.values().any(|worker| worker.open_attempts > 0)
    }
}

#[cfg(test)]
mod tests {
    use checkers::Process;

    use super::*;

    #[test]
    fn the_latest_jobs_are_not_left_waiting_while_another_role_takes_the_earlier_ones() {
        let mut work = Work::of(Some(Delivery::Jobs));
        for job in [10_u32, 20, 90, 91, 92] {
            let client = Process::client(0).unwrap();
            work.note(
                0,
                &Event::new(job.into(), client, EventType::Ok, "submit", Value::from(i64::from(job))),
            );
        }
        assert_eq!(work.left_waiting(5, 50), 5);
        work.finish_job("worker-1", 10, 11, 12);
        assert_eq!(work.left_waiting(5, 50), 1);
    }
}
