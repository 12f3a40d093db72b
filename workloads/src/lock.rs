//! The `lock` workload, which tests mutual exclusion, fencing and progress on one contended lock.
//!
//! Based on M. Kleppmann, *How to do distributed locking* (2016). Clients acquire the lock, write to the
//! resource that it protects, and release it. Some holders stall for longer than their lease, as in a
//! garbage collection pause, and then continue unaware. Others crash, or with `keep-one-in` renew their lease
//! for a long time, as an elected leader does.
//!
//! | Operation | Argument | Result |
//! |---|---|---|
//! | `acquire` | nil | `{"lease_ms": n, "token": n, "waited_ms": n}`. The lease starts when the wait ends. `"kept_ms"` is added if the system may keep the lock much longer |
//! | `renew` | nil | `{"lease_ms": n}`, measured from the invocation |
//! | `write` | `{"token": n, "value": n}` | the argument, or `fail` if the token is stale |
//! | `release` | nil | nil |
//! | `crash` | nil | `info`: the runner kills the client |
//!
//! A holder waits instead of writing if it has no token or does not exclude all others. For a read-write
//! lock, `acquire` has the argument `{"mode": "read"}` or `{"mode": "write"}`. [`STALL_MS`] and
//! [`STALL_AFTER`] tell the harness when to stop a client program.
//!
//! The argument `{"clock_slow_percent": n}` of `acquire` or `renew` simulates a slow client clock, so
//! the client overestimates its lease. `"fenced": false` in a write makes the resource ignore the token.
//! An unsuccessful acquire is a `fail`, and its error starts with `held` if another client holds the
//! lock.

pub(crate) mod final_phase;
mod generator;
mod grants;
mod variant;

use std::collections::BTreeMap;
use std::time::Duration;

use checkers::invariants::{LockProgress, LockSafety};
use checkers::stats::StatsChecker;
use checkers::{Checker, Value};

use crate::generator::Generator;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};
use final_phase::Holders;
use generator::LockGenerator;
use grants::Grants;
use variant::Variant;

/// The field of a request that stops the client program within the operation, for at least this many
/// milliseconds.
pub const STALL_MS: &str = "stall_ms";
/// The field of an acquire that stops the client program from a grant with a lease until its next request.
pub const STALL_AFTER: &str = "stall_after";
const MAX_HOLD: Duration = Duration::from_secs(600);
const NS_PER_MS: u64 = 1_000_000;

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
    variant: Variant,
    holders: Holders,
    grants: Grants,
    /// The settings that were given, with their values.
    given: BTreeMap<String, String>,
}

impl Lock {
    /// Creates the workload with custom options.
    pub fn new(options: LockOptions) -> Self {
        Lock { options, ..Lock::default() }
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
    Setting {
        name: "renew-one-in",
        summary: "one in N steps of a holder is a renewal; 0 disables renewals (default: 4)",
    },
    Setting {
        name: "stalls",
        summary: "stop (stops the process; default for client programs) or idle (only sends no requests)",
    },
    Setting { name: "reentrant", summary: "whether holders acquire the lock again: true or false (default)" },
    Setting { name: "permits", summary: "number of clients that may hold a semaphore at once (default: 1)" },
    Setting {
        name: "read-write",
        summary: "whether two of three clients are readers that share the lock: true or false (default)",
    },
    Setting {
        name: "keep-one-in",
        summary: "one in N holders keeps the lock for 4 to 16 leases by renewing it (default: 0, for none)",
    },
    Setting {
        name: "hold",
        summary: "time for which every holder keeps the lock, such as 3s, with renewals if it has a lease (default: 0)",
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
        let flag = || value.parse().map_err(|_| format!("{name}={value}: expected true or false"));
        match name {
            "fencing" => self.options.fencing = flag()?,
            "reentrant" => self.variant.reentrant = flag()?,
            "read-write" => self.variant.read_write = flag()?,
            "permits" => {
                self.variant.permits =
                    value.parse().map_err(|_| format!("{name}={value}: expected 1 to {}", u16::MAX))?;
            }
            "stalls" if matches!(value, "stop" | "idle") => self.variant.stops = value == "stop",
            "stalls" => return Err(format!("{name}={value}: expected stop or idle")),
            "stall-one-in" => self.options.stall_one_in = number()?,
            "renew-one-in" => self.options.renew_one_in = number()?,
            "keep-one-in" => self.variant.keep_one_in = number()?,
            "hold" => {
                let time = durations::parse_or_seconds(value, Duration::ZERO..=MAX_HOLD);
                self.variant.hold = time.map_err(|error| format!("{name}={value}: {error}"))?;
            }
            "crash-one-in" => self.options.crash_one_in = number()?,
            "slow-clocks" => {
                let percent = value.parse().ok().filter(|percent| *percent <= 90);
                self.options.slow_clocks = percent.ok_or(format!("{name}={value}: expected 0 to 90"))?;
            }
            _ => return Err(format!("the workload `lock` has no option `{name}`")),
        }
        self.given.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    fn idle_settings(&self) -> Vec<String> {
        let renews = self.options.renew_one_in > 0;
        let turned_on = self.given.iter().filter(|(_, value)| *value != "0");
        let warning = |(name, value): (&String, &String)| {
            Some(format!("the option {name}={value} had no effect: {}", self.grants.why_idle(name, renews)?))
        };
        turned_on.filter_map(warning).collect()
    }

    fn end_load(&self) {
        self.grants.end_load();
    }

    fn program_settings(&self) -> &'static [(&'static str, &'static str)] {
        &[("stalls", "stop")]
    }

    fn validate(&self, concurrency: u32, has_programs: bool) -> Result<(), String> {
        self.variant.validate(concurrency, has_programs)
    }

    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(
            LockGenerator::new(self.options.clone(), self.variant, options.concurrency, self.holders.reset())
                .noting(self.grants.clone()),
        )
    }

    /// One client per node acquires the lock once more.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.holders.final_generator(generator::argument([self.variant.mode(false)]), options))
    }

    fn takes_turns(&self) -> bool {
        true
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let safety = LockSafety { reentrant: self.variant.reentrant, ..LockSafety::default() };
        vec![
            Box::new(safety.with_permits(self.variant.permits)),
            Box::new(LockProgress::default()),
            Box::new(StatsChecker),
        ]
    }
}

#[cfg(test)]
mod tests;
