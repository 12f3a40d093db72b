//! A lock: never two who certainly hold it, and tokens that fence off those who held it before.
//!
//! Certainty is told by intervals: a client certainly holds the lock from the answer of its
//! `acquire` to the beginning of its `release`, or to the end of its lease, counted from the
//! *beginning* of the acquire, whichever is first. (A client that waited for its turn may tell for how
//! long: its lease counts from then.) Two such intervals that overlap are a broken
//! lock; what lies outside of them proves nothing.
//!
//! An acquire that is answered after its lease may have ended has no such interval. The details count
//! these acquires. The judgement is `unknown` if they are the majority, or if one without `waited_ms`
//! appears to overlap another holder. Times may have a fraction; a negative lease is already over.
//!
//! Fencing is after M. Kleppmann, How to do distributed locking (2016): each grant has a token
//! larger than all before it, and a resource that has seen a token refuses smaller ones.
//!
//! | operation | value | answer |
//! |---|---|---|
//! | `acquire` | nil, or `{"lease_ms": n}` | nil, a token, or `{"token": n, "lease_ms": n, "waited_ms": n}` |
//! | `renew` | nil, or `{"lease_ms": n}` | `ok`: it still holds, for a lease from the beginning of this; by default as long as the previous one |
//! | `crash` | nil | `info`: the client was killed, and its hold is no longer certain |
//! | `release` | anything | anything |
//! | `use` (or `write`) | a token, or `{"token": n, …}` | `ok`: the resource accepted it; `fail`: refused |
//!
//! | problem | meaning |
//! |---|---|
//! | `two-holders` | an acquire or a renewal was answered while another client certainly held the lock |
//! | `held-twice` | an acquire was answered to a client that certainly held it, and the lock is not reentrant |
//! | `renewed-after-loss` | a renewal succeeded although another client had the lock since the previous grant (reported if there is no `two-holders`) |
//! | `token-reused` | two acquires were answered with one token |
//! | `token-not-increasing` | a token is smaller than one of an acquire that was answered before this one began |
//! | `stale-token-accepted` | the resource accepted a token after it had accepted a larger one |
//! | `unissued-token` | the resource accepted a token that no acquire was answered with (unless one is unanswered) |
//!
//! A lock without tokens is judged by mutual exclusion alone. Several locks: lift it (`per-key-lock-safety`).

mod holds;

use std::collections::HashMap;

use super::findings::{Findings, valid_unless};
use super::shape::{
    Pace, Undecided, field, or_unknown, require_invocations, shape_error, validate_operations,
};
use crate::answers::Mismatch;
use crate::checker::{Budget, Checker};
use crate::encoding::{ValueRef, View};
use crate::event::EventType;
use crate::hash::FastHash;
use crate::history::History;
use crate::initial::State;
use crate::model::DecodeError;
use crate::verdict::CheckResult;
use holds::Holds;

const ALGORITHM: &str = "lock-safety";
const NS_PER_MS: u64 = 1_000_000;
/// What there is to do with a lock.
pub(super) const FUNCTIONS: &[&str] = &["acquire", "renew", "release", "use", "write", "crash"];

/// Judges mutual exclusion and fencing.
#[derive(Clone, Copy, Debug, Default)]
pub struct LockSafety {
    /// Whether its holder may acquire it again.
    pub reentrant: bool,
    /// Whether a client may release what another one holds.
    pub anyone_releases: bool,
    /// The lease of acquires that name none, in milliseconds; without one a lock is held until
    /// it is released.
    pub lease_ms: Option<u64>,
}

/// The largest token so far, and the operation that had it.
type Largest = Option<(i64, usize)>;

impl Checker for LockSafety {
    fn name(&self) -> &str {
        "lock-safety"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a lock", FUNCTIONS)
    }

    fn state(&self) -> Option<State> {
        Some(State::Token)
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::lock(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget))
    }
}

fn token(value: ValueRef<'_>) -> Option<i64> {
    value.as_int().or_else(|| field(value, "token").or_else(|| field(value, "fence"))?.as_int())
}

/// The lease that an acquire or a renewal was answered with, or else asked for, or else `default`.
pub(super) fn lease_ns(answer: ValueRef<'_>, asked: ValueRef<'_>, default: Option<u64>) -> Option<u64> {
    let stated = ms(field(answer, "lease_ms")).or_else(|| ms(field(asked, "lease_ms")));
    stated.or(default.map(|lease| lease.saturating_mul(NS_PER_MS)))
}

/// Milliseconds in nanoseconds; 0 for a negative time.
pub(super) fn ms(value: Option<ValueRef<'_>>) -> Option<u64> {
    match value?.view() {
        View::Int(ms) => Some(u64::try_from(ms).unwrap_or(0).saturating_mul(NS_PER_MS)),
        View::Float(ms) => Some((ms * NS_PER_MS as f64) as u64),
        _ => None,
    }
}

