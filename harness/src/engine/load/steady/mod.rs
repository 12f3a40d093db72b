//! The steady client, which measures a stated limit: it asks at a fixed pace, and does not wait for answers.
//!
//! A client of the load that waits sends nothing else, so the load sees least when the system does worst. The steady
//! client takes its operations from the same generator, and they enter the history, so the checkers know its changes.
//!
//! | module | purpose |
//! |---|---|
//! | `turns` | **start here**: which connection asks when |
//! | `connections` | opens and closes them in the load loop |

mod connections;
mod turns;

use std::time::Duration;

use checkers::{Event, Value};
use workloads::generator::{per_second, repeat};
use workloads::{Context, Generator, GeneratorExt, Next, Op, Thread};

use crate::engine::plan::steady::SteadyPlan;
use turns::Turns;

/// Divides a workload's operations between the steady client and the load. Together they keep the rate.
pub(in crate::engine) struct WithSteadyClient<G> {
    workload: G,
    turns: Turns,
    /// Emits a placeholder whenever the rate allows an operation.
    rate: Box<dyn Generator>,
    /// The operations of the steady client for which the load has not left one out yet.
    owed: u32,
    /// The free threads of the load.
    free: Vec<Thread>,
}

impl<G> WithSteadyClient<G> {
    pub(in crate::engine) fn new(workload: G, plan: SteadyPlan, rate: f64) -> Self {
        let interval = if rate > 0.0 { per_second(rate) } else { Duration::ZERO };
        let rate = repeat(Op::new("", Value::Nil)).stagger(interval).boxed();
        WithSteadyClient { workload, turns: Turns::new(plan), rate, owed: 0, free: Vec::new() }
    }
}

impl<G: Generator> Generator for WithSteadyClient<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let threads = ctx.threads;
        if let Some(thread) = self.turns.take(ctx.time, ctx.free)
            && let next @ Next::Invoke(..) = self.workload.next(&mut ctx.among(&[thread], threads))
        {
            self.owed += 1;
            return next;
        }
        while self.owed > 0 && matches!(self.rate.next(&mut ctx.among(threads, threads)), Next::Invoke(..)) {
            self.owed -= 1;
        }
        self.free.clear();
        self.free.extend(ctx.free.iter().filter(|thread| self.turns.connection_of(**thread).is_none()));
        let mut of_load = ctx.among(&self.free, threads);
        let (next, allowed_at) = match self.rate.next(&mut of_load) {
            Next::Pending(until) => (self.workload.next(&mut of_load.without_free_threads()), until),
            Next::Invoke(..) | Next::Done => (self.workload.next(&mut of_load), None),
        };
        match next {
            Next::Pending(until) => {
                Next::Pending([until, allowed_at, self.turns.due()].into_iter().flatten().min())
            }
            next => next,
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.turns.note(thread, event);
        self.workload.update(thread, event);
    }
}

#[cfg(test)]
mod tests;
