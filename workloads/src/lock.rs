//! The `lock` workload, which tests mutual exclusion, fencing and progress on one contended lock.
//!
//! Based on M. Kleppmann, *How to do distributed locking* (2016). Clients acquire the lock, write to the
//! resource that it protects, and release it. Some holders stall for longer than their lease, as in a
//! garbage collection pause, and then continue unaware. Others crash.
//!
//! | Operation | Argument | Result |
//! |---|---|---|
//! | `acquire` | nil | `{"lease_ms": n, "token": n, "waited_ms": n}`. The lease starts when the wait ends. `"kept_ms"` is added if the system may keep the lock much longer |
//! | `renew` | nil | `{"lease_ms": n}`, measured from the invocation |
//! | `write` | `{"token": n, "value": n}` | the argument, or `fail` if the token is stale |
//! | `release` | nil | nil |
//! | `crash` | nil | `info`: the runner kills the client |
//!
//! A holder without a token waits instead of writing.
//!
//! The argument `{"clock_slow_percent": n}` of `acquire` or `renew` simulates a slow client clock, so
//! the client overestimates its lease. `"fenced": false` in a write makes the resource ignore the token.
//! An unsuccessful acquire is a `fail`, and its error starts with `held` if another client holds the
//! lock.

pub(crate) mod final_phase;

use std::time::Duration;

use checkers::invariants::{LockProgress, LockSafety};
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Name, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client::{CRASH, Op};
use crate::generator::{Context, Generator, Next, Thread, earlier, nanoseconds};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};
use final_phase::Holders;

/// The duration of a stall, in thousandths of the lease.
const STALL_PER_MILLE: std::ops::RangeInclusive<u64> = 1_500..=3_000;
const NS_PER_MS: u64 = 1_000_000;
/// The mean pause after a release is this value times the number of clients. Without it, the releasing
/// client would reacquire before the waiting ones, and some would starve.
const REST_PER_CLIENT: Duration = Duration::from_millis(50);

/// Parses a duration in a grant, such as `lease_ms`. Returns zero for a negative number and `None` for
/// other types.
pub fn duration_ms(ms: &Value) -> Option<Duration> {
    match ms {
        Value::Int(ms) => Some(u64::try_from(*ms).unwrap_or(0).saturating_mul(NS_PER_MS)),
        Value::Float(ms) => Some((ms.0 * NS_PER_MS as f64) as u64),
        _ => None,
    }
    .map(Duration::from_nanos)
}

/// The parameters of the `lock` workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockOptions {
    /// The maximum number of steps between acquire and release.
    pub steps_per_hold: u32,
    /// The mean time before each step. It exceeds the time that contenders need to notice a free lock,
    /// so that releasing another client's lock is detected.
    pub step: Duration,
    /// One in this many steps renews the lease. The others write.
    pub renew_one_in: u32,
    /// One in this many holders stalls until well after its lease expires. Zero disables stalls.
    pub stall_one_in: u32,
    /// One in this many holders crashes right after acquiring. Zero disables crashes.
    pub crash_one_in: u32,
    /// Whether the resource rejects tokens older than the newest it has seen.
    pub fencing: bool,
    /// The percentage by which the clock of every second client runs slow.
    pub slow_clocks: u32,
}

impl Default for LockOptions {
    /// With these values a holder is working about a quarter of the time. The rest is spent waiting for
    /// leases to expire, which is when most lock bugs appear.
    fn default() -> Self {
        LockOptions {
            steps_per_hold: 4,
            step: Duration::from_millis(10),
            renew_one_in: 4,
            stall_one_in: 12,
            crash_one_in: 40,
            fencing: true,
            slow_clocks: 0,
        }
    }
}

/// The `lock` workload.
#[derive(Debug, Default)]
pub struct Lock {
    options: LockOptions,
    holders: Holders,
}

impl Lock {
    /// Creates the workload with custom options.
    pub fn new(options: LockOptions) -> Self {
        Lock { options, holders: Holders::default() }
    }
}

const SETTINGS: &[Setting] = &[
    Setting {
        name: "fencing",
        summary: "whether the resource rejects stale tokens: true (default) or false",
    },
    Setting {
        name: "stall-one-in",
        summary: "one in N holders stalls until its lease expires; 0 disables stalls (default: 12)",
    },
    Setting {
        name: "crash-one-in",
        summary: "one in N holders crashes right after acquiring; 0 disables crashes (default: 40)",
    },
    Setting {
        name: "slow-clocks",
        summary: "percentage by which every second client's clock runs slow (default: 0, maximum: 90)",
    },
];

