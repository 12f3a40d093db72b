//! What the schedule and the clients of a default run must be, whatever its seed.

use std::collections::BTreeSet;

use crate::engine::plan::Plan;
use crate::faults::{Fault, FaultClass, NodeSelector, Step, Trigger};

const SERVICE: &str = "workloads = ['jobs', 'register', 'lock']
    client = { role = 'api', protocol = 'json-lines', command = ['true'] }
    role.api = { command = 'true', port = 1 }
    role.worker = { command = 'true', count = 2 }
    role.db = { target = 'raft-kv', count = 1 }
    role.cache = { command = 'true', port = 2 }";
const LONGEST_DEFAULT_MS: u64 = 6000;

/// Plans a run of the service, with further lines in its file.
fn service(lines: &str, flags: &str) -> Plan {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("service.toml");
    std::fs::write(&file, format!("{SERVICE}\n{lines}")).unwrap();
    Plan::of_line(format!("{} {flags}", file.display()).trim_end())
}

fn round(plan: &Plan) -> Vec<&Step> {
    plan.schedule.steps.iter().filter(|step| step.is_in_first_round()).collect()
}

fn kills(step: &Step, node: &str) -> bool {
    step.fault.class() == FaultClass::Kill
        && step.fault.nodes().unwrap_or_default().iter().any(|it| it == node)
}

fn longest_ms(plan: &Plan) -> u64 {
    let length = |step: &Step| step.for_ms + step.effect_within_ms.unwrap_or(0);
    plan.schedule.steps.iter().map(length).max().unwrap()
}

#[test]
fn dependencies_are_killed_busy_and_idle_before_any_caller_and_workers_inside_a_job() {
    for seed in 1..=10 {
        let plan = service("", &format!("--seed {seed}"));
        let steps = round(&plan);
        let first_kill = |node| steps.iter().position(|step| kills(step, node)).unwrap();
        let first_restart = ["api-1", "worker-1", "worker-2"].map(first_kill).into_iter().min().unwrap();
        for dependency in ["db-1", "cache-1"] {
            let before = Vec::from_iter(steps[..first_restart].iter().filter(|step| kills(step, dependency)));
            assert!(before.iter().filter(|step| step.idle_ms == 0).count() >= 4, "{before:?}");
            assert!(before.iter().any(|step| step.idle_ms > 0), "{before:?}");
        }
        for worker in ["worker-1", "worker-2"] {
            assert!(matches!(steps[first_kill(worker)].after, Some(Trigger::Job(_))));
        }
        assert!(steps.windows(2).all(|pair| pair[0].at_ms + pair[0].usual_length_ms() < pair[1].at_ms));
        assert!(plan.usual_load().as_secs() < 90);
        assert_eq!(longest_ms(&plan), LONGEST_DEFAULT_MS);
    }
}

#[test]
fn a_primary_is_cut_off_and_killed_first_and_drawn_faults_fill_the_30_seconds() {
    for seed in 1..=10 {
        let plan = Plan::of_line(&format!("raft-kv --seed {seed}"));
        let labels = Vec::from_iter(round(&plan).iter().map(|step| step.fault.label()));
        assert_eq!(labels[..3], ["partition:primaries", "kill:primaries", "pause:primaries"]);
        assert_eq!(labels[3..], ["kill:all", "kill:primaries", "partition:one", "partition:primaries"]);
        assert!(round(&plan).iter().enumerate().all(|(at, step)| step.withholds_writes == (at == 6)));
        assert!(plan.schedule.steps.len() > labels.len());
        assert!(plan.schedule.steps.iter().all(|step| step.usual_end_ms() <= 30_000));
    }
}

#[test]
fn every_second_cut_of_a_real_primary_withholds_writes_if_the_load_has_reads() {
    let withheld = |flags: &str| -> Vec<bool> {
        let plan = Plan::of_line(&format!("raft-kv -f partition@primaries {flags}"));
        plan.schedule.steps.iter().map(|step| step.withholds_writes).collect()
    };
    assert_eq!(withheld("-w register")[..4], [false, true, false, true]);
    for flags in
        ["--backend simulated", "-w lock", "--max-outage 9s", "--opt edge-cases=true", "--when election"]
    {
        assert!(!withheld(flags).contains(&true), "{flags}");
    }
}

#[test]
fn a_given_limit_keeps_the_most_revealing_faults_and_every_class() {
    let plan = service("", "-t 10s");
    assert!(plan.schedule.steps.iter().all(|step| step.usual_end_ms() <= 10_000));
    let steps = round(&plan);
    assert_eq!(BTreeSet::from_iter(steps.iter().map(|step| step.fault.class())).len(), 3);
    for node in ["db-1", "cache-1", "api-1"] {
        assert!(steps.iter().any(|step| kills(step, node)), "{node}: {steps:?}");
    }
    // The workload may use no other role, and only a partition that meets traffic counts.
    let is_of_api = |step: &&Step| step.among.as_ref().is_some_and(|place| place.nodes == ["api-1"]);
    assert!(steps.iter().copied().filter(is_of_api).any(Step::has_fixed_partition), "{steps:?}");
    assert_eq!(service("", "-t 30s").usual_load().as_secs(), 30);
}

