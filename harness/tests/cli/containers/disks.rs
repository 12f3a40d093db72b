//! A power failure keeps in a container what it keeps on a local node.

use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::engine::Engine;
use crate::program::{Running, wait_until};

const TARGET: &str = r#"
name = "store"
compose = "compose.yaml"
workloads = ["set"]
workload_defaults.set.promise = "acknowledged"

[client]
service = "store"
protocol = "http"
address = "{{ node.client_ip }}:8000"
add = { path = "/{{ element }}" }
elements = { path = "/", value = "json" }
"#;
/// Only a hung test reaches it.
const TABLE_LIMIT: Duration = Duration::from_secs(1500);

fn start_engine() -> Option<Engine> {
    let engine = Engine::start()?;
    engine.load("python=python:3.11");
    engine.dir.file("target.toml", TARGET);
    engine.dir.file("store.py", include_str!("disks/store.py"));
    engine.dir.file("sequences.py", include_str!("disks/sequences.py"));
    engine.dir.file("disk_sequences.py", include_str!("../../local_world/disk_sequences.py"));
    Some(engine)
}

fn write_project(engine: &Engine, arguments: &str) {
    let project = format!(
        r#"
services:
  store:
    image: python:3.11
    command: [python3, {arguments}]
    volumes:
      - data:/data
      - ./store.py:/store.py:ro
      - ./sequences.py:/sequences.py:ro
      - ./disk_sequences.py:/disk_sequences.py:ro
volumes: {{ data: }}
"#
    );
    engine.dir.file("compose.yaml", &project);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn syncfs_keeps_the_data_if_it_is_called_on_the_volume() {
    let Some(engine) = start_engine() else { return };
    for (steps, code) in [("write syncfs", 0), ("write syncfs_elsewhere", 1)] {
        write_project(&engine, &format!("/store.py, {steps}"));
        let flags = "-f disk:lose-unsynced --fault-interval 3s -r 20 -t 12s --min-operations 20 --seed 1";
        let ended = engine.execute(&format!("run target.toml {flags}")).with_code(code);
        assert!(!ended.stdout.contains("could not observe"), "{}", ended.stdout);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_power_failure_keeps_what_ext4_and_xfs_both_keep() {
    let Some(engine) = start_engine() else { return };
    write_project(&engine, "/sequences.py");
    let args = "run target.toml -f disk:lose-unsynced --fault-interval 2s -r 1 -t 1500s";
    let run = Running::start(engine.stormglass(args));
    let log = engine.dir.path().join("runs/latest/nodes/store-1/server.log");
    let read = || fs::read_to_string(&log).unwrap_or_default();
    let has_ended = wait_until(TABLE_LIMIT, || read().contains("the table has ended").then_some(()));
    run.signal(Signal::SIGINT);
    run.end_within(TABLE_LIMIT);

    let log = read();
    let lines = |start| Vec::from_iter(log.lines().filter(|line| line.starts_with(start)));
    assert!(has_ended.is_some() && lines("wrong:").is_empty(), "{log}");
    assert!(lines("right: kept").len() >= 20 && lines("right: lost").len() >= 10, "{log}");
    println!("{}", [lines("right:"), lines("unsupported:")].concat().join("\n"));
}