impl Workload for Lock {
    fn name(&self) -> &'static str {
        "lock"
    }

    fn summary(&self) -> &'static str {
        "clients contend for one lock while some stall or crash; checks mutual exclusion and progress"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Lock]
    }

    fn settings(&self) -> &'static [Setting] {
        SETTINGS
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let number =
            || value.parse().map_err(|_| format!("{name}={value}: expected a number, or 0 to disable"));
        match name {
            "fencing" => {
                let flag = value.parse().map_err(|_| format!("{name}={value}: expected true or false"));
                self.options.fencing = flag?;
            }
            "stall-one-in" => self.options.stall_one_in = number()?,
            "crash-one-in" => self.options.crash_one_in = number()?,
            "slow-clocks" => {
                let percent = value.parse().ok().filter(|percent| *percent <= 90);
                self.options.slow_clocks = percent.ok_or(format!("{name}={value}: expected 0 to 90"))?;
            }
            _ => return Err(format!("the workload `lock` has no option `{name}`")),
        }
        Ok(())
    }

    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(LockGenerator {
            rest: nanoseconds(REST_PER_CLIENT * options.concurrency),
            options: self.options.clone(),
            names: ["acquire", "renew", "write", "release"].map(Name::from),
            contenders: Vec::new(),
            written: 0,
            holders: self.holders.reset(),
        })
    }

    /// One client per node acquires the lock once more.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.holders.final_generator(Value::Nil, options))
    }

    fn takes_turns(&self) -> bool {
        true
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(LockSafety::default()), Box::new(LockProgress::default()), Box::new(StatsChecker)]
    }
}

/// What a client does after it acquires the lock.
#[derive(Clone, Copy, Debug, Default)]
enum Behavior {
    #[default]
    Works,
    /// Stalls for this many thousandths of the lease.
    Stalls(u64),
    Crashes,
}

/// The state of a client thread. Times are in nanoseconds.
#[derive(Clone, Debug, Default)]
struct Contender {
    /// When the next step is due.
    due: u64,
    /// The pause after the current step.
    pause: u64,
    /// When the last acquire was invoked.
    asked_at: u64,
    behavior: Behavior,
    /// Set while the client believes that it holds the lock.
    hold: Option<Hold>,
}

#[derive(Clone, Debug)]
struct Hold {
    token: Value,
    steps_left: u32,
    /// Whether the first step after a stall is a renewal.
    renews_first: bool,
    /// Whether the next step is a crash.
    crashes: bool,
}

struct LockGenerator {
    options: LockOptions,
    /// The names `acquire`, `renew`, `write` and `release`, in that order.
    names: [Name; 4],
    contenders: Vec<Contender>,
    /// The mean pause after a release, in nanoseconds.
    rest: u64,
    /// The last value written. Values are unique.
    written: i64,
    holders: Holders,
}

fn one_in(rng: &mut ChaCha8Rng, many: u32) -> bool {
    many > 0 && rng.random_range(0..many) == 0
}

impl LockGenerator {
    fn contender(&mut self, number: u32) -> &mut Contender {
        let at = number as usize;
        if at >= self.contenders.len() {
            self.contenders.resize_with(at + 1, Contender::default);
        }
        &mut self.contenders[at]
    }

    fn behavior(&self, rng: &mut ChaCha8Rng) -> Behavior {
        if one_in(rng, self.options.stall_one_in) {
            Behavior::Stalls(rng.random_range(STALL_PER_MILLE))
        } else if one_in(rng, self.options.crash_one_in) {
            Behavior::Crashes
        } else {
            Behavior::Works
        }
    }

