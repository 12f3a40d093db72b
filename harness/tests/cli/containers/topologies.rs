//! Replicas, proxies, TLS and slow starts.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

use super::assert_has;
use super::engine::Engine;
use super::stock::{SHORT, assert_valid, recorded_settings, run_suggested, with_project};
use crate::program::is_installed;

/// The replica lags by an hour, so any read from it would be stale.
const REPLICATED_POSTGRES: &str = r#"
services:
  db:
    image: postgres:15
    environment: { POSTGRES_PASSWORD: example }
    configs: [{ source: access, target: /docker-entrypoint-initdb.d/access.sh }]
  copy:
    image: postgres:15
    user: postgres
    environment: { PGPASSWORD: example }
    command:
      - bash
      - -c
      - |
        until pg_basebackup -h db -U postgres -D /tmp/data -R -c fast; do sleep 1; done
        exec postgres -D /tmp/data -c recovery_min_apply_delay=1h
  pooler:
    image: edoburu/pgbouncer
    environment: { DB_HOST: db, DB_USER: postgres, DB_PASSWORD: example, AUTH_TYPE: scram-sha-256, POOL_MODE: transaction }
configs:
  access: { content: "echo 'host replication all all scram-sha-256' >>$$PGDATA/pg_hba.conf" }
"#;

