//! What is refused before an engine is needed. These tests run with a socket that does not exist.

use std::path::Path;

use super::engine::compose_dir;
use super::{DURABLE, assert_has};
use crate::program::{Ended, TestDir, finish, stormglass};

const RUN: &str = "run redis --compose compose.yaml";
const NO_ENGINE: &str = "cannot connect to the Docker engine";

/// Runs in `dir`, with only the programs in `path`.
fn execute(dir: &TestDir, path: &Path, args: &str) -> Ended {
    let mut command = stormglass(args.split_whitespace());
    command.current_dir(dir.path()).env_clear().env("PATH", path).env("HOME", dir.path());
    command.env("DOCKER_HOST", format!("unix://{}/absent.sock", dir.path().display()));
    finish(command)
}

#[track_caller]
fn assert_refused(dir: &TestDir, path: &Path, args: &str, words: &str) {
    assert_has(&execute(dir, path, args).with_code(254).stderr, words);
    assert!(!dir.out().exists(), "`{args}` has begun a run");
}

#[test]
fn live_a_copy_that_would_lose_the_settings_among_its_data_is_refused() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    std::fs::create_dir(dir.path().join("pgdata")).unwrap();
    dir.file("pgdata/PG_VERSION", "15");
    dir.file("pgdata/postgresql.conf", "#fsync = on\nmax_connections = 100\nsynchronous_commit on # safe\n");
    dir.file("pgdata/postgresql.auto.conf", "synchronous_commit = 'off'\n");
    let write = |command: &str| {
        let service = "image: 'postgres:15', volumes: ['./pgdata:/var/lib/postgresql/data']";
        dir.file(
            "compose.yaml",
            &format!("services: {{ db: {{ {service}, command: 'postgres {command}' }} }}"),
        );
    };
    let args = "run postgres --compose compose.yaml";
    write("");
    assert_refused(&dir, &compose, args, "add `-c synchronous_commit=off` to its `command`");
    assert_refused(&dir, &compose, &format!("{args} --without db:/var/lib/postgresql/data"), NO_ENGINE);
    write("-c synchronous_commit=off");
    assert_refused(&dir, &compose, args, NO_ENGINE);
}

#[test]
fn live_each_hazard_is_refused_with_a_safe_remedy_that_works_and_then_the_risk_of_allowing_it() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    let hazards = [
        ("network_mode: host", "network_mode: !reset null", "host-namespaces"),
        ("pid: host", "pid: !reset null", "host-namespaces"),
        ("privileged: true", "privileged: !reset null", "privileged"),
        ("external_links: [db]", "external_links: !reset null", "external-networks"),
        ("extra_hosts: [host.docker.internal:host-gateway]", "extra_hosts: !override", "internet"),
    ];
    for (setting, remedy, allowance) in hazards {
        let project = format!(
            "services:\n  cache: {{ image: 'redis:7' }}\n  other:\n    image: redis:7\n    depends_on: [cache]\n    {setting}"
        );
        dir.file("compose.yaml", &project);
        let refusal = execute(&dir, &compose, &format!("{RUN} --allow pull")).with_code(254).stderr;
        let (safe, risky) = refusal.split_once("--allow").unwrap();
        assert_has(safe, &format!("`{remedy}`"));
        assert_has(risky, &format!("{allowance}, but the copy can then"));

        dir.file(
            "test.yaml",
            &format!("services:\n  other:\n    {}", remedy.replace("!override", "!override []")),
        );
        assert_refused(&dir, &compose, &format!("{RUN} --compose test.yaml --dry-run"), NO_ENGINE);
        assert_has(safe, "`--without other`");
        assert_refused(&dir, &compose, &format!("{RUN} --without other --dry-run"), NO_ENGINE);
        assert_refused(&dir, &compose, &format!("{RUN} --allow {allowance} --dry-run"), NO_ENGINE);
    }
}

#[test]
fn live_one_command_leaves_out_all_mounts_that_cannot_be_copied() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    dir.file(
        "compose.yaml",
        "services:
           cache: { image: 'redis:7', volumes: ['/var/run/docker.sock:/engine:ro'], links: [other] }
           other: { image: 'redis:7', volumes: ['/:/host:ro', /data] }
           part: { image: own, network_mode: 'service:other' }",
    );
    let without = "--without cache:/engine,other:/host";
    assert_refused(&dir, &compose, RUN, "`--without 'cache:/engine,other:/host'`");
    let mistakes = [
        (without, NO_ENGINE),
        ("--without cache:/engine,other,part", NO_ENGINE),
        ("--without other", "`part` uses its namespaces or volumes; leave out both"),
        ("--without othr", "unknown service"),
        ("--without other:/hots", "expected one of: /host, /data"),
        ("--without other:host", "or a mount, such as"),
    ];
    for (flags, words) in mistakes {
        assert_refused(&dir, &compose, &format!("{RUN} {flags}"), words);
    }
}

