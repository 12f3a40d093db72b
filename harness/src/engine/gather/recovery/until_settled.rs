//! Goes on with the load while the judgement has an open claim that more requests could settle.

use std::time::Duration;

use checkers::Event;
use results::internal::{OpenCall, Questions, forgotten_calls};
use results::nemesis::NemesisLog;
use workloads::{Context, Generator, Next, Thread};

use crate::engine::gather::HealedRun;

/// How often the claims are looked at, in ns.
const POLL_INTERVAL: u64 = 50_000_000;

/// What a run still wants to see after every client was served.
#[derive(Clone, Copy)]
pub(super) struct Claims<'a> {
    pub(super) run: HealedRun<'a>,
    pub(super) questions: Questions<'a>,
}

impl Claims<'_> {
    pub(super) fn open_calls(&self) -> Vec<OpenCall> {
        let now = self.run.recorder.now();
        let call = |(f, age): (String, Duration)| {
            let timed_out = now.saturating_sub(age.as_nanos() as u64);
            OpenCall {
                f,
                span: (timed_out.saturating_sub(self.run.plan.op_timeout.as_nanos() as u64), timed_out),
            }
        };
        self.run.programs.open_calls().into_iter().map(call).collect()
    }

    /// Returns the faults of the run, if they matter. Reading them takes as long as reading the history.
    pub(super) fn faults_of(&self, calls: &[OpenCall]) -> NemesisLog {
        let history = calls.first().and_then(|_| self.run.recorder.history());
        history.as_ref().map(NemesisLog::of).unwrap_or_default()
    }

    fn is_part_open(&self, now: u64) -> bool {
        self.run.recorder.ledger(|ledger| self.questions.are_open(ledger, now)) == Some(true)
    }
}

/// Passes a workload's operations through until no claim is open, or until a time.
pub(super) struct UntilSettled<'a, G> {
    load: G,
    claims: Claims<'a>,
    /// `None` until a call is open.
    faults: Option<NemesisLog>,
    end: u64,
    looks_at: u64,
    is_over: bool,
}

impl<'a, G> UntilSettled<'a, G> {
    pub(super) fn new(load: G, claims: Claims<'a>, end: u64) -> Self {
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
