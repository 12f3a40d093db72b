//! In running containers, the built-in clients use data with the name of their run, and remove it.

use nix::sys::signal::Signal;

use super::engine::Engine;
use super::stock::{SHORT, with_project};
use crate::program::{LIMIT, is_ok, wait_until};

/// Starts `service` as `db`. The command `listing` in it shows its data, which `preparation` begins.
#[track_caller]
fn assert_nothing_stays(
    target: &str,
    images: &str,
    service: &str,
    [preparation, listing]: [&str; 2],
    flags: &[&str],
) {
    let Some(engine) = with_project(images, "") else { return };
    engine.up("own", &format!("services: {{ db: {service} }}"));
    let inside = |engine: &Engine, command: &str| engine.try_docker(&format!("exec own-db-1 {command}"));
    wait_until(4 * LIMIT, || inside(&engine, preparation)).expect("the server starts");
    let before = inside(&engine, listing).unwrap();
    assert!(before.contains("foreign"), "{before}");

    let args = format!("{target} --containers project=own --yes");
    for flags in flags {
        // So short a run can have too few locks for a verdict.
        engine.execute(&format!("run {args} {SHORT} {flags}")).without_violation();
        assert_eq!(inside(&engine, listing).unwrap(), before, "{flags}");
    }
    for signal in [Signal::SIGINT, Signal::SIGKILL] {
        let run = engine
            .run_until(&format!("{args} -t 300s -r 20"), "out", |event| is_ok(event) && event["f"] != "read");
        wait_until(LIMIT, || inside(&engine, listing).filter(|now| now.contains("stormglass_")))
            .expect("data of the run");
        run.signal(signal);
        run.end_within(4 * LIMIT);
        let is_clean = wait_until(4 * LIMIT, || inside(&engine, listing).filter(|now| *now == before));
        assert!(is_clean.is_some(), "after {signal}: {:?}", inside(&engine, listing));
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn postgres_keeps_only_its_own_tables() {
    let service = "{ image: 'postgres:15', environment: [POSTGRES_PASSWORD=example] }";
    let psql = "psql -h 127.0.0.1 -U postgres -Atc";
    let commands = [
        format!("{psql} 'CREATE TABLE stormglass_set_foreign ()'"),
        format!(
            r#"{psql} "SELECT replace(tablename, 'stormglass_set_', '') FROM pg_tables WHERE schemaname = 'public'""#
        ),
    ];
    let flags = ["-w append", "-w lock"];
    assert_nothing_stays(
        "postgres",
        "postgres=postgres:15",
        service,
        commands.each_ref().map(String::as_str),
        &flags,
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn mariadb_keeps_only_its_own_tables() {
    let service =
        "{ image: 'mariadb:10', environment: [MARIADB_ROOT_PASSWORD=example, MARIADB_DATABASE=shop] }";
    let commands = [
        "mariadb -h 127.0.0.1 -pexample shop -e 'CREATE TABLE foreigners (id INT)'",
        "mariadb -h 127.0.0.1 -pexample shop -e 'SHOW TABLES; SHOW DATABASES'",
    ];
    assert_nothing_stays("mysql", "mariadb=mariadb:10", service, commands, &[""]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn mongodb_keeps_only_its_own_databases() {
    let commands = [
        r#"mongosh foreign --eval 'db.items.insertOne({})'"#,
        r#"mongosh --eval 'print(db.adminCommand({listDatabases: 1}).databases.map(it => it.name).join())'"#,
    ];
    assert_nothing_stays("mongodb", "mongo=mongo:8", "{ image: 'mongo:8' }", commands, &[""]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn rabbitmq_keeps_only_its_own_queues() {
    let commands = [
        // As root, the tool would create a cookie that the server cannot read.
        r#"sh -c 'test -e /var/lib/rabbitmq/.erlang.cookie && rabbitmqctl add_vhost foreign'"#,
        r#"sh -c 'rabbitmqctl -q list_vhosts --no-table-headers | grep foreign && rabbitmqctl -q list_queues name'"#,
    ];
    assert_nothing_stays("rabbitmq", "rabbitmq=rabbitmq:3", "{ image: 'rabbitmq:3' }", commands, &[""]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn nats_keeps_only_its_own_streams() {
    let service = "{ image: 'nats:2', command: --jetstream --store_dir /tmp/store }";
    let commands =
        ["sh -c 'test -d /tmp/store/jetstream && touch /tmp/store/foreign'", "find /tmp/store -type f"];
    assert_nothing_stays("nats", "nats=nats:2", service, commands, &[""]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn consul_keeps_only_its_own_keys_and_nodes() {
    let commands = ["consul kv put foreign 1", "sh -c 'consul kv get -recurse && consul catalog nodes'"];
    let flags = ["", "-w lock"];
    assert_nothing_stays(
        "consul",
        "consul=hashicorp/consul:1",
        "{ image: 'hashicorp/consul:1' }",
        commands,
        &flags,
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn zookeeper_keeps_only_its_own_znodes() {
    let commands = ["zkCli.sh create /foreign", r"sh -c 'zkCli.sh ls / 2>&1 | grep ^\\[.*foreign'"];
    let flags = ["-w set", "-w lock"];
    assert_nothing_stays(
        "zookeeper",
        "zookeeper=zookeeper:3.8",
        "{ image: 'zookeeper:3.8' }",
        commands,
        &flags,
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_database_with_few_free_connections_is_refused_and_keeps_no_table() {
    let postgres = "{ image: 'postgres:15', environment: [POSTGRES_PASSWORD=example], \
                    command: [postgres, -c, max_connections=30] }";
    let mariadb = "{ image: 'mariadb:10', environment: [MARIADB_ROOT_PASSWORD=example, MARIADB_DATABASE=shop], \
                   command: [mariadbd, --max-connections=30] }";
    for (target, images, service, listing) in [
        (
            "postgres",
            "postgres=postgres:15",
            postgres,
            "psql -h 127.0.0.1 -U postgres -Atc 'TABLE pg_tables'",
        ),
        ("mysql", "mariadb=mariadb:10", mariadb, "mariadb -h 127.0.0.1 -pexample shop -e 'SHOW TABLES'"),
    ] {
        let Some(engine) = with_project(images, "") else { return };
        engine.up("own", &format!("services: {{ db: {service} }}"));
        let tables = || engine.try_docker(&format!("exec own-db-1 {listing}"));
        wait_until(4 * LIMIT, tables).expect("the server starts");
        let run = |clients| {
            engine.execute(&format!("run {target} --containers project=own --yes {SHORT} -c {clients}"))
        };
        super::assert_has(&run(20).with_code(254).stderr, "(max_connections)");
        assert!(!tables().unwrap().contains("stormglass_"));
        run(2).with_code(0);
    }
}
