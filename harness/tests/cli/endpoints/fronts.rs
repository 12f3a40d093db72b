//! Clients go through a balancer as an application does, on kept connections and on new ones.

use super::connection::{refused, served};
use super::discovery::await_successes;
use super::shards::LOAD;
use crate::fixtures::{Etcd, Forwarder, Port, Redis, SYSTEM, eventually};
use crate::program::{Ended, LIMIT, Running, TestDir, is_ok};

fn through(front: &Forwarder, flags: &str, incident: impl FnOnce()) -> Ended {
    let dir = TestDir::new();
    let mut run = Running::start(dir.run(&format!("redis --endpoint {} -w set {flags}", front.address())));
    await_successes(&mut run, &dir, 10);
    incident();
    run.end_within(LIMIT)
}

fn fail_over(nodes: &[Redis]) {
    assert_eq!(nodes[0].request("failover"), "OK");
    eventually("a new primary", || nodes[1].request("role").starts_with("master"));
}

#[test]
fn live_a_balancer_that_stays_on_the_former_primary_is_an_outage() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let front = Forwarder::to(nodes[0].address());
    let flags = "-t 1s -r 20 -c 4 --min-operations 70 --recovery-limit 2s --max-outage 1s";
    let ended = through(&front, flags, || fail_over(&nodes)).with_code(1);
    assert!(ended.stderr.contains("all clients go through"), "{}", ended.stderr);
    assert_eq!(nodes[1].request("keys *"), "");
    let again = format!("redis --endpoint {}", front.address());
    refused(&again, "leads to a read-only replica");
    served(&TestDir::new(), &format!("{again} --opt front=false"), &[]);
}

#[test]
fn live_reads_that_alone_stay_refused_are_no_recovery() {
    let Some(redis) = Redis::start(&[]) else { return };
    let front = Forwarder::to(redis.address());
    let flags = "-t 1s -r 50 -c 4 --min-operations 200 --recovery-limit 2s";
    let incident = || {
        eventually("the first reads", || redis.request("info commandstats").contains("cmdstat_smembers"));
        assert_eq!(redis.request("acl setuser default -smembers"), "OK");
    };
    let stdout = through(&front, flags, incident).with_code(3).stdout;
    assert!(stdout.contains("NOPERM"), "{stdout}");
}

#[test]
fn live_a_kept_connection_on_the_former_primary_is_a_warning() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let front = Forwarder::to(nodes[0].address());
    let ended = through(&front, &format!("{LOAD} --opt promise=durable --op-timeout 20s"), || {
        fail_over(&nodes);
        front.lead_to(nodes[1].address());
    });
    let stdout = ended.with_code(0).stdout;
    assert!(stdout.contains("a kept connection stayed on a demoted server"), "{stdout}");
}

#[test]
fn live_new_connections_that_lead_astray_or_nowhere_fail_the_run() {
    let Some((primary, stray)) = Redis::start(&[]).zip(Redis::start(&[])) else { return };
    let closed = Port::reserve();
    for (backend, text) in
        [(stray.address(), "Data was not consistent"), (closed.address(), "on new connections")]
    {
        let front = Forwarder::to(primary.address());
        let ended =
            through(&front, &format!("{LOAD} --op-timeout 20s --max-outage 2s"), || front.lead_to(backend));
        let stdout = ended.with_code(1).stdout;
        assert!(stdout.contains(text), "{stdout}");
    }
}

#[test]
fn live_a_balancer_before_etcd_gets_all_requests_and_a_member_does_not() {
    let Some(members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    let front = Forwarder::start(members.iter().map(Etcd::address).collect(), std::time::Duration::ZERO);
    for (address, is_front) in [(front.address(), true), (members[0].address(), false)] {
        let dir = TestDir::new();
        served(&dir, &format!("etcd --endpoint {address}"), &[]);
        assert_eq!(dir.history().into_iter().filter(is_ok).all(|event| event["node"] == "n1"), is_front);
        assert_eq!(dir.json("plan.json")["endpoints"].as_array().unwrap().len(), 3 + usize::from(is_front));
    }
}

#[test]
fn live_a_fault_on_the_connections_to_the_primary_hits_its_front() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let front = Forwarder::to(nodes[0].address());
    through(&front, "-t 2s -r 100 --op-timeout 20s -f network:reset=5%@primaries", || ()).with_code(0);
}

#[test]
fn live_clients_that_keep_their_sessions_do_not_pass_behind_a_closed_front() {
    let Some(etcd) = Etcd::cluster(SYSTEM, 1, None, &[]) else { return };
    let (front, closed, dir) = (Forwarder::to(etcd[0].address()), Port::reserve(), TestDir::new());
    let flags = "-w election -t 1s -r 50 --min-operations 400 --op-timeout 20s --recovery-limit 2s";
    let mut run = Running::start(dir.run(&format!("etcd --endpoint {} {flags}", front.address())));
    await_successes(&mut run, &dir, 60);
    front.lead_to(closed.address());
    let ended = run.end_within(LIMIT);
    assert_ne!(dir.json("results.json")["recovery"]["recovered"], true, "{}", ended.stdout);
}
