//! The `locks` workload, which detects deadlocks. Each client needs two of several locks.
//!
//! Based on Dijkstra's dining philosophers. The operations are those of [`lock`](mod@crate::lock), with
//! values of the form `[lock, …]`. A client renews its first lock while it waits for the second, as a
//! watchdog would, so lease expiry never breaks a circular wait. By default all clients acquire locks in
//! the same order.

use std::time::Duration;

use checkers::invariants::{LockSafety, LockWaits, PerKeyChecker};
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client::Op;
use crate::generator::{Context, Generator, Next, Thread, earlier, nanoseconds};
use crate::lock::final_phase::Holders;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// There are few locks, so that clients contend.
const LOCKS: [&str; 3] = ["a", "b", "c"];
/// The mean time that a client holds both locks.
const WORK: Duration = Duration::from_millis(20);
/// The mean pause after releasing them.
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
        "each client acquires two of three locks; checks for deadlocks"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::NamedLocks]
    }

    fn settings(&self) -> &'static [Setting] {
        &[Setting {
            name: "ordered",
            summary: "whether all clients acquire locks in the same order: true (default) or false (leads \
                 to deadlock)",
        }]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name != "ordered" {
            return Err(format!("the workload `locks` has no option `{name}`"));
        }
        self.ordered = value.parse().map_err(|_| format!("{name}={value}: expected true or false"))?;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(LocksGenerator { ordered: self.ordered, clients: Vec::new(), holders: self.holders.reset() })
    }

    /// One client per node acquires a lock once more.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.holders.final_generator(Value::pair(LOCKS[0], Value::Nil), options))
    }

    fn takes_turns(&self) -> bool {
        true
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let safe = PerKeyChecker::new(Box::new(LockSafety::default()));
        vec![Box::new(LockWaits), Box::new(safe), Box::new(StatsChecker)]
    }
}

/// What a client does next.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Step {
    /// Chooses two locks and tries to acquire the first.
    #[default]
    AcquireFirst,
    AcquireSecond,
    /// Renews the first lock between attempts to acquire the second.
    RenewFirst,
    ReleaseSecond,
    ReleaseFirst,
}

#[derive(Clone, Copy, Debug, Default)]
struct ClientState {
    step: Step,
    wants: [usize; 2],
    due: u64,
    /// The pause after the current operation, in nanoseconds.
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
            // The process has crashed, and its leases will expire.
            (_, EventType::Info) => Step::AcquireFirst,
            (Step::AcquireFirst | Step::RenewFirst, EventType::Ok) => Step::AcquireSecond,
            (Step::AcquireSecond, EventType::Ok) => Step::ReleaseSecond,
            (Step::AcquireSecond, _) => Step::RenewFirst,
            // A client that lost its first lock releases it and starts over.
            (Step::RenewFirst, _) | (Step::ReleaseSecond, _) => Step::ReleaseFirst,
            (Step::AcquireFirst | Step::ReleaseFirst, _) => Step::AcquireFirst,
        };
        client.due = event.time + client.pause;
    }
}
