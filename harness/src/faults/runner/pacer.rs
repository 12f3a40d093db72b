//! Decides when each step of a schedule begins, and when the load may end.
//!
//! A schedule is drawn without knowing how long the system takes to recover. Its steps therefore begin in
//! their order, and a step that has to wait delays all later ones by the same time. This is a pure state
//! machine: every time is an argument, counted from the start of the load.
//!
//! With a profile and without `--fault-interval`, faults follow the longest failover that the run has seen: an
//! outage of two failovers, and at least 1 s, ends its faults. An outage of 1 s ends a kill or pause of a majority.
//! The faults of a slow system last up to four times as long.
//!
//! The steps of the first round run one at a time, keep their lengths, and do not wait for uptime.

mod first_round;
mod retries;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::time::Duration;

use self::first_round::{Round, slot};
use super::failover::{Failover, MIN_PATIENCE};
use super::outcome::StepEnd;
use super::parts::Readiness;
use super::uptime::Uptime;
use crate::faults::class::FaultClass;
use crate::faults::fault::Fault;
use crate::faults::schedule::Step;
use crate::faults::selector::NodeSelector;
use crate::faults::trigger::Trigger;

/// The load lasts at most this long beyond its time limit, unless the system recovers slowly.
pub(crate) const MAX_EXTENSION: Duration = Duration::from_secs(60);
/// Without a given time limit, the load goes on until the first round is complete, for at most this long in all.
pub(crate) const FIRST_ROUND_LIMIT: Duration = Duration::from_secs(90);
/// After the time limit, a class is abandoned once this many of its steps had no effect.
const MAX_RETRIES: usize = 6;
/// Limits how long the system must serve clients before a fault: normally 1/8 of the fault's duration.
const MAX_SERVICE_BEFORE_FAULT: Duration = Duration::from_millis(500);
/// A fault that tests a promise needs more, or an earlier one could explain its failures.
const SERVICE_BEFORE_ADDED_FAULT: Duration = Duration::from_millis(1500);
/// An operation that starts sooner than this after a step may have preceded the injection.
const INJECTION_TIME: Duration = Duration::from_millis(50);

/// How a schedule adapts to the system under load.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pacing {
    pub(crate) time_limit: Duration,
    /// The load is not extended for a system that has been healed and unavailable for this long.
    pub(crate) recovery_limit: Duration,
    /// A recovery that takes longer is reported. `None` if the system gets no more time than that.
    pub(crate) slow_after: Option<Duration>,
    /// Operations per second over all clients; 0 for no limit.
    pub(crate) rate: f64,
    /// The faults that must take effect at least once, as `class` or `class:kind`.
    pub(crate) required: BTreeSet<String>,
    /// Whether every step must run, as with a schedule from a file.
    pub(crate) requires_every_step: bool,
    /// Whether the system must be available for half of the load. Faults that the user named are not
    /// limited in this way.
    pub(crate) limits_downtime: bool,
    /// The interval of the schedule, if the durations of its faults follow the failover time.
    pub(crate) adapted_interval: Option<Duration>,
    /// Whether the load goes on until the first round is complete.
    pub(crate) completes_first_round: bool,
    /// Whether a skipped fault is tried again. Servers with other users get only the planned attempts.
    pub(crate) retries_skipped: bool,
}

impl Pacing {
    /// Returns whether the plan has added the step to drawn faults, to test a promise. It runs whatever the time limit.
    fn extends_for(&self, step: &Step) -> bool {
        step.awaits_recovery && !self.requires_every_step
    }

    fn completes(&self, step: &Step) -> bool {
        self.completes_first_round && step.is_in_first_round()
    }
}

/// Why a step that is due does not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    FirstSuccess,
    Clients,
    Baseline,
    Healing(FaultClass),
    Service,
    Parts,
    Uptime,
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wait::FirstSuccess => f.write_str("the first successful write"),
            Wait::Clients => f.write_str("further clients"),
            Wait::Baseline => f.write_str("enough requests to compare with"),
            Wait::Healing(class) => write!(f, "`{class}` to be healed"),
            Wait::Service => f.write_str("the system to become available"),
            Wait::Parts => f.write_str("every client and worker to work again"),
            Wait::Uptime => f.write_str("uptime to exceed downtime"),
        }
    }
}

