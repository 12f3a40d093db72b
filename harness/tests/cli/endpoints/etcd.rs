//! etcd's interfaces, users and services.

mod access;
mod maintenance;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use crate::fixtures::{Etcd, binary};
use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_ok};

const OLD: &str = "etcd-3.4";
const NEW: &str = "etcd-newest";
/// Every workload, with each implementation of locks.
const WORKLOADS: [&str; 11] = [
    "register",
    "set",
    "counter",
    "append",
    "watch",
    "lock --opt stall-one-in=0 --opt crash-one-in=0",
    "lock --opt stall-one-in=0 --opt crash-one-in=0 --opt locks=service",
    "election",
    "election --opt locks=service",
    "locks",
    "locks --opt locks=service",
];

/// A run against an endpoint.
struct Run {
    process: Running,
    dir: TestDir,
}

impl Run {
    fn start(etcd: &Etcd, args: &str) -> Self {
        let dir = TestDir::new();
        let command = dir.run(&format!("etcd --endpoint {} --rate 100 --seed 1 {args}", etcd.address()));
        Run { process: Running::start(command), dir }
    }

    /// Waits for a matching event after those that are already recorded.
    #[track_caller]
    fn await_next(&mut self, what: &str, matches: impl Fn(&Json) -> bool) {
        let seen = self.dir.history().len();
        self.process.await_some(what, |_| self.dir.history().iter().skip(seen).any(&matches).then_some(()));
    }

    #[track_caller]
    fn end(self) -> (Ended, TestDir) {
        (self.process.end_within(LIMIT), self.dir)
    }

    /// Interrupts the run and returns its directory.
    #[track_caller]
    fn stop(self) -> TestDir {
        self.process.signal(Signal::SIGINT);
        let (ended, dir) = self.end();
        ended.with_code(130);
        dir
    }

    /// Asserts that operations succeeded, that etcd rejected none, and that there was no violation.
    #[track_caller]
    fn assert_served(self) -> TestDir {
        let (ended, dir) = self.end();
        let ended = ended.without_violation();
        assert!(dir.history().iter().any(is_ok), "{}", ended.stdout);
        assert_no_errors(&dir, &["permission", "auth", "user name", "unclassified", "unexpected"]);
        dir
    }

    #[track_caller]
    fn assert_rejected(self, texts: &[&str]) {
        let stderr = self.end().0.with_code(254).stderr;
        assert!(texts.iter().all(|text| stderr.contains(text)), "{stderr}");
    }
}

fn has_error(event: &Json, text: &str) -> bool {
    event["error"].as_str().is_some_and(|error| error.contains(text))
}

#[track_caller]
fn assert_no_errors(dir: &TestDir, texts: &[&str]) {
    assert_eq!(dir.history().iter().find(|event| texts.iter().any(|text| has_error(event, text))), None);
}

#[test]
fn live_disabled_gateway_affects_only_the_json_interface() {
    let Some(etcd) = Etcd::start(NEW, &["--enable-grpc-gateway=false"]) else { return };
    Run::start(&etcd, "-t 300ms").assert_served();
    Run::start(&etcd, "--opt interface=json").assert_rejected(&["disabled", "interface=grpc"]);
    Run::start(&etcd, "--opt interface=rest").assert_rejected(&["interface=rest", "grpc, json"]);
}

#[test]
fn live_target_file_may_name_the_interface() {
    let Some(etcd) = binary(NEW, "etcd") else { return };
    let released = include_str!("../../released/2a1217b/targets/etcd.toml");
    let run = |text: &str| {
        let dir = TestDir::new();
        let file = dir.file("etcd.toml", text);
        let args = format!("{file} --nodes 1 --faults none -t 300ms --rate 100 --opt binary={etcd}");
        Run { process: Running::start(dir.run(&args)), dir }
    };
    let with = |interface| released.replace("[client]", &format!("[client]\ninterface = '{interface}'"));
    run(released).assert_served();
    run(&with("grpc").replace("args = [", "args = ['--enable-grpc-gateway=false',")).assert_served();
    run(&with("rest")).assert_rejected(&["client.interface", "grpc, json"]);
}

#[test]
fn live_release_after_expiry_is_reported_as_a_lost_lock() {
    let Some(etcd) = Etcd::start(OLD, &[]) else { return };
    let runs = ["interface=grpc", "interface=json", "locks=service"]
        .map(|option| Run::start(&etcd, &format!("-t 60s -w lock --opt stall-one-in=1 --opt {option}")));
    for mut run in runs {
        let is_lost = |event: &Json| event["f"] == "release" && has_error(event, "the lock was lost");
        run.process.await_some("a late release", |_| run.dir.history().iter().any(is_lost).then_some(()));
        assert_no_errors(&run.stop(), &["gateway", "unclassified"]);
    }
}

#[test]
fn live_full_database_is_unknown_and_named() {
    let Some(etcd) = Etcd::start(NEW, &["--quota-backend-bytes=1"]) else { return };
    assert!(etcd.request("put a b").contains("database space exceeded"));
    let (ended, dir) = Run::start(&etcd, "-t 1s -w append --recovery-limit 1s --allow overfill").end();
    let ended = ended.with_code(2);
    assert!(ended.stderr.contains("NOSPACE"), "{}", ended.stderr);
    assert!(ended.stdout.contains("database space exceeded"), "{}", ended.stdout);
    // etcd also returns this error for a write that it has applied.
    assert!(dir.history().iter().any(|event| event["type"] == "info" && has_error(event, "space exceeded")));
}

#[test]
fn live_member_that_announces_the_address_of_another_is_named() {
    let Some(mut members) = Etcd::cluster(NEW, 3, None, &[]) else { return };
    let first = members[0].address();
    members[2].server.command.push(format!("--advertise-client-urls=http://{first}"));
    members[2].restart();
    // After this write, the first member has applied the new address too.
    members[0].request("put key value");
    let warnings = |args: &str| {
        let dir = Run::start(&members[0], args).assert_served();
        dir.json("results.json")["warnings"].to_string()
    };
    assert!(warnings("-t 300ms").contains(&format!("it announces {first}, where the member")));
    assert!(!warnings(&format!("-t 300ms --endpoint {}", members[2].address())).contains("starts without"));
}

#[test]
fn live_degraded_cluster_is_tested_and_writes_without_a_leader_fail() {
    let timing = ["--heartbeat-interval=50", "--election-timeout=500"];
    let Some(mut members) = Etcd::cluster(NEW, 3, None, &timing) else { return };
    members[2].server.kill();
    let mut run = Run::start(
        &members[0],
        &format!("-t 60s -w set --op-timeout 1s --endpoint {}", members[2].address()),
    );
    run.await_next("a success", is_ok);
    members[1].server.kill();
    run.await_next("a rejection", |event| {
        event["type"] == "fail" && has_error(event, "etcdserver: no leader")
    });
    members[1].restart();
    run.await_next("a success", is_ok);
    assert_no_errors(&run.stop(), &["unclassified"]);
    assert_eq!(members[0].request("get --prefix --keys-only stormglass"), "");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn built_in_cluster_is_valid_under_faults() {
    for version in [OLD, NEW] {
        let Some(etcd) = binary(version, "etcd") else { continue };
        // `locks` has few renewals, and with this seed the faults can make all of them fail.
        for workload in ["locks", "append", "election --opt locks=service"] {
            let dir = TestDir::new();
            finish(dir.run(&format!("etcd --nodes 3 --rate 200 --seed 3 --opt binary={etcd} -w {workload}")))
                .with_code(0);
        }
    }
}
