//! Tests reads of a transaction's own uncommitted appends, and guarantees that no anomaly can refute.

use checkers::transactions::history::Holds;
use checkers::transactions::isolation::Level;
use checkers::transactions::{Guarantee, Isolation, ListAppend};
use checkers::{Budget, CheckResult, Checker, History, Verdict};

use crate::isolation_oracle;
use crate::isolation_text::{Shape, history, parse_sessions, random};
use crate::models::cases;
use crate::simulate::Random;

fn check(history: &History, model: &str) -> CheckResult {
    ListAppend { promise: Guarantee::models(&[model]).unwrap() }.check(history, &Budget::default())
}

/// The first transaction saw only its own append, but the other append committed first. A database that
/// buffers appends until commit may do this at read committed. It is a lost update at stronger levels.
#[test]
fn own_append_may_commit_at_a_later_position() {
    for text in ["w x 1, r x 1\nw x 2\n | r x 2 1", "w x 1, r x 1\nw x 2, r x 2\n | r x 2 1"] {
        let txns = parse_sessions(text);
        let events = history(&txns, Holds::Lists);
        for model in ["read-uncommitted", "read-committed"] {
            assert_eq!(check(&events, model).verdict, Verdict::Valid, "{text} {model}");
        }
        for model in ["snapshot-isolation", "consistent-view", "serializable"] {
            assert_eq!(check(&events, model).verdict, Verdict::Invalid, "{text} {model}");
        }
        let isolation =
            |level| Isolation::new(level, Holds::Lists).check(&events, &Budget::default()).verdict;
        assert_eq!(isolation(Level::ReadCommitted), Verdict::Valid);
        assert_eq!(isolation(Level::SnapshotIsolation), Verdict::Invalid);
    }
    // Even without a later read, the two transactions missed each other's appends.
    let events = history(&parse_sessions("w x 1, r x 1\nw x 2, r x 2"), Holds::Lists);
    assert_eq!(check(&events, "read-committed").verdict, Verdict::Valid);
    assert_eq!(check(&events, "snapshot-isolation").verdict, Verdict::Invalid);
    // The part that other transactions appended must still be a prefix.
    let events = history(&parse_sessions("w x 1\nw x 2\n | r x 1 2\n | w x 3, r x 2 3"), Holds::Lists);
    assert_eq!(check(&events, "read-committed").verdict, Verdict::Invalid);
    // An own append may appear only once.
    for text in ["w x 1, r x 1 1", "w x 1, r x 1 1\n | r x 1", "w x 1, w x 2, r x 1 1 2\n | r x 1 2"] {
        let events = history(&parse_sessions(text), Holds::Lists);
        assert_eq!(check(&events, "read-uncommitted").verdict, Verdict::Invalid, "{text}");
        let isolation = Isolation::new(Level::ReadCommitted, Holds::Lists);
        assert_eq!(isolation.check(&events, &Budget::default()).verdict, Verdict::Invalid, "{text}");
    }
    // Own appends must appear in order at the end.
    let events = history(&parse_sessions("w x 1\n | w x 2, w x 3, r x 1 3 2"), Holds::Lists);
    assert_eq!(check(&events, "read-atomic").verdict, Verdict::Invalid);
}

#[test]
fn list_append_violations_agree_with_brute_force() {
    let models = [
        ("read-uncommitted", Level::ReadCommitted),
        ("read-committed", Level::ReadCommitted),
        ("snapshot-isolation", Level::SnapshotIsolation),
        ("serializable", Level::Serializable),
        ("strong-session-serializable", Level::StrongSessionSerializable),
    ];
    let (mut caught, mut wrong) = ([0u64; 5], [0u64; 5]);
    for seed in 0..cases(5_000) {
        let (sessions, txns, ops, keys) = [(2, 5, 3, 2), (3, 5, 4, 1), (3, 6, 3, 2)][seed as usize % 3];
        let shape = Shape { sessions, txns, ops, keys, holds: Holds::Lists };
        let txns = random(&mut Random(7_000_000 + seed), shape);
        let events = history(&txns, Holds::Lists);
        for (at, (model, level)) in models.into_iter().enumerate() {
            let result = check(&events, model);
            let right = isolation_oracle::holds(&txns, Holds::Lists, level);
            let found = result.verdict == Verdict::Invalid;
            assert!(!found || !right, "seed {seed}, {model}: {txns:#?}\n{result:#?}");
            assert!(
                right || result.verdict != Verdict::Valid || at < 3,
                "seed {seed}, {model}: {txns:#?}\n{result:#?}"
            );
            wrong[at] += u64::from(!right);
            caught[at] += u64::from(found);
        }
    }
    // Read uncommitted is compared with the read committed oracle, so it allows most of those
    // violations.
    let parts = [100, 2, 2, 1, 1];
    let enough = caught.iter().zip(wrong).zip(parts).all(|((caught, wrong), part)| caught * part >= wrong);
    assert!(enough, "{caught:?} of {wrong:?}");
}

#[test]
fn uncheckable_model_is_never_valid() {
    let events = history(&parse_sessions("w x 1\n | r x 1"), Holds::Lists);
    for models in [&["linearizable"][..], &["sequential", "read-committed"]] {
        let promise = Guarantee::models(models).unwrap();
        assert_eq!(promise.uncheckable_models().len(), 1);
        let result = ListAppend { promise }.check(&events, &Budget::default());
        assert_eq!(result.verdict, Verdict::Unknown);
        assert!(result.reason.contains(models[0]), "{}", result.reason);
    }
    assert!(Guarantee::default().uncheckable_models().is_empty());
    // A violation of the other model is still invalid.
    let wrong = history(&parse_sessions("!w x 1\n | r x 1"), Holds::Lists);
    let promise = Guarantee::models(&["sequential", "read-committed"]).unwrap();
    assert_eq!(ListAppend { promise }.check(&wrong, &Budget::default()).verdict, Verdict::Invalid);
}
