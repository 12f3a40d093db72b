use checkers::{Budget, CheckResult, Event, EventType, Evidence, Verdict};
use rand::Rng;

use super::*;
use crate::client::{CRASH, Outcome};
use crate::generator::simulate::{Call, Response, Simulation};
use crate::generator::{GeneratorExt, Thread};

const LEASE_MS: u64 = 500;

/// An in-memory lock with configurable bugs.
#[derive(Clone, Copy)]
struct Memory {
    /// The holder and the end of its lease.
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
        let Some(process) = call.process.number() else { return rejected("not a client") };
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

/// Simulates ten clients. Returns the check results and the counts of successful acquires, renewals,
/// writes and releases.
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
fn correct_fenced_lock_is_valid_despite_stalls_and_crashes() {
    let (results, [acquired, renewed, written, released]) = run_one_minute(LockOptions::default(), CORRECT);
    for result in results {
        assert_eq!(result.verdict, Verdict::Valid, "{}", result.reason);
    }
    assert!(acquired > 200 && renewed > 50 && written > 300, "{acquired} {renewed} {written}");
    assert!(released < acquired, "some holders must crash or lose the lock");
}

#[test]
fn stalled_holders_write_stale_tokens_without_fencing() {
    let unfenced = LockOptions { fencing: false, ..LockOptions::default() };
    let (results, _) = run_one_minute(unfenced.clone(), CORRECT);
    assert_eq!(problems(&results[0]), ["stale-token-accepted"]);
    let (results, _) = run_one_minute(LockOptions { stall_one_in: 0, ..unfenced }, CORRECT);
    assert_eq!(results[0].verdict, Verdict::Valid, "no holder stalled: {}", results[0].reason);
}

#[test]
fn release_without_owner_check_causes_two_holders() {
    let naive = Memory { checks_owner: false, ..CORRECT };
    let (results, _) = run_one_minute(LockOptions::default(), naive);
    assert_eq!(problems(&results[0]), ["two-holders"]);
}

#[test]
fn lock_without_expiry_deadlocks_after_a_crash() {
    let (results, _) = run_one_minute(LockOptions::default(), Memory { expires: false, ..CORRECT });
    assert_eq!((results[0].verdict, problems(&results[1])), (Verdict::Valid, vec!["deadlock"]));
}

#[test]
fn final_phase_releases_only_held_locks() {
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
fn applies_valid_settings_and_rejects_others() {
    let mut lock = Lock::default();
    for (setting, value) in lock.settings().iter().zip(["false", "0", "7"]) {
        assert_eq!(lock.set(setting.name, value), Ok(()));
        let rejected = lock.set(setting.name, "often").unwrap_err();
        assert!(rejected.contains("often") && rejected.contains("expected"), "{rejected}");
    }
    let expected = LockOptions { fencing: false, stall_one_in: 0, crash_one_in: 7, ..LockOptions::default() };
    assert_eq!(lock.options, expected);
    assert!(lock.set("colour", "blue").is_err());
}

/// Simulates a lock with `setting` that admits a client if `admits` accepts its mode and those of the
/// other holders. A release frees `released` levels.
fn run_variant(setting: (&str, &str), admits: fn(bool, &[bool]) -> bool, released: u32) -> Vec<CheckResult> {
    let mut workload = Lock::default();
    for (name, value) in [setting, ("stalls", "stop")] {
        workload.set(name, value).unwrap();
    }
    let run = WorkloadOptions { concurrency: 6, nodes: 1, compare_and_set: true };
    let mut load = workload.generator(&run).time_limit(Duration::from_secs(20));
    // For each holder: whether it is a reader, its depth, and the end of its lease.
    let mut holders = std::collections::BTreeMap::<_, (bool, u32, u64)>::new();
    let simulation = Simulation { max_operations: 1_000_000, ..Simulation::with_clients(6) };
    let trace = simulation.run(&mut load, |call, _| {
        holders.retain(|_, (_, depth, until)| *depth > 0 && call.time < *until);
        let others: Vec<bool> = holders.values().map(|(reads, ..)| *reads).collect();
        let (reads, until) = (call.op.value["mode"].as_str() == Some("read"), call.time + 100 * NS_PER_MS);
        let entry = match (call.op.f.as_str(), holders.get(&call.process).copied()) {
            ("acquire", None) if admits(reads, &others) => Ok((reads, 1, until)),
            ("acquire", Some((reads, depth, _))) => Ok((reads, depth + 1, until)),
            ("renew", Some((reads, depth, _))) => Ok((reads, depth, until)),
            ("release", Some((reads, depth, until))) => Ok((reads, depth.saturating_sub(released), until)),
            (CRASH, _) => Err(Outcome::Info(Value::Nil)),
            _ => Err(Outcome::Fail(Value::from("held"))),
        };
        let outcome = entry.map(|entry| holders.insert(call.process, entry)).err();
        let grant = || Outcome::Ok(generator::argument([("lease_ms", Some(Value::Int(100)))]));
        Response::new(Duration::from_millis(1), outcome.unwrap_or_else(grant))
    });
    let history = trace.history().unwrap();
    workload.checkers().iter().map(|checker| checker.check(&history, &Budget::default())).collect()
}

fn assert_only_the_bug_is_found(correct: &[CheckResult], broken: &[CheckResult], anomaly: &str) {
    for result in correct {
        assert_eq!(
            (result.verdict, result.details.get("warning")),
            (Verdict::Valid, None),
            "{}",
            result.reason
        );
    }
    assert_eq!(problems(&broken[0]), [anomaly]);
}

#[test]
fn inner_release_that_frees_a_reentrant_lock_causes_two_holders() {
    let run = |released| run_variant(("reentrant", "true"), |_, others| others.is_empty(), released);
    assert_only_the_bug_is_found(&run(1), &run(u32::MAX), "two-holders");
}

#[test]
fn semaphore_with_an_extra_permit_has_too_many_holders() {
    let correct = run_variant(("permits", "4"), |_, others| others.len() < 4, 1);
    let broken = run_variant(("permits", "4"), |_, others| others.len() <= 4, 1);
    assert_only_the_bug_is_found(&correct, &broken, "too-many-holders");
}

#[test]
fn writer_that_ignores_readers_is_found() {
    let setting = ("read-write", "true");
    let correct = run_variant(setting, |reads, others| others.iter().all(|other| reads && *other), 1);
    let broken = run_variant(setting, |_, others| others.iter().all(|other| *other), 1);
    assert_only_the_bug_is_found(&correct, &broken, "reader-with-writer");
}