    /// Returns the next operation of a contender, or `None` if it only waits for its `pause`.
    fn step(&mut self, number: u32, rng: &mut ChaCha8Rng) -> Option<Op> {
        let behavior = self.behavior(rng);
        let pause = rng.random_range(0..=2 * nanoseconds(self.options.step));
        let rest = rng.random_range(0..=2 * self.rest);
        let renews = one_in(rng, self.options.renew_one_in);
        let clock = self.clock(number);
        let contender = self.contender(number);
        contender.pause = pause;
        let (name, value) = match &mut contender.hold {
            None => {
                contender.behavior = behavior;
                (0, clock)
            }
            Some(Hold { crashes: true, .. }) => {
                contender.hold = None;
                contender.pause = rest;
                return Some(Op::new(CRASH, Value::Nil));
            }
            Some(Hold { steps_left: 0, .. }) => {
                // The client stops acting as the holder regardless of the outcome.
                contender.hold = None;
                contender.pause = rest;
                (3, Value::Nil)
            }
            Some(hold) => {
                hold.steps_left -= 1;
                if std::mem::take(&mut hold.renews_first) || renews {
                    (1, clock)
                } else if hold.token.is_nil() {
                    return None;
                } else {
                    let token = hold.token.clone();
                    (2, self.write(token))
                }
            }
        };
        Some(Op { f: self.names[name].clone(), value })
    }

    /// Returns the argument of `acquire` and `renew`, which marks a slow clock.
    fn clock(&self, number: u32) -> Value {
        match self.options.slow_clocks {
            percent @ 1.. if number % 2 == 1 => {
                Value::Map([(Value::from("clock_slow_percent"), Value::Int(percent.into()))].into())
            }
            _ => Value::Nil,
        }
    }

    /// Returns the argument of a write. The keys are sorted, as in a map read from a history file.
    fn write(&mut self, token: Value) -> Value {
        self.written += 1;
        let unfenced = (!self.options.fencing).then(|| (Value::from("fenced"), Value::Bool(false)));
        let rest = [(Value::from("token"), token), (Value::from("value"), Value::Int(self.written))];
        Value::Map(unfenced.into_iter().chain(rest).collect())
    }
}

impl Contender {
    /// Starts a hold and applies the behavior that was drawn for it.
    fn hold(&mut self, event: &Event, steps: u32) {
        let ns = |name: &str| duration_ms(&event.value[name]).map(nanoseconds);
        // A stall must last until another client can acquire the lock.
        let (lease, waited) = (ns("kept_ms").or(ns("lease_ms")), ns("waited_ms").unwrap_or(0));
        let token = event.value.as_int().map_or_else(|| event.value["token"].clone(), Value::Int);
        // No RNG is available here, so the randomly drawn `pause` picks the number of steps.
        let mut hold = Hold {
            token,
            steps_left: 1 + self.pause as u32 % steps.max(1),
            renews_first: false,
            crashes: false,
        };
        self.due = event.time + self.pause;
        match (self.behavior, lease) {
            (Behavior::Stalls(per_mille), Some(lease)) => {
                hold.renews_first = per_mille % 2 == 0;
                let stall = (lease / 1_000).saturating_mul(per_mille);
                self.due = self.due.max(self.asked_at.saturating_add(waited).saturating_add(stall));
            }
            (Behavior::Crashes, Some(_)) => hold.crashes = true,
            // Without a lease the lock might never be free again after a crash.
            _ => {}
        }
        self.hold = Some(hold);
    }
}

impl Generator for LockGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let mut soonest = None;
        for &thread in ctx.free {
            let Thread::Client(number) = thread else { continue };
            while self.contender(number).due <= ctx.time {
                if let Some(op) = self.step(number, ctx.rng) {
                    return Next::Invoke(thread, op);
                }
                let contender = self.contender(number);
                contender.due = ctx.time + contender.pause;
            }
            soonest = earlier(soonest, Some(self.contender(number).due));
        }
        Next::Pending(soonest)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Thread::Client(number) = thread else { return };
        self.holders.update(thread, event);
        let steps = self.options.steps_per_hold;
        let acquires = event.f == self.names[0];
        let contender = self.contender(number);
        if event.is_invoke() {
            contender.asked_at = if acquires { event.time } else { contender.asked_at };
            return;
        }
        contender.due = event.time + contender.pause;
        match event.event_type {
            EventType::Ok if acquires => contender.hold(event, steps),
            // After a failure, the client releases the lock.
            EventType::Fail => {
                if let Some(hold) = &mut contender.hold {
                    hold.steps_left = 0;
                }
            }
            // The process has crashed, and the thread continues as a new one.
            EventType::Info => contender.hold = None,
            EventType::Ok | EventType::Invoke => {}
        }
    }
}

#[cfg(test)]
mod tests;
