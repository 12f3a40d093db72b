//! A run on a cluster has keys on many slots, and says which slots have moved.

use std::ops::Range;

use super::room::assert_says;
use super::state::drill;
use crate::fixtures::{Redis, SYSTEM, eventually};
use crate::program::{TestDir, finish, stormglass};

/// Two witness keys are on these, and no key of the workload.
const SLOTS: Range<u16> = 100..400;

fn cluster() -> Option<Vec<Redis>> {
    Redis::cluster(
        SYSTEM,
        2,
        0,
        &["--cluster-node-timeout", "60000", "--cluster-require-full-coverage", "no"],
    )
}

fn of(nodes: &[Redis], flags: &str) -> String {
    format!("redis --endpoint {} -w set {flags}", nodes[0].address())
}

/// Asking the server would start a program for each key, and the load could end meanwhile.
fn slot_of(key: &str) -> u16 {
    let tag = key.split_once('{').and_then(|(_, rest)| rest.split_once('}')).map_or(key, |(tag, _)| tag);
    let shift = |crc: u16, _| if crc & 0x8000 == 0 { crc << 1 } else { (crc << 1) ^ 0x1021 };
    tag.bytes().fold(0, |crc, byte| (0..8).fold(crc ^ (u16::from(byte) << 8), shift)) % 16384
}

/// Moves the slots of the witness keys among [`SLOTS`] to the second node.
fn reshard(nodes: &[Redis], migrates_keys: bool) {
    let [source, target] = [0, 1].map(|index| nodes[index].request("cluster myid"));
    let keys = nodes[0].request("keys *witness*");
    for (key, slot) in keys.lines().map(|key| (key, slot_of(key))).filter(|(_, slot)| SLOTS.contains(slot)) {
        assert_eq!(nodes[1].request(&format!("cluster setslot {slot} importing {source}")), "OK");
        if migrates_keys {
            assert_eq!(nodes[0].request(&format!("cluster setslot {slot} migrating {target}")), "OK");
            assert_eq!(
                nodes[0].request(&format!("migrate 127.0.0.1 {} {key} 0 20000", nodes[1].port.number)),
                "OK"
            );
        }
        assert_eq!(nodes[1].request(&format!("cluster setslot {slot} node {target}")), "OK");
        eventually("a new owner", || nodes[0].request(&format!("exists {key}")).starts_with("MOVED"));
    }
}

#[test]
fn live_a_resharding_must_take_the_keys_along() {
    let Some(nodes) = cluster() else { return };
    let dir = TestDir::new();
    let stdout = drill(&dir, &of(&nodes, ""), || reshard(&nodes, false)).with_code(1).stdout;
    assert_says(&stdout, "2 of 96 witness keys");
    assert_says(&stdout, "Data was not consistent, keys on other slots were lost");
    assert_says(
        &stdout,
        &format!("went from {} to {} without their keys", nodes[0].address(), nodes[1].address()),
    );
    finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(1);
    assert!(nodes.iter().all(|node| node.request("keys *").is_empty()));
}

#[test]
fn live_a_correct_resharding_passes_and_is_named() {
    let Some(nodes) = cluster() else { return };
    let stdout = drill(&TestDir::new(), &of(&nodes, ""), || reshard(&nodes, true)).with_code(0).stdout;
    assert_says(&stdout, &format!("to {}; 2 witness keys moved with them", nodes[1].address()));
    assert_says(&stdout, "keys on other slots");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn slots_without_an_owner_are_an_outage_and_no_recovery() {
    let slots = Vec::from_iter((0..1800).map(|slot: u16| slot.to_string())).join(" ");
    for (flags, code, text) in
        [("--max-outage 400ms", 1, "o server owned the slot"), ("", 3, "slots have no owner")]
    {
        let Some(nodes) = cluster() else { return };
        let drop_slots =
            || nodes.iter().for_each(|node| drop(node.request(&format!("cluster delslots {slots}"))));
        assert_says(&drill(&TestDir::new(), &of(&nodes, flags), drop_slots).with_code(code).stdout, text);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_evicted_witness_key_is_no_loss() {
    let Some(nodes) = cluster() else { return };
    let dir = TestDir::new();
    let delete_one = || {
        drop(nodes[0].request(&format!("del {}", nodes[0].request("keys *witness*").lines().next().unwrap())))
    };
    drill(&dir, &of(&nodes, ""), delete_one).with_code(1);
    let mut events = dir.history();
    let at = events.iter().position(|event| event["value"]["phase"] == "heal").unwrap();
    let mut eviction = events[at].clone();
    eviction["f"] = "eviction".into();
    eviction["value"] = serde_json::json!({"server": "db", "keys": 9});
    events.insert(at, eviction);
    events.iter_mut().enumerate().for_each(|(index, event)| event["index"] = index.into());
    let lines = String::from_iter(events.iter().map(|event| format!("{event}\n")));
    std::fs::write(dir.latest().join("history.jsonl"), lines).unwrap();
    let stdout = finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(0).stdout;
    assert_says(&stdout, "Not tested: keys on other slots");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_seed_that_leaves_the_cluster_is_not_believed() {
    let Some(nodes) = Redis::cluster(SYSTEM, 2, 1, &["--cluster-node-timeout", "60000"]) else { return };
    let seed = &nodes[2];
    let args = format!("redis --endpoint {} -w set", seed.address());
    let remove = || {
        let id = seed.request("cluster myid");
        let others = || nodes.iter().filter(|node| node.address() != seed.address());
        others().for_each(|node| assert_eq!(node.request(&format!("cluster forget {id}")), "OK"));
        assert_eq!(seed.request("cluster reset soft"), "OK");
    };
    assert_says(&drill(&TestDir::new(), &args, remove).with_code(0).stdout, "has left its shard");
    assert!(nodes[..2].iter().all(|node| node.request("keys *").is_empty()));
}
