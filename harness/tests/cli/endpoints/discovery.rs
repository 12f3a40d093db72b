//! Finding the other servers of a system.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use super::connection::{refused, served};
use crate::fixtures::{Etcd, Forwarder, Port, Redis, SYSTEM, Server, eventually};
use crate::program::{LIMIT, Running, TestDir, finish, is_ok};

/// The rules of a user who may use data, but ask nothing about the server.
const LIMITED_USER: &str = "acl setuser app on >pw ~* +@all -info -role -cluster";

/// Asserts that a brief run is served by exactly these nodes, and returns its standard error.
#[track_caller]
fn uses(args: &str, expected: impl IntoIterator<Item = String>) -> String {
    let dir = TestDir::new();
    let stderr = served(&dir, args, &[]).stderr;
    let mut found: Vec<String> = serde_json::from_value(dir.json("plan.json")["endpoints"].take()).unwrap();
    let mut expected: Vec<_> = expected.into_iter().collect();
    found.sort();
    expected.sort();
    assert_eq!(found, expected, "{stderr}");
    assert_all_served(&dir);
    stderr
}

#[track_caller]
fn assert_all_served(dir: &TestDir) {
    let is_error =
        |event: &Json| event["error"].as_str().is_some_and(|error| !error.contains("expected value"));
    assert_eq!(dir.history().into_iter().find(is_error), None);
}

/// Waits for `count` further successful operations.
#[track_caller]
pub fn await_successes(run: &mut Running, dir: &TestDir, count: usize) {
    let successes = || dir.history().into_iter().filter(is_ok).count();
    let before = successes();
    run.await_some("successful operations", |_| (successes() >= before + count).then_some(()));
}

fn has_run(redis: &Redis, command: &str) -> bool {
    let stats = redis.request("info commandstats");
    stats.contains(&format!("cmdstat_{command}:")) && !stats.contains(&format!("cmdstat_{command}:calls=0,"))
}

#[test]
fn live_one_cluster_node_leads_to_all_also_during_resharding() {
    let Some(nodes) = Redis::cluster(SYSTEM, 3, 0, &["--cluster-node-timeout", "60000"]) else { return };
    let all = || nodes.iter().map(Redis::address);
    let one = format!("redis --endpoint {}", nodes[0].address());
    uses(&one, all());
    let balancer = Forwarder::start(all().collect(), Duration::ZERO);
    uses(&format!("redis --endpoint {}", balancer.address()), all());
    nodes.iter().for_each(|node| drop(node.request(LIMITED_USER)));
    uses(&format!("{one} --opt user=app --opt password=pw --allow unmeasured"), all());
    refused(&format!("{one} --opt discover=false"), "omit --opt discover=false");
    refused(&format!("{one} --opt db=1"), "SELECT is not allowed in cluster mode");
    let new = Redis::start(&["--cluster-enabled", "yes"]).unwrap();
    refused(&format!("{one},{}", new.address()), "not nodes of the same cluster");

    // The hash tag puts all keys into one slot of the first node.
    let (old, slot) = (&nodes[0], nodes[0].request("cluster keyslot b"));
    let mut runs = ["register", "append"].map(|workload| {
        let dir = TestDir::new();
        let args =
            format!("{one} -w {workload} --opt prefix={{b}}{workload} -t 10m --rate 100 --op-timeout 60s");
        (Running::start(dir.run(&args)), dir)
    });
    let mut await_progress = || runs.iter_mut().for_each(|(run, dir)| await_successes(run, dir, 10));
    await_progress();
    nodes.iter().for_each(|node| drop(new.request(&format!("cluster meet 127.0.0.1 {}", node.port.number))));
    let (old_id, new_id) = (old.request("cluster myid"), new.request("cluster myid"));
    eventually("a joined node", || new.request("cluster info").contains("cluster_state:ok"));
    eventually("an import", || new.request(&format!("cluster setslot {slot} importing {old_id}")) == "OK");
    eventually("a migration", || old.request(&format!("cluster setslot {slot} migrating {new_id}")) == "OK");
    let keys = old.request(&format!("cluster getkeysinslot {slot} 10000")).replace('\n', " ");
    assert_eq!(old.request(&format!("migrate 127.0.0.1 {}  0 60000 keys {keys}", new.port.number)), "OK");
    eventually("requests after ASK", || {
        has_run(&new, "asking") && has_run(&new, "get") && has_run(&new, "multi")
    });
    for node in [&new].into_iter().chain(&nodes) {
        eventually("a new owner", || node.request(&format!("cluster setslot {slot} node {new_id}")) == "OK");
    }
    await_progress();
    for (run, dir) in runs {
        run.signal(Signal::SIGINT);
        run.end_within(LIMIT).with_code(130);
        assert!(dir.history().iter().all(|event| event["type"] != "fail" || event["f"] == "cas"));
    }
    assert_eq!(new.request("keys *"), "");
}

