//! The API that another project uses to record and check its own histories.

use std::sync::Mutex;

use checkers::history::{EventHead, HistoryBuilder, NameId, Rules};
use checkers::models::{AnyModel, CasRegister, PerKey, Register};
use checkers::{
    Budget, CheckResult, Checker, EventType, HistoryProblem, Linearizability, OpStatus, Process, Recorder,
    Spec, Value, ValueRef, Verdict,
};

use crate::models::{linearizable, small};
use crate::plain::UNIQUE_REGISTER;
use crate::simulate::Random;
use crate::text::{history, lines};

const LOST_WRITE: &str = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read nil";

/// A register without hints. The input is the value to write, or `None` for a read.
pub struct RegisterSpec;

impl Spec for RegisterSpec {
    type State = Option<i64>;
    type Input = Option<i64>;
    type Output = Option<i64>;

    fn initial(&self) -> Option<i64> {
        None
    }

    fn apply(&self, state: &mut Option<i64>, input: &Option<i64>) -> Option<i64> {
        *state = input.or(*state);
        *state
    }

    fn parse_input(&self, f: &str, argument: ValueRef<'_>) -> Option<Option<i64>> {
        matches!(f, "read" | "write").then(|| argument.as_int())
    }

    fn parse_output(&self, input: &Option<i64>, result: ValueRef<'_>) -> Option<Option<i64>> {
        if result.is_nil() { Some(*input) } else { result.as_int().map(Some) }
    }
}

fn spec_checker() -> Linearizability<AnyModel> {
    Linearizability::new(AnyModel::new(RegisterSpec))
}

fn check_spec(text: &str) -> CheckResult {
    spec_checker().check(&history(text), &Budget::default())
}

#[test]
fn spec_agrees_with_brute_force() {
    let mut tally = [0; 3];
    for seed in 0..2_000 {
        let history = small(&mut Random(seed), &UNIQUE_REGISTER, 7);
        let succeeded = |f: &'static str| {
            history.operations().filter(move |op| op.invocation.f == f && op.status() == OpStatus::Ok)
        };
        let is_tested = succeeded("read").any(|read| {
            read.completion.is_some_and(|(_, answer)| !answer.value.is_nil())
                || succeeded("write").any(|write| Some(write.call) < read.ret())
        });
        let expected = match linearizable(&UNIQUE_REGISTER, &history) {
            false => Verdict::Invalid,
            true if is_tested => Verdict::Valid,
            true => Verdict::Unknown,
        };
        let result = spec_checker().check(&history, &Budget::default());
        assert_eq!(result.verdict, expected, "{result}\n{}", lines(&history));
        tally[expected as usize] += 1;
    }
    assert!(tally.iter().all(|count| *count > 40), "{tally:?}");
}

#[test]
fn spec_ignores_failures_and_rejects_unparsable_events() {
    let failed = LOST_WRITE.replace(":ok :write", ":fail :write");
    check_spec(&format!("{failed}\n0 :invoke :write 2\n1 :invoke :read nil\n1 :ok :read 2")).assert_valid();
    assert!(check_spec("0 :invoke :pop nil").reason.starts_with("event 0: the model's `parse_input`"));
    let result = check_spec("0 :invoke :read nil\n0 :ok :read true");
    assert!(result.reason.starts_with("event 1: the model's `parse_output`"), "{result}");
}

#[test]
fn recorded_threads_are_linearizable() {
    let (recorder, cells) = (&Recorder::new(), &Mutex::new([None; 3]));
    std::thread::scope(|scope| {
        for thread in 0..4_usize {
            scope.spawn(move || {
                let mut client = recorder.client();
                for value in thread * 100..(thread + 1) * 100 {
                    let key = value % 3;
                    let write = client.invoke("write", (key, value));
                    cells.lock().unwrap()[key] = Some(value);
                    write.ok(());
                    let read = client.invoke("read", (key, ()));
                    let found = cells.lock().unwrap()[key];
                    read.ok((key, found));
                }
            });
        }
    });
    let history = recorder.history().unwrap();
    assert_eq!(history.len(), 1_600);
    for model in [AnyModel::new(PerKey::new(Register)), AnyModel::new(PerKey::new(RegisterSpec))] {
        Linearizability::new(model).check(&history, &Budget::default()).assert_valid();
    }
}

