//! The Redis target: its topologies, passwords, acknowledged writes and queues.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use checkers::Value;
use targets::Target;
use targets::clients::Protocol;
use targets::redis::Redis;
use targets::redis_lock::RedisLock;
use workloads::{Op, Outcome};

use crate::cluster::{Cluster, have, holds, register};

const TIMEOUT: Duration = Duration::from_secs(20);

async fn assembled(nodes: usize, options: &[(&str, &str)]) -> Cluster<Redis> {
    let mut cluster = Cluster::new(Redis::default(), nodes, options);
    cluster.start_all().await;
    assert_eq!(cluster.target.assemble(&cluster.nodes, &cluster.options).await, Ok(()));
    let began = Instant::now();
    while let Err(missing) = cluster.target.settled(&cluster.nodes, &cluster.options).await {
        assert!(began.elapsed() < TIMEOUT, "{missing}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let without_primary = cluster.target.settled(&cluster.nodes[1..], &cluster.options).await;
    assert!(without_primary.unwrap_err().contains("not attached"));
    cluster
}

#[tokio::test]
async fn clients_follow_a_sentinel_failover() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let mut cluster = assembled(3, &[("appendfsync", "off")]).await;
    let before = cluster.target.status(&cluster.nodes[1]).await.unwrap();
    assert!(!before.primary && before.leader == Some(cluster.nodes[0].peer.to_string()), "{before:?}");
    let write = |value: i32| Op::new("write", Value::pair("r1", value));
    assert!(matches!(cluster.client(2, TIMEOUT).await.invoke(&write(1)).await, Outcome::Ok(_)));

    cluster.kill(0);
    let began = Instant::now();
    while !matches!(cluster.client(2, TIMEOUT).await.invoke(&write(2)).await, Outcome::Ok(_)) {
        assert!(began.elapsed() < Duration::from_secs(60), "no replica was promoted");
    }
    // Sentinels report the new epoch once the replicas are reconfigured.
    loop {
        // A Sentinel closes all connections of a server that it reconfigures.
        let after = cluster.target.status(&cluster.nodes[1]).await;
        if let Ok(after) = &after
            && after.term > before.term
        {
            assert_ne!(after.leader, before.leader, "an epoch has one primary");
            return;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "{after:?} after {before:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn cluster_keys_are_served_by_their_slot_owners() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let cluster = assembled(6, &[("topology", "cluster"), ("appendfsync", "off")]).await;
    let mut client = cluster.client(5, TIMEOUT).await;
    let mut served = std::collections::BTreeSet::new();
    for key in 0..20 {
        let write = Op::new("write", Value::pair(format!("r{key}"), key));
        assert_eq!(client.invoke(&write).await, Outcome::Ok(write.value.clone()));
        served.insert(client.last_node().expect("a node").to_string());
    }
    assert_eq!(served.into_iter().collect::<Vec<_>>(), ["n1", "n2", "n3"]);
    let step = |f: &str, key: &str, value: Value| Value::list([Value::from(f), Value::from(key), value]);
    let steps =
        [step("append", "a", Value::Int(1)), step("append", "b", Value::Int(2)), step("r", "a", Value::Nil)];
    let Outcome::Ok(done) = client.invoke(&Op::new("txn", Value::list(steps))).await else {
        panic!("refused")
    };
    assert_eq!(done.as_list().unwrap()[2], step("r", "a", Value::list([Value::Int(1)])));
}

#[tokio::test]
async fn write_without_enough_acknowledgements_is_indeterminate() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let mut cluster = assembled(2, &[("topology", "replicas"), ("appendfsync", "off"), ("wait", "1")]).await;
    let mut client = cluster.client(0, TIMEOUT).await;
    assert_eq!(register(client.as_mut(), "write", 1).await, holds(1));
    cluster.kill(1);
    let mut impatient = cluster.client(0, Duration::from_secs(2)).await;
    let outcome = register(impatient.as_mut(), "write", 2).await;
    assert!(matches!(outcome, Outcome::Info(_)), "{outcome:?}");
    assert_eq!(register(client.as_mut(), "read", Value::Nil).await, holds(2));
}

#[tokio::test]
async fn element_of_a_crashed_consumer_is_redelivered_only_at_least_once() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let mut cluster = Cluster::new(Redis::default(), 1, &[]);
    cluster.start_all().await;
    let dequeue = Op::new("dequeue", Value::Nil);
    for queue in ["list", "stream"] {
        for (delivery, rest) in [("at-least-once", &[2, 1][..]), ("at-most-once", &[2])] {
            cluster.options.options =
                vec![("queue".into(), queue.into()), ("delivery".into(), delivery.into())];
            let mut client = cluster.client(0, TIMEOUT).await;
            for element in [1, 2] {
                assert_eq!(client.invoke(&Op::new("enqueue", element)).await, Outcome::Ok(element.into()));
            }
            assert_eq!(cluster.client(0, TIMEOUT).await.invoke(&dequeue).await, Outcome::Ok(Value::Int(1)));
            for expected in rest.iter().copied().map(Value::Int).chain([Value::Nil]) {
                assert_eq!(client.invoke(&dequeue).await, Outcome::Ok(expected), "{queue}, {delivery}");
            }
        }
    }
}

/// Starts three nodes as on hosts, and checks that only the target's clients can use `ports`.
async fn assert_password_protects(target: impl Target, options: &[(&str, &str)], ports: &[u16]) {
    let mut cluster = Cluster::new(target, 3, options);
    let logs: Vec<_> = cluster.nodes.iter_mut().filter_map(|node| node.log.take()).collect();
    cluster.start_all().await;
    assert_eq!(cluster.target.assemble(&cluster.nodes, &cluster.options).await, Ok(()));
    let outcome = cluster.client(1, TIMEOUT).await.invoke(&Op::new("acquire", Value::Nil)).await;
    assert!(matches!(outcome, Outcome::Ok(_)), "{outcome:?}");

    let node = &cluster.nodes[0];
    for port in ports {
        let anonymous = targets::clients::redis::Redis::default();
        let error = anonymous.status(&format!("{}:{port}", node.client)).await.unwrap_err();
        assert!(error.reason.starts_with("NOAUTH"), "{error}");
    }
    let spec = cluster.target.process(node, &cluster.nodes, "data".as_ref(), &cluster.options).unwrap();
    let config = logs[0].with_file_name(&spec.files[0].path);
    assert_eq!(config.parent().unwrap().metadata().unwrap().mode() & 0o777, 0o700);
    let config = std::fs::read_to_string(config).unwrap();
    let password = config.lines().find_map(|line| line.strip_prefix("requirepass ")).unwrap();
    assert!(!format!("{:?} {:?}", spec.args, spec.env).contains(password));
    assert!(logs.iter().all(|log| !std::fs::read_to_string(log).unwrap().contains(password)));
}

#[tokio::test]
async fn servers_outside_the_sandbox_need_a_password() {
    if have("redis-server", "redis-server") {
        assert_password_protects(Redis::default(), &[("down-after", "10s")], &[6379, 26379]).await;
        assert_password_protects(RedisLock::default(), &[("ttl", "8s"), ("server-timeout", "2s")], &[6379])
            .await;
    }
}