#[test]
fn live_ask_for_one_key_does_not_redirect_the_reads_of_others() {
    let Some(nodes) = Redis::cluster(SYSTEM, 2, 0, &["--cluster-node-timeout", "60000"]) else { return };
    let (old, new, dir) = (&nodes[0], &nodes[1], TestDir::new());
    let args =
        "-w append --opt transactions=watch --opt prefix={b} -c 30 -t 10m --rate 200 --op-timeout 400ms";
    let mut run = Running::start(dir.run(&format!("redis --endpoint {} {args}", old.address())));
    await_successes(&mut run, &dir, 20);
    let slot = old.request("cluster keyslot b");
    assert_eq!(
        new.request(&format!("cluster setslot {slot} importing {}", old.request("cluster myid"))),
        "OK"
    );
    assert_eq!(
        old.request(&format!("cluster setslot {slot} migrating {}", new.request("cluster myid"))),
        "OK"
    );
    for key in old.request("keys *txn*").lines().step_by(2) {
        old.request(&format!("migrate 127.0.0.1 {} {key} 0 60000", new.port.number));
    }
    await_successes(&mut run, &dir, 60);
    run.signal(Signal::SIGINT);
    run.end_within(LIMIT).with_code(130);
    let checkers = dir.json("results.json")["checkers"].take();
    assert_eq!(checkers["list-append"]["verdict"], "valid", "{checkers}");
}

#[test]
fn live_replica_of_an_unused_cluster_is_discovered() {
    let Some(nodes) = Redis::cluster(SYSTEM, 1, 1, &["--repl-ping-replica-period", "3600"]) else { return };
    uses(&format!("redis --endpoint {}", nodes[0].address()), nodes.iter().map(Redis::address));
}

#[test]
fn live_cluster_behind_nat_needs_an_address_for_each_primary() {
    let Some(nodes) = Redis::cluster(SYSTEM, 2, 0, &[]) else { return };
    let (stranger, closed) = (Redis::start(&[]).unwrap(), Port::reserve());
    for (node, port) in nodes.iter().zip([closed.number, stranger.port.number]) {
        node.request(&format!("config set cluster-announce-port {port}"));
        eventually("gossip", || {
            nodes.iter().all(|node| node.request("cluster nodes").contains(&format!(":{port}@")))
        });
    }
    refused(&format!("redis --endpoint {}", nodes[0].address()), "add an address that leads to it");
    uses(
        &format!("redis --endpoint {},{}", nodes[0].address(), nodes[1].address()),
        nodes.iter().map(Redis::address),
    );
    assert!(!has_run(&stranger, "set"));
}

#[test]
fn live_replication_is_discovered_from_any_server() {
    let Some(mut servers) = Redis::replicated(SYSTEM, 2, &[]) else { return };
    let all: Vec<_> = servers.iter().map(Redis::address).collect();
    uses(&format!("redis --endpoint {}", all[1]), all.clone());
    servers.iter().for_each(|server| drop(server.request("acl setuser app on >pw ~* +@all -info")));
    uses(&format!("redis --endpoint redis://app:pw@{} --allow unmeasured", all[1]), all.clone());
    servers.iter().for_each(|server| drop(server.request(LIMITED_USER)));
    uses(
        &format!("redis --endpoint redis://app:pw@{},{} --allow unmeasured", all[1], all[0]),
        all[..2].to_vec(),
    );
    uses(&format!("redis --endpoint {} --opt discover=false", all[0]), all[..1].to_vec());
    refused(&format!("redis --endpoint {} --opt discover=false", all[1]), "is a read-only replica");

    servers[2].server.kill();
    let warning = uses(&format!("redis --endpoint {},{}", all[2], all[0]), all[..2].to_vec());
    assert!(warning.contains(&format!("without the endpoint {}", all[2])), "{warning}");
    servers[1].request("replicaof no one");
    refused(&format!("redis --endpoint {},{}", all[0], all[1]), "both are primaries");
}

#[test]
fn live_announced_address_of_an_unrelated_server_is_left_out() {
    let Some(stranger) = Redis::start(&[]) else { return };
    let servers =
        Redis::replicated(SYSTEM, 1, &["--replica-announce-port", &stranger.port.number.to_string()])
            .unwrap();
    let warning = uses(&format!("redis --endpoint {}", servers[0].address()), [servers[0].address()]);
    assert!(warning.contains(&format!("without the announced server {}", stranger.address())), "{warning}");
    assert!(!has_run(&stranger, "set"));
}

#[test]
fn live_unrelated_servers_are_refused_but_two_names_of_one_are_not() {
    let hidden =
        ["INFO", "ROLE", "HELLO"].map(|command| format!("--rename-command {command} my-{command}")).join(" ");
    for (args, evidence, nodes) in
        [("", "their replication ids are", 1), (hidden.as_str(), "did not appear", 2)]
    {
        let args: Vec<_> = args.split_whitespace().collect();
        let Some((one, other)) = Redis::start(&args).zip(Redis::start(&args)) else { return };
        refused(&format!("redis --endpoint {} --endpoint {}", one.address(), other.address()), evidence);
        let names = [one.address(), format!("unix:{}", one.socket())];
        uses(&format!("redis --endpoint {} --allow unmeasured", names.join(",")), names[..nodes].to_vec());
        assert_eq!(one.request("keys *") + &other.request("keys *"), "");
    }
}

