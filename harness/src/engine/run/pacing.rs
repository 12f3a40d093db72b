//! The load's side of pacing: reports successes to the nemesis and extends the load while faults or
//! operations are pending.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use checkers::{Event, EventType, Name};
use machines::interrupt::Interrupt;
use results::nemesis::events::PacingEvent;
use results::service::ProgressRules;
use serde_json::json;
use targets::clients::backoff::is_refusal;
use workloads::internal::is_contention;
use workloads::{Context, Generator, Next, Thread};

use crate::engine::load::backlog;
use crate::engine::load::provocation::Provocation;
use crate::engine::patience::Patience;
use crate::engine::plan::Plan;
use crate::faults::runner::parts::Parts;
use crate::faults::runner::{self, Delays, LoadStatus, Pacing};
use crate::faults::{FaultRunner, Schedule};
use crate::recorder::Recorder;

/// The file that lists the steps with their actual times.
pub(crate) const ACTUAL_SCHEDULE: &str = "schedule-actual.json";
/// How often an idle load checks whether it may end after the time limit, in nanoseconds.
const POLL_INTERVAL: u64 = 20_000_000;
/// The shortest wait or extension that is reported, in seconds.
const MIN_REPORTED_SECONDS: f64 = 0.5;

const FIRST_ROUND: &str = "the first round of faults";

/// Returns the pacing settings for a plan.
pub(super) fn of(plan: &Plan, parts: &Parts) -> Pacing {
    let classes = plan.fault_classes.iter().map(ToString::to_string);
    // Scenarios send nothing else while they wait for one object.
    let blocked =
        plan.scenarios.as_ref().map_or(Duration::ZERO, |_| plan.quiet_limit() + 3 * plan.op_timeout);
    Pacing {
        time_limit: plan.time_limit,
        recovery_limit: (plan.recovery_limit + blocked).max(plan.slow_limit),
        slow_after: (plan.slow_limit > plan.recovery_limit + blocked)
            .then_some(plan.recovery_limit + blocked),
        rate: if backlog::is_followed(plan, parts) { backlog::SLOW_RATE } else { plan.rate },
        required: classes.chain(plan.fault_kinds.iter().cloned()).collect(),
        requires_every_step: plan.fault_timing.interval.is_none(),
        limits_downtime: plan.fault_timing.limits_downtime,
        adapted_interval: plan.fault_timing.interval.filter(|_| plan.fault_timing.adapts),
        completes_first_round: !plan.has_time_limit,
        retries_skipped: !plan.backend.kind().capabilities().is_shared(),
    }
}

/// Passes a workload's operations through until the time limit, or longer if the nemesis,
/// `--min-operations` or a missing conflict needs that.
pub(super) struct UnderFaults<G> {
    load: G,
    status: Arc<LoadStatus>,
    /// The time limit, in nanoseconds since the run started.
    end: u64,
    /// How many more operations must complete.
    missing: u64,
    /// What last kept the load from ending.
    pub(super) awaited: &'static str,
    pub(super) provocation: Provocation,
    last_polled: u64,
    is_over: bool,
    invoked_at: BTreeMap<Thread, u64>,
    /// For each operation whose latest request has failed, how many have in a row.
    failures: BTreeMap<Name, u32>,
    rules: ProgressRules,
    may_block: bool,
    parts: Arc<Parts>,
    /// Raised when a hunt has no time for more load.
    early_end: Interrupt,
}

impl<G: Generator> UnderFaults<G> {
    pub(super) fn new(
        load: G,
        status: Arc<LoadStatus>,
        end: u64,
        plan: &Plan,
        parts: Arc<Parts>,
        patience: &Patience,
    ) -> Self {
        UnderFaults {
            load,
            status,
            end,
            missing: plan.min_operations,
            awaited: "",
            provocation: Provocation::new(plan),
            last_polled: 0,
            is_over: false,
            invoked_at: BTreeMap::new(),
            failures: BTreeMap::new(),
            rules: plan.progress(),
            may_block: plan.has_client_program() && plan.workload.takes_turns(),
            parts,
            early_end: patience.load_end.clone(),
        }
    }

    fn note_completion(&mut self, completion: &Event) {
        if is_refusal(completion) {
            *self.failures.entry(completion.f.clone()).or_default() += 1;
        } else {
            self.failures.remove(&completion.f);
        }
        self.status.note_failing_operation(self.failures.values().any(|count| *count > 1));
    }

    /// Returns how long the load continued past its time limit.
    pub(super) fn extension(&self) -> Duration {
        Duration::from_nanos(self.last_polled.saturating_sub(self.end))
    }
}

