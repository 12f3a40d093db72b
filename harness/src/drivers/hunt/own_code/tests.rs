//! What the plan must contain, whatever the order of its runs.

use std::collections::{BTreeMap, BTreeSet};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use results::internal::{Failure, FailureKind, Measured};

use super::*;
use crate::drivers::failure_search::moment::Moment;
use crate::drivers::failure_search::sighting::Sighting;
use crate::drivers::hunt::menu::tests::prepared_as_given;
use crate::faults::{FaultClass, FaultSpec, Step};

const SERVICE: &str = "workloads = ['jobs']
    client = { role = 'broker', protocol = 'json-lines', command = ['true'] }
    role.broker = { command = 'true', port = 1 }
    role.worker = { command = 'true', count = 2, restart = 'always' }";

/// Gives `test` the plan of a service whose workers have called their broker.
fn with_plan(hunt_table: &str, flags: &str, test: impl FnOnce(&mut OwnCode, &Drawer<'_>)) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("service.toml");
    std::fs::write(&file, format!("{SERVICE}\n{hunt_table}")).unwrap();
    let (args, base, menu) = &prepared_as_given(&format!("{} {flags}", file.display()));
    let measured = Measured { start_seconds: 1.0, operations_per_second: 100.0, ..Measured::default() };
    let drawer = Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: 50.0, room: 300.0 };
    let mut plan = OwnCode::of(menu).unwrap();
    let mut sample = Sample::default();
    sample.calls.network = serde_json::from_str(
        r#"[{"caller": "worker-1", "callee": "broker-1", "call": "BLPOP", "calls": 90, "connections": 3},
            {"caller": "worker-2", "callee": "broker-1", "call": "AUTH", "calls": 3, "connections": 3}]"#,
    )
    .unwrap();
    let early = runs(&mut OwnCode::of(menu).unwrap(), &drawer, Pace::Busy, 4);
    let first = early.into_iter().find(|run| run.scenario.steps()[0].has_point()).unwrap();
    plan.note(&first, Some(&sample), &mut Hunt::default());
    test(&mut plan, &drawer);
}

fn runs(plan: &mut OwnCode, drawer: &Drawer<'_>, pace: Pace, count: u64) -> Vec<Drawn> {
    // With an odd seed, no fault returns that has shown its finding.
    let turns = (0..count).filter_map(|turn| plan.next(pace, 2 * turn + 1, drawer));
    turns.filter_map(|turn| if let Turn::Run(drawn) = turn { Some(*drawn) } else { None }).collect()
}

fn first_steps(plan: &mut OwnCode, drawer: &Drawer<'_>) -> Vec<Step> {
    let all = [Pace::Busy, Pace::Waiting].into_iter().flat_map(|pace| runs(plan, drawer, pace, 8));
    all.flat_map(|run| run.scenario.steps().to_vec()).collect()
}

#[test]
fn the_first_runs_have_every_outage_and_every_fault_at_each_call() {
    with_plan("", "", |plan, drawer| {
        let steps = first_steps(plan, drawer);
        assert!(steps.iter().all(|step| step.awaits_recovery));
        let outages = steps
            .iter()
            .filter(|step| step.place_name() == Some("broker") && !step.optional && step.for_ms < 60_000);
        let outages =
            BTreeSet::from_iter(outages.map(|it| (it.fault.brings_down(), it.idle_ms > 0, it.for_ms)));
        assert_eq!(outages.len(), 2 * 2 * 3, "{outages:?}");
        for point in ["after:call(worker->broker: BLPOP)", "before:call(worker->broker: AUTH)@reconnect"] {
            let at_point =
                steps.iter().filter(|it| it.call_point().map(points::name).as_deref() == Some(point));
            let faults =
                BTreeSet::from_iter(at_point.map(|step| step.fault.label().replace("close", "reset")));
            assert_eq!(Vec::from_iter(faults), ["crash:one", "kill:one", "network:late", "network:reset"]);
        }
    });
}

#[test]
fn a_fault_at_any_call_counts_for_the_call_that_it_has_caught() {
    with_plan("", "", |_, drawer| {
        let mut plan = OwnCode::of(drawer.menu).unwrap();
        let first = runs(&mut plan, drawer, Pace::Busy, 1).remove(0);
        let mut sample = Sample::default();
        let count = r#"[{"caller": "worker-1", "callee": "broker-1", "call": "BLPOP", "calls": 90, "connections": 3}]"#;
        sample.calls.network = serde_json::from_str(count).unwrap();
        let call = results::internal::CaughtCall {
            caller: "worker-1".into(),
            callee: "broker-1".into(),
            name: "BLPOP".into(),
            was_answered: false,
            was_partly_delivered: false,
            is_uncertain: false,
        };
        let id = first.scenario.plan().unwrap().schedule.steps[0].id;
        sample.calls.reached.insert(id, true);
        sample.calls.caught.insert(id, call);
        let mut hunt = Hunt::default();
        plan.note(&first, Some(&sample), &mut hunt);
        assert_eq!(hunt.call_points.values().map(|point| point.tried).sum::<u64>(), 1);
    });
}

