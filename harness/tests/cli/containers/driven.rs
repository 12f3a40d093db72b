//! A Compose project that a user's test drives, without a target file.

use std::fs::File;

use nix::sched::{CloneFlags, setns};
use serde_json::json;

use super::engine::Engine;
use crate::driver::Driver;

const PROJECT: &str = "
services:
  durable: { image: 'redis:7', command: --appendonly yes --appendfsync always }
  stock: { image: 'redis:7' }
  locked: { image: 'redis:7', command: --requirepass s3cret/word }
";

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_test_reaches_each_service_and_injects_faults_between_them() {
    let Some(engine) = Engine::start() else { return };
    let before = engine.resources();
    engine.dir.file("compose.yaml", PROJECT);
    engine.dir.file("project.toml", "compose = '.'");
    Driver::of(engine.stormglass("drive project.toml")).begin().result(json!({"op": "stop"}));
    let test = || {
        setns(File::open(format!("/proc/{}/ns/net", engine.init())).unwrap(), CloneFlags::CLONE_NEWNET)
            .unwrap();
        let mut driver = Driver::of(engine.stormglass("drive compose.yaml")).begin();
        for (service, expected) in [("durable", ":2"), ("stock", ":1")] {
            driver.ask(service, "INCR a");
            driver.inject(&format!("disk:lose-unsynced@{service}"));
            driver.heal();
            assert_eq!(driver.ask(service, "INCR a"), expected);
        }

        let copy = "MIGRATE stock 6379 a 0 30000 COPY REPLACE";
        driver.inject("network:reset=100%@durable+stock");
        assert!(driver.ask("durable", copy).starts_with("-IOERR"));
        assert_eq!(driver.ask("stock", "PING"), "+PONG");
        driver.heal();
        assert_eq!(driver.ask("durable", copy), "+OK");
        driver.inject("network:reset=100%@stock");
        assert!(driver.ask("durable", copy).starts_with("-IOERR"));
        driver.heal();
        driver.assert_refuses(json!({"op": "inject", "fault": "network:late@stock"}), "`@clients+stock`");

        let url = driver.result(json!({"op": "address", "name": "locked"}))["url"].to_string();
        assert!(url.contains(":s3cret%2Fword@127.0.0.1"), "{url}");
        let outcome =
            driver.result(json!({"op": "end", "failure": {"message": format!("s3cret/word {url}")}}));
        let report = std::path::Path::new(outcome["report"].as_str().unwrap());
        assert!(!std::fs::read_to_string(report.with_file_name("history.jsonl")).unwrap().contains("s3cret"));
        // The test runner now goes away during a fault.
        driver.inject("pause@stock");
    };
    // Only this thread enters the engine's network.
    std::thread::scope(|scope| scope.spawn(test).join().unwrap());
    engine.await_resources(&before);
}