#[test]
fn live_clients_use_the_primary_that_sentinel_names() {
    let Some(servers) =
        Redis::replicated(SYSTEM, 1, &["--requirepass", "hunter2", "--masterauth", "hunter2"])
    else {
        return;
    };
    let sentinel = servers[0].sentinel(SYSTEM, "orders", &["--requirepass", "hunter2s"]).unwrap();
    sentinel.request("sentinel set orders down-after-milliseconds 60000");
    let (address, dead) = (sentinel.address(), Port::reserve());
    refused(&format!("redis --endpoint redis://:hunter2s@{address}"), "add --opt sentinel=orders");
    let args =
        format!("redis --endpoint redis://:hunter2@{},{address} --opt sentinel=orders", dead.address());
    refused(&args, "--opt sentinel-password");
    refused(&args.replace(&address, &servers[0].address()), "this is not a Sentinel");
    let args = format!("{args} --opt sentinel-password=hunter2s");
    refused(&format!("{args} --opt sentinel=other"), "use --opt sentinel=orders");
    refused(&format!("{args} --opt password=wrong"), "WRONGPASS");
    uses(&args, servers.iter().map(Redis::address));

    let dir = TestDir::new();
    let mut run = Running::start(dir.run(&format!("{args} -t 10m --rate 100 --op-timeout 20s")));
    await_successes(&mut run, &dir, 1);
    eventually("a failover", || sentinel.request("sentinel failover orders") == "OK");
    let port = servers[1].port.number.to_string();
    eventually("a new primary", || {
        sentinel.request("sentinel get-master-addr-by-name orders").ends_with(&port)
    });
    // The old primary keeps claiming its role, because Sentinel may not demote it.
    servers[0].request("acl setuser default -slaveof -replicaof");
    servers[0].request("client kill type normal");
    run.await_some("a success at the new primary", |_| {
        dir.history().into_iter().find(|event| is_ok(event) && event["node"] == "n2")
    });
}

#[test]
fn live_etcd_members_are_discovered_and_may_be_dead() {
    let Some(mut members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    let all: Vec<_> = members.iter().map(Etcd::address).collect();
    let forwarded = Forwarder::to(all[0].clone());
    uses(
        &format!("etcd --endpoint http://{}", forwarded.address()),
        [forwarded.address()].into_iter().chain(all.clone()),
    );
    uses(&format!("etcd --endpoint {} --opt discover=false", all[0]), all[..1].to_vec());
    // This one announces the address of an unrelated member.
    let other = Etcd::start(SYSTEM, &[&format!("--advertise-client-urls=http://{}", all[0])]).unwrap();
    refused(&format!("etcd --endpoint {},{}", all[0], other.address()), "their cluster ids are");
    uses(&format!("etcd --endpoint {}", other.address()), [other.address()]);

    let (dir, args) = (TestDir::new(), format!("etcd --endpoint {} -w set -t 1s --rate 200", all.join(",")));
    let follower =
        members.iter_mut().find(|member| !member.request("endpoint status").contains("true")).unwrap();
    let mut run = Running::start(dir.run(&args));
    await_successes(&mut run, &dir, 1);
    follower.server.kill();
    run.end_within(LIMIT).with_code(0);
    let warning = finish(dir.run(&args)).with_code(0).stderr;
    assert!(warning.contains(&format!("without the endpoint {}", follower.address())), "{warning}");
}

#[test]
fn live_etcd_proxy_belongs_to_its_cluster() {
    let Some(etcd) = Etcd::start("etcd-newest", &[]) else { return };
    refused(&format!("etcd --endpoint https://{}", etcd.address()), "does not use TLS");
    let port = Port::reserve();
    let (member, address) = (etcd.address(), port.address());
    let args = format!(
        "grpc-proxy start --endpoints {member} --listen-addr {address} --advertise-client-url {address}"
    );
    let words = [etcd.server.command[0].as_str()].into_iter().chain(args.split(' '));
    let mut proxy = Server::new(words.map(str::to_owned).collect());
    proxy.spawn();
    proxy.await_log(&["started grpc proxy"]);
    uses(&format!("etcd --endpoint {address},{member}"), [address, member]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn old_and_new_versions_are_discovered_with_a_dead_primary() {
    for version in ["redis-6.0", "redis-8", "valkey-9"] {
        let Some(mut nodes) = Redis::cluster(version, 3, 3, &[]) else { continue };
        nodes[0].server.kill();
        let args =
            format!("redis --endpoint {},{} -t 10s --rate 100", nodes[0].address(), nodes[4].address());
        finish(TestDir::new().run(&args)).with_code(0);
        drop(nodes);

        let mut servers = Redis::replicated(version, 2, &[]).unwrap();
        let sentinel = servers[0].sentinel(version, "main", &[]).unwrap();
        let args = format!("redis --endpoint {}", sentinel.address());
        refused(&args, "add --opt sentinel=main");
        servers[0].server.kill();
        finish(TestDir::new().run(&format!("{args} --opt sentinel=main -t 6s --rate 100"))).with_code(0);
    }
}
