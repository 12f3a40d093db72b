//! One lock that many want: the workload for mutual exclusion, fencing and progress.
//!
//! After M. Kleppmann, *How to do distributed locking* (2016). Clients wait for the lock, work on a
//! resource that it protects, and let go. Now and then a holder stands still for longer than its lease,
//! as a process does whose garbage is collected, and then goes on as if nothing had happened; now and
//! then one crashes.
//!
//! | operation | value | answer |
//! |---|---|---|
//! | `acquire` | nil | `{"lease_ms": n, "token": n, "waited_ms": n}`: held for a lease from the end of the wait; `"kept_ms"` if the system may keep it for much longer |
//! | `renew` | nil | `{"lease_ms": n}`: held for so long from the beginning of this |
//! | `write` | `{"token": n, "value": n}`, to the resource | its argument; `fail` if the token is too old |
//! | `release` | nil | nil |
//! | `crash` | nil | `info`: the runner kills the client |
//!
//! A holder without a token only waits where it would write.
//!
//! `{"clock_slow_percent": n}` in an acquire or renew says that the client's clock is slow, so that it takes a lease for
//! longer than it is. `"fenced": false` in a write tells the resource not to look at the token. An acquire that waited in
//! vain is a `fail`, and its error begins with `held` if that is why.

pub(crate) mod final_phase;

use std::time::Duration;

use checkers::invariants::{LockProgress, LockSafety};
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Name, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client::{CRASH, Op};
use crate::generator::{Context, Generator, Next, Thread, earlier, nanoseconds};
use crate::workload::{Setting, Workload, WorkloadOptions};
use final_phase::Holders;

/// For how long a holder stands still, in thousandths of its lease.
const STALL_PER_MILLE: std::ops::RangeInclusive<u64> = 1_500..=3_000;
const NS_PER_MS: u64 = 1_000_000;
/// How long a client stays away on average after it had the lock, for each client that there is. Whoever
/// lets go is quicker to ask than those who wait, and some would never have their turn.
const REST_PER_CLIENT: Duration = Duration::from_millis(50);

/// A time in a grant, such as its `lease_ms`: zero if it is negative, `None` if it is not a number.
pub fn duration_ms(ms: &Value) -> Option<Duration> {
    match ms {
        Value::Int(ms) => Some(u64::try_from(*ms).unwrap_or(0).saturating_mul(NS_PER_MS)),
        Value::Float(ms) => Some((ms.0 * NS_PER_MS as f64) as u64),
        _ => None,
    }
    .map(Duration::from_nanos)
}

/// Proportions of the workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockOptions {
    /// The most things that a holder does before it lets go.
    pub steps_per_hold: u32,
    /// How long it works before each, on average. Longer than others take to notice that a lock is
    /// free, so that whoever lets go of another one's lock is found out.
    pub step: Duration,
    /// One in so many steps renews the lease, and the others write.
    pub renew_one_in: u32,
    /// One in so many holders stands still until its lease is long over. 0: none.
    pub stall_one_in: u32,
    /// One in so many holders crashes before it does anything. 0: none.
    pub crash_one_in: u32,
    /// Whether the resource refuses tokens older than one that it has seen.
    pub fencing: bool,
    /// By how much the clock of every other client is slow, in per cent.
    pub slow_clocks: u32,
}

impl Default for LockOptions {
    /// About a quarter of the time somebody works, and otherwise the lock waits for the lease of one that
    /// does not: that is where locks go wrong.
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
    /// With these options.
    pub fn new(options: LockOptions) -> Self {
        Lock { options, holders: Holders::default() }
    }
}

const SETTINGS: &[Setting] = &[
    Setting {
        name: "fencing",
        summary: "whether the resource refuses tokens older than one that it has seen: true (the default) or false",
    },
    Setting {
        name: "stall-one-in",
        summary: "one in so many holders stands still until its lease is over: 12, or 0 for none",
    },
    Setting {
        name: "crash-one-in",
        summary: "one in so many holders crashes as soon as it has the lock: 40, or 0 for none",
    },
    Setting {
        name: "slow-clocks",
        summary: "by how many per cent the clock of every other client is slow: 0, at most 90",
    },
];

