//! Checks that seeds still draw the schedules in `pinned/`, which runs of `raft-kv` stored before 0.2.0.

use std::path::Path;

use serde_json::{Value as Json, json};

use super::*;
use crate::faults::spec::FaultSpec;

/// Translates former names, and rounds floats because `exp` and `ln` vary between platforms.
fn normalized(value: Json) -> Json {
    match value {
        Json::Object(fields) => fields.into_iter().map(|(key, value)| (key, normalized(value))).collect(),
        Json::Number(number) if number.is_f64() => json!(format!("{:.9}", number.as_f64().unwrap())),
        Json::String(name) => json!(name.replace("foul", "mixed").replace("restore", "rollback")),
        other => other,
    }
}

fn check(file: &str, faults: &str, seconds: u64, seed: u64) {
    let nodes = ["n1", "n2", "n3", "n4", "n5"].map(str::to_owned);
    let pinned: Schedule = serde_json::from_str(file).unwrap();
    pinned.validate(Path::new("pinned"), &nodes).unwrap();
    let target =
        targets::internal::built_in_targets().into_iter().find(|target| target.name() == "raft-kv").unwrap();
    let options = ScheduleOptions {
        faults: faults.split(' ').map(|fault| fault.parse::<FaultSpec>().unwrap().into()).collect(),
        upgrades: 1,
        interval: Duration::from_secs(1),
        time_limit: Duration::from_secs(seconds),
        after: None,
        most_at_once: None,
        failpoints: target.failpoints().iter().map(|point| point.name.to_owned()).collect(),
        clients: 10,
        has_primaries: true,
        impossible: Vec::new(),
    };
    let drawn = Schedule::draw(&options, &nodes, seed);
    for (drawn, pinned) in drawn.steps.iter().zip(&pinned.steps) {
        assert_eq!(normalized(json!(drawn)), normalized(json!(pinned)));
    }
    assert_eq!(drawn.steps.len(), pinned.steps.len());
}

#[test]
fn classes_and_patterns_draw_the_pinned_schedule() {
    let faults = "partition kill pause network slow terminate crash-loop limit clock disk failpoint \
        membership coup half-open";
    check(include_str!("pinned/classes.json"), faults, 6, 1);
}

#[test]
fn named_varieties_draw_the_pinned_schedule() {
    let faults = "network:delay network:lag network:loss network:burst-loss network:duplicate \
        network:reorder network:corrupt network:tamper network:rate network:foul clock:offset \
        clock:jump clock:drift clock:strobe clock:freeze disk:lose-unsynced disk:lose-names \
        disk:torn disk:reordered disk:slow-fsync disk:hang-fsync disk:full disk:write-error \
        disk:read-error disk:fsync-error disk:flip-on-read disk:flip disk:truncate \
        disk:restore limit:memory limit:files membership:remove membership:replace \
        membership:add";
    check(include_str!("pinned/varieties.json"), faults, 20, 2);
}
