//! The projects that once got a wrong result, with their original files and commands.

use std::collections::BTreeSet;

use super::assert_has;
use super::engine::Engine;
use crate::outside::outside;
use crate::program::{LIMIT, wait_until};

/// Starts an engine whose working directory has the files of a case.
#[track_caller]
fn engine_with(case: &str) -> Option<Engine> {
    let files = outside(format!("cases/{case}"))?;
    let engine = Engine::start()?;
    let script = format!("cp -r --no-preserve=mode '{}/.' . && chmod 755 .", files.display());
    let _ = engine.follow(engine.dir.path(), &script).with_code(0);
    Some(engine)
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_writer_in_a_shared_network_reaches_none_of_twenty_copies() {
    let Some(engine) = engine_with("deployments/shared-network") else { return };
    engine.load("python=python:3.11");
    engine.docker("network create shared");
    for _ in 0..20 {
        // The writer ends after five minutes.
        engine.docker("compose up --detach");
        let args = "run redis --compose compose.yaml --faults none -t 2s -r 20 --allow external-networks";
        engine.execute(args).without_violation();
    }
    let log = engine.docker("compose logs --no-log-prefix writer");
    let answers = Vec::from_iter(log.lines().filter_map(|line| line.split_once(" :")));
    assert!(answers.len() > 20, "{log}");
    assert_eq!(BTreeSet::from_iter(answers.iter().map(|(address, _)| address)).len(), 1, "{log}");
    let counts = answers.iter().map(|(_, count)| count.parse::<u64>().unwrap());
    assert!(counts.is_sorted_by(|earlier, later| earlier < later), "{log}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_slow_worker_is_not_accused() {
    let Some(engine) = engine_with("deployments/slow-worker") else { return };
    engine.load("python=python:3.11");
    engine.execute("run target.toml --faults kill@worker -t 20s -r 10 --seed 590554001").with_code(0);
    let hunt = engine.execute("hunt target.toml --budget 3m --first --jobs 1 --rate 20 --json");
    assert_eq!(hunt.without_violation().json()["findings"], serde_json::json!([]));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_override_is_tested_or_named() {
    let Some(engine) = engine_with("deployments/override") else { return };
    let run =
        |path: &str| engine.execute(&format!("run redis --compose {path} -w set --faults kill -t 8s -r 20"));
    assert_has(&run("compose.yaml").without_violation().stderr, "compose.override.yaml");
    run(".").with_code(1);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_primary_behind_a_proxy_is_killed() {
    let Some(engine) = engine_with("deployments/proxy") else { return };
    engine.load("postgres=postgres:15 nginx=nginx:latest");
    let args = "run postgres --compose compose.yaml --service proxy -w set --faults kill:primaries -t 10s -r 30 --seed 1";
    assert_has(&engine.execute(args).with_code(1).stdout, "a kill of db-1");
    assert_has(&engine.execute("run .").stderr, "stormglass run postgres --compose . --service proxy");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_used_project_logs_in_hides_its_password_and_is_not_accused_of_its_rows() {
    let Some(engine) = engine_with("deployments/notes") else { return };
    engine.load("postgres=postgres:15 python=python:3.11");
    engine.dir.file(".env", "DB_PASSWORD=made-up-password-1");
    let shell = |script: &str| engine.follow(engine.dir.path(), script);
    let exported = "DB_PASSWORD=made-up-password-1 stormglass run postgres --compose compose.yaml \
                    --opt user=notes --opt password=env:DB_PASSWORD --faults none";
    shell(exported).with_code(0);
    let args = "run target.toml --faults none -t 3s -r 10 --min-operations 1";
    engine.execute(args).with_code(0);
    shell("grep -rl made-up-password-1 runs").with_code(1);

    engine.docker("compose up --detach");
    let insert = "compose exec db psql -U notes -c 'insert into items values (900001)'";
    wait_until(LIMIT, || engine.try_docker(insert)).unwrap();
    engine.execute(args).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_certificate_may_have_the_name_of_the_service() {
    let Some(engine) = engine_with("deployments/tls") else { return };
    engine.output("sh", "certificates.sh");
    let args =
        "run redis --compose compose.yaml --opt tls=true --opt tls-ca=ca.crt --faults none -t 3s -r 20";
    engine.execute(args).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn two_unrelated_servers_are_offered_one_by_one() {
    let Some(engine) = engine_with("deployments/two-redis") else { return };
    let refusal = engine.execute("run redis --compose compose.yaml -w set -t 4s -r 20").with_code(254).stderr;
    assert_has(&refusal, "--service cache");
    assert_has(&refusal, "--service queue");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_projects_that_assume_more_of_their_platform_are_valid() {
    let Some(engine) = engine_with("platforms") else { return };
    engine.load("python=python:3.11 postgresql-18=postgres:18 mongo=mongo:8");
    let login = "{ MONGO_INITDB_ROOT_USERNAME: root, MONGO_INITDB_ROOT_PASSWORD: example }";
    engine.dir.file("login.yaml", &format!("services: {{ db: {{ environment: {login} }} }}"));
    // With `majority`, a single MongoDB 8 answers before it has flushed its journal, so a kill can lose a write.
    let mongodb = "mongodb --compose mongo.yaml --opt write-concern=1 --opt journal=true";
    for args in [
        "syncfs/target.toml --faults disk:lose-unsynced --rate 20 --time-limit 10s --seed 1",
        "postgres --compose postgres.yaml",
        mongodb,
        &format!("{mongodb} --compose login.yaml --opt user=root --opt password=example"),
        "redis --compose secret/compose.yaml --faults none",
        "redis --compose optional.yaml --faults none",
        "redis --compose default-route.yaml --faults none",
    ] {
        println!("{args}");
        engine.execute(&format!("run {args}")).with_code(0);
    }
}