#[test]
fn outages_grow_with_the_budget() {
    with_plan("", "", |plan, drawer| {
        for (budget, longest_ms) in [(120.0, 40_000), (180.0, 70_000), (600.0, 200_000)] {
            let drawer = Drawer { longest: budget / 6.0, room: budget, speeds: BTreeMap::new(), ..*drawer };
            let runs = runs(plan, &drawer, Pace::Waiting, 80);
            let lengths = runs.iter().flat_map(|run| run.scenario.steps()).map(|step| step.for_ms);
            assert_eq!(lengths.max(), Some(longest_ms), "{budget}");
        }
    });
}

#[test]
fn it_keeps_to_the_promises_and_spares_what_the_user_names() {
    with_plan("hunt.survives = ['kill@worker']", "--spare worker-1", |plan, drawer| {
        let steps = first_steps(plan, drawer);
        assert!(!steps.is_empty());
        for step in steps {
            assert_eq!(step.fault.class(), FaultClass::Kill);
            assert!(step.call_point().is_none_or(|point| point.prelude == calls::Prelude::None));
            assert_eq!(step.among.unwrap().nodes, ["worker-2"]);
        }
    });
}

#[test]
fn a_fault_that_has_shown_its_finding_is_left_out_only_on_that_part() {
    with_plan("", "", |plan, drawer| {
        let kills = |step: &Step, role| {
            step.fault.class() == FaultClass::Kill && step.place_name() == Some(role) && !step.has_point()
        };
        let earlier = runs(plan, drawer, Pace::Busy, 4);
        let run = earlier.iter().find(|run| kills(&run.scenario.steps()[0], "broker")).unwrap();
        let failure = Failure::new(FailureKind::Anomaly, "jobs", String::new());
        let moment =
            Moment { at_ms: 9000, since_ms: 950, began_ms: vec![(0, 1000), (1, 3000)], ..Moment::default() };
        let sample = Sample { failures: vec![Sighting { failure, moment }], ..Sample::default() };
        let mut hunt = Hunt::default();
        plan.note_failures(run, &sample, &FollowUp::Needless, &mut hunt);
        assert_eq!(Vec::from_iter(hunt.spent_faults), ["kill of broker-1"]);
        let later = [first_steps(plan, drawer), first_steps(plan, drawer)].concat();
        assert!(
            later.iter().any(|step| kills(step, "worker")) && !later.iter().any(|step| kills(step, "broker"))
        );
    });
}

#[test]
fn a_job_is_not_lost_by_a_fault_that_was_over_before_it() {
    with_plan("", "", |plan, drawer| {
        let kills = |step: &Step| {
            step.fault.class() == FaultClass::Kill && step.place_name() == Some("broker") && !step.has_point()
        };
        let earlier = runs(plan, drawer, Pace::Busy, 4);
        let run = earlier.iter().find(|run| kills(&run.scenario.steps()[0])).unwrap();
        let mut failure = Failure::new(FailureKind::Anomaly, "jobs", String::new());
        failure.name = "lost-job".to_owned();
        let began_ms = vec![(1, 0), (0, 95_000)];
        let moment = Moment { at_ms: 90_000, since_ms: 90_000, began_ms, ..Moment::default() };
        let sample = Sample { failures: vec![Sighting { failure, moment }], ..Sample::default() };
        let mut hunt = Hunt::default();
        plan.note_failures(run, &sample, &FollowUp::Needless, &mut hunt);
        assert_eq!(Vec::from_iter(hunt.spent_faults), ["kill of broker-1"]);
    });
}

#[test]
fn a_lost_run_does_not_end_the_trials_at_calls() {
    with_plan("", "", |_, drawer| {
        let mut plan = OwnCode::of(drawer.menu).unwrap();
        for run in runs(&mut plan, drawer, Pace::Busy, 4) {
            plan.note(&run, None, &mut Hunt::default());
        }
        assert!(first_steps(&mut plan, drawer).iter().any(Step::has_point));
    });
}

#[test]
fn a_promised_length_holds_on_every_role_and_in_every_outage() {
    with_plan("hunt.survives = ['partition/for=100ms', 'kill=100ms', 'pause']", "", |plan, drawer| {
        let is_limited = |class| [FaultClass::Partition, FaultClass::Kill].contains(&class);
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let drawn = Vec::from_iter((0..50).flat_map(|_| drawer.faults(&mut random)));
        assert!(drawn.iter().any(|it| it.spec == FaultSpec::AnyPartition));
        for choice in drawn.iter().filter(|it| it.class().is_some_and(is_limited)) {
            assert_eq!(choice.settings.length_ms, Some(100), "{}", choice.entry);
        }
        let waiting = runs(plan, drawer, Pace::Waiting, 20);
        let steps = Vec::from_iter(waiting.iter().flat_map(|run| run.scenario.steps()));
        assert!(!steps.is_empty());
        assert!(steps.iter().all(|step| !is_limited(step.fault.class())), "{steps:?}");
    });
}