/// A step that has ended.
#[derive(Clone, Copy)]
struct Healed {
    /// The end time according to the schedule.
    planned_end_ms: u64,
    at: Duration,
    /// When an operation that started after the healing succeeded.
    served_at: Option<Duration>,
}

pub(super) struct Pacer {
    pacing: Pacing,
    /// `None` without a load: steps then wait for each other only.
    uptime: Option<Uptime>,
    pending: VecDeque<Step>,
    running: Vec<Step>,
    /// The last healed step of each class.
    healed: BTreeMap<FaultClass, Healed>,
    retries: BTreeMap<FaultClass, usize>,
    /// The sum of all waits: how far the schedule is behind.
    delay: Duration,
    /// The time that was planned for the steps which the first round has left out.
    gained: Duration,
    round: Round,
    awaits_clients: bool,
    second_tries: BTreeMap<FaultClass, usize>,
    waiting: Option<Wait>,
    last_start: Duration,
    /// When the faults that have begun are due to be healed; `None` once the system has recovered from them.
    faults_end: Option<Duration>,
    slowest_recovery: Duration,
    failover: Failover,
    /// When the last required fault was healed for the first time.
    required_healed_at: Option<Duration>,
    parts: Readiness,
    /// An id that no step has.
    unused_id: u64,
    redrawn: usize,
}

impl Pacer {
    pub(super) fn new(mut steps: Vec<Step>, pacing: Option<Pacing>) -> Self {
        let uptime = pacing.as_ref().map(|pacing| Uptime::at_rate(pacing.rate));
        let pacing = pacing.unwrap_or(Pacing { time_limit: Duration::MAX, ..Pacing::default() });
        steps.retain(|step| {
            let is_drawn_first = step.is_in_first_round() && !pacing.requires_every_step;
            let may_be_late = is_drawn_first || pacing.completes(step) || pacing.extends_for(step);
            Duration::from_millis(step.at_ms) < pacing.time_limit || may_be_late
        });
        steps.sort_by_key(|step| step.at_ms);
        let unused_id = steps.iter().map(|step| step.id.saturating_add(1)).max().unwrap_or(0);
        Pacer {
            pacing,
            uptime,
            pending: steps.into(),
            running: Vec::new(),
            healed: BTreeMap::new(),
            retries: BTreeMap::new(),
            delay: Duration::ZERO,
            gained: Duration::ZERO,
            round: Round::default(),
            awaits_clients: false,
            second_tries: BTreeMap::new(),
            waiting: None,
            last_start: Duration::ZERO,
            faults_end: None,
            slowest_recovery: Duration::ZERO,
            failover: Failover::default(),
            required_healed_at: None,
            parts: Readiness::default(),
            unused_id,
            redrawn: 0,
        }
    }

    /// Advances to `now`. `served` is the invocation time of the latest successful operation.
    pub(super) fn observe(&mut self, now: Duration, served: Option<Duration>) {
        let Some(uptime) = &mut self.uptime else { return };
        uptime.observe(now, served, self.faults_end.is_some());
        self.failover.observe(now, uptime.outage());
        // Otherwise the load would go on after the round, only to make up for its outages.
        if self.round.is_current && self.pacing.completes_first_round {
            uptime.forget_outages();
        }
        for healed in self.healed.values_mut().filter(|healed| uptime.has_served_since(healed.at)) {
            healed.served_at.get_or_insert(now);
        }
        if self.running.is_empty()
            && self.healed.values().all(|healed| healed.served_at.is_some())
            && let Some(end) = self.faults_end.take()
        {
            self.slowest_recovery = self.slowest_recovery.max(now.saturating_sub(end));
        }
    }

    /// Notes a correct rejection. It shows that the system is up, but faults still wait for a success.
    pub(super) fn observe_refusal(&mut self) {
        self.uptime.iter_mut().for_each(Uptime::end_outage);
    }