#[test]
#[ignore = "slow: run by ci/nightly"]
fn clients_of_postgres_avoid_a_replica_that_lags_and_can_use_a_pooler() {
    let images = "postgres=postgres:15 pgbouncer=edoburu/pgbouncer";
    let Some(engine) = with_project(images, REPLICATED_POSTGRES) else { return };
    run_suggested(&engine, &format!("{SHORT} --workload register")).with_code(0);
    assert!(engine.dir.latest().join("nodes/copy-1").exists());
    let pooled = "--service pooler --workload append --opt isolation=serializable";
    run_suggested(&engine, &format!("{SHORT} {pooled}")).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn behind_a_proxy_the_primary_is_the_server() {
    let project = r#"
services:
  db:
    image: postgres:15
    command: postgres -c synchronous_commit=off -c wal_writer_delay=10s
    environment: { POSTGRES_PASSWORD: example }
  proxy:
    image: nginx:1
    depends_on: [db]
    configs: [{ source: own, target: /etc/nginx/nginx.conf }]
configs:
  own: { content: "user nginx; events {} stream { server { listen 5000; proxy_pass db:5432; } }" }
"#;
    let Some(engine) = with_project("postgres=postgres:15 nginx=nginx:1", project) else { return };
    let flags =
        "--service proxy:5000 -w set --faults kill:primaries --fault-interval 3s -t 10s -r 30 --seed 1";
    run_suggested(&engine, flags).with_code(1);
    let history = engine.dir.history();
    let kill = history.iter().find(|event| is_installed(event, "kill")).unwrap().to_string();
    assert!(kill.contains("db-1") && !kill.contains("proxy-1"), "{kill}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn patroni_gets_its_etcd_and_the_login_of_its_configuration() {
    let project = r#"
x-member: &member
  image: patroni
  command: /etc/patroni.yml
  # Without these ids, Compose 2.40.1 fails on an image whose user has a name.
  configs: [{ source: own, target: /etc/patroni.yml, uid: "0", gid: "0" }]
services:
  store:
    image: etcd:3
    command: etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://store:2379
  one:
    <<: *member
    environment: [PATRONI_NAME=one, PATRONI_RESTAPI_CONNECT_ADDRESS=one:8008, PATRONI_POSTGRESQL_CONNECT_ADDRESS=one:5432]
  two:
    <<: *member
    environment: [PATRONI_NAME=two, PATRONI_RESTAPI_CONNECT_ADDRESS=two:8008, PATRONI_POSTGRESQL_CONNECT_ADDRESS=two:5432]
configs:
  own:
    content: |
      scope: shop
      etcd3: { host: "store:2379" }
      restapi: { listen: "0.0.0.0:8008" }
      bootstrap: { dcs: { ttl: 120 } }
      postgresql:
        listen: 0.0.0.0:5432
        pg_hba: ["local all all trust", "host all,replication all all md5"]
        authentication:
          replication: { username: copier, password: made-up-password-1 }
          superuser: { username: postgres, password: made-up-password-2 }
"#;
    assert_valid("patroni=patroni etcd=etcd:3", project);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn clients_of_redis_stay_with_their_proxy() {
    let project = r#"
services:
  main: { image: "redis:7", command: "--requirepass made-up-password-1 --save ''" }
  proxy:
    image: nginx:1
    depends_on: [main]
    configs: [{ source: own, target: /etc/nginx/nginx.conf }]
configs:
  own: { content: "user nginx; events {} stream { server { listen 6379; proxy_pass main:6379; } }" }
"#;
    let Some(engine) = with_project("nginx=nginx:1", project) else { return };
    run_suggested(&engine, "--service proxy -w set --faults kill:primaries --fault-interval 3s -t 8s -r 20")
        .with_code(1);
    let history = engine.dir.history();
    let mut by_clients = history.iter().filter(|event| event["f"] == "add" && event["type"] == "ok");
    assert!(by_clients.clone().count() > 0 && by_clients.all(|event| event["node"] == "proxy-1"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn clients_of_mariadb_use_the_source() {
    let project = "
services:
  source:
    image: mariadb:10
    command: --log-bin --server-id=1
    environment: { MARIADB_ROOT_PASSWORD: example }
  copy:
    image: mariadb:10
    command: --server-id=2
    environment: { MARIADB_ROOT_PASSWORD: example }
  link:
    image: mariadb:10
    depends_on: [source, copy]
    entrypoint:
      - sh
      - -c
      - |
        until mariadb -h copy -pexample -e \"CHANGE MASTER TO MASTER_HOST='source', MASTER_USER='root',
          MASTER_PASSWORD='example', MASTER_DELAY=3600; START SLAVE\"; do sleep 1; done
";
    let Some(engine) = with_project("mariadb=mariadb:10", project) else { return };
    run_suggested(&engine, &format!("{SHORT} --workload register")).with_code(0);

    // The replica would accept writes. The verdict depends on where the final reads go.
    run_suggested(&engine, &format!("{SHORT} --workload set --opt reads=any"));
    let history = engine.dir.history();
    let mut added = history.iter().filter(|event| event["f"] == "add" && event["type"] == "ok");
    assert!(added.clone().count() > 0 && added.all(|event| event["node"] == "source-1"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_health_check_or_else_the_run_initiates_a_replica_set() {
    let project = r#"
services:
  db:
    image: mongo:8
    command: --replSet rs0 --port 27018
    healthcheck:
      test: mongosh --port 27018 --eval "try { rs.initiate() } catch (e) {}; quit(Number(!db.isMaster().ismaster))"
      interval: 2s
      retries: 60
"#;
    let Some(engine) = with_project("mongo=mongo:8", project) else { return };
    run_suggested(&engine, &format!("{SHORT} --workload append")).with_code(0);
    let member = "{ image: 'mongo:8', command: --replSet rs0 }";
    engine.dir.file("compose.yaml", &format!("services: {{ a: {member}, b: {member} }}"));
    let ended = run_suggested(&engine, SHORT).with_code(0);
    assert_has(&(ended.stdout + &ended.stderr), "nothing in the project initiates the replica set");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn servers_that_only_seem_related_are_refused_with_the_choices() {
    let server = "{ image: 'postgres:15', environment: [POSTGRES_PASSWORD=example] }";
    let project = format!("services: {{ primary: {server}, replica: {server} }}");
    let Some(engine) = with_project("postgres=postgres:15", &project) else { return };
    assert_has(
        &run_suggested(&engine, SHORT).with_code(254).stderr,
        "`--service primary` or `--service replica`",
    );
}

/// Writes `tls/ca.crt`, and `tls/db.crt` for `name` with its key.
fn write_certificates(engine: &Engine, name: &str) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new([name.to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    std::fs::create_dir_all(engine.dir.path().join("tls")).unwrap();
    engine.dir.file("tls/ca.crt", &authority.pem());
    engine.dir.file("tls/db.crt", &certificate.pem());
    engine.dir.file("tls/db.key", &key.serialize_pem());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn tls_needs_no_option_and_a_given_authority_must_vouch_for_a_real_name() {
    let project = "
services:
  db:
    image: redis:7
    command: --port 0 --tls-port 6379 --tls-cert-file /tls/db.crt --tls-key-file /tls/db.key --tls-ca-cert-file /tls/ca.crt
    volumes: ['./tls:/tls:ro']
";
    let Some(engine) = with_project("", project) else { return };
    let given = format!("{SHORT} --opt tls=true --opt tls-ca=tls/ca.crt");
    write_certificates(&engine, "db");
    run_suggested(&engine, &given).with_code(0);
    write_certificates(&engine, "elsewhere.example");
    assert_has(&run_suggested(&engine, &given).with_code(254).stderr, "not valid for name");
    run_suggested(&engine, SHORT).with_code(0);
    assert_eq!(recorded_settings(&engine)["appendonly"], "no");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn postgres_and_nats_get_tls_if_they_require_it() {
    let project = r#"
services:
  db:
    image: postgres:15
    environment: { POSTGRES_PASSWORD: example }
    volumes: ['./tls:/tls:ro']
    entrypoint:
      - sh
      - -c
      - |
        cp /tls/db.key /tmp/db.key && chown postgres /tmp/db.key && chmod 600 /tmp/db.key
        printf 'local all all trust\nhostssl all all all scram-sha-256\n' >/tmp/access
        exec docker-entrypoint.sh -c ssl=on -c ssl_cert_file=/tls/db.crt -c ssl_key_file=/tmp/db.key -c hba_file=/tmp/access
  bus:
    image: nats:2
    command: --jetstream --tls --tlscert /tls/db.crt --tlskey /tls/db.key
    volumes: ['./tls:/tls:ro']
"#;
    let Some(engine) = with_project("postgres=postgres:15 nats=nats:2", project) else { return };
    write_certificates(&engine, "db");
    for target in ["postgres", "nats"] {
        engine.execute(&format!("run {target} --compose compose.yaml {SHORT}")).with_code(0);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_start_is_awaited_for_as_long_as_it_makes_progress() {
    let project = r#"
services:
  db:
    image: redis:7
    command: [sh, -c, "for step in one two three four five; do echo step $$step; sleep 14; done; exec redis-server"]
"#;
    assert_valid("", project);
}
