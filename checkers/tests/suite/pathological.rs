//! Pathological histories that must be checked within a small budget.

use checkers::models::CasRegister;
use checkers::transactions::{ClosedPredicate, ListAppend};
use checkers::{Budget, Checker, Event, EventType, History, Linearizability, Process, Value, Verdict};

fn client(number: u64) -> Process {
    Process::client(number).expect("small")
}

/// Builds a sequential history from `(f, argument, result)` triples.
fn one_by_one(operations: impl Iterator<Item = (&'static str, Value, Value)>) -> History {
    let events = operations.enumerate().flat_map(|(at, (f, asked, answered))| {
        let (process, time) = (client(at as u64), at as u64 * 2);
        [
            Event::new(time, process, EventType::Invoke, f, asked),
            Event::new(time + 1, process, EventType::Ok, f, answered),
        ]
    });
    History::new(events).expect("the history is well formed")
}

fn mop(f: &str, key: impl Into<Value>, value: Value) -> Value {
    Value::list([f.into(), key.into(), value])
}

/// Looking for a cut must not enumerate all orders of a burst of concurrent writes.
#[test]
fn write_bursts_take_few_steps() {
    let mut events = Vec::new();
    for burst in 0..3_000_u64 {
        for kind in [EventType::Invoke, EventType::Ok] {
            for process in 0..20 {
                let time = events.len() as u64;
                let value = Value::Int(((burst + process) % 3) as i64);
                events.push(Event::new(time, client(process), kind, "write", value));
            }
        }
        let time = events.len() as u64;
        events.push(Event::new(time, client(0), EventType::Invoke, "read", Value::Nil));
        events.push(Event::new(time + 1, client(0), EventType::Ok, "read", Value::Int((burst % 3) as i64)));
    }
    let history = History::new(events).expect("the history is well formed");
    let result = Linearizability::new(CasRegister::default()).check(&history, &Budget::default());
    assert_eq!(result.verdict, Verdict::Valid, "{}", result.reason);
    let Some(Value::Int(steps)) = result.details.get("steps") else { panic!("{result:?}") };
    assert!(*steps < 1_000_000, "{steps}");
}

/// One transaction alternates 100,000 appends with 100,000 reads.
#[test]
fn checks_transaction_with_many_reads_of_own_appends() {
    let mops = |seen: bool| {
        Value::list((0..200_000).map(|at| match at % 2 {
            0 => mop("append", 0, Value::Int(at)),
            _ if seen => mop("r", 0, Value::list([])),
            _ => mop("r", 0, Value::Nil),
        }))
    };
    let history = one_by_one([("txn", mops(false), mops(true))].into_iter());
    let result = ListAppend::default().check(&history, &Budget::default());
    assert_eq!(result.verdict, Verdict::Invalid, "{}", result.reason);
}

/// Every read of the initial state precedes every write.
#[test]
fn quadratic_dependencies_hit_memory_budget() {
    let universe = checkers::object!({ "x": -1 });
    let init = std::iter::once(("init", universe.clone(), universe.clone()));
    let read = |found: Value| Value::list([Value::list(["rp".into(), "true".into(), found])]);
    let reads = (0..30_000).map(|_| ("txn", read(Value::Nil), read(universe.clone())));
    let writes = (0..30_000).map(|at| {
        let mops = Value::list([mop("w", "x", Value::Int(at))]);
        ("txn", mops.clone(), mops)
    });
    let history = one_by_one(init.chain(reads).chain(writes));
    let result = ClosedPredicate::default().check(&history, &Budget::default());
    assert_eq!(result.verdict, Verdict::Unknown);
    assert!(result.reason.contains("memory"), "{}", result.reason);
}
