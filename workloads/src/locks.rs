//! Several locks, of which every client wants two: the workload for deadlocks.
//!
//! The philosophers of Dijkstra. The operations are those of [`lock`](mod@crate::lock), with values `[lock, …]`.
//! Whoever has one lock renews it as long as it waits for the other, as clients with a watchdog do; so no lease
//! ends a wait in a circle. All take locks in one order, unless they are told otherwise.

use std::time::Duration;

use checkers::invariants::{LockSafety, LockWaits, PerKey};
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client::Op;
use crate::generator::{Context, Generator, Next, Thread, earlier, nanoseconds};
use crate::lock::final_phase::Holders;
use crate::workload::{Setting, Workload, WorkloadOptions};

/// Few, so that clients meet.
const LOCKS: [&str; 3] = ["a", "b", "c"];
/// How long a client works with both, on the average.
const WORK: Duration = Duration::from_millis(20);
/// How long it stays away afterwards, on the average.
const REST: Duration = Duration::from_millis(100);

/// The `locks` workload.
#[derive(Debug)]
pub struct Locks {
    ordered: bool,
    holders: Holders,
}

impl Default for Locks {
    fn default() -> Self {
        Locks { ordered: true, holders: Holders::default() }
    }
}

fn op(f: &str, lock: usize) -> Op {
    Op::new(f, Value::pair(LOCKS[lock], Value::Nil))
}

impl Workload for Locks {
    fn name(&self) -> &'static str {
        "locks"
    }

    fn summary(&self) -> &'static str {
        "every client wants two of three locks at once: do they wait for each other for ever?"
    }

    fn settings(&self) -> &'static [Setting] {
        &[Setting {
            name: "ordered",
            summary: "whether all take locks in one order: true (the default) or false, which ends in a deadlock",
        }]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name != "ordered" {
            return Err(format!("the workload `locks` has no option `{name}`"));
        }
        self.ordered = value.parse().map_err(|_| format!("{name}={value}: write true or false"))?;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(LocksGenerator { ordered: self.ordered, clients: Vec::new(), holders: self.holders.reset() })
    }

    /// A client of each node has a lock once more.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.holders.final_generator(Value::pair(LOCKS[0], Value::Nil), options))
    }

    fn takes_turns(&self) -> bool {
        true
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let safe = PerKey::new(Box::new(LockSafety::default()));
        vec![Box::new(LockWaits), Box::new(safe), Box::new(StatsChecker)]
    }
}

/// What a client does next.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Step {
    /// Chooses two locks, and asks for the first.
    #[default]
    AcquireFirst,
    /// Asks for the second.
    AcquireSecond,
    /// Keeps the first, between two attempts.
    RenewFirst,
    /// Lets go of the second, then of the first.
    ReleaseSecond,
    ReleaseFirst,
}

#[derive(Clone, Copy, Debug, Default)]
struct ClientState {
    step: Step,
    wants: [usize; 2],
    due: u64,
    /// How long it waits after its next success.
    pause: u64,
}

struct LocksGenerator {
    ordered: bool,
    clients: Vec<ClientState>,
    holders: Holders,
}

impl LocksGenerator {
    fn client(&mut self, number: u32) -> &mut ClientState {
        let at = number as usize;
        if at >= self.clients.len() {
            self.clients.resize_with(at + 1, ClientState::default);
        }
        &mut self.clients[at]
    }

    fn op(&mut self, number: u32, rng: &mut ChaCha8Rng) -> Op {
        let first = rng.random_range(0..LOCKS.len());
        let second = (first + rng.random_range(1..LOCKS.len())) % LOCKS.len();
        let wants = if self.ordered { [first.min(second), first.max(second)] } else { [first, second] };
        let (work, rest) =
            (rng.random_range(0..=2 * nanoseconds(WORK)), rng.random_range(0..=2 * nanoseconds(REST)));
        let client = self.client(number);
        client.pause = 0;
        match client.step {
            Step::AcquireFirst => {
                client.wants = wants;
                op("acquire", wants[0])
            }
            Step::AcquireSecond => {
                client.pause = work;
                op("acquire", client.wants[1])
            }
            Step::RenewFirst => op("renew", client.wants[0]),
            Step::ReleaseSecond => op("release", client.wants[1]),
            Step::ReleaseFirst => {
                client.pause = rest;
                op("release", client.wants[0])
            }
        }
    }
}

impl Generator for LocksGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let mut soonest = None;
        for &thread in ctx.free {
            let Thread::Client(number) = thread else { continue };
            let due = self.client(number).due;
            if due <= ctx.time {
                return Next::Invoke(thread, self.op(number, ctx.rng));
            }
            soonest = earlier(soonest, Some(due));
        }
        Next::Pending(soonest)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Thread::Client(number) = thread else { return };
        self.holders.update(thread, event);
        if event.is_invoke() {
            return;
        }
        let client = self.client(number);
        client.step = match (client.step, event.event_type) {
            // Its process is dead, and what it had goes with its leases.
            (_, EventType::Info) => Step::AcquireFirst,
            (Step::AcquireFirst | Step::RenewFirst, EventType::Ok) => Step::AcquireSecond,
            (Step::AcquireSecond, EventType::Ok) => Step::ReleaseSecond,
            (Step::AcquireSecond, _) => Step::RenewFirst,
            // Whoever has lost the first one begins again.
            (Step::RenewFirst, _) | (Step::ReleaseSecond, _) => Step::ReleaseFirst,
            (Step::AcquireFirst | Step::ReleaseFirst, _) => Step::AcquireFirst,
        };
        client.due = event.time + client.pause;
    }
}