#[test]
fn dropped_operation_is_info_and_starts_new_process() {
    use OpStatus::{Fail, Info, Ok};
    let recorder = Recorder::new();
    let mut client = recorder.client();
    client.invoke("write", 1).fail();
    drop(client.invoke("write", 2));
    client.invoke("write", 3).info();
    client.invoke("read", ()).ok(2);
    let history = recorder.history().unwrap();
    let recorded = history.operations().map(|op| (op.process().number().unwrap(), op.status()));
    assert_eq!(recorded.collect::<Vec<_>>(), [(0, Fail), (0, Info), (1, Info), (2, Ok)]);
}

#[test]
fn result_displays_its_evidence() {
    assert_eq!(
        check_spec(LOST_WRITE).to_string(),
        "invalid (Wing-Gong-Lowe): process 1's read null (events 2-3) cannot be explained: \
         the state can only be Some(1) at that point
  event 2: process 1: None -> None (ok)
  - the state can only be Some(1) at that point
  - no concurrent or unanswered operation could have made it possible"
    );
}

#[test]
#[should_panic(expected = "nothing was observed")]
fn assert_valid_rejects_unknown() {
    check_spec("0 :invoke :write 1\n0 :ok :write 1").assert_valid();
}

#[test]
fn nil_output_survives_json() {
    let history = history(&format!("2 :invoke :write 5\n{LOST_WRITE}"));
    for checker in [spec_checker(), Linearizability::new(AnyModel::new(Register))] {
        let result = checker.check(&history, &Budget::default());
        assert_eq!(result.verdict, Verdict::Invalid);
        let json = serde_json::to_string(&result).unwrap();
        assert_eq!(serde_json::from_str::<CheckResult>(&json).unwrap(), result);
    }
}

#[test]
fn cas_with_ok_false_suggests_fail() {
    let history = history("0 :invoke :cas [1 2]\n0 :ok :cas false");
    let error = Linearizability::new(CasRegister::default()).understands(&history).unwrap_err();
    assert!(error.problem.ends_with("record a failed comparison as `fail`"), "{error}");
}

#[test]
fn conversions_are_lossless_and_keep_type_inference() {
    let values = [1.into(), 2_u32.into(), u64::MAX.into(), 0.5.into(), 3.0.into(), Vec::new().into()];
    assert_eq!(Value::list(values).to_string(), r#"[1,2,"18446744073709551615",0.5,3,[]]"#);
    assert_eq!(Value::from(("r", 1_u8, Value::from_iter(vec![2_i16, 3]))).to_string(), r#"["r",1,[2,3]]"#);
}

#[test]
fn both_packages_have_the_same_versions_and_parts() {
    let manifest = include_str!("../../modular/Cargo.toml");
    assert!(manifest.contains(concat!("\nversion = \"", env!("CARGO_PKG_VERSION"), '"')));
    assert!(manifest.contains(concat!("\nrust-version = \"", env!("CARGO_PKG_RUST_VERSION"), '"')));
    let table = manifest.split_once("[features]\n").unwrap().1;
    for (feature, _) in table.lines().map_while(|line| line.split_once(" = ")) {
        let is_always_on = include_str!("../../build.rs").contains(&format!("{feature:?}"));
        assert_eq!(is_always_on, !["default", "jsonl"].contains(&feature), "{feature}");
    }
}

fn invocation(f: NameId, node: Option<NameId>) -> EventHead {
    let process = Process::client(0).unwrap();
    EventHead { time: 0, process, event_type: EventType::Invoke, f, node, extra: None }
}

#[test]
fn builder_rejects_foreign_names() {
    let [mut builder, mut other] = [Rules::STRICT; 2].map(HistoryBuilder::new);
    let write = builder.name("write").unwrap();
    for foreign in ["read", "cas"].map(|name| other.name(name).unwrap()) {
        for head in [invocation(foreign, None), invocation(write, Some(foreign))] {
            assert_eq!(builder.push(head).unwrap_err().problem, HistoryProblem::ForeignName);
        }
    }
    builder.push(invocation(write, None)).unwrap();
}

#[test]
fn builder_rejects_unfinished_value() {
    let mut builder = HistoryBuilder::new(Rules::STRICT);
    let f = builder.name("write").unwrap();
    let _unfinished = builder.value().begin();
    assert_eq!(builder.push(invocation(f, None)).unwrap_err().problem, HistoryProblem::MalformedValue);
}

#[test]
#[should_panic(expected = "the collection has 2 values, but its count implies 1")]
fn wrong_element_count_panics() {
    let mut builder = HistoryBuilder::new(Rules::STRICT);
    let mut writer = builder.value();
    let list = writer.begin();
    writer.int(1);
    writer.int(2);
    let _ = writer.end_list(list, 1);
}