    pub(super) fn observe_parts(&mut self, parts: Readiness) {
        self.parts = parts;
    }

    /// Notes whether the load is still adding clients.
    pub(super) fn observe_clients(&mut self, are_awaited: bool) {
        self.awaits_clients = are_awaited;
    }

    /// Returns for how long the next fault can wait, or `None` if a fault is in force. After the last one, the end of
    /// the run checks the parts.
    pub(super) fn calm(&self, now: Duration) -> Option<Duration> {
        let until_due = match self.next_due() {
            None => Duration::ZERO,
            Some(due) if self.pending.front().is_some_and(|step| self.keeps_its_time(step)) => {
                due.saturating_sub(now)
            }
            Some(_) => Duration::MAX,
        };
        self.running.is_empty().then_some(until_due)
    }

    /// Returns the step to begin now, if any, and how long it has waited.
    pub(super) fn start_next(&mut self, now: Duration) -> Option<(Step, Duration)> {
        while self.pending.front().is_some_and(|step| self.leaves_out(step, now)) {
            if self.pending[0].is_in_first_round() {
                self.gained += slot(&self.pending, 0);
            }
            self.pending.pop_front();
        }
        let has_waited = self.waiting.take().is_some();
        let due = self.next_due()?;
        let skips_delay = now >= self.pacing.time_limit && !self.pacing.requires_every_step;
        if now < due && !skips_delay {
            return None;
        }
        self.waiting = self.wait_reason(self.pending.front()?, now);
        if self.waiting.is_some() {
            return None;
        }
        let step = self.pending.pop_front()?;
        let waited = if has_waited { now.saturating_sub(due) } else { Duration::ZERO };
        self.delay += waited;
        self.last_start = now;
        self.running.push(step.clone());
        self.round.note_start(&step, waited);
        let keeps_length = step.is_in_first_round() && step.effect_within_ms.is_none();
        let adapted = self.pacing.adapted_interval.filter(|_| !keeps_length);
        let stretch = adapted.map_or(1.0, |interval| self.failover.stretch(interval));
        let left = self.pacing.time_limit.saturating_sub(now).as_millis() as u64;
        let for_ms = ((step.for_ms as f64 * stretch) as u64).min(left).max(step.for_ms);
        self.faults_end = self.faults_end.max(Some(now + Duration::from_millis(for_ms)));
        Some((Step { for_ms, ..step }, waited))
    }

    /// Returns when the next step begins if it does not have to wait.
    pub(super) fn next_due(&self) -> Option<Duration> {
        let planned = Duration::from_millis(self.pending.front()?.at_ms);
        Some((planned + self.delay).saturating_sub(self.gained))
    }

    pub(super) fn ended(&mut self, id: u64, now: Duration, end: StepEnd) {
        let took_effect = end == StepEnd::TookEffect;
        let Some(position) = self.running.iter().position(|step| step.id == id) else { return };
        let step = self.running.swap_remove(position);
        let class = step.fault.class();
        self.failover.note_healing(now);
        let served_at = hits_waiter(&step).then_some(now);
        self.healed.insert(class, Healed { planned_end_ms: end_ms(&step), at: now, served_at });
        if took_effect && (self.is_required(&step) || step.optional) {
            self.required_healed_at = Some(now);
            self.pacing.required.retain(|name| !step.is_named(name));
        } else if !took_effect && now >= self.pacing.time_limit {
            *self.retries.entry(class).or_default() += 1;
        }
        if step.is_inside_request() && end != StepEnd::OutOfPoints {
            self.append(Step { optional: true, ..step });
        } else if end == StepEnd::MetNoTraffic {
            self.redraw(step);
        } else if end == StepEnd::Skipped && self.pacing.retries_skipped && !self.pacing.requires_every_step {
            self.try_again(step);
        }
    }

