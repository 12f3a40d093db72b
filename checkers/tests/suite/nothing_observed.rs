//! Checkers must not report `valid` without observations or assume facts that were not recorded.

use checkers::history::{HistoryBuilder, Rules};
use checkers::stats::Stats;
use checkers::transactions::history::Holds;
use checkers::transactions::{Guarantee, Isolation, Level, ListAppend, RwRegister};
use checkers::{Budget, Checker, Event, EventType, History, Process, Value, Verdict, registry};

/// Builds a history with decreasing timestamps, which imported histories can have.
fn history(events: &[(u64, EventType, &str, &str)]) -> History {
    let mut builder = HistoryBuilder::new(Rules::LENIENT);
    for (at, (process, event_type, f, value)) in events.iter().enumerate() {
        let value: Value = serde_json::from_str(value).unwrap();
        let process = Process::client(*process).unwrap();
        builder.push_event(&Event::new(1_000 - at as u64, process, *event_type, *f, value)).unwrap();
    }
    builder.finish()
}

/// Returns two sequential write-only transactions and a read that never completes.
fn only_writes(f: &str) -> History {
    use EventType::{Invoke, Ok};
    let write = |n: u64| format!(r#"[["{f}", "x", {n}]]"#);
    history(&[
        (0, Invoke, "txn", &write(1)),
        (0, Ok, "txn", &write(1)),
        (0, Invoke, "txn", &write(2)),
        (0, Ok, "txn", &write(2)),
        (1, Invoke, "txn", r#"[["r", "x", null]]"#),
    ])
}

#[test]
fn write_only_transactions_are_unknown() {
    for (f, holds) in [("append", Holds::Lists), ("w", Holds::Registers)] {
        for level in Level::all() {
            let result = Isolation::new(level, holds).check(&only_writes(f), &Budget::default());
            assert_eq!(result.verdict, Verdict::Unknown, "{} {}", level.name(), result.reason);
        }
    }
    let lists = ListAppend::default().check(&only_writes("append"), &Budget::default());
    assert_eq!(lists.verdict, Verdict::Unknown, "{}", lists.reason);
    let registers = RwRegister::default().check(&only_writes("w"), &Budget::default());
    assert_eq!(registers.verdict, Verdict::Unknown, "{}", registers.reason);
}

/// Without invocations, a read may have overlapped a write regardless of their order in the history.
#[test]
fn completions_without_invocations_are_unknown() {
    use EventType::Ok;
    let read_first = history(&[(0, Ok, "read", "1"), (1, Ok, "write", "1")]);
    let write_first = history(&[(1, Ok, "write", "1"), (0, Ok, "read", "1"), (1, Ok, "write", "2")]);
    let set = history(&[(0, Ok, "read", "[1]"), (1, Ok, "add", "1"), (0, Ok, "read", "[]")]);
    let linearizable = |model| registry::linearizable_by_name(model).unwrap();
    let checker = |name| registry::checker_by_name(name).unwrap();
    for (checker, history) in [
        (linearizable("register"), &read_first),
        (linearizable("cas-register"), &write_first),
        (linearizable("set"), &set),
        (checker("staleness"), &read_first),
        (checker("set-full"), &set),
        (checker("set-full-linearizable"), &set),
    ] {
        let result = checker.check(history, &Budget::default());
        assert_eq!(result.verdict, Verdict::Unknown, "{} {}", checker.name(), result.reason);
        assert!(result.reason.contains("no invocations"), "{}", result.reason);
    }
}

#[test]
fn decreasing_time_gives_zero_duration() {
    use EventType::{Invoke, Ok};
    let stats = Stats::of(&history(&[(0, Invoke, "read", "null"), (0, Ok, "read", "1")]));
    assert_eq!(stats.duration_ms, 0.0);
}

/// Process 0's second transaction is indeterminate but was observed, so it must follow the first.
#[test]
fn observed_indeterminate_transaction_keeps_process_order() {
    use EventType::{Info, Invoke, Ok};
    let list_append = history(&[
        (2, Invoke, "txn", r#"[["append", "y", 1], ["r", "x", null]]"#),
        (0, Invoke, "txn", r#"[["append", "x", 4]]"#),
        (0, Ok, "txn", r#"[["append", "x", 4]]"#),
        (0, Invoke, "txn", r#"[["append", "y", 7]]"#),
        (0, Info, "txn", "null"),
        (2, Ok, "txn", r#"[["append", "y", 1], ["r", "x", []]]"#),
        (3, Invoke, "txn", r#"[["r", "x", null], ["r", "y", null]]"#),
        (3, Ok, "txn", r#"[["r", "x", [4]], ["r", "y", [7, 1]]]"#),
    ]);
    let check = |model| {
        let promise = Guarantee::models(&[model]).unwrap();
        ListAppend { promise }.check(&list_append, &Budget::default())
    };
    assert_eq!(check("strong-session-serializable").verdict, Verdict::Invalid);
    assert_eq!(check("serializable").verdict, Verdict::Valid);
}
