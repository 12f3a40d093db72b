//! A run removes the keys of aborted runs, and never those of a live one unnoticed.

use nix::sys::signal::Signal::{SIGCONT, SIGSTOP};
use serde_json::{Value as Json, json};

use super::{await_writes, clean, keys, kill_with_caretaker, start_writing, terminate};
use crate::endpoints::room::assert_says;
use crate::fixtures::{Etcd, Redis, SYSTEM, eventually};
use crate::program::{LIMIT, Running, TestDir, finish, stormglass};

const BRIEF: &str = "-w set -t 300ms --min-operations 50";

/// Returns the name of the first heartbeat in a list of keys.
fn heartbeat(keys: &str) -> Option<String> {
    keys.split_whitespace().find(|key| key.ends_with(".alive")).map(str::to_owned)
}

/// Stores the record of a run on another machine, which has one key.
fn store_record(redis: &Redis, id: &str, renewals: u64) {
    let record = json!({
        "prefix": format!("{id}/"), "owner": {}, "expires": 1, "renewals": renewals, "names": [], "series": {"r": 1},
    });
    redis.request(&format!("hset stormglass-runs {id} {record}"));
    redis.request(&format!("set {id}/r0 1"));
}

#[test]
fn live_a_run_removes_only_the_keys_of_runs_without_any_sign_of_life() {
    let Some(redis) = Redis::start(&[]) else { return };
    redis.request("set mine 1");
    store_record(&redis, "stormglass-1-dead", 1);
    store_record(&redis, "stormglass-2-a", 1);
    redis.request("set stormglass-2-a.alive 1");
    // An earlier release keeps no heartbeat.
    store_record(&redis, "stormglass-3-a", 0);
    // A cache has evicted the heartbeat of this one, but it goes on to store its record.
    store_record(&redis, "stormglass-4-a", 1);
    let dir = TestDir::new();
    let mut running = Running::start(dir.run(&format!("redis --endpoint {} {BRIEF}", redis.address())));
    let mut renewals = 1;
    running.await_some("the removal", |_| {
        renewals += 1;
        store_record(&redis, "stormglass-4-a", renewals);
        (redis.request("exists stormglass-1-dead/r0") == "0").then_some(())
    });
    assert_says(&running.end_within(LIMIT).with_code(0).stderr, "the aborted run stormglass-1-dead");
    assert_eq!(
        keys(&redis),
        "mine stormglass-1-dead.removed stormglass-2-a.alive stormglass-2-a/r0 stormglass-3-a/r0 stormglass-4-a/r0 \
         stormglass-runs"
    );
    assert_ne!(redis.request("ttl stormglass-1-dead.removed"), "-1");
}

#[test]
fn live_the_keys_of_a_killed_run_leave_etcd_after_its_lease() {
    let Some(etcd) = Etcd::start(SYSTEM, &[]) else { return };
    let args = format!("etcd --endpoint {}", etcd.address());
    let list = || etcd.request("get ! --from-key --keys-only");
    let dir = TestDir::new();
    let running = start_writing(&dir, &format!("{args} --seed 1"));
    eventually("a heartbeat", || {
        let text = etcd.request("get stormglass-runs/ --prefix --print-value-only");
        serde_json::from_str::<Json>(&text).is_ok_and(|record| record["renewals"] != 0)
    });
    kill_with_caretaker(running);
    let leases = etcd.request("lease list");
    etcd.request(&format!("lease revoke {}", leases.lines().last().unwrap()));
    finish(TestDir::new().run(&format!("{args} {BRIEF}"))).with_code(0);
    assert!(list().split_whitespace().all(|key| key.ends_with(".removed")), "{}", list());
}

#[test]
fn live_a_run_whose_keys_were_taken_for_leftovers_is_unknown() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let endpoint = format!("--endpoint {}", redis.address());
    let mut running = start_writing(&dir, &format!("redis {endpoint} -w counter --keep-going"));
    eventually("a heartbeat", || {
        heartbeat(&keys(&redis)).is_some()
            && !redis.request("hvals stormglass-runs").contains("\"renewals\":0")
    });
    running.signal(SIGSTOP);
    clean(&format!("{endpoint} --all")).with_code(0);
    running.signal(SIGCONT);
    await_writes(&dir, &mut running);
    terminate(running);
    let checked = finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(2);
    assert_says(&checked.stdout, "took this run for an aborted one");
}