    /// Returns the steps to heal early, because the run's downtime budget is used up or no failover will come.
    pub(super) fn to_heal_early(&self, now: Duration) -> impl Iterator<Item = u64> {
        let outage = self.uptime.as_ref().and_then(Uptime::outage);
        let is_over = self.is_downtime_used_up(now) && outage.is_some();
        let waited = outage
            .filter(|_| self.pacing.adapted_interval.is_some())
            .map(|it| it.min(now.saturating_sub(self.last_start)));
        let is_futile = move |step: &Step| {
            let patience =
                if leaves_no_majority(step) { Some(MIN_PATIENCE) } else { self.failover.patience() };
            waited.zip(patience).is_some_and(|(waited, patience)| waited >= patience) && !awaits_event(step)
        };
        let ends = move |step: &&Step| {
            let may_end =
                is_over && !self.is_required(step) || is_futile(step) && !self.pacing.extends_for(step);
            may_end && !step.is_in_first_round()
        };
        self.running.iter().filter(ends).map(|step| step.id)
    }

    /// Returns whether the load must continue past its time limit.
    pub(super) fn needs_load(&self, now: Duration) -> bool {
        let Some(uptime) = self.uptime.as_ref().filter(|uptime| uptime.has_served_since(Duration::ZERO))
        else {
            return false;
        };
        match self.parts {
            Readiness::Testing => return true,
            Readiness::Overdue | Readiness::Failed => return false,
            Readiness::Working | Readiness::Awaited | Readiness::Late => {}
        }
        if self.is_service_overdue(now) {
            return false;
        }
        // A step that is scheduled to outlast the load is healed when the load ends.
        let is_added = |step: &Step| {
            let is_drawn_first = step.is_in_first_round() && !self.pacing.requires_every_step;
            self.is_redrawn(step)
                || self.pacing.extends_for(step)
                || self.pacing.completes(step)
                || is_drawn_first
        };
        let outlasts =
            |step: &Step| Duration::from_millis(end_ms(step)) > self.pacing.time_limit && !is_added(step);
        if self.running.iter().any(outlasts) {
            return false;
        }
        // A point that the end of the load cuts off would seem not to occur, and a trial would be too short.
        let must_end = |step: &Step| step.optional && (step.has_point() || step.awaits_recovery);
        self.running.iter().chain(&self.pending).any(|step| self.is_required(step))
            || self.completes_first_round()
            || self.running.iter().any(must_end)
            || self.required_healed_at.is_some_and(|at| !uptime.has_served_since(at))
            || self.pacing.limits_downtime && !uptime.is_mostly_up()
    }

    /// Returns whether the load waits for steps of the first round.
    pub(super) fn completes_first_round(&self) -> bool {
        self.running.iter().chain(self.pending.front()).any(|step| self.pacing.completes(step))
    }

    fn is_service_overdue(&self, now: Duration) -> bool {
        let last_healed = self.healed.values().map(|healed| healed.at).max().unwrap_or_default();
        let last_success = self.uptime.as_ref().map_or(now, Uptime::last_success);
        let unavailable = now.saturating_sub(last_healed.max(last_success));
        self.running.is_empty() && unavailable >= self.pacing.recovery_limit
    }

    /// Returns whether the next step waits for a recovery that is overdue.
    pub(super) fn is_stuck(&self, now: Duration) -> bool {
        let is_waiting =
            self.waiting.is_some() && self.pending.front().is_some_and(|step| step.awaits_recovery);
        is_waiting
            && match self.parts {
                Readiness::Testing => false,
                Readiness::Overdue | Readiness::Failed => true,
                Readiness::Working | Readiness::Awaited | Readiness::Late => self.is_service_overdue(now),
            }
    }

    /// Returns whether the step begins without waiting for the parts.
    fn keeps_its_time(&self, step: &Step) -> bool {
        self.pacing.requires_every_step && !step.always_awaits_parts()
    }

    /// Returns the next step, and those that begin before it ends.
    pub(super) fn upcoming(&self) -> impl Iterator<Item = &Step> {
        let end = self.pending.front().map_or(0, end_ms);
        self.pending
            .iter()
            .take(1)
            .chain(self.pending.iter().skip(1).take_while(move |step| step.at_ms < end))
    }

