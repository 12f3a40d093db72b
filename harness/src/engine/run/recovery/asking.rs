//! Goes on with the load while the judgement has an open claim that more requests could settle.

use std::time::Duration;

use checkers::Event;
use results::internal::{Demands, OpenCall, forgotten_calls};
use results::nemesis::NemesisLog;
use targets::clients::external::Programs;
use workloads::{Capability, Context, Generator, Next, Thread};

use crate::engine::plan::Plan;
use crate::recorder::Recorder;

/// How often the claims are looked at, in ns.
const POLL_INTERVAL: u64 = 50_000_000;
/// A healthy system is asked for a streak of answers for at most this part of the time limit.
const STREAK_DIVISOR: u32 = 14;
/// In a short run, it is asked for so many requests, but no longer than this.
const MIN_REQUESTS: f64 = 32.0;
const MAX_TIME_FOR_THEM: f64 = 2.0;

/// What a run still wants to see after every client was served.
pub(in crate::engine::run) struct Claims<'a> {
    pub(in crate::engine::run) plan: &'a Plan,
    pub(in crate::engine::run) recorder: &'a Recorder,
    pub(in crate::engine::run) programs: &'a Programs,
    /// The nodes whose clients need not be served.
    pub(in crate::engine::run) exempt: &'a [String],
}

impl Claims<'_> {
    pub(in crate::engine::run) fn open_calls(&self) -> Vec<OpenCall> {
        let now = self.recorder.now();
        let call = |(f, age): (String, Duration)| {
            let timed_out = now.saturating_sub(age.as_nanos() as u64);
            OpenCall {
                f,
                span: (timed_out.saturating_sub(self.plan.op_timeout.as_nanos() as u64), timed_out),
            }
        };
        self.programs.open_calls().into_iter().map(call).collect()
    }

    /// Returns the faults of the run, if they matter. Reading them takes as long as reading the history.
    pub(in crate::engine::run) fn faults_of(&self, calls: &[OpenCall]) -> NemesisLog {
        let history = calls.first().and_then(|_| self.recorder.history());
        history.as_ref().map(NemesisLog::of).unwrap_or_default()
    }

    /// Returns whether the load reads so seldom that the wait adds reads of its own.
    pub(super) fn adds_reads(&self) -> bool {
        let plan = self.plan;
        plan.has_own_code() && plan.custom.is_none() && plan.workload.requires() == [Capability::Set]
    }

    pub(in crate::engine::run) fn is_part_open(&self, now: u64) -> bool {
        let for_requests = Duration::from_secs_f64((MIN_REQUESTS / self.plan.rate).min(MAX_TIME_FOR_THEM));
        let for_streak = for_requests.max(self.plan.time_limit / STREAK_DIVISOR).as_nanos() as u64;
        let is_open = self.recorder.shares(|shares| {
            let demands =
                if now < shares.served_again_at() + for_streak { Demands::Streak } else { Demands::Answer };
            let awaits_reads = self.adds_reads() && shares.has_few_good_reads(self.exempt);
            awaits_reads || shares.is_open(demands, self.exempt, now)
        });
        is_open == Some(true)
    }
}

/// Passes a workload's operations through until no claim is open, or until a time.
pub(in crate::engine::run) struct UntilSettled<'a, G> {
    load: G,
    claims: &'a Claims<'a>,
    /// `None` until a call is open.
    faults: Option<NemesisLog>,
    end: u64,
    looks_at: u64,
    is_over: bool,
}

impl<'a, G> UntilSettled<'a, G> {
    pub(in crate::engine::run) fn new(load: G, claims: &'a Claims<'a>, end: u64) -> Self {
        UntilSettled { load, claims, faults: None, end, looks_at: 0, is_over: false }
    }

    fn awaits_call(&mut self) -> bool {
        let calls = self.claims.open_calls();
        !calls.is_empty()
            && !forgotten_calls(&calls, self.faults.get_or_insert_with(|| self.claims.faults_of(&calls)))
                .is_empty()
    }
}

impl<G: Generator> Generator for UntilSettled<'_, G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if !self.is_over && ctx.time >= self.looks_at {
            self.looks_at = ctx.time + POLL_INTERVAL;
            self.is_over = ctx.time >= self.end || !self.claims.is_part_open(ctx.time) && !self.awaits_call();
        }
        if self.is_over {
            return Next::Done;
        }
        match self.load.next(ctx) {
            Next::Pending(until) => {
                Next::Pending(Some(until.map_or(self.looks_at, |it| it.min(self.looks_at))))
            }
            // A call gets its time also if the workload has no more operations.
            Next::Done if self.awaits_call() => Next::Pending(Some(self.looks_at)),
            next => next,
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
    }
}