/// Whether the times in a grant are numbers. An unreadable lease must not count as an endless one.
fn has_readable_times(value: ValueRef<'_>) -> bool {
    let readable = |time: ValueRef<'_>| time.is_nil() || ms(Some(time)).is_some();
    ["lease_ms", "waited_ms"].into_iter().filter_map(|name| field(value, name)).all(readable)
}

impl LockSafety {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let mut pace = Pace::new(budget);
        let mut findings = Findings::new(history);
        let mut losses = Findings::new(history);
        let [acquire, renew, release, write, crash] =
            ["acquire", "renew", "release", "write", "crash"].map(|f| history.f_number(f));
        let mut holds = Holds::new(history, *self);
        let mut granted: HashMap<i64, usize, FastHash> = HashMap::default();
        let mut largest_granted: Largest = None;
        let mut largest_used: Largest = None;
        // What the largest token was when the operation invoked here began.
        let mut begun: HashMap<usize, Largest, FastHash> = HashMap::default();
        let mut used: Vec<(i64, usize)> = Vec::new();
        let mut open_acquires = 0_usize;
        for (position, event) in history.events().enumerate() {
            if event.process.is_nemesis() {
                continue;
            }
            pace.did(1)?;
            let f = Some(event.f_number);
            if event.event_type == EventType::Invoke {
                if f == release {
                    holds.release(&event);
                    continue;
                }
                let largest = if f == acquire { largest_granted } else { largest_used };
                begun.insert(position, largest);
                let answered = history.partner(position).map(|at| history.event(at).event_type);
                if f == acquire && !matches!(answered, Some(EventType::Ok | EventType::Fail)) {
                    open_acquires += 1;
                }
                // A run also kills a client whose `renew` or `write` ends in `info`.
                if f == crash || (f == renew || f == write) && answered == Some(EventType::Info) {
                    holds.crash(event.process);
                }
                continue;
            }
            let Some(call) = history.partner(position).filter(|_| event.event_type == EventType::Ok) else {
                continue;
            };
            let invocation = history.event(call);
            let before = begun.remove(&call).flatten();
            let shown = history.origin(position);
            if f == release || f == crash {
                continue;
            }
            let renews = f == renew;
            if f != acquire && !renews {
                let number = token(event.value).or_else(|| token(invocation.value));
                let no_token = field(invocation.value, "token").unwrap_or(invocation.value).is_nil();
                if number.is_none() && no_token && granted.is_empty() {
                    continue;
                }
                let number = number.ok_or_else(|| shape_error(history, call, "a token or a map with one"))?;
                used.push((number, call));
                if let Some((larger, other)) = before.filter(|(larger, _)| *larger > number) {
                    findings.add("stale-token-accepted", &[other, call], || {
                        format!(
                            "token {number} was accepted at event {shown}, though {larger} had been accepted before, by the operation begun at event {}",
                            history.origin(other)
                        )
                    });
                }
                if largest_used.is_none_or(|(largest, _)| number > largest) {
                    largest_used = Some((number, call));
                }
                continue;
            }
            for (at, value) in [(call, invocation.value), (position, event.value)] {
                if !has_readable_times(value) {
                    return Err(shape_error(history, at, "numbers as `lease_ms` and `waited_ms`").into());
                }
            }
            if renews {
                holds.renew(call, position, &mut findings, &mut losses);
                continue;
            }
            if let Some(number) = token(event.value) {
                if let Some(other) = granted.insert(number, call) {
                    findings.add("token-reused", &[other, call], || {
                        format!("token {number} was given out at event {shown} again; the first acquire began at event {}", history.origin(other))
                    });
                }
                if let Some((larger, other)) = before.filter(|(larger, _)| *larger > number) {
                    findings.add("token-not-increasing", &[other, call], || {
                        format!(
                            "token {number} was given out at event {shown}, though {larger} had been given out before, to the acquire begun at event {}",
                            history.origin(other)
                        )
                    });
                }
                if largest_granted.is_none_or(|(largest, _)| number > largest) {
                    largest_granted = Some((number, call));
                }
            }
            holds.acquire(call, position, &mut findings);
        }
        // Overlapping holders also renew after each other. One defect should have one name.
        if findings.count("two-holders") == 0 {
            findings.append(losses);
        }
        let acquired = holds.acquired;
        if open_acquires == 0 && !granted.is_empty() {
            for (number, call) in used.iter().filter(|(number, _)| !granted.contains_key(number)) {
                findings.add("unissued-token", &[*call], || {
                    format!(
                        "token {number}, accepted by the operation begun at event {}, was given to no client; if it was issued before the history, say so with --initial",
                        history.origin(*call)
                    )
                });
            }
        }
        let result = findings.conclude(ALGORITHM, || {
            let reason = if acquired + used.len() == 0 {
                Some("nobody was given the lock")
            } else if acquired + used.len() == 1 {
                Some("the lock was given once only; nothing was at stake")
            } else {
                None
            };
            valid_unless(ALGORITHM, reason.map(str::to_owned).or_else(|| holds.unknown_reason()))
        });
        Ok(holds.describe(result).with("use_count", used.len()))
    }
}