    /// Returns the time since the last healing, if the next step has waited for a recovery past the usual limit.
    pub(super) fn slow_recovery(&self, now: Duration) -> Option<Duration> {
        let is_awaited = self.running.is_empty() && matches!(self.waiting, Some(Wait::Service | Wait::Parts));
        let waited = now.saturating_sub(self.next_due()?);
        let since_healing = now.saturating_sub(self.healed.values().map(|healed| healed.at).max()?);
        (is_awaited && waited.min(since_healing) > self.pacing.slow_after?).then_some(since_healing)
    }

    pub(super) fn waiting(&self) -> Option<Wait> {
        self.waiting
    }

    /// Returns the total time that steps have waited, including the current wait.
    pub(super) fn waited(&self, now: Duration) -> Duration {
        let current = self.waiting.and(self.next_due()).map(|due| now.saturating_sub(due));
        self.delay + current.unwrap_or_default()
    }

    /// Returns the longest time from the planned end of all active faults until the system was available
    /// again.
    pub(super) fn slowest_recovery(&self) -> Duration {
        self.slowest_recovery
    }

    /// Returns the first pending step of each required fault that has not taken effect.
    pub(super) fn never_begun(&self) -> Vec<&Step> {
        let first = |name: &String| self.pending.iter().find(|step| step.is_named(name) && !step.optional);
        let by_id: BTreeMap<u64, &Step> =
            self.pacing.required.iter().filter_map(first).map(|step| (step.id, step)).collect();
        by_id.into_values().collect()
    }

    fn is_required(&self, step: &Step) -> bool {
        let is_named = || self.pacing.required.iter().any(|name| step.is_named(name));
        !step.optional
            && (self.pacing.requires_every_step || is_named())
            && self.retries.get(&step.fault.class()).is_none_or(|retries| *retries < MAX_RETRIES)
    }

    /// `step` is the next one.
    fn leaves_out(&self, step: &Step, now: Duration) -> bool {
        if step.is_in_first_round() {
            return !self.is_required(step) && !self.fits_in_first_round(step, now);
        }
        // When a profile is behind schedule, no class repeats until every class has begun once.
        let delays_others = || {
            let is_behind = self.pacing.limits_downtime && self.delay >= self.pacing.time_limit / 4;
            is_behind
                && self
                    .pending
                    .iter()
                    .any(|other| self.is_required(other) && !self.has_begun(other.fault.class()))
        };
        let causes_awaited_event = || {
            let mut others = self.running.iter().chain(&self.pending);
            step.fault.brings_down()
                && !awaits_event(step)
                && others.any(|other| awaits_event(other) && self.is_required(other))
        };
        !self.is_required(step)
            && (now >= self.pacing.time_limit || self.is_downtime_used_up(now) || delays_others())
            && !causes_awaited_event()
    }

    fn fits_in_first_round(&self, next: &Step, now: Duration) -> bool {
        if self.pacing.completes_first_round {
            return self.round.has_time_for_next(&self.pending, FIRST_ROUND_LIMIT.saturating_sub(now));
        }
        let may_add_downtime = next.first_round_rank == Some(0) || !self.is_downtime_used_up(now);
        may_add_downtime
            && self.round.has_time_for_next(&self.pending, self.pacing.time_limit.saturating_sub(now))
    }

    fn has_begun(&self, class: FaultClass) -> bool {
        self.healed.contains_key(&class) || self.running.iter().any(|step| step.fault.class() == class)
    }

    fn is_downtime_used_up(&self, now: Duration) -> bool {
        let load = self.pacing.time_limit.max(now);
        self.pacing.limits_downtime && self.uptime.as_ref().is_some_and(|uptime| uptime.is_used_up(load))
    }

    /// Returns whether the step could cure a part that has not been seen to work since the last fault.
    fn awaits_parts(&self, step: &Step) -> bool {
        match self.parts {
            Readiness::Working => false,
            Readiness::Late | Readiness::Overdue | Readiness::Testing | Readiness::Failed => true,
            Readiness::Awaited => {
                let aims_at_recovery = awaits_event(step) && !matches!(step.after, Some(Trigger::Job(_)));
                let could_cure = self.running.is_empty() || step.fault.brings_down();
                !self.keeps_its_time(step) && !aims_at_recovery && could_cure
            }
        }
    }

