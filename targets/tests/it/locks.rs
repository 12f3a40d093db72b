//! Lock clients against real servers.

use std::time::{Duration, Instant};

use checkers::Value;
use targets::Target;
use targets::file::load;
use targets::redis_lock::RedisLock;
use workloads::{Client, Op, Outcome};

use crate::cluster::{Cluster, examples, have, postgres_can_run};

/// Longer than any lease that a test waits out.
const TIMEOUT: Duration = Duration::from_secs(20);

async fn ask(client: &mut dyn Client, f: &str) -> Outcome {
    client.invoke(&Op::new(f, Value::Nil)).await
}

/// Retries until the lock is granted, and returns the token.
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

/// Releases the lock if it is held, and checks that a second release fails.
async fn release(client: &mut dyn Client) {
    ask(client, "release").await;
    let again = ask(client, "release").await;
    assert!(matches!(again, Outcome::Fail(_)), "a second release must fail: {again:?}");
}

async fn assert_exclusion_and_fencing(one: &mut dyn Client, two: &mut dyn Client) {
    let first = acquire(one).await;
    let taken = ask(two, "acquire").await;
    let kept = ask(one, "renew").await;
    // On a slow machine the lease may expire, so either call may succeed, but never both.
    assert!(!(is_ok(&taken) && is_ok(&kept)), "{taken:?} {kept:?}");
    release(one).await;
    release(two).await;
    let second = acquire(one).await;
    assert!(second > first, "{second} after {first}");
    assert!(is_ok(&write(one, second, true).await));
    let stale = write(two, first, true).await;
    assert!(matches!(stale, Outcome::Fail(_)), "{stale:?}");
    assert!(is_ok(&write(two, first, false).await), "an unfenced write accepts any token");
    ask(one, "release").await;
}

#[tokio::test]
async fn redlock_needs_a_majority() {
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
    let Outcome::Fail(reason) = ask(&mut *two, "acquire").await else { panic!("two clients hold the lock") };
    assert_eq!(reason, "held by another client", "two of three servers suffice");
    assert!(is_ok(&ask(&mut *one, "release").await));
    cluster.kill(1);
    let alone = ask(&mut *two, "acquire").await;
    assert!(matches!(alone, Outcome::Fail(_)), "one of three is not enough: {alone:?}");
}

async fn assert_elects_one_leader(cluster: &Cluster) {
    let (mut one, mut two) = (cluster.client(0, TIMEOUT).await, cluster.client(0, TIMEOUT).await);
    let began = Instant::now();
    loop {
        let (first, second) = (ask(&mut *one, "leader").await, ask(&mut *two, "leader").await);
        // The term may end between the two calls.
        if is_ok(&first) && first == second {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "{first:?} {second:?}");
    }
}

/// Checks that a target's lock is exclusive and becomes available after its holder crashes.
async fn assert_lock_survives_crash(file: &str) {
    let mut cluster = Cluster::new(load(&examples().join(file)).unwrap(), 1, &[]);
    cluster.start_all().await;
    if cluster.target.workloads().contains(&"election") {
        assert_elects_one_leader(&cluster).await;
    }
    let (mut one, mut two) = (cluster.client(0, TIMEOUT).await, cluster.client(0, TIMEOUT).await);
    assert_exclusion_and_fencing(&mut *one, &mut *two).await;
    // The holder never releases, so the lease must expire.
    let crashed = acquire(&mut *one).await;
    drop(one);
    let mut next = cluster.client(0, TIMEOUT).await;
    assert!(acquire(&mut *next).await > crashed);
}

#[tokio::test]
async fn etcd_lock_is_exclusive_and_expires() {
    if have("etcd", "etcd-server") {
        assert_lock_survives_crash("etcd.toml").await;
    }
}

#[tokio::test]
async fn zookeeper_lock_is_exclusive_and_expires() {
    if have("java", "default-jre-headless") && have("/usr/share/java/zookeeper.jar", "libzookeeper-java") {
        assert_lock_survives_crash("zookeeper.toml").await;
    }
}

#[tokio::test]
async fn postgres_lock_is_exclusive_and_expires() {
    if postgres_can_run() {
        assert_lock_survives_crash("postgres.toml").await;
    }
}
