//! The project of `new --service` under Compose.

use std::collections::BTreeSet;

use super::assert_has;
use super::engine::Engine;
use crate::services::jobs::{fix_of_the_guide, serve_with};

const RUN: &str = "run mailer/target.toml --fault-interval 1s -t 3s -r 20 -c 2";
const PROJECT: &str = "
services:
  broker: { image: 'redis:7', command: --appendonly yes --appendfsync always }
  worker:
    image: python:3.11
    command: sh -c 'read name </etc/hostname; exec python3 /app/worker.py broker:6379 $$name'
    restart: always
    scale: 2
    volumes: ['.:/app:ro']
";
const TARGET: &str = "compose = '.'
    workloads = ['jobs']
    [client]
    service = 'broker'
    protocol = 'json-lines'
    address = '{{ node.client_ip }}:6379'
    command = ['python3', 'submit.py']";

fn project() -> Option<Engine> {
    let engine = Engine::start()?;
    engine.load("python=python:3.11");
    engine.execute("new mailer --service --ci none").with_code(0);
    engine.dir.file("mailer/compose.yaml", PROJECT);
    engine.dir.file("mailer/target.toml", TARGET);
    Some(engine)
}

#[test]
fn live_a_worker_in_a_container_loses_the_job_that_it_took_for_good() {
    let Some(engine) = project() else { return };
    let ended =
        engine.execute(&format!("{RUN} --faults kill@worker --when job --recovery-limit 8s")).with_code(1);
    assert_has(&ended.stdout, "Acknowledged job was lost");
    let refused = engine.execute(&format!("{RUN} --faults partition:no-clients")).with_code(254);
    assert_has(&refused.stderr, "use `--faults network:cut`");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn each_replica_of_the_fixed_worker_reports_under_its_own_name_in_any_network() {
    let Some(engine) = project() else { return };
    let before = engine.resources();
    serve_with(&engine.dir, &fix_of_the_guide());
    for (networks, fault) in [("", "partition"), ("networks: { default: { internal: true } }", "kill")] {
        engine.dir.file("mailer/compose.yaml", &format!("{PROJECT}{networks}"));
        let out = engine.dir.out();
        engine
            .execute(&format!("{RUN} --faults {fault}@worker --when job --out {}", out.display()))
            .with_code(0);
        let history = engine.dir.history();
        let done = history.iter().map(|event| &event["value"]).filter(|value| value["state"] == "done");
        let workers = BTreeSet::from_iter(done.filter_map(|value| value["node"].as_str()));
        assert_eq!(Vec::from_iter(workers), ["worker-1", "worker-2"]);
    }
    engine.await_resources(&before);
}
