//! Each product as its image starts it, tested without an option.

use super::assert_has;
use super::engine::Engine;
use crate::program::{Ended, is_ok};

pub const SHORT: &str = "--faults none --time-limit 3s --rate 20 --op-timeout 10s --min-operations 1";

/// Starts an engine with further `images`, and writes `compose.yaml`.
pub fn with_project(images: &str, project: &str) -> Option<Engine> {
    let engine = Engine::start()?;
    if !images.is_empty() {
        engine.load(images);
    }
    engine.dir.file("compose.yaml", project);
    Some(engine)
}

/// Runs the first command that Stormglass suggests for `compose.yaml`.
#[track_caller]
pub fn run_suggested(engine: &Engine, flags: &str) -> Ended {
    let overview = engine.execute("run compose.yaml").stderr;
    let suggested = overview.lines().find_map(|line| line.trim().strip_prefix("stormglass run "));
    engine.execute(&format!("run {} {flags}", suggested.expect(&overview)))
}

/// Returns the settings of the first server in the latest run.
pub fn recorded_settings(engine: &Engine) -> serde_json::Value {
    engine.dir.json("results.json")["deployment"]["containers"][0]["server"]["settings"].take()
}

#[track_caller]
pub fn assert_valid(images: &str, project: &str) {
    let Some(engine) = with_project(images, project) else { return };
    run_suggested(&engine, SHORT).with_code(0);
    assert!(engine.dir.history().iter().any(is_ok));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn postgres_has_the_login_of_its_variables_and_a_wrong_one_is_named() {
    let project = "
services:
  db:
    image: postgres:15
    environment: { POSTGRES_USER: notes, POSTGRES_PASSWORD_FILE: /run/secrets/login }
    secrets: [login]
secrets: { login: { file: login.txt } }
";
    let Some(engine) = with_project("postgres=postgres:15", project) else { return };
    engine.dir.file("login.txt", "made-up-password-1\n");
    run_suggested(&engine, SHORT).with_code(0);
    run_suggested(&engine, &format!("{SHORT} --opt user=notes --opt password=file:login.txt")).with_code(0);
    let refused = run_suggested(&engine, "--opt password=another-one").with_code(254).stderr;
    assert_has(&refused, "db-1 refuses the login: password authentication failed");
    assert_has(&refused, "--opt user=…, --opt password=…");
    let tried = engine.execute("try postgres --compose compose.yaml --opt password=another-one");
    assert_has(&tried.with_code(254).stderr, "db-1 refuses the login");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn mongodb_needs_no_replica_set() {
    assert_valid("mongo=mongo:8", "services: { db: { image: 'mongo:8' } }");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn mongodb_has_its_root_user_and_an_older_login_works_too() {
    let project = r#"
services:
  db:
    image: mongo:8
    environment: { MONGO_INITDB_ROOT_USERNAME: root, MONGO_INITDB_ROOT_PASSWORD: example }
    configs: [{ source: users, target: /docker-entrypoint-initdb.d/users.js }]
configs:
  users:
    content: |
      db.getSiblingDB("shop").createUser({ user: "a,b=c", pwd: "made-up", roles: ["readWrite"], mechanisms: ["SCRAM-SHA-1"] })
"#;
    let Some(engine) = with_project("mongo=mongo:8", project) else { return };
    run_suggested(&engine, SHORT).with_code(0);
    let user = "--opt user=a,b=c --opt database=shop --opt auth-database=shop";
    run_suggested(&engine, &format!("{SHORT} {user} --opt password=made-up")).with_code(0);
    let refused = run_suggested(&engine, &format!("{user} --opt password=another-one")).with_code(254).stderr;
    assert_has(&refused, "authentication failed for `a,b=c`");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn mysql_has_its_root_password() {
    assert_valid(
        "mysql=mysql:8",
        "services: { db: { image: 'mysql:8', environment: [MYSQL_ROOT_PASSWORD=example] } }",
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn mariadb_has_its_user_if_the_root_password_is_random() {
    let variables =
        "MARIADB_RANDOM_ROOT_PASSWORD=1, MARIADB_USER=shop, MARIADB_PASSWORD=example, MARIADB_DATABASE=shop";
    assert_valid(
        "mariadb=mariadb:10",
        &format!("services: {{ db: {{ image: 'mariadb:10', environment: [{variables}] }} }}"),
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn rabbitmq_has_its_user_and_virtual_host() {
    let variables =
        "RABBITMQ_DEFAULT_USER=shop, RABBITMQ_DEFAULT_PASS=example, RABBITMQ_DEFAULT_VHOST=orders";
    assert_valid(
        "rabbitmq=rabbitmq:3",
        &format!("services: {{ mq: {{ image: 'rabbitmq:3', environment: [{variables}] }} }}"),
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn nats_has_its_token_and_is_refused_without_jetstream() {
    let project = "services: { bus: { image: 'nats:2', command: --jetstream --auth made-up-token-1 } }";
    let Some(engine) = with_project("nats=nats:2", project) else { return };
    run_suggested(&engine, SHORT).with_code(0);
    engine.dir.file("compose.yaml", "services: { bus: { image: 'nats:2' } }");
    assert_has(&run_suggested(&engine, SHORT).with_code(254).stderr, "add `--jetstream`");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn one_zookeeper_works() {
    assert_valid("zookeeper=zookeeper:3.8", "services: { zk: { image: 'zookeeper:3.8' } }");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn consul_works_in_development_mode() {
    let project = "services: { consul: { image: 'hashicorp/consul:1' } }";
    let Some(engine) = with_project("consul=hashicorp/consul:1", project) else { return };
    run_suggested(&engine, SHORT).with_code(0);
    // With some seeds, the first holder stalls and keeps the lock for the whole load.
    run_suggested(&engine, &format!("{SHORT} --workload lock --seed 1")).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn one_etcd_works_on_another_port() {
    let command = "etcd --listen-client-urls http://0.0.0.0:12379 --advertise-client-urls http://kv:12379";
    assert_valid("etcd=etcd:3", &format!("services: {{ kv: {{ image: 'etcd:3', command: '{command}' }} }}"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redis_has_the_password_of_its_configuration_and_the_name_that_its_sentinel_monitors() {
    let project = r#"
services:
  main:
    image: redis:7
    command: redis-server /etc/own.conf
    configs: [{ source: own, target: /etc/own.conf }]
  copy:
    image: redis:7
    command: --replicaof main 6379 --masterauth made-up-password-1
  watcher:
    image: redis:7
    depends_on: [main, copy]
    command:
      - sh
      - -c
      - |
        printf 'sentinel %s\n' 'resolve-hostnames yes' 'announce-hostnames yes' 'monitor shop main 6379 1' \
          'auth-pass shop made-up-password-1' >s.conf
        exec redis-sentinel s.conf
configs: { own: { content: "requirepass made-up-password-1\nrepl-diskless-sync-delay 0\n" } }
"#;
    assert_valid("", project);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_target_file_waits_for_the_database_that_its_application_creates() {
    let project = "
services:
  db: { image: 'postgres:15', environment: [POSTGRES_PASSWORD=example] }
  app:
    image: postgres:15
    environment: [PGPASSWORD=example]
    expose: [8080]
    entrypoint: [sh, -c, 'until pg_isready -h db; do sleep 1; done; sleep 10; psql -h db -U postgres -c \"CREATE DATABASE shop\"; exec sleep 600']
";
    let target = r#"
compose = "compose.yaml"

[client]
service = "db"
protocol = "postgres"
address = "{{ node.client_ip }}:5432"
password = "example"
database = "shop"
"#;
    let Some(engine) = with_project("postgres=postgres:15", project) else { return };
    engine.dir.file("shop.toml", target);
    engine.execute(&format!("run shop.toml {SHORT}")).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn settings_are_recorded_although_the_client_in_the_container_cannot_log_in() {
    let project = "
services:
  a: { image: postgres:15, command: -p 5433, environment: { POSTGRES_PASSWORD: example } }
  b:
    image: mariadb:10
    environment: { MARIADB_RANDOM_ROOT_PASSWORD: 1, MARIADB_USER: u, MARIADB_PASSWORD: made-up, MARIADB_DATABASE: d }
";
    let Some(engine) = with_project("postgres=postgres:15 mariadb=mariadb:10", project) else { return };
    for (target, name, value) in
        [("postgres", "fsync", "on"), ("mysql", "innodb_flush_log_at_trx_commit", "1")]
    {
        engine.execute(&format!("run {target} --compose . {SHORT}")).with_code(0);
        assert_eq!(recorded_settings(&engine)[name], value);
    }
}
