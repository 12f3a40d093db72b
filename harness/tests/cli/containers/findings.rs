//! What a finding says about a deployment, and that each of its commands works as written.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use super::engine::Engine;
use super::printed::scripts;
use super::{UNUSED_VOLUME, assert_has, on_cache};
use crate::program::schedule;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/compose");
const FIX: &str = "services: { cache: { command: --appendonly yes --appendfsync always } }";

/// Has all that a second instance would share with the first, and keeps its data only in memory.
const IN_USE: &str = "
services:
  cache:
    image: redis:7
    container_name: the-cache
    ports: ['127.0.0.1:6390:6379']
    volumes: [./data:/data, named:/named]
    networks: [back]
    depends_on: { prepare: { condition: service_completed_successfully } }
  prepare:
    image: redis:7
    command: [sh, -c, 'sleep 1; echo prepared for $$CACHE_PASSWORD']
    environment: [CACHE_PASSWORD]
networks: { back: { name: the-network } }
volumes: { named: { name: the-volume }, unused: { name: the-archive } }
";

/// A finding, with the commands of its `ISSUE.md`.
struct Finding {
    folder: PathBuf,
    text: String,
    confirm: String,
    run: String,
    plain_steps: Option<String>,
}

impl Finding {
    /// Hunts in `dir` until the first finding. Every run has this one fault.
    #[track_caller]
    fn of(engine: &Engine, dir: &Path, args: &str, fault: Json, for_ms: u64) -> Self {
        let step = json!({"id": 0, "at_ms": 1500, "for_ms": for_ms, "fault": fault});
        fs::write(dir.join("fault.json"), schedule(&[step])).unwrap();
        let flags = "-w set --rate 20 --schedule fault.json --first --no-shrink --jobs 1 --budget 10m --json";
        let hunt = engine.execute_in(dir, &format!("hunt {args} {flags}")).with_code(1).json();
        let folder = dir
            .join(hunt["directory"].as_str().unwrap())
            .join(hunt["findings"][0]["folder"].as_str().unwrap());
        let text = fs::read_to_string(folder.join("ISSUE.md")).unwrap();
        println!("{text}");
        let mut scripts = scripts(&folder.join("ISSUE.md")).into_iter();
        let finding = Finding {
            confirm: scripts.next().unwrap(),
            run: scripts.next().unwrap(),
            plain_steps: scripts.next(),
            folder,
            text,
        };
        assert_eq!(scripts.next(), None);
        finding
    }

    /// Follows the steps without Stormglass, and asserts what their two reads print. Nothing else may change.
    #[track_caller]
    fn assert_steps_read(&self, engine: &Engine, before: &str, after: &str) {
        let resources = engine.resources();
        let output = engine.follow(&self.folder, self.plain_steps.as_ref().unwrap()).with_code(0).stdout;
        let reads = Vec::from_iter(output.lines().filter(|line| [before, after].contains(line)));
        assert_eq!(reads, [before, after], "{output}");
        assert_eq!(engine.resources(), resources);
    }
}

