//! Faults at the calls between containers.

use super::engine::Engine;
use crate::services::calls::{ORDERS, REQUESTS};

const LOAD: &str = "-w set -t 1s --fault-interval 300ms -r 20 -c 1 --min-operations 80";
const PROJECT: &str = "
services:
  db: { image: 'redis:7' }
  api:
    image: python:3.11
    command: python3 /orders.py forgetful db:6379
    restart: always
    volumes: ['./orders.py:/orders.py:ro']
";

#[test]
#[ignore = "slow: run by ci/nightly"]
fn only_the_lost_answer_loses_an_order_between_containers() {
    let Some(engine) = Engine::start() else { return };
    engine.load("python=python:3.11");
    let before = engine.resources();
    engine.dir.file("orders.py", ORDERS);
    engine.dir.file("compose.yaml", PROJECT);
    let target = format!(
        "compose = 'compose.yaml'
        workloads = ['set']
        workload_defaults.set.promise = 'linearizable'
        [client]
        service = 'api'
        address = '{{{{ node.client_ip }}}}:8000'
        {REQUESTS}"
    );
    engine.dir.file("target.toml", &target);
    for (fault, point, code) in [
        ("network:reset@db", "before:call(SETNX)", 0),
        ("network:late=100ms@db", "after:call(SETNX)", 0),
        ("kill@api", "before:call(SADD)", 0),
        ("network:close@db", "after:call(SETNX)", 1),
        ("network:reset@db", "after:call(SETNX)", 1),
    ] {
        engine.execute(&format!("run target.toml {LOAD} --faults {fault} --when {point}")).with_code(code);
    }
    engine.await_resources(&before);
}
