//! Every workload through a real client program, in virtual time: a correct store and faulty ones.

use std::time::Duration;

use checkers::internal::{JOB_EVENT, JobEvent, JobState};
use checkers::linearizability::register_symptoms;
use checkers::{Budget, Event, EventType, History, Process, Value, Verdict};
use targets::{NodeAddress, Target, TargetOptions};
use workloads::generator::phases;
use workloads::generator::simulate::{Response, Simulation};
use workloads::{GeneratorExt, Op, Outcome, WorkloadOptions};

use crate::cluster::have;

const STORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/serial_store.py");

/// Runs a workload (a name followed by settings) against the store with `bug`. `client` is appended to
/// `[client]`. Returns the verdict and all evidence as text.
fn run_and_check(workload: &str, bug: &str, client: &str) -> (Verdict, String) {
    run_with_timeouts(workload, bug, client, false)
}

/// With `timeouts`, every seventh operation is `info`, and half of those take effect.
fn run_with_timeouts(workload: &str, bug: &str, client: &str, timeouts: bool) -> (Verdict, String) {
    let mut words = workload.split(' ');
    let mut workload = (workloads::by_name(words.next().unwrap()).unwrap().build)();
    for (name, value) in words.filter_map(|setting| setting.split_once('=')) {
        workload.set(name, value).unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("store.toml");
    let text = format!(
        "[node]\ncommand = 'true'\n[client]\nprotocol = 'json-lines'\naddress = 'unused:1'\n\
         command = ['/usr/bin/python3', '-S', '{STORE}', '{}', '{bug}']\n{client}",
        workload.name()
    );
    std::fs::write(&path, text).unwrap();
    let target = targets::file::load(&path).unwrap();
    let local = std::net::Ipv4Addr::LOCALHOST.into();
    let nodes = [NodeAddress { name: "n1".into(), peer: local, client: local, log: None }];
    let options = TargetOptions { nodes: 1, op_timeout: Duration::from_secs(60), ..TargetOptions::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // All simulated clients share one program, because its memory is the store.
    let mut programs = targets::clients::external::Programs::default();
    programs.set_workload(workload.as_ref());
    let programs = std::sync::Arc::new(programs);
    let mut open = target.open(&nodes, 0, Process::client(0).unwrap(), &options);
    // Without knowing the workload, the client would take the `read` of a counter for that of a set.
    if workload.name().ends_with("-counter") {
        open = Box::pin(programs.scope(open));
    }
    let mut client = runtime.block_on(open).unwrap();

    let run =
        WorkloadOptions { concurrency: 4, nodes: 2, compare_and_set: target.compares_and_sets(&options) };
    let main = workload.generator(&run).limit(300).boxed();
    let mut count = 0;
    let mut load = phases(
        workload
            .setup_generator(&run)
            .into_iter()
            .chain([main])
            .chain(workload.final_generator(&run))
            .collect(),
    );
    let mut trace = Simulation::with_clients(run.concurrency).run(&mut load, |call, _| {
        count += 1;
        let outcome = (!timeouts || count % 14 != 0).then(|| runtime.block_on(client.invoke(call.op)));
        assert!(!matches!(outcome, Some(Outcome::Info(_))), "{outcome:?}");
        let outcome = outcome.filter(|_| !timeouts || count % 7 != 0);
        Response::new(Duration::from_millis(3), outcome.unwrap_or(Outcome::Info("timeout".into())))
    });
    for event in &mut trace.events {
        event.node = event.process.number().map(|number| ["n1", "n2"][number as usize % 2].into());
    }
    if workload.name() == "jobs" {
        let pending = runtime.block_on(client.invoke(&Op::new("pending", ())));
        run_pending_jobs(&mut trace.events, pending);
    }
    let history = History::new(trace.events).unwrap();
    let results: Vec<_> =
        workload.checkers().iter().map(|checker| checker.check(&history, &Budget::default())).collect();
    let evidence: Vec<_> = results.iter().map(|found| (&found.reason, &found.evidence)).collect();
    let mut text = serde_json::to_string(&evidence).unwrap();
    if workload.name() == "register" {
        text.extend(register_symptoms(&history, true).iter().map(|symptom| format!("{:?}", symptom.name)));
    }
    (results.iter().map(|found| found.verdict).max().unwrap(), text)
}

/// Stands in for the workers, which the store lacks: each job that it lists is started and done.
fn run_pending_jobs(events: &mut Vec<Event>, pending: Outcome) {
    let Outcome::Ok(Value::List(jobs)) = pending else { panic!("{pending:?}") };
    let time = events.last().unwrap().time;
    for (attempt, job) in (0..).zip(jobs.iter().filter_map(Value::as_int)) {
        for state in [JobState::Started, JobState::Done] {
            let report = checkers::to_value(&JobEvent { job, attempt, node: "n1", state });
            events.push(Event::new(time, Process::NEMESIS, EventType::Info, JOB_EVENT, report));
        }
    }
}

#[test]
fn every_workload_accepts_the_correct_store_and_names_the_anomaly_of_a_faulty_one() {
    if !have("/usr/bin/python3", "python3") {
        return;
    }
    let cases = [
        ("append", "commits-aborted", "G1a"),
        ("atomic-commit", "aborts", "acknowledged-but-aborted"),
        ("bank", "loses-update", "wrong-total"),
        ("broadcast", "forgets", "lost"),
        ("convergence", "diverges", "diverged"),
        ("counter", "forgets", "below-lower-bound"),
        ("echo", "garbles", "wrong-echo"),
        ("election", "splits", "two-leaders"),
        ("g-counter", "forgets", "below-lower-bound"),
        ("g-set", "forgets", "lost"),
        ("jobs", "forgets", "lost-job"),
        ("kafka", "forgets", "lost-write"),
        ("lock", "shares", "two-holders"),
        ("locks", "shares", "two-holders"),
        ("long-fork", "forks", "long-fork"),
        ("monotonic", "backdates", "value-order"),
        ("pn-counter", "forgets", "impossible-sum"),
        ("queue", "redelivers", "duplicated"),
        ("register", "forgets", "stale-read"),
        ("rw-register", "commits-aborted", "G1a"),
        ("set", "forgets", "lost"),
        ("unique-ids", "snapshots", "duplicated"),
        ("watch", "skips", "gap-after-resume"),
        ("write-skew", "snapshots", "G2-item"),
    ];
    assert!(workloads::all().iter().map(|entry| entry.name).eq(cases.map(|(name, ..)| name)));
    let docs = include_str!("../../../targets/helpers/README.md");
    for (workload, bug, anomaly) in cases {
        assert!(docs.contains(&format!("| `{workload}` |")), "{workload} is not documented");
        let (verdict, text) = run_and_check(workload, "none", "");
        assert_eq!(verdict, Verdict::Valid, "{workload}: {text}");
        let (verdict, text) = run_and_check(workload, bug, "");
        assert!(verdict == Verdict::Invalid && text.contains(&format!("{anomaly:?}")), "{workload}: {text}");
    }
}

#[test]
fn unknown_outcomes_neither_hide_an_anomaly_nor_cause_one() {
    if !have("/usr/bin/python3", "python3") {
        return;
    }
    for (workload, bug, anomaly) in [
        ("bank isolation=snapshot-isolation", "loses-update", "wrong-total"),
        ("bank accounts=2 total=5", "overdraws", "negative-value"),
        ("bank total=0 negative-balances=true", "lags", "nil-balance"),
        ("kafka", "skips", "poll-skip"),
        ("kafka keys=1", "redelivers", "duplicate"),
        ("kafka messages-per-key=5", "truncates", "lost"),
        ("long-fork isolation=snapshot-isolation group-size=2", "forks", "long-fork"),
        ("monotonic isolation=serializable", "snapshots", "duplicated"),
        ("monotonic", "truncates", "lost"),
        ("rw-register", "commits-aborted", "G1a"),
        ("unique-ids", "snapshots", "duplicated"),
        ("rw-register", "forks", "cyclic-versions"),
        ("write-skew isolation=repeatable-read", "snapshots", "G2-item"),
        ("write-skew predicates=true", "snapshots", "g2"),
    ] {
        let (verdict, text) = run_with_timeouts(workload, "none", "", true);
        assert_eq!(verdict, Verdict::Valid, "{workload}: {text}");
        let (verdict, text) = run_with_timeouts(workload, bug, "", true);
        assert!(verdict == Verdict::Invalid && text.contains(&format!("{anomaly:?}")), "{workload}: {text}");
        assert!(!text.contains("disable the option"), "{text}");
    }
}

#[test]
fn verdict_depends_on_the_configured_guarantee() {
    if !have("/usr/bin/python3", "python3") {
        return;
    }
    for (workload, bug, client, expected) in [
        ("queue promise=at-least-once", "redelivers", "", Verdict::Valid),
        ("queue promise=at-least-once", "forgets", "", Verdict::Invalid),
        ("queue promise=at-most-once", "forgets", "", Verdict::Valid),
        ("queue promise=at-most-once", "redelivers", "", Verdict::Invalid),
        ("register", "lacks-cas", "", Verdict::Unknown),
        ("register", "lacks-cas", "cas = false", Verdict::Valid),
        ("register cas=false", "lacks-cas", "", Verdict::Valid),
        ("register cas=false", "forgets", "", Verdict::Invalid),
        ("bank isolation=read-committed", "loses-update", "", Verdict::Valid),
        ("bank isolation=repeatable-read", "loses-update", "", Verdict::Invalid),
        ("bank isolation=serializable", "lags", "", Verdict::Valid),
        ("bank isolation=read-committed", "vanishes", "", Verdict::Invalid),
        ("long-fork isolation=read-committed", "forks", "", Verdict::Valid),
        ("long-fork isolation=read-committed", "commits-aborted", "", Verdict::Invalid),
        ("monotonic isolation=snapshot-isolation", "snapshots", "", Verdict::Valid),
        ("monotonic isolation=snapshot-isolation", "truncates", "", Verdict::Invalid),
        ("write-skew isolation=snapshot-isolation", "snapshots", "", Verdict::Valid),
        ("write-skew predicates=true isolation=repeatable-read", "snapshots", "", Verdict::Valid),
        ("lock fencing=false", "lacks-tokens", "", Verdict::Valid),
        ("lock slow-clocks=1", "none", "", Verdict::Valid),
    ] {
        let (verdict, text) = run_and_check(workload, bug, client);
        assert_eq!(verdict, expected, "{workload}, {bug}: {text}");
    }
}
