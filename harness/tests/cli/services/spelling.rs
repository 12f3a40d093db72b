//! Places and lengths in the entries of `--faults`.

use serde_json::json;

use super::{assert_says, installed, run};
use crate::program::TestDir;

const SIMULATED: &str = "raft-kv --backend simulated -n 5 -r 20 -t 12s";

#[test]
fn live_every_kind_of_fault_takes_a_length_and_two_places() {
    for fault in ["kill=1300ms", "crash-loop=50ms/for=1300ms", "network:lag=5ms/for=1.3s", "partition=1300ms"]
    {
        let dir = TestDir::new();
        run(&dir, &format!("{SIMULATED} --faults {fault}@n2+n4")).without_violation();
        let step = &dir.json("schedule.json")["steps"][0];
        assert_eq!(
            (&step["for_ms"], &step["among"]["nodes"]),
            (&json!(1300), &json!(["n2", "n4"])),
            "{fault}"
        );
        let history = dir.history();
        let first = |action: &str| history.iter().find(|event| event["value"]["action"] == action).unwrap();
        let virtual_ns =
            first("heal")["value"]["began"].as_u64().unwrap() - first("install")["time"].as_u64().unwrap();
        assert!((1300..1302).contains(&(virtual_ns / 1_000_000)), "{fault}: {virtual_ns}");
    }
}

#[test]
fn live_a_partition_takes_every_selector_and_its_schedule_is_replayed() {
    for selector in ["primaries", "followers", "minority", "all", "clients+n1"] {
        let dir = TestDir::new();
        run(&dir, &format!("{SIMULATED} --faults partition=1s@{selector}")).without_violation();
        let drawn = installed(&dir, "partition")[0]["value"]["grudge"].clone();
        let schedule = dir.file("stored.json", &dir.json("schedule.json").to_string());
        run(&dir, &format!("{SIMULATED} --schedule {schedule}")).without_violation();
        assert_eq!(installed(&dir, "partition")[0]["value"]["grudge"], drawn, "{selector}");
    }
}

#[test]
fn a_wrong_place_or_setting_is_refused_with_its_remedy() {
    let dir = TestDir::new();
    for (faults, remedy) in [
        ("kill=1m", "increase the time limit"),
        ("network:loss=5s", "a length as `/for=10s`"),
        ("kill/share=5%", "only `network:late`"),
        ("network:lag@n1+n1", "two different"),
        ("wipe=1s/for=2s", "two lengths"),
    ] {
        assert_says(&run(&dir, &format!("{SIMULATED} --faults {faults}")).with_code(254), remedy);
    }
}