#[test]
fn chosen_faults_simulations_and_running_servers_get_no_first_round() {
    for flags in ["-f partition,kill,pause", "--profile gentle", "--fault-interval 5s", "--backend simulated"]
    {
        assert!(round(&Plan::of_line(&format!("raft-kv {flags}"))).is_empty(), "{flags}");
    }
    assert!(round(&Plan::of_line("redis --endpoint localhost:1 --profile default")).is_empty());
}

#[test]
fn a_spared_role_keeps_running_and_keeps_its_links() {
    let plan = service("", "--spare db --spare worker-1");
    for step in round(&plan) {
        let spared = ["db-1".to_owned(), "worker-1".to_owned()];
        assert!(step.fault.nodes().unwrap_or_default().iter().all(|node| !spared.contains(node)), "{step:?}");
        if let Fault::Partition { grudge: Some(cut), .. } = &step.fault {
            assert!(cut.blocked().all(|(from, to)| from != "db-1" && to != "db-1"), "{step:?}");
            assert!(!cut.smaller_side().contains(&spared[1]), "{step:?}");
        }
    }
}

#[test]
fn a_longer_outage_needs_a_promise_that_no_limit_contradicts() {
    let promise = "hunt.survives = ['default', 'kill=10s']";
    let plan = service(promise, "");
    let long = Vec::from_iter(round(&plan).into_iter().filter(|step| step.for_ms == 10_000));
    assert!(long.len() == 2 && kills(long[0], "db-1") && kills(long[1], "cache-1"), "{long:?}");
    assert_eq!(longest_ms(&service(promise, "--max-outage 60s")), 10_000);
    for flags in ["--max-outage 9s", "--max-latency p99=1s", "-t 10s"] {
        assert!(longest_ms(&service(promise, flags)) <= LONGEST_DEFAULT_MS, "{flags}");
    }
    let of_one_role = service("hunt.survives = ['default', 'kill=20s@cache']", "");
    assert!(round(&of_one_role).iter().all(|step| (step.for_ms == 20_000) <= kills(step, "cache-1")));
    assert_eq!(longest_ms(&of_one_role), 20_000);
}

#[test]
fn the_round_stays_within_a_narrow_promise_and_a_limit_on_outages() {
    let narrow = service("hunt.survives = ['partition', 'kill=100ms@one', 'pause']", "");
    for step in round(&narrow).iter().filter(|step| step.fault.class() == FaultClass::Kill) {
        assert_eq!((step.for_ms, step.fault.selector()), (100, Some(NodeSelector::One)));
    }
    let limited = service("", "--max-outage 4s");
    assert!(round(&limited).iter().filter(|step| kills(step, "db-1")).all(|step| step.for_ms <= 2000));
}

#[test]
fn the_second_named_kill_of_a_dependency_meets_idle_clients() {
    let idle = |flags| Vec::from_iter(service("", flags).schedule.steps.iter().map(|step| step.idle_ms > 0));
    assert_eq!(idle("-f kill@db")[..3], [false, true, false]);
    for flags in ["-f kill@worker", "-f kill@db --max-outage 9s", "-f kill@db -w lock"] {
        assert!(!idle(flags).contains(&true), "{flags}");
    }
}

#[test]
fn only_our_own_real_servers_get_further_clients_and_only_without_flags() {
    let clients = |plan: Plan| (plan.first_clients, plan.concurrency);
    assert_eq!(clients(service("", "")), (2, 10));
    assert_eq!(clients(Plan::of_line("raft-kv -n 3")), (6, 10));
    assert_eq!(clients(Plan::of_line("raft-kv -n 7")), (14, 14));
    for flags in ["-c 2n", "--backend simulated", "-w election", "--max-latency p99=1s"] {
        assert_eq!(clients(Plan::of_line(&format!("raft-kv -n 3 {flags}"))), (6, 6), "{flags}");
    }
    assert_eq!(clients(Plan::of_line("redis --endpoint localhost:1")), (2, 2));
}

#[test]
fn a_workload_file_gets_no_further_clients_if_each_of_them_has_work_of_its_own() {
    let read = "f = 'read', value = ['k', '$null']";
    let write = "f = 'write', value = ['k', '$unique']";
    for (phases, expected) in [
        (format!("load = [{{ {write} }}]\nfinal = [{{ {read} }}]"), 10),
        (format!("load = [{{ {write} }}]\nfinal = [{{ {read}, clients = 'all' }}]"), 2),
        (format!("load = [{{ {write}, each = 'client' }}, {{ {read} }}]"), 2),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("reads.toml");
        std::fs::write(&file, format!("check = {{ model = 'per-key-register' }}\n{phases}")).unwrap();
        assert_eq!(service("", &format!("-w {}", file.display())).concurrency, expected, "{phases}");
    }
}