#[test]
fn live_a_directory_means_the_files_that_compose_up_reads() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    assert_refused(&dir, &compose, "run redis --compose .", "has no compose.yaml");
    dir.file("docker-compose.yml", "services: { cache: { image: 'redis:7' } }");
    dir.file("docker-compose.override.yml", "services: { cache: { privileged: true } }");
    dir.file("other.yml", "services: { cache: { pid: host } }");
    dir.file("safe.yml", "services:\n  cache:\n    privileged: !reset null");
    assert_refused(&dir, &compose, "run redis --compose .", "is privileged");
    assert_refused(&dir, &compose, "run redis --compose . --compose safe.yml", NO_ENGINE);
    assert_refused(&dir, &compose, "run docker-compose.yml", "stormglass run redis --compose . ");
    let warning = execute(&dir, &compose, "new tests --compose docker-compose.yml").with_code(0).stderr;
    assert_has(&warning, "also reads docker-compose.override.yml");

    dir.file(".env", "export COMPOSE_FILE='docker-compose.yml:other.yml' # chosen");
    assert_refused(&dir, &compose, "run redis --compose .", "has `pid: host`");
}

#[test]
fn new_asks_which_service_to_test_if_two_look_alike() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    dir.file(
        "compose.yaml",
        "services: { buy: { image: a, ports: ['1:80'] }, sell: { image: b, ports: ['2:81'] } }",
    );
    dir.file("more.yaml", "services: { sell: { privileged: true } }");
    let steps = execute(&dir, &compose, "new tests --compose . --compose more.yaml").with_code(0).stdout;
    assert_has(&steps, "target.toml has `buy` (port 80), but it may be `sell` (port 81)");
    assert_refused(&dir, &compose, "run tests/target.toml", "`sell` is privileged");
    let target = std::fs::read_to_string(dir.path().join("tests/target.toml")).unwrap();
    dir.file("tests/target.toml", &format!("without = ['sell']\n{target}"));
    assert_refused(&dir, &compose, "run tests/target.toml", NO_ENGINE);
}

#[test]
fn a_missing_engine_or_compose_is_reported_with_its_remedy() {
    let dir = TestDir::new();
    dir.file("compose.yaml", DURABLE);
    assert_refused(&dir, dir.path(), RUN, "install Docker Compose 2 or later");
    assert_refused(&dir, dir.path(), "run redis --containers project=cache", "install and start Docker");
    let Some(compose) = compose_dir() else { return };
    assert_refused(&dir, &compose, RUN, "install and start Docker");
}

#[test]
fn a_selector_must_select_something() {
    let dir = TestDir::new();
    for selector in ["", ",", "project=", "=cache"] {
        let args = format!("run redis --containers={selector} --yes");
        assert_refused(&dir, dir.path(), &args, "write project=NAME");
    }
}

#[test]
fn a_compose_file_as_the_target_lists_its_services() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    dir.file(
        "compose.yaml",
        "services: { cache: { image: 'redis:7' }, api: { build: ., deploy: { replicas: 2 } } }",
    );
    insta::assert_snapshot!(execute(&dir, &compose, "run compose.yaml").with_code(254).stderr, @r"
    error: compose.yaml does not say which clients to use. Its services are:

      api    2 containers   built from source
      cache  1 container    redis:7

    Test a server with a built-in client:

      stormglass run redis --compose compose.yaml

    Or write a target file for your application:

      stormglass new tests --compose compose.yaml
    ");
}

#[test]
fn live_a_suite_finds_the_project_beside_it_and_its_plan_depends_on_the_content() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    let case = |run: &str| format!("title = 'a'\n[[case]]\nname = 'a'\nrun = '{run}'\nexpect = 'valid'");
    let plan_of = |place: &str, project: &str| {
        std::fs::create_dir(dir.path().join(place)).unwrap();
        dir.file(&format!("{place}/compose.yaml"), project);
        let suite = dir.file(&format!("{place}/suite.toml"), &case("redis --compose compose.yaml"));
        execute(&dir, &compose, &format!("suite {suite} --list")).with_code(0).stderr
    };
    let first = plan_of("first", DURABLE);
    assert_eq!(plan_of("moved", DURABLE), first);
    assert_ne!(plan_of("changed", &DURABLE.replace("always\n", "no\n")), first);

    dir.file("first/suite.toml", &case("redis --compose compose.yaml --dry-run"));
    assert_refused(&dir, &compose, "suite first/suite.toml", "--dry-run has no result");
}

#[test]
fn a_chart_or_a_manifest_gets_the_command_for_pods() {
    let dir = TestDir::new();
    dir.file("Chart.yaml", "\u{feff}apiVersion: v2\r\nname: db");
    dir.file("values.yaml", "replicas: 3");
    dir.file("db.yml", "---\n# The database\nkind: Pod\napiVersion: v1");
    for path in [".", "Chart.yaml", "values.yaml", "db.yml"] {
        assert_refused(&dir, dir.path(), &format!("run {path}"), "stormglass run TARGET --pods SELECTOR");
    }
}

#[test]
fn a_partition_of_one_container_is_refused_with_other_faults() {
    let Some(compose) = compose_dir() else { return };
    let dir = TestDir::new();
    dir.file("compose.yaml", DURABLE);
    assert_refused(&dir, &compose, &format!("{RUN} --faults partition"), "such as `pause` or `crash`");
    assert_refused(&dir, &compose, &format!("{RUN} --faults pause,crash --dry-run"), NO_ENGINE);
}
