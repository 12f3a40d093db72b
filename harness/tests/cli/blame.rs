//! Which fault the title of a violation names, and whether the advice fits that fault.

use serde_json::{Value as Json, json};

use crate::explain::Script;

const SET: &str = "--checker set-full";
const REGISTER: &str = "--workload register";

trait Sets {
    fn sees(self, at: u64, node: &str, elements: &[u32]) -> Self;
}

impl Sets for Script {
    fn sees(self, at: u64, node: &str, elements: &[u32]) -> Self {
        self.ok(at, 2, node, "read", Json::Null, json!(elements))
    }
}

fn added() -> Script {
    Script::default().put(100, "redis-1", "add", json!(0))
}

/// The server on `redis-1` comes back empty from the fault at 8 s.
fn emptied_by(class: &str) -> Script {
    added().sees(7000, "redis-1", &[0]).fault(8000, 8500, class, "redis-1").sees(9000, "redis-1", &[])
}

#[test]
fn a_lost_element_is_blamed_on_the_fault_after_its_last_read() {
    let it = emptied_by("kill")
        .fault(1000, 2000, "pause", "sentinel-1")
        .fault(3000, 4000, "kill", "redis-1")
        .fault(12_000, 13_000, "partition", "redis-1")
        .sees(20_000, "redis-1", &[])
        .explained(SET);
    assert_eq!(it["title"], "Lost set element 0, after a kill of redis-1");
    assert_eq!(it["fault_sentence"], "The fault in between was kill: redis-1, from 8.000 s to 8.500 s.");
    assert_eq!(it["groups"][0]["faults"], json!([{"class": "kill", "label": "kill", "count": 1}]));
}

#[test]
fn a_stale_read_of_an_emptied_server_is_blamed_on_its_kill() {
    let it = Script::default()
        .put(100, "redis-1", "write", json!(["k", 1]))
        .fault(1000, 2000, "pause", "sentinel-1")
        .fault(3000, 4000, "partition", "redis-2")
        .read(7000, 2, "redis-1", "k", json!(1))
        .fault(8000, 8500, "kill", "redis-1")
        .read(9000, 2, "redis-1", "k", Json::Null)
        .fault(10_000, 12_000, "pause", "sentinel-2")
        .read(11_000, 2, "redis-1", "k", Json::Null)
        .put(13_000, "redis-1", "write", json!(["k", 2]))
        .read(14_000, 2, "redis-1", "k", json!(2))
        .explained(REGISTER);
    assert_eq!(it["title"], "Missing value on key k, after a kill of redis-1");
}

#[test]
fn a_write_that_all_nodes_miss_is_blamed_on_the_fault_after_its_last_read() {
    let it = Script::default()
        .put(100, "n1", "write", json!(["k", 1]))
        .fault(1000, 2000, "kill", "n2")
        .read(7000, 2, "n2", "k", json!(1))
        .fault(8000, 8500, "kill", "n1")
        .read(9000, 2, "n1", "k", Json::Null)
        .read(9500, 2, "n2", "k", Json::Null)
        .explained(REGISTER);
    assert!(it["title"].as_str().unwrap().ends_with(" on key k, after a kill of n1"), "{it}");
}

#[test]
fn without_a_read_between_two_faults_the_one_that_can_lose_data_comes_first() {
    let it = emptied_by("kill").fault(6000, 9500, "pause", "sentinel-1").explained(SET);
    assert_eq!(it["title"], "Lost set element 0, after a kill of redis-1, and 1 other fault");
    let it = Script::default()
        .put(100, "n1", "enqueue", json!(0))
        .put(200, "n1", "enqueue", json!(1))
        .fault(1000, 2000, "pause", "n2")
        .fault(3000, 4000, "kill", "n1")
        .ok(9000, 2, "n1", "drain", Json::Null, json!([1]))
        .explained("--checker total-queue");
    assert_eq!(it["title"], "Lost queue element 0, after a kill of n1, and 1 other fault");
}

