//! Redis Sentinel and Redis Cluster.

use std::time::{Duration, Instant};

use checkers::Value;
use targets::Target;
use targets::redis::Redis;
use workloads::{Op, Outcome};

use crate::cluster::{Cluster, have};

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
        let after = cluster.target.status(&cluster.nodes[1]).await.unwrap();
        if after.term > before.term {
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
