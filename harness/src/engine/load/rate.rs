//! Applies `--rate` to the phases after the load, and keeps a low rate from failing a healthy system.
//!
//! These phases need a number of operations, so a low rate makes them longer. That time must not count
//! against the system: each operation that it serves extends the time limit by one interval.

use std::collections::BTreeMap;
use std::time::Duration;

use checkers::{Event, EventType};
use targets::clients::backoff::is_refusal;
use workloads::generator::per_second;
use workloads::{Context, Generator, GeneratorExt, Next, Thread};

/// A bound on the operations per node that a healthy phase needs, apart from those of each client. The
/// longest phase is the drain of a queue of about 100 elements.
const OPERATIONS_PER_NODE: u32 = 200;
/// The same bound for each client and node.
const OPERATIONS_PER_CLIENT: u32 = 4;
/// The longest time for one operation of every client that is still short compared with a lock's lease.
const MAX_ROUND: Duration = Duration::from_millis(100);

/// The rate of a run, and how much longer it can make a phase.
#[derive(Clone, Copy)]
pub(crate) struct Rate {
    /// The time between operations, or zero without a limit.
    interval: Duration,
    pub(crate) max_extension: Duration,
}

impl Rate {
    pub(crate) fn new(rate: f64, clients: u32, nodes: usize) -> Self {
        let interval = if rate > 0.0 { per_second(rate) } else { Duration::ZERO };
        let per_node = clients.saturating_mul(OPERATIONS_PER_CLIENT).saturating_add(OPERATIONS_PER_NODE);
        Rate { interval, max_extension: interval.saturating_mul(per_node.saturating_mul(nodes as u32)) }
    }

    /// Gives lock holders every second operation if the rate is too low for all `clients`. Their leases
    /// would otherwise expire while the waiting clients use up the rate.
    pub(in crate::engine) fn share(self, load: Box<dyn Generator>, clients: u32) -> Box<dyn Generator> {
        if self.interval.saturating_mul(clients) <= MAX_ROUND {
            return load;
        }
        Box::new(HoldersFirst { load, held: BTreeMap::new(), was_holder: false })
    }

    /// Limits `phase`, which starts at `now` on the run's clock, to this rate and to `limit`.
    pub(in crate::engine) fn apply<G: Generator>(
        self,
        phase: G,
        now: u64,
        limit: Duration,
    ) -> impl Generator + use<G> {
        let end = later(now, limit);
        let latest_end = later(end, self.max_extension);
        Extended {
            phase: phase.delay(self.interval),
            interval: self.interval,
            end,
            latest_end,
            is_over: false,
        }
    }
}

fn later(time: u64, by: Duration) -> u64 {
    time.saturating_add(u64::try_from(by.as_nanos()).unwrap_or(u64::MAX))
}

struct HoldersFirst {
    load: Box<dyn Generator>,
    /// The number of locks that each thread has acquired and not released.
    held: BTreeMap<Thread, u32>,
    /// Whether the last operation went to a holder.
    was_holder: bool,
}

impl Generator for HoldersFirst {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.was_holder {
            return self.load.next(ctx);
        }
        let (mut free, threads) = (ctx.free.to_vec(), ctx.threads);
        free.sort_by_key(|thread| self.held.get(thread).is_none_or(|held| *held == 0));
        self.load.next(&mut ctx.among(&free, threads))
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
        let held = self.held.entry(thread).or_default();
        match (event.event_type, event.f.as_str()) {
            (EventType::Invoke, _) => self.was_holder = *held > 0,
            (EventType::Info, _) => *held = 0,
            (EventType::Ok, "acquire") => *held += 1,
            (_, "release") => *held = held.saturating_sub(1),
            _ => {}
        }
    }
}

struct Extended<G> {
    phase: G,
    interval: Duration,
    end: u64,
    latest_end: u64,
    is_over: bool,
}

impl<G: Generator> Generator for Extended<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.is_over |= ctx.time >= self.end;
        if self.is_over {
            return Next::Done;
        }
        match self.phase.next(ctx) {
            Next::Pending(until) => Next::Pending(Some(until.map_or(self.end, |until| until.min(self.end)))),
            next => next,
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.phase.update(thread, event);
        // A client program reports a mismatch in its own words, so any answer to `cas` counts.
        if !event.is_invoke() && (!is_refusal(event) || event.f == *"cas") {
            self.end = later(self.end, self.interval).min(self.latest_end);
        }
    }
}

#[cfg(test)]
mod tests {
    use checkers::Value;
    use workloads::Op;
    use workloads::generator::repeat;
    use workloads::generator::simulate::{Response, Simulation};

    use super::*;

    /// Returns the number of operations in a phase with 10 operations per second and a limit of 1 s.
    fn operations(phase: impl Generator, clients: u32, respond: fn(u64) -> Response) -> usize {
        let mut phase = Rate::new(10.0, clients, 1).apply(phase, 0, Duration::from_secs(1));
        Simulation::with_clients(clients).run(&mut phase, |_, _| respond(2)).timeline().len() / 2
    }

    fn reads() -> impl Generator {
        repeat(Op::new("read", Value::Nil))
    }

    #[test]
    fn refusals_do_not_extend_a_phase() {
        assert_eq!(operations(reads(), 200, Response::fail_after_ms), 10);
    }

    #[test]
    fn an_endless_phase_ends() {
        assert_eq!(operations(reads(), 1, Response::ok_after_ms), 214);
    }
}
