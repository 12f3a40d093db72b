use checkers::{Budget, CheckResult, Evidence, Verdict};

use super::*;
use crate::client::Outcome;
use crate::generator::GeneratorExt;
use crate::generator::simulate::{Call, Response, Simulation};

const LEASE_MS: u64 = 500;

/// A lock in memory, as right as it is told to be.
#[derive(Clone, Copy)]
struct Memory {
    /// Who holds it, and until when.
    holder: Option<(u32, u64)>,
    token: i64,
    largest_written: i64,
    expires: bool,
    checks_owner: bool,
}

const CORRECT: Memory =
    Memory { holder: None, token: 0, largest_written: 0, expires: true, checks_owner: true };

impl Memory {
    fn perform(&mut self, call: &Call<'_>) -> Outcome {
        let held = |lease: u64, token: Option<i64>| {
            let entry = |name: &str, value: i64| (Value::from(name), Value::Int(value));
            let token = token.map(|token| entry("token", token));
            Outcome::Ok(Value::Map([entry("lease_ms", lease as i64)].into_iter().chain(token).collect()))
        };
        let rejected = |reason: &str| Outcome::Fail(Value::from(reason));
        let Some(process) = call.process.number() else { return rejected("nobody") };
        self.holder = self.holder.filter(|(_, until)| !self.expires || call.time < *until);
        let owns = self.holder.is_some_and(|(holder, _)| holder == process || !self.checks_owner);
        let until = call.time + LEASE_MS * NS_PER_MS;
        match call.op.f.as_str() {
            CRASH => Outcome::Info(Value::Nil),
            "acquire" if self.holder.is_some() => rejected("held"),
            "acquire" => {
                self.token += 1;
                self.holder = Some((process, until));
                held(LEASE_MS, Some(self.token))
            }
            "renew" if owns => {
                self.holder = Some((process, until));
                held(LEASE_MS, None)
            }
            "release" if owns => {
                self.holder = None;
                Outcome::Ok(Value::Nil)
            }
            "write" => {
                let token = call.op.value["token"].as_int().unwrap();
                if token < self.largest_written && call.op.value["fenced"] != false {
                    return rejected("the token is too old");
                }
                self.largest_written = token;
                Outcome::Ok(call.op.value.clone())
            }
            _ => rejected("the lock was lost"),
        }
    }
}

/// What the checkers say of a minute of ten clients, and how often each thing was done.
fn run_one_minute(options: LockOptions, mut lock: Memory) -> (Vec<CheckResult>, [usize; 4]) {
    let workload = Lock::new(options);
    let run = WorkloadOptions { concurrency: 10, nodes: 5, compare_and_set: true };
    let mut load = workload.generator(&run).time_limit(Duration::from_secs(60));
    let simulation = Simulation { max_operations: 1_000_000, ..Simulation::with_clients(10) };
    let trace = simulation.run(&mut load, |call, rng| {
        Response::new(Duration::from_millis(rng.random_range(1..5)), lock.perform(call))
    });
    let history = trace.history().unwrap();
    let ok = |f: &str| trace.events.iter().filter(|e| e.event_type == EventType::Ok && e.f == *f).count();
    let results = workload.checkers().into_iter().map(|checker| checker.check(&history, &Budget::default()));
    (results.collect(), ["acquire", "renew", "write", "release"].map(ok))
}

fn problems(result: &CheckResult) -> Vec<&str> {
    fn problem(evidence: &Evidence) -> &str {
        match evidence {
            Evidence::Finding(finding) => &finding.problem,
            other => panic!("{other:?}"),
        }
    }
    let mut problems: Vec<&str> = result.evidence.iter().map(problem).collect();
    problems.sort_unstable();
    problems.dedup();
    problems
}

#[test]
fn a_sound_lock_with_fencing_is_valid_whoever_stalls_or_crashes() {
    let (results, [acquired, renewed, written, released]) = run_one_minute(LockOptions::default(), CORRECT);
    for result in results {
        assert_eq!(result.verdict, Verdict::Valid, "{}", result.reason);
    }
    assert!(acquired > 200 && renewed > 50 && written > 300, "{acquired} {renewed} {written}");
    assert!(released < acquired, "some did not live to let go, or had lost it");
}

#[test]
fn without_fencing_those_who_stood_still_write_with_old_tokens() {
    let unfenced = LockOptions { fencing: false, ..LockOptions::default() };
    let (results, _) = run_one_minute(unfenced.clone(), CORRECT);
    assert_eq!(problems(&results[0]), ["stale-token-accepted"]);
    let (results, _) = run_one_minute(LockOptions { stall_one_in: 0, ..unfenced }, CORRECT);
    assert_eq!(results[0].verdict, Verdict::Valid, "nobody came too late: {}", results[0].reason);
}

#[test]
fn a_lock_that_anybody_can_let_go_is_held_twice() {
    let naive = Memory { checks_owner: false, ..CORRECT };
    let (results, _) = run_one_minute(LockOptions::default(), naive);
    assert_eq!(problems(&results[0]), ["two-holders"]);
}

#[test]
fn a_lock_that_never_expires_dies_with_its_holder() {
    let (results, _) = run_one_minute(LockOptions::default(), Memory { expires: false, ..CORRECT });
    assert_eq!((results[0].verdict, problems(&results[1])), (Verdict::Valid, vec!["deadlock"]));
}

#[test]
fn the_final_phase_releases_what_is_held_and_nothing_else() {
    let workload = Lock::default();
    let run = WorkloadOptions { concurrency: 3, nodes: 1, compare_and_set: true };
    let process = checkers::Process::client(2).unwrap();
    let granted = Event::new(0, process, EventType::Ok, "acquire", Value::Nil);
    workload.generator(&run).update(Thread::Client(2), &granted);
    let trace = Simulation::with_clients(3).run(&mut workload.final_generator(&run).unwrap(), |_, _| {
        Response::new(Duration::from_millis(1), Outcome::Fail(Value::from("held")))
    });
    let (first, last) = (&trace.events[0], trace.events.last().unwrap());
    assert_eq!((first.f.as_str(), first.process), ("release", process));
    assert!(trace.events[2..].iter().all(|event| event.f == *"acquire"));
    assert!(last.time > 10_000 * NS_PER_MS, "the attempts must outlast a lease");
}

#[test]
fn settings_are_what_can_be_set() {
    let mut lock = Lock::default();
    for (setting, value) in lock.settings().iter().zip(["false", "0", "7"]) {
        assert_eq!(lock.set(setting.name, value), Ok(()));
        let rejected = lock.set(setting.name, "often").unwrap_err();
        assert!(rejected.contains("often") && rejected.contains("write"), "{rejected}");
    }
    let expected = LockOptions { fencing: false, stall_one_in: 0, crash_one_in: 7, ..LockOptions::default() };
    assert_eq!(lock.options, expected);
    assert!(lock.set("colour", "blue").is_err());
}