fn files_with(dir: &Path, text: &str) -> String {
    let found = std::process::Command::new("grep").args(["-rlF", text]).arg(dir).output().unwrap();
    String::from_utf8(found.stdout).unwrap()
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_finding_is_repeated_by_its_own_commands_beside_the_running_project() {
    let Some(engine) = Engine::start() else { return };
    let project = engine.dir.path().join("shop");
    fs::create_dir_all(project.join(".git")).unwrap();
    let commit = "0123456789abcdef0123456789abcdef01234567";
    let files = [
        ("compose.yaml", IN_USE),
        ("more.yaml", "services: {}"),
        (".env", "CACHE_PASSWORD=made-up-password-1"),
    ];
    for (name, text) in files.into_iter().chain([(".git/HEAD", commit)]) {
        fs::write(project.join(name), text).unwrap();
    }
    let own = "docker compose up -d; docker volume create the-archive; sleep 3
               docker exec the-cache redis-cli set own 1; docker exec the-cache redis-cli save";
    let _ = engine.follow(&project, own).with_code(0);
    let data = fs::read(project.join("data/dump.rdb")).unwrap();

    let args = "redis --compose compose.yaml --compose more.yaml -t 3s";
    let finding = Finding::of(&engine, &project, args, on_cache("kill"), 100);
    for part in ["After a kill of cache-1", "redis:7 (sha256:", "/data (bind)", "appendonly=no", commit] {
        assert_has(&finding.text, part);
    }
    assert!(finding.text.contains("Docker ") || finding.text.contains("Podman "), "{}", finding.text);
    assert_has(&fs::read_to_string(finding.folder.join("run/step-prepare.log")).unwrap(), "prepared for");
    assert_eq!(files_with(&project.join("runs"), "made-up-password-1"), "");

    assert_has(&engine.follow(&finding.folder, &finding.confirm).with_code(1).stdout, "not fixed");
    assert_has(&engine.follow(&finding.folder, &finding.run).with_code(1).stdout, "Lost set element");
    finding.assert_steps_read(&engine, "1", "0");
    assert_eq!(engine.docker("exec the-cache redis-cli keys *"), "own");
    assert_eq!(fs::read(project.join("data/dump.rdb")).unwrap(), data);

    let sent = engine.dir.path().join("sent");
    fs::rename(&finding.folder, &sent).unwrap();
    let checkout = engine.dir.path().join("checkout");
    fs::rename(&project, &checkout).unwrap();
    assert_has(
        &engine.follow(&sent, &finding.confirm).with_code(254).stderr,
        "Get the project and its `.env`",
    );
    // The estimate of a hunt would need many runs.
    let case = fs::read_to_string(sent.join("case.toml")).unwrap();
    fs::write(sent.join("case.toml"), format!("{}rate = '9/10'", case.split_once("# A low").unwrap().0))
        .unwrap();
    assert_has(&engine.follow(&checkout, "stormglass confirm ../sent").with_code(1).stdout, "not fixed");
    fs::rename(&checkout, &project).unwrap();
    fs::write(project.join("more.yaml"), FIX).unwrap();
    assert_has(&engine.follow(&sent, &finding.confirm).with_code(0).stdout, "confirmed");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_finding_of_an_application_has_the_settings_of_its_database_and_steps_with_curl() {
    let Some(engine) = Engine::start() else { return };
    engine.load("python=python:3.11");
    for name in ["compose.yaml", "api.py"] {
        fs::copy(Path::new(EXAMPLES).join(name), engine.dir.path().join(name)).unwrap();
    }
    let _ = engine.execute("new tests --compose .").with_code(0);
    let tests = engine.dir.path().join("tests");
    let target = fs::read_to_string(tests.join("target.toml")).unwrap();
    fs::write(tests.join("target.toml"), target.replace("/items", "/orders")).unwrap();
    let kill = json!({"class": "kill", "aim": "one", "nodes": ["db-1"]});
    let finding = Finding::of(&engine, &tests, "target.toml -t 3s", kill, 100);
    assert_has(&finding.text, "The server on db-1 runs with appendonly=no");
    assert_has(&engine.follow(&finding.folder, &finding.confirm).with_code(1).stdout, "not fixed");
    let _ = engine.follow(&finding.folder, &finding.run).with_code(1);
    finding.assert_steps_read(&engine, "[7001]", "[]");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_finding_of_running_containers_asks_first_and_its_plain_steps_spare_them() {
    let Some(engine) = Engine::start() else { return };
    engine.up("cache", &UNUSED_VOLUME.replace("--appendonly yes", ""));
    let args = "redis --containers project=cache --yes -t 3s";
    let finding = Finding::of(&engine, engine.dir.path(), args, on_cache("kill"), 100);
    let started_at = engine.started_at("cache-cache-1");
    finding.assert_steps_read(&engine, "1", "0");
    for script in [&finding.confirm, &finding.run] {
        assert_has(&engine.follow(&finding.folder, script).with_code(254).stderr, "no terminal can confirm");
        assert_has(
            &engine.follow_in_terminal(&finding.folder, script, "no").with_code(254).stderr,
            "not confirmed",
        );
    }
    assert_eq!(engine.started_at("cache-cache-1"), started_at);
    for script in [&finding.confirm, &finding.run] {
        let _ = engine.follow_in_terminal(&finding.folder, script, "yes").with_code(1);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_replacement_of_postgres_is_traced_to_its_volume() {
    let Some(engine) = Engine::start() else { return };
    engine.load("postgres=postgres:15");
    let project = "
services:
  cache:
    image: postgres:15
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: made-up-password-2, PGDATA: /tmp/data }
    volumes: [data:/var/lib/postgresql/data]
volumes: { data: }
";
    engine.dir.file("compose.yaml", project);
    let args = "postgres --compose . -t 3s --recovery-limit 2m";
    let finding = Finding::of(&engine, engine.dir.path(), args, on_cache("replace"), 100);
    assert_has(&finding.text, "runs with data\\_directory=/tmp/data");
    assert_has(&finding.text, "only /var/lib/postgresql/data outlasts a replacement");
    assert_eq!(files_with(&engine.dir.out(), "made-up-password-2"), "");
    finding.assert_steps_read(&engine, "1", "0");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_plain_steps_of_a_partition_lose_the_write_of_an_isolated_primary() {
    let Some(engine) = Engine::start() else { return };
    fs::copy(Path::new(EXAMPLES).join("sentinel.yaml"), engine.dir.path().join("compose.yaml")).unwrap();
    let partition = json!({"class": "partition", "kind": "primaries"});
    let args = "redis --compose compose.yaml --opt sentinel=main -t 20s";
    let finding = Finding::of(&engine, engine.dir.path(), args, partition, 15_000);
    assert_has(&finding.text, "runs with min-replicas-to-write=0");
    assert!(!finding.text.contains("disk"));
    finding.assert_steps_read(&engine, "1", "0");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_plain_steps_keep_the_settings_names_and_addresses_of_a_project() {
    let Some(engine) = Engine::start() else { return };
    let state = engine.dir.path().join("state");
    fs::create_dir(&state).unwrap();
    engine.dir.file("state/redis.conf", "save ''");
    engine.dir.file("state/dump.rdb", "no server can read this");
    let project = "
services:
  cache:
    image: redis:7
    command: [sh, -c, 'getent hosts the-tool && touch /data/started && exec redis-server /data/redis.conf']
    volumes: [./state:/data]
    depends_on: [tool, metrics]
    networks: { default: { ipv4_address: 172.29.7.9 } }
  tool: { image: tool:1, container_name: the-tool, command: sleep infinity, init: true, volumes: [./out:/out] }
  metrics: { image: absent:1, privileged: true }
networks: { default: { ipam: { config: [{ subnet: 172.29.7.0/24 }] } } }
";
    engine.load("shell=tool:1");
    engine.dir.file("compose.yaml", project);
    let args = "redis --compose . --without metrics -t 3s";
    let finding = Finding::of(&engine, engine.dir.path(), args, on_cache("kill"), 100);
    assert_has(&finding.text, "The project has fixed subnets");
    finding.assert_steps_read(&engine, "1", "0");
    assert_eq!(state.read_dir().unwrap().count(), 2);
    assert!(!engine.dir.path().join("out").exists());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_plain_steps_keep_the_variables_the_user_and_the_password_of_a_project() {
    let Some(engine) = Engine::start() else { return };
    engine.output("mkdir", "-m 777 deploy data");
    let project = "
services:
  cache:
    image: redis:7
    user: '1000:1000'
    container_name: ${COMPOSE_PROJECT_NAME}-redis
    command: sh -c 'getent hosts ${COMPOSE_PROJECT_NAME}-redis && touch /data/a && exec redis-server --requirepass ${PW:?}'
    volumes: [../data:/data]
";
    engine.dir.file("deploy/compose.yaml", project);
    engine.dir.file(".env", "COMPOSE_FILE=deploy/compose.yaml\nPW=made-up-password-3");
    let finding = Finding::of(&engine, engine.dir.path(), "redis --compose . -t 3s", on_cache("kill"), 100);
    assert_eq!(files_with(&engine.dir.out(), "made-up-password-3"), "");
    finding.assert_steps_read(&engine, "1", "0");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_project_that_reaches_beyond_itself_gets_no_plain_steps() {
    let Some(engine) = Engine::start() else { return };
    engine.dir.file("compose.yaml", "services: { cache: { image: 'redis:7', uts: host } }");
    let args = "redis --compose . --allow host-namespaces -t 3s";
    let finding = Finding::of(&engine, engine.dir.path(), args, on_cache("kill"), 100);
    assert_has(&finding.text, "because the service cache reaches beyond its project");
    assert_eq!(finding.plain_steps, None);
}
