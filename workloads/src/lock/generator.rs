//! The main phase of the `lock` workload: each client acquires, works, and releases.

use std::time::Duration;

use checkers::{Event, EventType, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::final_phase::Holders;
use super::grants::Grants;
use super::variant::Variant;
use super::{LockOptions, NS_PER_MS, STALL_AFTER, STALL_MS, duration_ms};
use crate::client::{CRASH, Op};
use crate::generator::{Context, Generator, Next, Thread, earlier, nanoseconds};

/// The duration of a stall, in thousandths of the lease.
const STALL_PER_MILLE: std::ops::RangeInclusive<u64> = 1_500..=3_000;
/// The number of leases for which a holder keeps the lock. It must outlast a fault that causes a failover.
const KEPT_LEASES: std::ops::RangeInclusive<u64> = 4..=16;
/// The limit for long leases. The recovery waits for the holder.
const MAX_KEPT: Duration = Duration::from_secs(16);
/// etcd's and Consul's own clients renew two or three times per lease.
const RENEWALS_PER_LEASE: u64 = 3;
/// The mean pause after a release is this value times the number of clients per permit. Without it, the
/// releasing client would reacquire before the waiting ones, and some would starve.
const REST_PER_CLIENT: Duration = Duration::from_millis(50);
/// The maximum nesting depth of a reentrant lock.
const MAX_DEPTH: u32 = 3;

/// What a client does after it acquires the lock. A stall lasts the given thousandths of the lease.
#[derive(Clone, Copy, Debug, Default)]
enum Behavior {
    #[default]
    Works,
    Stalls(u64),
    /// Stalls within its next operation of this name.
    StallsIn(&'static str, u64),
    /// Only renews for this many leases, and then works.
    Keeps(u64),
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
    /// The operation in which to stall next, and for how long.
    stall: Option<(&'static str, u64)>,
    /// Set while the client believes that it holds the lock.
    hold: Option<Hold>,
}

#[derive(Clone, Debug)]
struct Hold {
    token: Value,
    steps_left: u32,
    /// The number of releases that are due.
    depth: u32,
    /// Whether the next step is a renewal.
    renews_first: bool,
    /// Whether the next step is a crash.
    crashes: bool,
    /// The time until which the holder only renews, and the pause between those renewals.
    keeps: Option<(u64, u64)>,
    /// Whether the option `hold` delays the release.
    is_delayed: bool,
}

pub(super) struct LockGenerator {
    options: LockOptions,
    variant: Variant,
    contenders: Vec<Contender>,
    /// The mean pause after a release, in nanoseconds.
    rest: u64,
    /// The last value written. Values are unique.
    written: i64,
    holders: Holders,
    grants: Grants,
}

fn one_in(rng: &mut ChaCha8Rng, many: u32) -> bool {
    many > 0 && rng.random_range(0..many) == 0
}

/// Returns a map of the fields that have a value, or nil. The names must be sorted, as in a map that is
/// read from a history file.
pub(super) fn argument<const N: usize>(fields: [(&str, Option<Value>); N]) -> Value {
    let mut fields =
        fields.into_iter().filter_map(|(name, value)| Some((Value::from(name), value?))).peekable();
    if fields.peek().is_some() { Value::Map(fields.collect()) } else { Value::Nil }
}

impl LockGenerator {
    pub(super) fn new(options: LockOptions, variant: Variant, concurrency: u32, holders: Holders) -> Self {
        // Chance must often fill a semaphore, or its limit is not tested.
        let contenders = concurrency.saturating_sub(u32::from(variant.permits.get()) - 1);
        let rest = nanoseconds(REST_PER_CLIENT * contenders) / u64::from(variant.permits.get());
        LockGenerator {
            options,
            variant,
            contenders: Vec::new(),
            rest,
            written: 0,
            holders,
            grants: Grants::default(),
        }
    }

    pub(super) fn noting(self, grants: Grants) -> Self {
        LockGenerator { grants, ..self }
    }

    fn contender(&mut self, number: u32) -> &mut Contender {
        let at = number as usize;
        if at >= self.contenders.len() {
            self.contenders.resize_with(at + 1, Contender::default);
        }
        &mut self.contenders[at]
    }

    fn behavior(&self, rng: &mut ChaCha8Rng) -> Behavior {
        if one_in(rng, self.options.stall_one_in) {
            let length = rng.random_range(STALL_PER_MILLE);
            // A release that checks the owner in a separate request is the most common race.
            match self.variant.stops.then(|| rng.random_range(0..10)) {
                Some(0..4) => Behavior::StallsIn("release", length),
                Some(4) => Behavior::StallsIn("renew", length),
                Some(5) => Behavior::StallsIn("acquire", length),
                _ => Behavior::Stalls(length),
            }
        } else if one_in(rng, self.options.crash_one_in) {
            Behavior::Crashes
        } else if self.options.renew_one_in > 0 && one_in(rng, self.variant.keep_one_in) {
            Behavior::Keeps(rng.random_range(KEPT_LEASES))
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
        let can_renew = self.options.renew_one_in > 0;
        let nests = self.variant.reentrant && one_in(rng, 3);
        let is_exclusive = self.variant.permits.get() == 1 && !self.variant.is_reader(number);
        let contender = self.contender(number);
        contender.pause = pause;
        let f = match &mut contender.hold {
            None => {
                contender.behavior = behavior;
                "acquire"
            }
            Some(Hold { crashes: true, .. }) => {
                contender.hold = None;
                contender.pause = rest;
                return Some(Op::new(CRASH, Value::Nil));
            }
            Some(Hold { keeps: Some((_, interval)), .. }) => {
                contender.pause = *interval;
                "renew"
            }
            Some(Hold { steps_left: 0, depth: 1, .. }) => {
                // The client stops acting as the holder regardless of the outcome.
                contender.hold = None;
                contender.pause = rest;
                "release"
            }
            Some(hold) if hold.steps_left == 0 => {
                // Another step gives contenders time to notice an inner release that frees the lock.
                (hold.depth, hold.steps_left) = (hold.depth - 1, 1);
                "release"
            }
            Some(hold) => {
                hold.steps_left -= 1;
                if std::mem::take(&mut hold.renews_first) && can_renew || renews {
                    "renew"
                } else if nests && hold.depth < MAX_DEPTH {
                    "acquire"
                } else if hold.token.is_nil() || !is_exclusive {
                    return None;
                } else {
                    let token = hold.token.clone();
                    return Some(self.write(token));
                }
            }
        };
        Some(self.request(number, f))
    }

    /// Returns an acquire, a renewal or a release.
    fn request(&mut self, number: u32, f: &'static str) -> Op {
        let (variant, percent) = (self.variant, self.options.slow_clocks);
        let is_slow = percent > 0 && number % 2 == 1 && f != "release";
        let (mode_field, mode) = variant.mode(variant.is_reader(number));
        let contender = self.contender(number);
        let stall = contender.stall.take_if(|(within, _)| *within == f);
        let stalls_after =
            f == "acquire" && contender.hold.is_none() && matches!(contender.behavior, Behavior::Stalls(_));
        let fields = [
            ("clock_slow_percent", is_slow.then(|| Value::Int(percent.into()))),
            (mode_field, mode.filter(|_| f == "acquire")),
            (STALL_AFTER, (variant.stops && stalls_after).then_some(Value::Bool(true))),
            (STALL_MS, stall.map(|(_, length)| Value::Int((length / NS_PER_MS) as i64))),
        ];
        Op::new(f, argument(fields))
    }

    fn write(&mut self, token: Value) -> Op {
        self.written += 1;
        let fenced = (!self.options.fencing).then_some(Value::Bool(false));
        let fields = [("fenced", fenced), ("token", Some(token)), ("value", Some(Value::Int(self.written)))];
        Op::new("write", argument(fields))
    }
}

impl Contender {
    /// Starts a hold and applies the behavior that was drawn for it.
    fn hold(&mut self, event: &Event, steps: u32) {
        let ns = |name: &str| duration_ms(&event.value[name]).map(nanoseconds);
        // A stall must last until another client can acquire the lock.
        let (lease, waited) = (ns("kept_ms").or(ns("lease_ms")), ns("waited_ms").unwrap_or(0));
        let length = |lease: u64, per_mille| (lease / 1_000).saturating_mul(per_mille);
        let token = event.value.as_int().map_or_else(|| event.value["token"].clone(), Value::Int);
        // No RNG is available here, so the randomly drawn `pause` picks the number of steps.
        let steps_left = 1 + self.pause as u32 % steps.max(1);
        let mut hold = Hold {
            token,
            steps_left,
            depth: 1,
            renews_first: false,
            crashes: false,
            keeps: None,
            is_delayed: false,
        };
        match (self.behavior, lease) {
            (Behavior::Stalls(per_mille), Some(lease)) => {
                hold.renews_first = per_mille % 2 == 0;
                let end = self.asked_at.saturating_add(waited).saturating_add(length(lease, per_mille));
                self.due = self.due.max(end);
            }
            (Behavior::StallsIn(f, per_mille), Some(lease)) => {
                hold.renews_first = f == "renew";
                self.stall = Some((f, length(lease, per_mille)));
            }
            (Behavior::Crashes, Some(_)) => hold.crashes = true,
            (Behavior::Keeps(leases), Some(_)) => {
                let (lease, most) = (ns("lease_ms").unwrap_or(0), nanoseconds(MAX_KEPT));
                let until = event.time + lease.saturating_mul(leases).min(most);
                hold.keeps = Some((until, lease.min(most) / RENEWALS_PER_LEASE));
            }
            // Without a lease the lock might never be free again after a crash.
            _ => {}
        }
        self.hold = Some(hold);
    }

    /// Makes a holder that has just got `grant` keep the lock for `time`, unless it crashes or keeps it anyway.
    fn keep(&mut self, grant: &Event, time: Duration, can_renew: bool) {
        let is_free = |hold: &&mut Hold| !time.is_zero() && !hold.crashes && hold.keeps.is_none();
        let Some(hold) = self.hold.as_mut().filter(is_free) else { return };
        let until = grant.time.saturating_add(nanoseconds(time));
        hold.is_delayed = true;
        match duration_ms(&grant.value["lease_ms"]).filter(|lease| can_renew && !lease.is_zero()) {
            Some(lease) => hold.keeps = Some((until, nanoseconds(lease.min(time)) / RENEWALS_PER_LEASE)),
            // The library renews the lock by itself, or it has no lease.
            None => self.due = self.due.max(until),
        }
    }

    /// Undoes [`Contender::keep`].
    fn stop_keeping(&mut self, now: u64) {
        if let Some(hold) = self.hold.as_mut().filter(|hold| hold.is_delayed) {
            hold.is_delayed = false;
            hold.keeps = None;
            self.due = self.due.min(now);
        }
    }
}

impl Generator for LockGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let mut soonest = None;
        for &thread in ctx.free {
            let Thread::Client(number) = thread else { continue };
            if self.grants.has_load_ended() {
                self.contender(number).stop_keeping(ctx.time);
            }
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
        let acquires = event.f == *"acquire";
        let hold_time = self.variant.hold;
        let can_renew = self.options.renew_one_in > 0;
        if acquires && event.event_type == EventType::Ok {
            self.grants.note(&event.value);
        }
        let contender = self.contender(number);
        if event.is_invoke() {
            contender.asked_at = if acquires { event.time } else { contender.asked_at };
            return;
        }
        contender.due = event.time + contender.pause;
        match (event.event_type, &mut contender.hold) {
            (EventType::Ok, Some(hold)) if acquires => hold.depth += 1,
            (EventType::Ok, None) if acquires => {
                contender.hold(event, steps);
                contender.keep(event, hold_time, can_renew);
            }
            (EventType::Ok, Some(hold)) => hold.keeps = hold.keeps.filter(|(until, _)| event.time < *until),
            // After a failure, the client releases the lock.
            (EventType::Fail, Some(hold)) => (hold.steps_left, hold.keeps) = (0, None),
            // The process has crashed, and the thread continues as a new one.
            (EventType::Info, _) => (contender.hold, contender.stall) = (None, None),
            _ => {}
        }
    }
}
