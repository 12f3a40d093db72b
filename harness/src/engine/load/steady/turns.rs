//! Says which connection of the steady client asks when. This is a pure state machine, and its times are in ns.
//!
//! Each node has a *lane* of connections. The first one is kept. A further one carries a single request, and only
//! while the node answers nobody, so that a server with few workers or connections has them for the load.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use checkers::Event;
use results::internal::thresholds::steady::{FIRST_TRIES, LATEST_ANSWERS, MIN_SPREAD, TIMES_USUAL};
use targets::clients::backoff::is_refusal;
use workloads::Thread;

use crate::engine::plan::steady::SteadyPlan;

#[derive(Clone, Default)]
struct Lane {
    has_served: bool,
    failures: u32,
    /// The number of its requests that have no answer yet.
    open: u32,
    asked_at: u64,
    /// The latest successes at its node, also those of the load: when the last came, and how long they took.
    served_at: u64,
    latencies: VecDeque<u64>,
}

impl Lane {
    /// Returns for how long it leaves a request alone. A slow server would get a queue from the usual pace.
    fn patience(&self) -> u64 {
        let mut latencies = Vec::from_iter(self.latencies.iter().copied());
        latencies.sort_unstable();
        TIMES_USUAL * latencies.get(latencies.len() / 2).copied().unwrap_or(0)
    }

    fn note_success(&mut self, sent: u64, now: u64) {
        self.served_at = now;
        self.latencies.push_back(now.saturating_sub(sent));
        self.latencies.drain(..self.latencies.len().saturating_sub(LATEST_ANSWERS));
    }
}

pub(super) struct Turns {
    plan: SteadyPlan,
    lanes: Vec<Lane>,
    next_lane: u32,
    sent_at: BTreeMap<u32, u64>,
    /// The clients of the load that have not completed an operation yet.
    awaited: BTreeSet<Thread>,
    /// `None` until they have.
    due: Option<u64>,
    /// The earliest time for a connection beyond the second of its lane.
    further_due: u64,
}

impl Turns {
    pub(super) fn new(plan: SteadyPlan) -> Self {
        Turns {
            plan,
            lanes: vec![Lane::default(); plan.lanes as usize],
            next_lane: 0,
            sent_at: BTreeMap::new(),
            awaited: (0..plan.awaited_clients).map(Thread::Client).collect(),
            due: None,
            further_due: 0,
        }
    }

    pub(super) fn due(&self) -> Option<u64> {
        self.due
    }

    /// Returns `None` for a thread of the load.
    pub(super) fn connection_of(&self, thread: Thread) -> Option<u32> {
        let Thread::Client(number) = thread else { return None };
        number.checked_sub(self.plan.first_thread)
    }

    /// Returns the thread that must ask now, if any. A lane that cannot passes its turn on.
    pub(super) fn take(&mut self, now: u64, free: &[Thread]) -> Option<Thread> {
        let SteadyPlan { pace, lanes, .. } = self.plan;
        let due = self.due.filter(|due| *due <= now)?;
        // A late turn does not move the later ones, and missed ones are not made up for.
        self.due = Some(due.saturating_add(pace).max(now.saturating_add(pace / 2)));
        let first = self.next_lane;
        let mut in_turn = (first..lanes).chain(0..first);
        let (lane, thread) = in_turn.find_map(|lane| Some((lane, self.choose(lane, now, free)?)))?;
        self.next_lane = (lane + 1) % lanes;
        Some(thread)
    }

    fn choose(&mut self, number: u32, now: u64, free: &[Thread]) -> Option<Thread> {
        let SteadyPlan { first_thread, lanes, connections, spread, .. } = self.plan;
        let lane = &self.lanes[number as usize];
        let if_free =
            |connection: u32| Some(Thread::Client(first_thread + connection)).filter(|it| free.contains(it));
        if !lane.has_served {
            // The server may have no connection to spare.
            return if_free(number).filter(|_| lane.failures < FIRST_TRIES);
        }
        if let Some(thread) = if_free(number) {
            return (now >= lane.asked_at + lane.patience()).then_some(thread);
        }
        let silent_at = lane.served_at + lane.patience().max(MIN_SPREAD);
        let due = match lane.open {
            // It pauses after a refusal.
            0 => return None,
            // A second request tells a slow request from a slow server.
            1 => lane.asked_at + lane.patience().max(MIN_SPREAD),
            _ => self.further_due,
        };
        let thread = (number..connections).step_by(lanes as usize).find_map(if_free);
        let thread = thread.filter(|_| now >= due.max(silent_at))?;
        self.further_due = now + spread;
        Some(thread)
    }

    /// Takes the events of all threads.
    pub(super) fn note(&mut self, thread: Thread, event: &Event) {
        let Thread::Client(number) = thread else { return };
        let connection = self.connection_of(thread);
        let lane = &mut self.lanes[(connection.unwrap_or(number) % self.plan.lanes) as usize];
        if event.is_invoke() {
            self.sent_at.insert(number, event.time);
            if connection.is_some() {
                lane.open += 1;
                lane.asked_at = event.time;
            }
            return;
        }
        let is_served = !is_refusal(event);
        if let Some(sent) = self.sent_at.get(&number).filter(|_| is_served) {
            lane.note_success(*sent, event.time);
        }
        if connection.is_some() {
            lane.open -= 1;
            lane.has_served |= is_served;
            lane.failures = lane.failures.saturating_add(u32::from(!is_served));
        } else if self.awaited.remove(&thread) && self.awaited.is_empty() {
            self.due = Some(event.time);
        }
    }
}
