//! Holds the load back for a service that delivers later: at the default rate, between trials or past the time limit
//! while it has a backlog, and always while a worker is tested.

use std::sync::Arc;
use std::time::Duration;

use checkers::{Event, Value};
use workloads::{Context, Generator, Next, Op, Thread};

use crate::engine::flags::DEFAULT_RATE;
use crate::engine::plan::Plan;
use crate::faults::runner::parts::{Delivery, Demand, Parts};

const MS: u64 = 1_000_000;
const POLL_INTERVAL: u64 = 5 * MS;
/// The backlog may be as long as this, or as what the service delivers in a second.
const SHORT_BACKLOG: usize = 20;
/// Each read of a set returns all elements, so its backlog may also be this part of them. The history then grows
/// linearly.
const SET_DIVISOR: usize = 20;
/// Lost elements never leave the backlog, and faults need traffic, so the load never stops. These are the intervals
/// while the workers are idle, and while they are busy.
const IDLE_INTERVAL: u64 = 200 * MS;
const BUSY_INTERVAL: u64 = 1_000 * MS;
/// How often a set is read while its backlog holds the load back.
const LOOK_INTERVAL: u64 = 250 * MS;

/// The lowest usual rate of a load that follows its backlog.
pub(in crate::engine) const SLOW_RATE: f64 = 5.0;

pub(in crate::engine) fn is_followed(plan: &Plan, parts: &Parts) -> bool {
    let has_trials = plan.schedule.steps.iter().any(|step| step.awaits_recovery);
    (plan.rate == DEFAULT_RATE || has_trials)
        && matches!(parts.delivery(), Some(Delivery::Jobs | Delivery::Set))
}

pub(in crate::engine) struct HeldBack<G> {
    load: G,
    parts: Arc<Parts>,
    /// From when on the load follows the backlog.
    follows_from: u64,
    job_time: u64,
    sent_at: u64,
    looked_at: u64,
}

impl<G> HeldBack<G> {
    /// After `end`, the load goes on only for the faults, and must not add to what the final phase waits for.
    pub(in crate::engine) fn new(load: G, plan: &Plan, parts: &Arc<Parts>, end: u64) -> Self {
        let follows_from = match parts.delivery() {
            _ if is_followed(plan, parts) => 0,
            Some(Delivery::Jobs | Delivery::Set) => end,
            Some(Delivery::Queue) | None => u64::MAX,
        };
        let job_time = parts.settings.as_ref().map_or(Duration::ZERO, |settings| settings.job_time);
        HeldBack {
            load,
            follows_from,
            parts: Arc::clone(parts),
            job_time: job_time.as_nanos() as u64,
            sent_at: 0,
            looked_at: 0,
        }
    }

    /// Returns the shortest time from one element to the next.
    fn interval(&self, now: u64) -> u64 {
        let when_idle = IDLE_INTERVAL.max(self.job_time);
        match self.parts.demand() {
            Demand::Nothing => return u64::MAX,
            Demand::Trickle => return when_idle,
            Demand::Usual if now < self.follows_from => return 0,
            Demand::Usual => {}
        }
        let work = self.parts.work();
        let recent = work.recent_arrivals(now);
        let is_set = self.parts.delivery() == Some(Delivery::Set);
        let by_size = if is_set { work.arrived_count() / SET_DIVISOR } else { 0 };
        if work.backlog() < SHORT_BACKLOG.max(recent).max(by_size) {
            0
        } else if work.has_failing_client() {
            // A slow load could not measure the outage.
            IDLE_INTERVAL
        } else if recent > 0 || work.has_open_attempt() {
            BUSY_INTERVAL.max(2 * self.job_time)
        } else {
            when_idle
        }
    }
}

impl<G: Generator> Generator for HeldBack<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let Some(delivery) = self.parts.delivery() else { return self.load.next(ctx) };
        if ctx.time >= self.sent_at.saturating_add(self.interval(ctx.time)) {
            return self.load.next(ctx);
        }
        let look = delivery.look().filter(|_| ctx.time >= self.looked_at + LOOK_INTERVAL);
        match look.zip(ctx.free.first()) {
            Some((f, thread)) => Next::Invoke(*thread, Op::new(f, Value::Nil)),
            None => Next::Pending(Some(ctx.time + POLL_INTERVAL)),
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
        match self.parts.delivery().filter(|_| event.is_invoke()) {
            Some(delivery) if event.f == *delivery.send() => self.sent_at = event.time,
            Some(_) => self.looked_at = event.time,
            None => {}
        }
    }
}
