//! For each workload: a correct history with a changed answer, key, time order or initial state is never `valid`.

use std::collections::BTreeMap;

use checkers::initial::Initial;
use checkers::{Budget, Checker, Process, Value, Verdict, answers};
use workloads::{Capability, Op, Outcome};

mod copies;
mod system;

use system::{Step, history, record};

/// A value that no workload writes.
const FOREIGN: i64 = 987_654_321;
/// The number of operations to mutate per function.
const PER_FUNCTION: usize = 8;

struct Case {
    name: &'static str,
    requires: &'static [Capability],
    checkers: Vec<Box<dyn Checker>>,
    steps: Vec<Step>,
}

impl Case {
    fn new(name: &'static str, setup: &[Op]) -> Self {
        let workload = (workloads::by_name(name).unwrap().build)();
        Case {
            name,
            requires: workload.requires(),
            checkers: workload.checkers(),
            steps: record(workload.as_ref(), setup),
        }
    }

    fn all() -> impl Iterator<Item = Case> {
        // These judge only some answers. The table of reference stores tests them.
        let is_left_out =
            |name| ["broadcast", "echo", "g-counter", "g-set", "jobs", "pn-counter"].contains(&name);
        let all = workloads::all().iter().filter(move |entry| !is_left_out(entry.name));
        let all = all.map(|entry| Case::new(entry.name, &[]));
        all.inspect(|case| {
            assert_eq!(case.rejection_reason(&case.steps, &Initial::default()), None, "{}", case.name)
        })
    }

    /// Returns why the history is not valid, or `None` if it is.
    fn rejection_reason(&self, steps: &[Step], initial: &Initial) -> Option<String> {
        let history = history(steps);
        let mut all =
            self.checkers.iter().map(|checker| initial.check(checker.as_ref(), &history, &Budget::default()));
        all.find(|result| result.verdict != Verdict::Valid).map(|result| result.reason)
    }

    /// Mutates one successful operation at a time. `mutate` receives its index and answer, and returns
    /// `None` to skip it.
    fn assert_detected(&self, mutate: impl Fn(&mut Vec<Step>, usize, &Value) -> Option<()>) {
        let mut tried: BTreeMap<&str, usize> = BTreeMap::new();
        for (at, step) in self.steps.iter().enumerate() {
            let count = tried.entry(&step.op.f).or_default();
            let (Outcome::Ok(answer), ..PER_FUNCTION) = (&step.outcome, *count) else { continue };
            let mut steps = self.steps.clone();
            if mutate(&mut steps, at, answer).is_some() {
                *count += 1;
                assert!(
                    self.rejection_reason(&steps, &Initial::default()).is_some(),
                    "{}: step {at}, {step:?}",
                    self.name
                );
            }
        }
        assert!(tried.values().sum::<usize>() >= 4, "{}: too few mutations: {tried:?}", self.name);
    }
}

/// Replaces the last scalar of a value, or the checked fields of a map.
fn changed(value: &Value) -> Value {
    match value {
        Value::List(items) => match items.split_last() {
            Some((last, others)) => Value::list(others.iter().cloned().chain([changed(last)])),
            None => Value::list([FOREIGN.into()]),
        },
        Value::Map(entries) => {
            let entry = |(name, value): &(Value, Value)| {
                (
                    name.clone(),
                    if ["leader", "token", "b0", "amount"].iter().any(|field| name == field) {
                        FOREIGN.into()
                    } else if *value == "committed" {
                        "aborted".into()
                    } else {
                        value.clone()
                    },
                )
            };
            Value::Map(entries.iter().map(entry).collect())
        }
        _ => FOREIGN.into(),
    }
}

/// Replaces each key in a value with an unused one. Returns `None` if the value has no keys.
fn with_other_key(value: &Value) -> Option<Value> {
    match value.as_list()? {
        [Value::Str(_), value] => Some(Value::pair("other", value.clone())),
        [f @ Value::Str(_), _, value] => Some(Value::list([f.clone(), "other".into(), value.clone()])),
        steps => steps.iter().map(with_other_key).collect::<Option<_>>().map(Value::List),
    }
}

fn numbers(value: &Value) -> Vec<i64> {
    match value {
        Value::List(items) => items.iter().flat_map(numbers).collect(),
        other => other.as_int().into_iter().collect(),
    }
}

/// Returns whether the answer shows an earlier operation's effect that the workload's guarantee covers.
fn depends_on_earlier_op(workload: &str, op: &Op, answer: &Value) -> bool {
    match op.f.as_str() {
        "read" if workload == "convergence" => false,
        "read" | "final-read" | "dequeue" | "watch" | "cas" => !numbers(answer).is_empty(),
        "poll" => op.value["from"].as_int() == Some(0) && !numbers(answer).is_empty(),
        "txn" => {
            let values = |txn: &Value| -> Vec<i64> {
                let steps = txn.as_list().unwrap_or_default().iter().filter_map(Value::as_triple);
                steps.flat_map(|(.., value)| numbers(value)).collect()
            };
            values(answer).iter().any(|found| !values(&op.value).contains(found))
        }
        "acquire" => answer.as_pair().map_or(answer, |(_, grant)| grant)["token"].as_int() > Some(1),
        "leader" => answer["term"].as_int() > Some(1),
        _ => false,
    }
}

