//! The verdict and the outages of complete runs during which an operator breaks the servers.

use nix::sys::signal::Signal;

use super::Trial;
use crate::fixtures::{Etcd, Redis, SYSTEM, binary, eventually};

fn on_redis(redis: &Redis, args: &str) -> Trial {
    Trial::start(&format!("redis --endpoint {} {args}", redis.address()))
}

fn on_etcd(etcd: &Etcd, args: &str) -> Trial {
    Trial::start(&format!("etcd --endpoint {} {args}", etcd.address()))
}

fn status(etcd: &Etcd) -> serde_json::Value {
    let all: serde_json::Value = serde_json::from_str(&etcd.request("endpoint status -w json")).unwrap();
    all[0]["Status"].clone()
}

fn leader(members: &[Etcd]) -> usize {
    members.iter().map(status).position(|it| it["leader"] == it["header"]["member_id"]).expect("a leader")
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redis_restarts_without_its_data() {
    for workload in ["register", "set", "counter", "queue", "append"] {
        let Some(mut redis) = Redis::start(&[]) else { return };
        let mut trial = on_redis(&redis, &format!("-w {workload} -t 10s"));
        // One loss can go unseen, for example if the queue is empty.
        for _ in 0..5 {
            redis.restart();
            trial.await_writes();
        }
        trial.end(1).assert_shows(&redis.address());
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn etcd_restarts_without_its_data() {
    for workload in ["register", "set", "watch", "append"] {
        let Some(mut etcd) = Etcd::start(SYSTEM, &[]) else { return };
        let mut trial = on_etcd(&etcd, &format!("-w {workload} -t 12s"));
        for _ in 0..4 {
            etcd.server.kill();
            std::fs::remove_dir_all(etcd.server.dir().join("data")).unwrap();
            etcd.restart();
            trial.await_writes();
        }
        trial.end(1).assert_shows(&etcd.address());
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redis_pauses_its_clients_and_restarts_with_its_data() {
    let Some(mut redis) = Redis::start(&["--appendonly", "yes", "--appendfsync", "always"]) else { return };
    let mut trial = on_redis(&redis, "-w set -t 12s --op-timeout 10s");
    redis.request("client pause 3000");
    trial.await_writes();
    redis.restart();
    let outage = trial.end(0).outage("");
    assert!(outage["delayed"] != 0 && outage["seconds"].as_f64() > Some(2.0), "{outage}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redis_hands_over_to_its_replica() {
    let Some(servers) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let trial = on_redis(&servers[0], "-w set -t 6s");
    assert_eq!(servers[0].request("failover"), "OK");
    assert!(trial.end(0).file("report.html").contains("then replica, seen at"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redis_stays_dead() {
    let Some(mut redis) = Redis::start(&[]) else { return };
    let trial = on_redis(&redis, "-w set -t 5s --recovery-limit 1s");
    redis.server.kill();
    let output = trial.end(3);
    assert_eq!(output.outage("refused")["ongoing"], true);
    output.assert_shows("until the end");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_password_changes() {
    let Some(redis) = Redis::start(&["--requirepass", "first"]) else { return };
    let mut trial = on_redis(&redis, "-w register -t 10m --opt password=first");
    redis.request("config set requirepass second");
    let redis = Redis { password: Some("second".to_owned()), ..redis };
    redis.request("client kill type normal");
    trial.await_errors("WRONGPASS");
    let output = trial.interrupt();
    assert_eq!(output.outage("WRONGPASS")["ongoing"], true);
    assert!(output.results()["warnings"].to_string().contains("WRONGPASS"), "{}", output.ended.stdout);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn sentinel_promotes_a_replica() {
    for (signal, is_behind) in [(Signal::SIGKILL, true), (Signal::SIGKILL, false), (Signal::SIGSTOP, false)] {
        let Some(servers) = Redis::replicated(SYSTEM, 2, &[]) else { return };
        let Some(sentinel) = servers[0].sentinel(SYSTEM, "main", &[]) else { return };
        // Without WAIT, any failover may lose the last writes.
        let wait = if is_behind { "" } else { "--opt wait=1" };
        let mut trial = on_redis(&sentinel, &format!("--opt sentinel=main -w set -t 12s {wait}"));
        if is_behind {
            servers[0].request("acl setuser default -psync -sync");
            servers[0].request("client kill type replica");
            trial.await_writes();
        }
        servers[0].server.signal(signal);
        let output = trial.end(is_behind.into());
        assert_eq!(output.outage("")["ongoing"], false, "{}", output.ended.stdout);
        assert!(output.file("report.html").contains("then primary, seen at"));
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_cluster_replaces_a_dead_primary() {
    let Some(mut cluster) = Redis::cluster(SYSTEM, 3, 3, &[]) else { return };
    let mut trial = on_redis(&cluster[0], "-w register -t 15s --opt wait=1");
    trial.await_events(3, 0, |event| event["node"] == "n1" && event["type"] == "ok");
    cluster[0].server.kill();
    eventually("a promotion", || cluster[3].request("role").starts_with("master"));
    cluster[0].restart();
    let output = trial.end(0);
    // An outage has no server if the others failed as well, which they do once they report CLUSTERDOWN.
    let server = &output.outage("refused")["server"];
    assert!(server.is_null() || *server == cluster[0].address(), "{}", output.ended.stdout);
    assert!(!output.ended.stdout.contains("is a replica"), "{}", output.ended.stdout);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn etcd_is_maintained_loses_its_leader_and_is_upgraded() {
    let Some(newer) = binary("etcd-3.5", "etcd") else { return };
    for workload in ["register", "append", "lock"] {
        let Some(mut members) = Etcd::cluster("etcd-3.4", 3, None, &[]) else { return };
        let trial = on_etcd(&members[0], &format!("-w {workload} -t 30s"));
        let old = leader(&members);
        let header = &status(&members[(old + 1) % 3])["header"];
        members[old].request(&format!("move-leader {:x}", header["member_id"].as_u64().unwrap()));
        members[old].request(&format!("compact {}", header["revision"]));
        members[old].request("defrag");
        let first = leader(&members);
        members[first].server.kill();
        for index in (first..first + 3).map(|index| index % 3) {
            members[index].server.command[0].clone_from(&newer);
            members[index].restart();
        }
        trial.end(0).assert_shows("then etcd 3.5.");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn etcd_compacts_revisions_that_a_watcher_has_not_seen() {
    let Some(etcd) = Etcd::start(SYSTEM, &[]) else { return };
    // An old version drops a delete at which it compacts.
    let flags = "-w watch --opt deletes=false -c 6 -t 15s --faults network:cut(client-2) --op-timeout 500ms";
    let trial = on_etcd(&etcd, flags);
    eventually("the end of the load", || {
        etcd.request(&format!("compact {}", status(&etcd)["header"]["revision"]));
        trial.dir.history().iter().any(|event| event["value"]["phase"] == "heal")
    });
    trial.end(0).assert_shows("compact");
}
