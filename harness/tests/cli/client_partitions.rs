//! Partitions that cut off clients. Each lasts until the history shows its effect.

use serde_json::{Value as Json, json};

use crate::program::{TestDir, completed_after, is_installed, is_ok, lasting};

const RUN: &str = "raft-kv --nodes 3 --concurrency 5 --rate 300";

fn cut_off(who: &str) -> Json {
    let links = json!({who: ["n1", "n2", "n3"], "n1": [who], "n2": [who], "n3": [who]});
    lasting(json!({"class": "partition", "kind": "custom", "grudge": links}))
}

/// Returns whether each operation of a client succeeded, of those that began after the event with `outcome`.
fn successes(history: &[Json], outcome: &str, client: u64) -> Vec<bool> {
    let is_own = |event: &&Json| event["process"].as_u64().unwrap() % 5 == client;
    completed_after(history, outcome).into_iter().filter(is_own).map(is_ok).collect()
}

fn healed(history: &[Json], id: u64) -> Option<&Json> {
    history.iter().find(|event| event["value"]["id"] == id && event["outcome"] == "healed")
}

/// Like [`TestDir::run_until`], but returns `None` if this machine cannot partition clients.
fn run_until(steps: &[Json], condition: impl Fn(&[Json]) -> bool) -> Option<Vec<Json>> {
    let is_skipped = |event: &Json| event["f"] == "partition" && event["outcome"] == "skipped";
    let history = TestDir::new().run_until(RUN, steps, |it| it.iter().any(is_skipped) || condition(it));
    let Some(skipped) = history.iter().find(|event| is_skipped(event)) else { return Some(history) };
    println!("skipped: {}", skipped["evidence"]["reason"]);
    None
}

#[test]
fn live_only_the_named_client_is_blocked() {
    run_until(&[cut_off("client-1")], |history| {
        let blocked = successes(history, "installed", 1);
        assert!(!blocked.contains(&true), "client 1 was served");
        !blocked.is_empty() && successes(history, "installed", 2).contains(&true)
    });
}

#[test]
fn live_a_client_is_served_after_healing() {
    let mut brief = cut_off("client-1");
    brief["for_ms"] = json!(100);
    run_until(&[brief], |history| successes(history, "healed", 1).contains(&true));
}

#[test]
fn live_the_harness_sees_a_restart_while_all_clients_are_blocked() {
    let kill = json!({"id": 1, "at_ms": 100, "for_ms": 100, "fault": {"class": "kill", "aim": "one", "nodes": ["n2"]}});
    run_until(&[cut_off("clients"), kill], |history| {
        let cut = history.iter().position(|event| is_installed(event, "partition"));
        let completed = completed_after(&history[cut.unwrap_or(history.len())..], "installed");
        assert!(!completed.iter().any(|event| is_ok(event)), "{completed:?}");
        let restart = healed(history, 1).map(|event| event["evidence"].to_string());
        assert!(restart.as_ref().is_none_or(|it| it.contains("answers_after_ms")), "{restart:?}");
        restart.is_some() && !completed.is_empty()
    });
}

#[test]
fn live_a_partition_of_servers_counts_the_frames_that_it_dropped() {
    let links = json!({"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]});
    let step = lasting(json!({"class": "partition", "kind": "one", "grudge": links}));
    // A leader sends every write to n1 too, or else n1 was the leader and an election was held.
    let is_write = |event: &&Json| is_ok(event) && event["f"] == "write";
    let Some(history) = run_until(&[step], |it| completed_after(it, "installed").iter().any(is_write)) else {
        return;
    };
    let counted = &healed(&history, 0).expect("a heal")["evidence"]["counted_while_cut"];
    assert!(counted["links"] == 4 && counted["frames"]["dropped"].as_u64() > Some(0), "{counted}");
}
