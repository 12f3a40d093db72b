//! Locks on the servers that keep them.

use std::time::{Duration, Instant};

use checkers::Value;
use targets::Target;
use targets::file::load;
use targets::redis_lock::RedisLock;
use workloads::{Client, Op, Outcome};

use crate::cluster::{Cluster, examples, have, postgres_can_run};

/// Longer takes no lease of others.
const TIMEOUT: Duration = Duration::from_secs(20);

async fn ask(client: &mut dyn Client, f: &str) -> Outcome {
    client.invoke(&Op::new(f, Value::Nil)).await
}

/// The token of a client that asks until it has the lock.
async fn acquire(client: &mut dyn Client) -> i64 {
    let began = Instant::now();
    loop {
        match ask(client, "acquire").await {
            Outcome::Ok(grant) => return grant["token"].as_int().expect("a token"),
            other => assert!(began.elapsed() < TIMEOUT, "{other:?}"),
        }
    }
}

async fn write(client: &mut dyn Client, token: i64, fenced: bool) -> Outcome {
    let entry = |name: &str, value: Value| (Value::from(name), value);
    let entries = [
        entry("fenced", Value::Bool(fenced)),
        entry("token", Value::Int(token)),
        entry("value", Value::Int(1)),
    ];
    client.invoke(&Op::new("write", Value::Map(entries.into()))).await
}

fn is_ok(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Ok(_))
}

/// Lets go of what may be held.
async fn release(client: &mut dyn Client) {
    ask(client, "release").await;
    let again = ask(client, "release").await;
    assert!(matches!(again, Outcome::Fail(_)), "there is nothing left to let go: {again:?}");
}

/// What a lock and the resource behind it owe two clients.
async fn assert_exclusion_and_fencing(one: &mut dyn Client, two: &mut dyn Client) {
    let first = acquire(one).await;
    let taken = ask(two, "acquire").await;
    let kept = ask(one, "renew").await;
    // A slow machine may have taken longer than the lease.
    assert!(!(is_ok(&taken) && is_ok(&kept)), "{taken:?} {kept:?}");
    release(one).await;
    release(two).await;
    let second = acquire(one).await;
    assert!(second > first, "{second} after {first}");
    assert!(is_ok(&write(one, second, true).await));
    let stale = write(two, first, true).await;
    assert!(matches!(stale, Outcome::Fail(_)), "{stale:?}");
    assert!(is_ok(&write(two, first, false).await), "a resource that does not look at tokens takes any");
    ask(one, "release").await;
}

#[tokio::test]
async fn a_majority_of_redis_servers_is_a_lock() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let options = [("ttl", "30s"), ("restart-delay", "0")];
    let mut cluster = Cluster::new(RedisLock::default(), 3, &options);
    cluster.start_all().await;
    let (mut one, mut two) = (cluster.client(0, TIMEOUT).await, cluster.client(1, TIMEOUT).await);
    assert_exclusion_and_fencing(&mut *one, &mut *two).await;

    cluster.kill(2);
    acquire(&mut *one).await;
    let Outcome::Fail(reason) = ask(&mut *two, "acquire").await else { panic!("held by two") };
    assert_eq!(reason, "held by somebody", "one of three need not answer");
    assert!(is_ok(&ask(&mut *one, "release").await));
    cluster.kill(1);
    let alone = ask(&mut *two, "acquire").await;
    assert!(matches!(alone, Outcome::Fail(_)), "one of three is not enough: {alone:?}");
}

/// Clients elect one of themselves, and all know whom.
async fn assert_elects_one_leader(cluster: &Cluster) {
    let (mut one, mut two) = (cluster.client(0, TIMEOUT).await, cluster.client(0, TIMEOUT).await);
    let began = Instant::now();
    loop {
        let (first, second) = (ask(&mut *one, "leader").await, ask(&mut *two, "leader").await);
        // It may be over between the two.
        if is_ok(&first) && first == second {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "{first:?} {second:?}");
    }
}

/// A lock of a system that a file describes: held by one, and by somebody else after a crash.
async fn assert_lock_survives_crash(file: &str) {
    let mut cluster = Cluster::new(load(&examples().join(file)).unwrap(), 1, &[]);
    cluster.start_all().await;
    if cluster.target.workloads().contains(&"election") {
        assert_elects_one_leader(&cluster).await;
    }
    let (mut one, mut two) = (cluster.client(0, TIMEOUT).await, cluster.client(0, TIMEOUT).await);
    assert_exclusion_and_fencing(&mut *one, &mut *two).await;
    // Nobody lets go: it ends by itself.
    let crashed = acquire(&mut *one).await;
    drop(one);
    let mut next = cluster.client(0, TIMEOUT).await;
    assert!(acquire(&mut *next).await > crashed);
}

#[tokio::test]
async fn a_lease_of_etcd_is_a_lock() {
    if have("etcd", "etcd-server") {
        assert_lock_survives_crash("etcd.toml").await;
    }
}

#[tokio::test]
async fn a_znode_of_a_session_is_a_lock() {
    if have("java", "default-jre-headless") && have("/usr/share/java/zookeeper.jar", "libzookeeper-java") {
        assert_lock_survives_crash("zookeeper.toml").await;
    }
}

#[tokio::test]
async fn a_row_of_postgres_is_a_lock() {
    if postgres_can_run() {
        assert_lock_survives_crash("postgres.toml").await;
    }
}
