//! Which servers a run takes, and which runs are suggested.

use super::*;
use crate::TargetOptions;
use crate::adapter::Basis;

/// Returns each run as its target and its services.
fn suggested(services: &[ServiceOutline]) -> Vec<String> {
    let words = |run: SuggestedRun| [vec![run.target.to_owned()], run.services].concat().join(" ");
    suggested_runs(services).into_iter().map(words).collect()
}

fn patroni() -> Vec<ServiceOutline> {
    let member =
        |name| with_variables("PATRONI_ETCD3_HOSTS='etcd1:2379','etcd2:2379'", service(name, "patroni", ""));
    let etcd = |name| {
        service(name, "patroni", "etcd --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380")
    };
    vec![
        etcd("etcd1"),
        etcd("etcd2"),
        service("haproxy", "patroni", "haproxy"),
        member("patroni1"),
        member("patroni2"),
    ]
}

#[test]
fn unrelated_servers_are_refused_with_the_choices() {
    let services =
        [service("cache", "redis:7", ""), service("queue", "redis:7", "redis-server --appendonly yes")];
    let error = attached("redis", &services, &[]).err().unwrap();
    assert!(error.reason.ends_with("choose one with `--service cache` or `--service queue`"), "{error}");
    assert_eq!(suggested(&services), ["redis cache", "redis queue"]);
    assert_eq!(attached("redis", &services, &["queue"]).unwrap().services, ["queue"]);

    // The name of one service is the user and the program of the other.
    let test =
        with_variables("POSTGRES_USER=postgres", service("test-db", "postgres:18", "postgres -c fsync=off"));
    assert_eq!(
        suggested(&[service("postgres", "postgres:18", ""), test]),
        ["postgres postgres", "postgres test-db"]
    );
}

#[test]
fn servers_that_name_each_other_or_have_a_common_step_are_one_system() {
    let copy = "bash -c 'until pg_basebackup -h db -D data -R; do sleep 1; done; exec postgres'";
    let member = |name| service(name, "mongo:8", "--replSet rs0");
    let node = |name| service(name, "redis:7", "redis-server /node.conf");
    for (services, expected) in [
        (vec![service("db", "postgres:18", ""), service("copy", "postgres:18", copy)], "postgres"),
        (vec![member("a"), member("b"), service("ui", "mongo-express", "")], "mongodb"),
        (vec![service("mysql-master", "mysql:8", ""), service("mysql-slave", "mysql:8", "")], "mysql"),
        (
            vec![node("a"), node("b"), service("creator", "redis:7", "redis-cli --cluster create a:1 b:1")],
            "redis",
        ),
        (
            vec![
                node("a"),
                with_file("/node.conf", "replicaof a 6379", node("b")),
                service("sentinel", "redis:7", ""),
            ],
            "redis",
        ),
    ] {
        assert_eq!(suggested(&services), [expected]);
        let started = attached(expected, &services, &[]).unwrap().services;
        assert_eq!(
            started.len(),
            services.iter().filter(|service| service.name != "ui").count(),
            "{started:?}"
        );
    }
}

#[test]
fn a_server_with_the_flag_of_a_cluster_or_a_tool_in_its_script_is_no_setup_step() {
    let routed = after("a", service("b", "nats", "-js --cluster nats://0.0.0.0:6222 --routes nats://a:6222"));
    let cluster = [service("a", "nats", "-js --cluster nats://0.0.0.0:6222"), routed];
    assert_eq!(attached("nats", &cluster, &[]).unwrap().target.serving_nodes(2), 2);
    let script = "sh -c 'until psql -h primary; do sleep 1; done\npostgres'";
    let pair = [service("primary", "postgres", ""), service("replica", "postgres", script)];
    assert!(!companions::is_setup_step(&pair[1]));
}

#[test]
fn tools_and_clients_of_a_product_are_not_its_servers() {
    let services = [
        service("postgres", "postgres:18", ""),
        service("backup", "postgres:18", "sh -c 'pg_dump -h postgres'"),
        service("shell", "mongo:8", "sleep infinity"),
        service("app", "own", "wait-for postgres -- serve --cache redis"),
        service("exporter", "prometheuscommunity/postgres-exporter", ""),
        ServiceOutline { is_built: true, base_image: "mongo:8".to_owned(), ..service("documents", "", "") },
        service("events", "nats", ""),
    ];
    assert_eq!(suggested(&services), ["postgres", "mongodb", "nats"]);
    assert_eq!(attached("postgres", &services, &[]).unwrap().target.serving_nodes(2), 1);
}

