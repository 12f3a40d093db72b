//! The textbook systems in simulation: each variant is valid, and every seeded bug is found.

use std::time::Duration;

use serde_json::Value as Json;

use crate::program::{Running, TestDir, finish, stormglass};
use crate::simulation::{assert_clean, explore, failure};

/// The rarest bug must show within this many seeds.
const MAX_SEEDS: &str = "100000";
/// A timeout that only a hung search reaches.
const SEARCH_LIMIT: Duration = Duration::from_secs(2 * 60 * 60);

/// Simulates one short seed of each variant under partitions and kills.
#[track_caller]
fn assert_variants_are_valid(target: &str, variants: &[&str]) {
    for variant in variants {
        assert_clean(&format!("{target} {variant} -r 50 -t 2s -f partition,kill --fault-interval 400ms"));
    }
}

#[test]
fn paxos_is_valid_per_key_and_with_a_log() {
    assert_variants_are_valid(
        "paxos-kv",
        &[
            "-w register",
            "-w counter --opt proposer=distinguished",
            "-w register --opt mode=log",
            "-w counter --opt mode=log --opt proposer=distinguished",
        ],
    );
}

#[test]
fn every_commit_protocol_is_valid() {
    assert_variants_are_valid(
        "commit",
        &[
            "-w bank",
            "-w atomic-commit --opt protocol=3pc",
            "-w atomic-commit --opt protocol=replicated",
            "-w bank --opt protocol=saga",
            "-w bank --opt protocol=saga-events",
        ],
    );
}

#[test]
fn multi_leader_replication_is_valid_in_every_topology() {
    assert_variants_are_valid(
        "multi-leader",
        &[
            "-w counter",
            "-w set --opt topology=ring",
            "-w register --opt topology=star --opt conflicts=last-write",
            "-w convergence --opt conflicts=siblings",
        ],
    );
}

#[test]
fn healing_ends_a_delay_that_is_longer_than_the_time_to_settle() {
    let args =
        "multi-leader -w counter -n 2 -r 20 -t 2s -f network:lag=20s@all --fault-interval 500ms --seeds 2";
    let found = explore(&TestDir::new(), args).json();
    assert!(found["failed"] == 0 && found["valid"] == 2, "{found:#}");
}

#[test]
fn only_siblings_keep_the_writes_of_both_sides_of_a_partition() {
    let has_siblings = |conflicts: &str| {
        let (dir, load) =
            (TestDir::new(), "-w register -n 2 -r 50 -t 2s -f partition --fault-interval 400ms");
        finish(
            dir.run(&format!("multi-leader --backend simulated --seed 1 {load} --opt conflicts={conflicts}")),
        )
        .with_code(0);
        dir.history().iter().any(|event| event["f"] == "read" && event["value"][1].is_array())
    };
    assert!(has_siblings("siblings") && !has_siblings("merge"));
}

#[test]
fn a_run_that_could_not_test_its_bug_or_its_protocol_is_refused() {
    for (args, remedy) in [
        ("multi-leader -w counter --bug multi.ring-loops", "use --opt topology=ring"),
        ("commit --bug commit.compensates-twice", "use --opt protocol=saga or saga-events"),
        ("commit -w atomic-commit --opt protocol=saga", "atomic-commit does not apply to protocol=saga"),
        ("cache --opt ttl=soon", "--opt ttl"),
    ] {
        let ended = finish(TestDir::new().run(&format!("{args} --backend simulated"))).with_code(254);
        assert!(ended.stderr.contains(remedy), "{args}: {}", ended.stderr);
    }
}

#[test]
fn shards_are_valid_while_they_move() {
    assert_variants_are_valid(
        "shards",
        &["-w register", "-w set --opt partitioning=range --opt ranges=splitting --opt routing=proxy"],
    );
}

#[test]
fn every_cache_pattern_is_valid() {
    assert_variants_are_valid(
        "cache",
        &[
            "-w register",
            "-w register --opt pattern=through --opt freshness=versions --opt stampede-lock=false",
            "-w set --opt pattern=behind --opt freshness=ttl",
        ],
    );
}

#[test]
fn the_lock_against_stampedes_shortens_the_reads_of_a_popular_key() {
    let virtual_ms = |has_lock: bool| {
        let load = "-n 1 -c 60 --opt keys=1 -r 2000 -t 300ms -f none --seed 1 --json";
        let args = format!("cache --backend simulated {load} --opt stampede-lock={has_lock}");
        let results = finish(TestDir::new().run(&args)).with_code(0).json();
        results["stats"]["by_f"]["read"]["ok"]["latency"]["p99_ms"].as_f64().unwrap()
    };
    assert!(virtual_ms(true) < virtual_ms(false));
}

#[test]
fn pbft_is_valid_with_a_lying_primary_or_backup() {
    assert_variants_are_valid("pbft", &["-w register", "-w counter --opt liar=n3"]);
}

#[test]
fn live_the_report_of_real_nodes_knows_the_liar() {
    let dir = TestDir::new();
    let mut command = stormglass("run pbft --opt liar=n3 -f none -t 500ms --min-operations 30".split(' '));
    command.current_dir(dir.path());
    let _ = finish(command);
    let report = std::fs::read_to_string(dir.latest().join("report.html")).unwrap();
    assert!(report.contains(r#""liars":["n3"]"#));
}

/// Returns a field of an entry of `list`.
fn field<'a>(entry: &'a Json, name: &str) -> &'a str {
    entry["more"].as_array().unwrap().iter().find_map(|field| field[name].as_str()).expect(name)
}

/// Covers the bugs of all targets, not only those of the textbook.
#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_seeded_bug_is_found_by_name_with_its_own_flags() {
    let listed = finish(stormglass(["list", "bugs", "--json"])).with_code(0).json();
    let is_missed = |bug: &&Json| {
        let anomalies: Vec<&str> = field(bug, "anomaly").split(':').next().unwrap().split('|').collect();
        let run = field(bug, "run").strip_prefix("stormglass run ").expect("a run");
        let (dir, mut command) = (TestDir::new(), stormglass(["explore", "--json", "--seeds", MAX_SEEDS]));
        command.args(shlex::split(run).unwrap()).arg(format!("--first={}", anomalies.join(",")));
        command.arg("--out").arg(dir.out());
        let ended = Running::start(command).end_within(SEARCH_LIMIT);
        assert_ne!(ended.stdout, "", "{run}: {}", ended.stderr);
        failure(&ended.json(), &anomalies).is_none()
    };
    let bugs = listed["bugs"].as_array().unwrap();
    assert!(bugs.len() > 50, "only {} bugs are listed", bugs.len());
    let missed: Vec<&Json> = bugs.iter().filter(is_missed).map(|bug| &bug["name"]).collect();
    assert!(missed.is_empty(), "not found in {MAX_SEEDS} seeds: {missed:?}");
}
