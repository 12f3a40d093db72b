//! The workload files in `examples/workloads/built-in` behave like the built-in workloads.

use std::collections::BTreeSet;

use checkers::initial::Initial;
use workloads::file::Definition;
use workloads::internal::reference::{self, Detection};
use workloads::{Capability, Outcome, Workload};

use super::system::record;
use super::{Case, changed};
use crate::files::copies_of_built_in;

fn case(workload: &dyn Workload) -> Case {
    let (name, requires, checkers) = (workload.name(), workload.requires(), workload.checkers());
    Case { name, requires, checkers, steps: record(workload, &[]) }
}

/// Returns each operation's name, and whether a wrong answer to it is detected.
fn detections(case: &Case) -> BTreeSet<(&str, bool)> {
    let names: BTreeSet<&str> = case.steps.iter().map(|step| step.op.f.as_str()).collect();
    let detects = |f| {
        let mut steps = case.steps.clone();
        let outcomes = steps.iter_mut().filter(|step| step.op.f == f).map(|step| &mut step.outcome);
        let mut answers = outcomes.filter(|outcome| matches!(outcome, Outcome::Ok(_)));
        // The last grant may have any larger token.
        if let Some(Outcome::Ok(answer)) = if f == "acquire" { answers.next() } else { answers.next_back() } {
            *answer = match case.name {
                "unique-ids" => 1.into(),
                _ => changed(answer),
            };
        }
        (f, case.rejection_reason(&steps, &Initial::default()).is_some())
    };
    names.into_iter().map(detects).collect()
}

fn assert_like_built_in(definition: &Definition) {
    let (name, file) = (definition.name(), definition.build());
    let built_in = (workloads::by_name(name).unwrap().build)();
    assert_eq!(file.validate(3, false), Ok(()));
    assert_eq!(file.require(built_in.requires(), true), Ok(()));
    assert!(file.require(&[Capability::ReplicaReads], true).is_err(), "{name}");
    // Workers report what became of a job, and only the reference store has workers.
    if name == "jobs" {
        let detected =
            |all: Option<Vec<Detection>>| Vec::from_iter(all.unwrap().iter().map(|it| it.is_detected));
        assert_eq!(detected(file.detections(6)), detected(reference::detections(built_in.as_ref(), 6)));
        return;
    }
    let describe = |it: &dyn Workload| {
        let checkers: Vec<_> = it.checkers().iter().map(|checker| checker.name().to_owned()).collect();
        let operations: BTreeSet<_> = it
            .operations()
            .iter()
            .filter(|op| op.read_only || op.idempotent)
            .map(|op| (op.name().to_owned(), op.read_only))
            .collect();
        (checkers, operations, it.requires(), it.takes_turns(), it.stores_data())
    };
    assert_eq!(describe(&file), describe(built_in.as_ref()), "{name}");
    let (copy, original) = (case(&file), case(built_in.as_ref()));
    for (judge, run) in [(&copy, &copy), (&original, &copy), (&copy, &original)] {
        assert_eq!(judge.rejection_reason(&run.steps, &Initial::default()), None, "{name}");
    }
    let detected = detections(&copy);
    assert_eq!(detected, detections(&original), "{name}");
    assert!(detected.iter().any(|(_, is_detected)| *is_detected), "{name}");
}

#[test]
fn each_built_in_workload_has_a_file_that_detects_the_same_mutations() {
    let files = copies_of_built_in();
    // A workload without capabilities has no file, because no built-in client offers it.
    let expressible = workloads::all().iter().filter(|entry| !(entry.build)().requires().is_empty());
    assert_eq!(files.len(), expressible.count());
    // With a thread each, one run reports every file that differs.
    std::thread::scope(|scope| {
        for definition in &files {
            scope.spawn(|| assert_like_built_in(definition));
        }
    });
}