#[test]
fn correct_answer_matches_its_request() {
    for case in Case::all() {
        for Step { op, outcome, .. } in &case.steps {
            if let Outcome::Ok(answer) = outcome {
                assert_eq!(answers::compare(&case.checkers, &op.f, &op.value, answer), Ok(()));
            }
        }
    }
}

#[test]
fn a_changed_answer_is_never_valid() {
    // Any new id is correct.
    for case in Case::all().filter(|case| case.name != "unique-ids") {
        case.assert_detected(|steps, at, answer| {
            // Replicas may differ before the final reads, and a release, renewal or commit returns no data.
            let is_free = matches!(
                (case.name, steps[at].op.f.as_str()),
                ("convergence" | "monotonic", "read") | (_, "open" | "release" | "renew" | "commit")
            );
            (!is_free).then(|| steps[at].outcome = Outcome::Ok(changed(answer)))
        });
    }
}

#[test]
fn a_changed_key_is_never_valid() {
    let without_keys = [
        Capability::Election,
        Capability::Lock,
        Capability::Queue,
        Capability::Set,
        Capability::Watch,
        Capability::Accounts,
        Capability::Rows,
        Capability::Ids,
        Capability::Logs,
    ];
    for case in Case::all().filter(|case| case.requires.first().is_some_and(|it| !without_keys.contains(it)))
    {
        case.assert_detected(|steps, at, answer| {
            with_other_key(answer).map(|other| steps[at].outcome = Outcome::Ok(other))
        });
        // Change the request too, so that comparing request and answer cannot detect it.
        case.assert_detected(|steps, at, answer| {
            let step = &mut steps[at];
            (step.op.value, step.outcome) =
                (with_other_key(&step.op.value)?, Outcome::Ok(with_other_key(answer)?));
            depends_on_earlier_op(case.name, &step.op, answer).then_some(())
        });
    }
}

#[test]
fn an_operation_moved_before_its_cause_is_never_valid() {
    // These invariants do not depend on the order in time.
    for mut case in
        Case::all().filter(|case| !["atomic-commit", "bank", "monotonic", "unique-ids"].contains(&case.name))
    {
        if case.name == "election" {
            // In a run, a node that lost its data may report an earlier term.
            case.checkers = workloads::Workload::checkers_of_others(&workloads::election::Election);
        }
        case.assert_detected(|steps, at, answer| {
            let step = steps.remove(at);
            let moved = Step { time: 0, process: Process::client(9_999)?, ..step };
            depends_on_earlier_op(case.name, &moved.op, answer).then(|| steps.insert(0, moved))
        });
    }
}

#[test]
fn a_changed_initial_state_is_never_valid() {
    let keyed = |f: &str, prefix: &str, value: fn(Value) -> Value| -> Vec<Op> {
        (0..50).map(|key| Op::new(f, value(format!("{prefix}{key}").into()))).collect()
    };
    for empty in Case::all() {
        let (setup, is_list) = match empty.requires {
            [Capability::Registers] => (keyed("write", "r", |key| Value::pair(key, -7)), false),
            [Capability::Counters] => (keyed("increment", "c", |key| Value::pair(key, -7)), false),
            [Capability::Set] => (vec![Op::new("add", -7)], true),
            [Capability::Queue] => (vec![Op::new("enqueue", -7)], true),
            [Capability::Transactions] => (
                keyed("txn", "a", |key| Value::list([Value::list(["append".into(), key, (-7).into()])])),
                true,
            ),
            [Capability::RegisterTransactions] => {
                assert!(empty.rejection_reason(&empty.steps, &Initial::of(-7)).is_some(), "{}", empty.name);
                continue;
            }
            // Only final values count, and the load overwrites the initial ones.
            [Capability::Registers, Capability::ReplicaReads] => continue,
            [Capability::Ids] => {
                assert!(empty.rejection_reason(&empty.steps, &Initial::of([1])).is_some());
                continue;
            }
            [Capability::Lock | Capability::NamedLocks] => {
                assert_eq!(empty.rejection_reason(&empty.steps, &Initial::of(0)), None);
                assert!(empty.rejection_reason(&empty.steps, &Initial::of(FOREIGN)).is_some());
                continue;
            }
            _ => {
                assert!(
                    empty.checkers.iter().all(|checker| checker.state().is_none()),
                    "{} needs a case",
                    empty.name
                );
                continue;
            }
        };
        let state = |value: i64| if is_list { Initial::of(vec![value.into()]) } else { Initial::of(value) };
        let filled = Case::new(empty.name, &setup);
        assert_eq!(filled.rejection_reason(&filled.steps, &state(-7)), None, "{}", filled.name);
        for (case, wrong) in [(&empty, state(-7)), (&filled, state(-8)), (&filled, Initial::default())] {
            assert!(case.rejection_reason(&case.steps, &wrong).is_some(), "{} from {wrong:?}", case.name);
        }
    }
}
