//! Holds `lock-safety` against a search for an order in which a real lock gives the same answers.

use std::num::NonZeroU16;

use checkers::invariants::LockSafety;
use checkers::{Budget, Checker, Verdict};

use super::{evidence, problems, rounds, script};
use crate::simulate::Random;

const CLIENTS: usize = 4;

#[derive(Clone, Copy, Debug)]
struct Kind {
    reentrant: bool,
    permits: u16,
    /// The clients below this number are readers.
    readers: usize,
}

/// A successful operation. Times are in milliseconds and unique.
#[derive(Clone, Copy)]
struct Op {
    client: usize,
    f: &'static str,
    call: u64,
    ret: u64,
    lease: u64,
}

/// A client's entry in the lock. The lock may drop it from `until` on.
#[derive(Clone, Copy, Default)]
struct Entry {
    depth: u32,
    until: u64,
}

/// Tries every order of the operations, and before each every set of expired entries to drop. An
/// operation takes effect as late as it can, because more leases have expired by then.
fn is_possible(kind: Kind, ops: &[Op], lock: [Entry; CLIENTS]) -> bool {
    let Some(now) = ops.iter().map(|op| op.ret).min() else { return true };
    let is_expired = |client: &usize| lock[*client].depth > 0 && lock[*client].until <= now;
    let expired: Vec<usize> = (0..CLIENTS).filter(is_expired).collect();
    (0..ops.len()).filter(|at| ops[*at].call < now).any(|at| {
        let mut rest = ops.to_vec();
        let op = rest.remove(at);
        (0..1 << expired.len()).any(|dropped| {
            let mut lock = lock;
            for (_, client) in expired.iter().enumerate().filter(|(bit, _)| dropped >> bit & 1 == 1) {
                lock[*client] = Entry::default();
            }
            apply(kind, op, &mut lock) && is_possible(kind, &rest, lock)
        })
    })
}

fn apply(kind: Kind, op: Op, lock: &mut [Entry; CLIENTS]) -> bool {
    let own = &mut lock[op.client];
    let until = own.until.max(op.call + op.lease);
    *own = match (op.f, own.depth) {
        ("release", 0 | 1) => Entry::default(),
        ("release", depth) => Entry { depth: depth - 1, ..*own },
        ("renew", 0) => return false,
        ("renew", depth) => Entry { depth, until },
        (_, depth) => Entry { depth: depth + 1, until },
    };
    let holders = |entries: &[Entry]| entries.iter().filter(|entry| entry.depth > 0).count();
    let (readers, writers) = (holders(&lock[..kind.readers]), holders(&lock[kind.readers..]));
    writers <= usize::from(kind.permits) && (readers == 0 || writers == 0)
}

/// Returns the operations of clients whose every request succeeds, and their history as a script.
fn generate(kind: Kind, rng: &mut Random) -> (Vec<Op>, String) {
    let (mut ops, mut text, mut left) = (Vec::new(), String::new(), 4 + rng.below(7));
    let (mut open, mut depth) = ([None::<Op>; CLIENTS], [0; CLIENTS]);
    let (mut client, mut time) = (0, 0);
    while left > 0 || open.iter().any(Option::is_some) {
        time += 1;
        if rng.percent(if open[client].is_some() { 15 } else { 55 }) {
            client = rng.below(CLIENTS as u64) as usize;
        }
        if let Some(op) = open[client].take() {
            text += &format!("{client} ok {} {{\"lease_ms\":{}}} +{time}\n", op.f, op.lease);
            ops.push(Op { ret: time, ..op });
        } else if left > 0 {
            left -= 1;
            let (f, change) = match rng.below(4) {
                roll if depth[client] == 0 || roll == 0 && kind.reentrant => ("acquire", 1),
                1 => ("renew", 0),
                _ => ("release", -1),
            };
            depth[client] += change;
            let mode = if f == "acquire" && client < kind.readers { r#"{"mode":"read"}"# } else { "null" };
            text += &format!("{client} invoke {f} {mode} +{time}\n");
            open[client] = Some(Op { client, f, call: time, ret: 0, lease: 2 + rng.below(10) });
        }
    }
    (ops, text)
}

/// The checker must never reject a possible history. It must reject every impossible one, except for
/// grants that may have expired on arrival and for the combined effect of renewals after the lease.
fn agrees(kind: Kind, anomaly: &str) {
    let rules = LockSafety { reentrant: kind.reentrant, ..LockSafety::default() };
    let checker = rules.with_permits(NonZeroU16::new(kind.permits).unwrap());
    let mut rng = Random(17);
    let (mut valid, mut overlaps, mut losses) = (0, 0, 0);
    for _ in 0..rounds() {
        let (ops, text) = generate(kind, &mut rng);
        let history = script(&text);
        let result = checker.check(&history, &Budget::default());
        let possible = is_possible(kind, &ops, Default::default());
        let in_time = ops.iter().all(|op| op.f == "release" || op.ret < op.call + op.lease);
        let renewals = ops.iter().filter(|op| op.f == "renew").count();
        let allowed = if kind.reentrant {
            0
        } else if kind.permits > 1 {
            1
        } else {
            usize::MAX
        };
        if possible || in_time && renewals <= allowed {
            assert_eq!(result.verdict != Verdict::Invalid, possible, "{kind:?}: {}\n{text}", result.reason);
        }
        let found = problems(&result);
        // Without the releases in between, the holds that a loss quotes may overlap.
        if found.contains(&"renewed-after-loss") {
            losses += 1;
        } else {
            evidence::assert_sound(&checker, &history, &result);
        }
        valid += usize::from(result.verdict == Verdict::Valid);
        overlaps += usize::from(found.contains(&anomaly));
    }
    assert!(valid > 100 && overlaps > 100 && losses > 3, "{kind:?}: {valid}, {overlaps}, {losses}");
}

#[test]
fn locks_with_leases() {
    agrees(Kind { reentrant: false, permits: 1, readers: 0 }, "two-holders");
}

#[test]
fn reentrant_locks() {
    agrees(Kind { reentrant: true, permits: 1, readers: 0 }, "two-holders");
    agrees(Kind { reentrant: true, permits: 1, readers: 2 }, "reader-with-writer");
}

#[test]
fn semaphores() {
    agrees(Kind { reentrant: false, permits: 2, readers: 0 }, "too-many-holders");
}

#[test]
fn read_write_locks() {
    agrees(Kind { reentrant: false, permits: 1, readers: 2 }, "reader-with-writer");
}
