//! Measures histories that a plain search cannot decide, and the time to find a counterexample. Run it
//! with `cargo bench -p checkers --bench hard_input`.

use checkers::linearizability::shrink;
use checkers::registry::linearizable_by_name;
use checkers::{Budget, Event, EventType, History, Value};

#[path = "../tests/suite/etcd_store.rs"]
mod etcd_store;
mod measure;
#[path = "../tests/suite/simulate.rs"]
#[allow(dead_code, reason = "shared with the tests")]
mod simulate;

use etcd_store::{Bug, Traffic, simulate_etcd};
use measure::Bench;
use simulate::{Plan, simulate};

fn main() {
    let bench = Bench::from_args();
    for operations in [300, 2_000, 20_000] {
        let plan = Plan { clients: 10, values: 5, cas: true, info: 3, ..Plan::register(operations) };
        let name = format!("unwritten value, {operations} operations");
        verdict(&bench, &name, "cas-register", operations, || with_last_read(plan, |_| 99));
    }
    let bugs = [
        Bug::StaleRead,
        Bug::IgnoredComparison,
        Bug::RefusedComparison,
        Bug::RepeatedRevision,
        Bug::SkippedRevisions,
    ];
    for (operations, unanswered, applied) in [(5_000, 3, 50), (5_000, 10, 100), (100_000, 3, 50)] {
        for bug in [None].into_iter().chain(bugs.map(Some)) {
            let traffic = Traffic { bug, unanswered, applied, ..Traffic::of(operations) };
            let name = format!("revisions, {operations} operations, {unanswered} % info, {bug:?}");
            verdict(&bench, &name, "versioned-kv", operations, || simulate_etcd(traffic));
        }
    }
    for operations in [1_000, 1_000_000] {
        bench.row(&format!("counterexample, stale read, {operations} operations"), operations, || {
            let history = with_last_read(Plan::register(operations), |value| value - 20);
            let checker = linearizable_by_name("register").expect("a model");
            let evidence = checker.check(&history, &Budget::default()).evidence.remove(0);
            move || {
                let found = shrink(&history, &*checker, &evidence, &Budget::default()).expect("a violation");
                format!("{} events, {} checks", found.history.len(), found.checks)
            }
        });
    }
}

fn with_last_read(plan: Plan, change: fn(i64) -> i64) -> History {
    let mut events: Vec<Event> = simulate(plan).events().map(|event| event.to_event()).collect();
    let is_read = |event: &&mut Event| event.event_type == EventType::Ok && event.f.as_str() == "read";
    let read = events.iter_mut().rfind(is_read).expect("a read");
    read.value = Value::Int(change(read.value.as_int().unwrap_or(0)));
    History::new(events).expect("a history")
}

fn verdict(bench: &Bench, name: &str, model: &str, operations: usize, history: impl FnOnce() -> History) {
    bench.row(name, operations, || {
        let (history, checker) = (history(), linearizable_by_name(model).expect("a model"));
        move || {
            let result = checker.check(&history, &Budget { max_steps: 20_000_000, ..Budget::default() });
            format!("{} ({})", result.verdict, result.algorithm)
        }
    });
}