impl<G: Generator> Generator for UnderFaults<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.is_over |= self.early_end.is_raised() || self.status.is_stuck();
        // Only a system that recovers slowly gets more than the usual extension.
        let usual_end = self.end.saturating_add(runner::MAX_EXTENSION.as_nanos() as u64);
        self.is_over |= ctx.time >= usual_end && !self.status.has_been_slow();
        if ctx.time >= self.end && !self.is_over {
            if self.status.needs_load() {
                // The recovery from its last fault belongs to the round.
                let is_round = self.status.completes_first_round() || self.awaited == FIRST_ROUND;
                self.awaited = if is_round { FIRST_ROUND } else { "faults and recovery" };
            } else if self.missing > 0 {
                self.awaited = "--min-operations";
            } else if self.provocation.needs_load(ctx.time) {
                self.awaited = "a conflict between the clients";
            } else {
                self.is_over = true;
            }
        }
        if self.is_over {
            return Next::Done;
        }
        self.last_polled = ctx.time;
        if self.status.is_held_back() {
            return Next::Pending(Some(ctx.time + POLL_INTERVAL));
        }
        let wake_at = self.end.max(ctx.time + POLL_INTERVAL);
        match self.provocation.next(&mut self.load, ctx) {
            Next::Pending(until) => Next::Pending(Some(until.map_or(wake_at, |until| until.min(wake_at)))),
            next => next,
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
        self.provocation.note(event);
        self.missing = self.missing.saturating_sub(u64::from(!event.is_invoke()));
        if !event.is_invoke() {
            self.note_completion(event);
        }
        match event.event_type {
            EventType::Invoke => {
                self.invoked_at.insert(thread, event.time);
                self.rules.observe(event.f.as_str());
            }
            EventType::Ok if self.rules.is_progress(event.f.as_str(), || &event.value) => {
                // An acquire that waits in a queue is granted long after it was sent.
                let has_waited = self.may_block && event.f == *"acquire";
                let invoked = self.invoked_at.get(&thread).copied().unwrap_or_default();
                self.status.note_success(if has_waited { event.time } else { invoked });
                if let Some(node) = &event.node {
                    self.parts.work().note_change(node.as_str(), invoked);
                }
            }
            EventType::Fail if event.f == *"acquire" && is_contention(event) => self.status.note_refusal(),
            _ => {}
        }
    }
}

/// Returns messages for the user about delayed faults. `interval` is `None` unless it is fixed.
pub(super) fn notes(
    delays: &Delays,
    extension: Duration,
    awaited: &str,
    interval: Option<Duration>,
) -> Vec<String> {
    let Delays {
        steps_planned, steps_begun, waited_seconds: waited, slowest_recovery_seconds: recovery, ..
    } = *delays;
    let mut notes = Vec::new();
    if waited >= MIN_REPORTED_SECONDS {
        notes.push(format!(
            "faults waited {waited:.1} s for the system; {steps_begun} of {steps_planned} planned faults began"
        ));
    }
    if extension.as_secs_f64() >= MIN_REPORTED_SECONDS {
        let seconds = extension.as_secs_f64();
        notes.push(format!("the load ran {seconds:.1} s past the time limit, waiting for {awaited}"));
    }
    if let Some(interval) =
        interval.filter(|interval| waited >= MIN_REPORTED_SECONDS && recovery > interval.as_secs_f64())
    {
        notes.push(format!(
            "warning: the fault interval of {interval:?} is too short: the system took up to {recovery:.1} s to \
             recover; use --fault-interval {}s and a longer --time-limit",
            (2.0 * recovery).ceil()
        ));
    }
    notes
}

/// Stores how the run differed from its schedule.
pub(super) fn record(recorder: &Recorder, delays: Delays, extension: Duration, notes: &[String]) {
    if delays.steps_planned == 0 {
        return;
    }
    let event = PacingEvent {
        steps_planned: delays.steps_planned as u64,
        steps_begun: delays.steps_begun as u64,
        waited_seconds: delays.waited_seconds,
        slowest_recovery_seconds: delays.slowest_recovery_seconds,
        extended_seconds: extension.as_secs_f64(),
        notes: notes.to_vec(),
    };
    runner::record_event(recorder, &event);
}

/// Stores the steps that began, however the run has ended.
pub(super) fn store_actual(recorder: &Recorder, plan: &Plan, runner: &FaultRunner) {
    if !recorder.is_stored() || plan.schedule.steps.is_empty() {
        return;
    }
    let actual = json!(Schedule::new(runner.begun().clone()));
    // The history has the same facts, so the verdict does not depend on this file.
    if let Err(error) = std::fs::write(recorder.beside(ACTUAL_SCHEDULE), format!("{actual:#}\n")) {
        tracing::warn!(%error, "cannot write {ACTUAL_SCHEDULE}");
    }
}
