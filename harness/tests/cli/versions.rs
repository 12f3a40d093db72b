//! Old and new versions of PostgreSQL and ZooKeeper, with more clients than their default limits.

use crate::fixtures::{SYSTEM, binary, version_dir};
use crate::program::{LIMIT, Running, TestDir};

/// A run is `valid` only if every client is served during recovery.
#[track_caller]
fn assert_serves_every_client(args: &str) {
    let dir = TestDir::new();
    let load = "--nodes 1 --faults none --workload set --time-limit 1s --rate 200 --min-operations 50 --op-timeout 20s";
    Running::start(dir.run(&format!("{args} {load}"))).end_within(2 * LIMIT).with_code(0);
}

fn postgres(majors: &[u32]) {
    for dir in majors.iter().filter_map(|major| version_dir(&format!("postgresql-{major}"))) {
        assert_serves_every_client(&format!("postgres --concurrency 120 --opt bin={}/bin", dir.display()));
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn oldest_and_newest_postgres_serve_120_clients() {
    postgres(&[13, 18]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn other_postgres_versions_serve_120_clients() {
    postgres(&[14, 15, 16, 17]);
}

#[test]
fn live_zookeeper_serves_80_clients() {
    let Some(_) = binary(SYSTEM, "java") else { return };
    assert_serves_every_client("zookeeper --concurrency 80");
    let Some(dir) = version_dir("zookeeper-3.9") else { return };
    assert_serves_every_client(&format!(
        "zookeeper --concurrency 80 --opt jars={}/usr/share/java",
        dir.display()
    ));
}