impl Workload for Lock {
    fn name(&self) -> &'static str {
        "lock"
    }

    fn summary(&self) -> &'static str {
        "many clients work under one lock, some stall or crash: is it ever held twice, or lost for good?"
    }

    fn settings(&self) -> &'static [Setting] {
        SETTINGS
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let number = || value.parse().map_err(|_| format!("{name}={value}: write a number, 0 for none"));
        match name {
            "fencing" => {
                let flag = value.parse().map_err(|_| format!("{name}={value}: write true or false"));
                self.options.fencing = flag?;
            }
            "stall-one-in" => self.options.stall_one_in = number()?,
            "crash-one-in" => self.options.crash_one_in = number()?,
            "slow-clocks" => {
                let percent = value.parse().ok().filter(|percent| *percent <= 90);
                self.options.slow_clocks = percent.ok_or(format!("{name}={value}: write 0 to 90"))?;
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

    /// A client of each node has the lock once more.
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

/// What becomes of somebody who is given the lock.
#[derive(Clone, Copy, Debug, Default)]
enum Behavior {
    #[default]
    Works,
    /// For so many thousandths of the lease.
    Stalls(u64),
    Crashes,
}

/// A client thread.
#[derive(Clone, Debug, Default)]
struct Contender {
    /// When it does its next step.
    due: u64,
    /// How long it works after the step that it does now.
    pause: u64,
    /// When it last asked for the lock.
    asked_at: u64,
    behavior: Behavior,
    /// What it knows of the lock that it believes to hold.
    hold: Option<Hold>,
}

#[derive(Clone, Debug)]
struct Hold {
    token: Value,
    steps_left: u32,
    /// Whoever was away may think of its lease first.
    renews_first: bool,
    /// Whether its next step is a crash.
    crashes: bool,
}

struct LockGenerator {
    options: LockOptions,
    /// Of `acquire`, `renew`, `write` and `release`.
    names: [Name; 4],
    contenders: Vec<Contender>,
    /// How long a client stays away after it had the lock, on average, ns.
    rest: u64,
    /// Values written so far, each once.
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

    /// The next step of a contender; `None` if it only works for its `pause`.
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
                // Whatever the answer is, it will not think that it holds the lock.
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

    /// What is to be known of a client's clock.
    fn clock(&self, number: u32) -> Value {
        match self.options.slow_clocks {
            percent @ 1.. if number % 2 == 1 => {
                Value::Map([(Value::from("clock_slow_percent"), Value::Int(percent.into()))].into())
            }
            _ => Value::Nil,
        }
    }

    /// The argument of a write: a map in the order of its keys, as readers have it.
    fn write(&mut self, token: Value) -> Value {
        self.written += 1;
        let unfenced = (!self.options.fencing).then(|| (Value::from("fenced"), Value::Bool(false)));
        let rest = [(Value::from("token"), token), (Value::from("value"), Value::Int(self.written))];
        Value::Map(unfenced.into_iter().chain(rest).collect())
    }
}

impl Contender {
    /// It was given the lock, and its fortune comes upon it.
    fn hold(&mut self, event: &Event, steps: u32) {
        let ns = |name: &str| duration_ms(&event.value[name]).map(nanoseconds);
        // Whoever stands still does so until somebody else can have the lock.
        let (lease, waited) = (ns("kept_ms").or(ns("lease_ms")), ns("waited_ms").unwrap_or(0));
        let token = event.value.as_int().map_or_else(|| event.value["token"].clone(), Value::Int);
        // Drawn before, when there was somebody to draw it: `pause` is as good as a coin.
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
            // It knows now that something is wrong, and lets go.
            EventType::Fail => {
                if let Some(hold) = &mut contender.hold {
                    hold.steps_left = 0;
                }
            }
            // Its process is dead; the thread goes on as another one.
            EventType::Info => contender.hold = None,
            EventType::Ok | EventType::Invoke => {}
        }
    }
}

#[cfg(test)]
mod tests;
