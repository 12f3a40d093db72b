//! The built-in SQL databases, brokers and document stores.

use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;

use crate::fixtures::version_dir;
use crate::program::{Ended, Running, TestDir, finish, skip_missing, stormglass};

/// RabbitMQ needs over a minute to form a cluster on a busy machine.
const LIMIT: Duration = Duration::from_secs(300);

/// Each target with the versions to test. An empty version is the installed one.
const VERSIONS: [(&str, &[&str]); 10] = [
    ("consul", &["consul-1.7"]),
    ("galera", &[""]),
    ("mariadb", &[""]),
    ("mongodb", &["mongodb-6", "mongodb-7", "mongodb-8"]),
    ("mysql", &["mysql-8", "mysql-9"]),
    ("nats", &["nats-2.9", "nats-2.10", "nats-newest"]),
    ("patroni", &[""]),
    ("postgres", &["postgresql-13", "postgresql-18"]),
    ("postgres-failover", &["", "postgresql-18"]),
    ("rabbitmq", &["", "rabbitmq-4"]),
];

fn command(dir: &TestDir, words: &str) -> Command {
    let mut command = stormglass(words.split_whitespace());
    command.current_dir(dir.path()).env("STORMGLASS_CACHE", dir.path().join("cache"));
    command
}

/// Runs a command with a version of its server, or returns `None` if that is not installed.
fn with_version(dir: &TestDir, words: &str, version: &str) -> Option<Ended> {
    let mut command = command(dir, words);
    if !version.is_empty() {
        command.args(["--opt", &format!("bin={}/bin", version_dir(version)?.display())]);
    }
    let ended = Running::start(command).end_within(LIMIT);
    if ended.stderr.contains("install the package") {
        skip_missing(words);
        return None;
    }
    Some(ended)
}

/// `try` checks the answers of a client, and its outcomes while the server is paused or down.
fn assert_client_passes(args: &str, version: &str) {
    let dir = TestDir::new();
    if let Some(ended) = with_version(&dir, &format!("try {args} --recovery-limit 60s"), version) {
        ended.with_code(0);
    }
}

#[test]
fn the_consul_client_passes() {
    assert_client_passes("consul -n 1", "consul-1.7");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_mongodb_client_passes() {
    assert_client_passes("mongodb -n 1 -w register -w append -w bank", "mongodb-8");
}

#[test]
fn the_mysql_client_passes() {
    assert_client_passes("mariadb -w register -w append -w bank", "");
}

#[test]
fn the_nats_client_passes() {
    assert_client_passes("nats -n 1", "");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_rabbitmq_client_passes() {
    assert_client_passes("rabbitmq -n 1 --fresh", "");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_version_of_every_database_forms_a_cluster_and_serves() {
    for (target, versions) in VERSIONS {
        let workload = if target == "rabbitmq" { "queue" } else { "set" };
        for version in versions {
            let (dir, run) = (TestDir::new(), format!("run {target} -w {workload} -f none -t 2s -r 100"));
            if let Some(ended) = with_version(&dir, &run, version) {
                ended.with_code(0);
            }
        }
    }
}

#[test]
fn postgres_is_judged_by_its_own_claim_unless_a_promise_is_given() {
    let dir = TestDir::new();
    if !targets::target::is_installed("/usr/lib/postgresql/*/bin/postgres") {
        return skip_missing("postgres");
    }
    let run = "run postgres -w write-skew --opt isolation=REPEATABLE_READ -c 8 -f none -t 10m -r 500 --json";
    let mut running = Running::start(command(&dir, run));
    running.await_some("a write skew", |_| {
        dir.has_violation("-w write-skew --opt isolation=serializable").then_some(())
    });
    running.signal(Signal::SIGINT);
    let ended = running.end_within(LIMIT).with_code(130);
    assert!(ended.stderr.contains("guarantee to check: snapshot-isolation;"));
    assert_eq!(ended.json()["checkers"]["rw-register"]["verdict"], "valid");
    assert_eq!(dir.json("plan.json")["workload_options"], json!(["isolation=snapshot-isolation"]));
    let stricter = finish(command(&dir, "check runs/latest --opt promise=serializable --json")).with_code(1);
    assert_eq!(stricter.json()["explanation"]["anomaly"], "G2-item");
}

#[test]
fn a_missing_program_is_named_with_its_package() {
    for (target, advice) in [
        ("mongodb", "cannot find `mongod`; install the package `mongodb` from conda-forge"),
        ("valkey", "cannot find `valkey-server`; install the package `valkey-server`"),
    ] {
        let dir = TestDir::new();
        let mut run = command(&dir, &format!("run {target}"));
        run.env("PATH", dir.path());
        let said = finish(run).with_code(254).stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(said.contains(advice), "{said}");
    }
}