#[test]
fn reads_from_a_primary_that_was_cut_off_do_not_clear_the_partition() {
    let isolated = || added().fault(50, 5000, "partition", "redis-1").sees(8000, "redis-1", &[0]);
    let later = |script: Script| {
        script.fault(9000, 9500, "pause", "sentinel-1").sees(10_000, "redis-2", &[]).sees(
            11_000,
            "redis-1",
            &[],
        )
    };
    let title = "Lost set element 0, after a partition that cut off redis-1, and 1 other fault";
    assert_eq!(later(isolated()).explained(SET)["title"], title);
    // Here, the new primary is seen without the element before the other fault.
    let it = later(isolated().sees(4000, "redis-2", &[])).explained(SET);
    assert_eq!(it["title"], "Lost set element 0, after a partition that cut off redis-1");
}

#[test]
fn a_replica_that_has_caught_up_does_not_date_a_later_loss() {
    let it = emptied_by("kill")
        .fault(50, 1000, "partition", "redis-2")
        .sees(500, "redis-2", &[])
        .sees(3000, "redis-2", &[0])
        .sees(9500, "redis-2", &[])
        .explained(SET);
    assert_eq!(it["title"], "Lost set element 0, after a kill of redis-1");
}

#[test]
fn a_stale_node_is_not_cleared_by_the_reads_of_others() {
    let it = Script::default()
        .put(100, "n1", "write", json!(["k", 1]))
        .put(2000, "n1", "write", json!(["k", 2]))
        .fault(1000, 3000, "kill", "n2")
        .read(4000, 2, "n1", "k", json!(2))
        .fault(4500, 6000, "clock", "n3")
        .read(5000, 3, "n2", "k", json!(1))
        .read(7000, 2, "n1", "k", json!(2))
        .explained(REGISTER);
    assert_eq!(it["title"], "Stale read on key k, after a kill of n2, and 1 other fault");
}

#[test]
fn a_duplicate_is_blamed_on_the_fault_after_the_last_clean_read() {
    let it = added()
        .fault(1000, 2000, "kill", "redis-1")
        .sees(7000, "redis-1", &[0])
        .fault(8000, 8500, "pause", "redis-1")
        .sees(9000, "redis-1", &[0, 0])
        .explained(SET);
    assert_eq!(it["title"], "Duplicate element 0, after a pause of redis-1");
}

#[test]
fn only_a_fault_that_stops_a_server_leads_to_advice_about_disks() {
    for (class, is_about_disks) in [("kill", true), ("partition", false), ("pause", false)] {
        let it = emptied_by(class).explained(SET);
        assert_eq!(it["next_step"].as_str().unwrap().contains("disk"), is_about_disks, "{it:#}");
    }
}

#[test]
fn the_owner_of_a_deployment_learns_the_settings_that_fit_the_fault() {
    let container = |node: &str| {
        let settings = json!({"dir": "/tmp", "appendonly": "no", "save": "", "min-replicas-to-write": "0"});
        let volumes = json!([{"path": "/data", "kind": "volume"}, {"path": "/tmp", "kind": "tmpfs"}]);
        json!({"node": node, "image": "redis:7", "volumes": volumes, "server": {"protocol": "redis", "settings": settings}})
    };
    let alone = json!([container("redis-1")]);
    let pair = json!([container("redis-1"), container("redis-2")]);
    for (class, containers, settings, advice) in [
        (
            "kill",
            &alone,
            "appendonly=no and save=\"\"",
            "that redis-1 is set to save each write before it answers.",
        ),
        (
            "replace",
            &alone,
            "dir=/tmp, appendonly=no and save=\"\"",
            "on a volume; only /data outlasts a replacement.",
        ),
        (
            "partition",
            &pair,
            "min-replicas-to-write=0",
            "cut off from its replicas still acknowledges writes.",
        ),
    ] {
        let run = emptied_by(class).mark(0, "phase", json!({"phase": "load"}));
        let it = run.mark(1, "deployment", json!({"containers": containers})).explained(SET);
        assert_eq!(it["notes"][0], format!("The server on redis-1 runs with {settings}."), "{it:#}");
        assert!(it["next_step"].as_str().unwrap().ends_with(advice), "{it:#}");
    }
}