#[test]
fn a_proxy_is_suggested_only_for_the_protocol_that_it_passes_on() {
    let shared = "DB_HOST=db DATABASE_URL=postgres://db:5432/shop REDIS_HOST=cache";
    let services = [
        service("db", "postgres:18", ""),
        service("cache", "redis:7", ""),
        with_variables(shared, service("pool", "edoburu/pgbouncer", "")),
        with_variables(shared, after("db", service("web", "nginx", ""))),
        with_file(
            "/haproxy.cfg",
            "bind :7000\nserver one cache:6379 check",
            service("balancer", "haproxy", ""),
        ),
    ];
    let proxies = Vec::from_iter(suggested_runs(&services).into_iter().map(|run| run.proxies));
    assert_eq!(proxies, [["pool"], ["balancer:7000"]]);
}

#[test]
fn patroni_gets_its_coordinators_and_comes_before_them() {
    assert_eq!(suggested(&patroni()), ["postgres", "etcd"]);
    let Attached { target, services, .. } = attached("postgres", &patroni(), &[]).unwrap();
    assert_eq!(services, ["patroni1", "patroni2", "etcd1", "etcd2"]);
    assert_eq!(target.serving_nodes(4), 2);
}

#[test]
fn clients_enter_through_a_proxy_and_only_the_servers_behind_it_elect_a_primary() {
    let target = attached("patroni", &patroni(), &["haproxy:5000"]).unwrap().target;
    let roles = Vec::from_iter(target.roles().iter().map(|role| (role.name.as_str(), role.elects_primary)));
    assert_eq!(
        roles,
        [("haproxy", false), ("patroni1", true), ("patroni2", true), ("etcd1", false), ("etcd2", false)]
    );
    assert_eq!(target.serving_nodes(5), 1);

    let services =
        [service("a", "redis:7", ""), service("b", "redis:7", ""), after("b", service("front", "own", ""))];
    assert_eq!(attached("redis", &services, &["front"]).unwrap().services, ["b", "front"]);
}

#[test]
fn clients_promise_only_what_the_servers_do() {
    let defaults = |target, services: &[ServiceOutline]| {
        let target = attached(target, services, &[]).unwrap().target;
        let options = TargetOptions { nodes: 1, ..TargetOptions::default() };
        let promise =
            target.workload_defaults("set", &options, Basis::Configuration).pop().map(|(_, value)| value);
        let workloads = target.about().workloads;
        (workloads[0], promise, workloads.contains(&"append"))
    };
    let acknowledged = Some("acknowledged".to_owned());
    let pair = [service("primary", "postgres", ""), service("replica", "postgres", "")];
    assert_eq!(defaults("postgres", &pair), ("set", acknowledged.clone(), true));
    assert_eq!(defaults("mysql", &[service("db", "mysql", "")]), ("set", None, true));
    assert_eq!(defaults("mongodb", &[service("db", "mongo", "")]), ("set", acknowledged.clone(), false));
    assert_eq!(defaults("mongodb", &[service("db", "mongo", "--replSet rs0")]), ("set", acknowledged, true));
}

#[test]
fn a_proxy_without_known_servers_is_no_primary() {
    let services = [service("db", "own", ""), after("db", service("pooler", "edoburu/pgbouncer", ""))];
    let elects_primary =
        |named| attached("postgres", &services, &[named]).unwrap().target.about().elects_primary;
    assert!(elects_primary("db"));
    assert!(!elects_primary("pooler"));
}

#[test]
fn the_client_of_mysql_expects_the_isolation_of_the_product() {
    let promised = |image: &str, command: &str, level: &str| {
        let target = attached("mysql", &[service("db", image, command)], &[]).unwrap().target;
        let options = vec![("isolation".to_owned(), level.to_owned())];
        let options = TargetOptions { nodes: 1, options, ..TargetOptions::default() };
        let defaults = target.workload_defaults("append", &options, Basis::Configuration);
        defaults.into_iter().find(|(name, _)| name == "isolation").unwrap().1
    };
    assert_eq!(promised("mysql:8", "", "repeatable-read"), "repeatable-read");
    assert_eq!(promised("mariadb:11", "", "repeatable-read"), "snapshot-isolation");
    assert_eq!(promised("mariadb:11", "", "serializable"), "serializable");
    let member = "--wsrep-cluster-address=gcomm://db";
    assert_eq!(promised("mariadb:11", member, "serializable"), "snapshot-isolation");
}