    fn wait_reason(&self, step: &Step, now: Duration) -> Option<Wait> {
        let class = step.fault.class();
        // A membership change needs a quorum, and a cluster that lacks a member tolerates one fault
        // less.
        let excludes = |other: &Step| {
            let has_membership = [class, other.fault.class()].contains(&FaultClass::Membership);
            self.pacing.limits_downtime && has_membership
                || step.is_in_first_round()
                || other.is_in_first_round()
        };
        let precedes = |other: &Step| {
            let may_overlap = selects_recovering(step) || awaits_event(step) && other.fault.class() != class;
            end_ms(other) <= step.at_ms && !may_overlap
        };
        if let Some(other) = self.running.iter().find(|other| precedes(other) || excludes(other)) {
            return Some(Wait::Healing(other.fault.class()));
        }
        let uptime = self.uptime.as_ref()?;
        if !uptime.has_served_since(Duration::ZERO) {
            return Some(Wait::FirstSuccess);
        }
        if self.awaits_clients {
            return Some(Wait::Clients);
        }
        if self.awaits_parts(step) {
            return Some(if self.healed.is_empty() { Wait::Baseline } else { Wait::Parts });
        }
        if awaits_event(step) {
            let is_limited = self.pacing.limits_downtime && !self.is_required(step);
            return (is_limited && !uptime.is_mostly_up()).then_some(Wait::Uptime);
        }
        let service = if self.pacing.extends_for(step) && !step.is_inside_request() {
            SERVICE_BEFORE_ADDED_FAULT
        } else if step.is_in_first_round() {
            // Even a brief fault must meet a system at full work.
            (self.pacing.time_limit / 40).min(MAX_SERVICE_BEFORE_FAULT)
        } else {
            (Duration::from_millis(step.for_ms) / 8).min(MAX_SERVICE_BEFORE_FAULT)
        };
        // Faults that the schedule overlaps or puts back to back are meant to leave no time between them.
        let mut before = self.healed.iter().filter(|(of, healed)| {
            let is_apart = healed.planned_end_ms < step.at_ms || step.is_in_first_round();
            is_apart && (**of == class || self.running.is_empty())
        });
        if before.any(|(_, healed)| healed.served_at.is_none_or(|at| now < at + service)) {
            return Some(Wait::Service);
        }
        if !self.pacing.limits_downtime || step.is_in_first_round() {
            return None;
        }
        // The first fault of a class tests nothing on a system that another fault has stopped.
        if self.is_required(step) && !uptime.has_served_since(self.last_start + INJECTION_TIME) {
            return Some(Wait::Service);
        }
        (!uptime.is_mostly_up()).then_some(Wait::Uptime)
    }
}

/// Returns whether the step targets an event, such as an election or a restart, that is over once the
/// system is available.
fn awaits_event(step: &Step) -> bool {
    step.after.is_some() && !step.has_point() && !step.always_awaits_parts() || selects_recovering(step)
}

/// No failover can end the outage that such a fault causes.
fn leaves_no_majority(step: &Step) -> bool {
    matches!(step.fault.class(), FaultClass::Kill | FaultClass::Pause)
        && matches!(step.fault.selector(), Some(NodeSelector::Majority | NodeSelector::All))
}

/// A client that waits for a lock holds nothing, so the system has nothing to recover from.
fn hits_waiter(step: &Step) -> bool {
    match &step.fault {
        Fault::PauseClient(fault) | Fault::KillClient(fault) => fault.during.as_deref() == Some("acquire"),
        _ => false,
    }
}

fn selects_recovering(step: &Step) -> bool {
    step.fault.selector() == Some(NodeSelector::Recovering)
}

fn end_ms(step: &Step) -> u64 {
    step.at_ms.saturating_add(step.for_ms)
}

#[cfg(test)]
mod tests;
