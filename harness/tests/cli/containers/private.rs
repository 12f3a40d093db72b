//! A private copy of a project finds its defects, and leaves the user's own copy alone.

use std::fs;
use std::path::Path;

use nix::sys::signal::Signal;

use super::engine::Engine;
use super::{DURABLE, PAIR, UNUSED_VOLUME, assert_has, replacement};
use crate::program::{LIMIT, finish, is_ok, schedule, wait_until};

/// Two copies of this project would collide in every way. Its server rewrites a file of the user's.
const COLLIDING: &str = r#"
services:
  cache:
    image: redis:7
    container_name: the-cache
    command: [sh, -c, 'cat /etc/hostname >/conf/owner && exec redis-server --appendonly yes']
    ports: ["6379:6379"]
    networks: [back]
    volumes: [data:/data, ./conf:/conf, ./absent:/absent:ro]
volumes: { data: { name: cache-data } }
networks: { back: { name: cache-network } }
"#;

#[test]
fn live_a_replacement_loses_the_data_that_is_not_on_a_volume() {
    let Some(engine) = Engine::start() else { return };
    let before = engine.resources();
    engine.dir.file("compose.yaml", UNUSED_VOLUME);
    engine.dir.file("schedule.json", &schedule(&[replacement()]));
    let args = "run redis --compose compose.yaml -w set --rate 50 -t 2s --schedule schedule.json";
    let summary = engine.execute(args).with_code(1).stdout;
    assert_has(&summary, "after a replacement of cache-1");
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_correct_project_passes() {
    let Some(engine) = Engine::start() else { return };
    engine.dir.file("compose.yaml", DURABLE);
    engine.dir.file("schedule.json", &schedule(&[replacement()]));
    let args = "run redis --compose compose.yaml -w set --rate 50 -t 10s --schedule schedule.json";
    engine.execute(args).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn two_copies_run_beside_that_of_the_user_and_touch_nothing_of_it() {
    let Some(engine) = Engine::start() else { return };
    let path = |name: &str| engine.dir.path().join(name);
    fs::create_dir(path("conf")).unwrap();
    engine.up("mine", COLLIDING);
    // The engine has created it for the user's copy.
    fs::remove_dir(path("absent")).unwrap();
    let ask = |request: &str| engine.output("redis-cli", &format!("-h 127.0.0.1 {request}"));
    wait_until(LIMIT, || engine.try_docker("exec the-cache redis-cli set mine 1")).unwrap();
    let owner = fs::read_to_string(path("conf/owner")).unwrap();
    let started_at = engine.started_at("the-cache");
    let before = engine.resources();

    let args = "redis --compose mine.yaml --rate 50 -t 1h -f none";
    let runs = ["first", "second"].map(|out| engine.run_until(args, out, is_ok));
    let copies =
        engine.docker("ps --filter label=com.docker.compose.service=cache --format {{.ID}}:{{.Ports}}");
    assert_eq!(copies.lines().count(), 3, "{copies}");
    assert_eq!(copies.lines().filter(|ports| ports.contains("->")).count(), 1, "{copies}");
    assert_eq!(ask("keys *"), "mine");
    for run in runs {
        run.signal(Signal::SIGINT);
        run.end_within(LIMIT).with_code(130);
    }

    assert_eq!(engine.resources(), before);
    assert_eq!(engine.started_at("the-cache"), started_at);
    assert_eq!(ask("keys *"), "mine");
    assert_eq!(fs::read_to_string(path("conf/owner")).unwrap(), owner);
    assert!(!path("absent").exists());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_allowed_external_volume_outlives_a_replacement_and_the_run() {
    let Some(engine) = Engine::start() else { return };
    // The engine chooses a name like that of an anonymous volume.
    let volume = engine.docker("volume create");
    let before = engine.resources();
    let external = format!("{{ data: {{ external: true, name: '{volume}' }} }}");
    engine.dir.file("compose.yaml", &DURABLE.replace("{ data: }", &external));
    engine.dir.file("schedule.json", &schedule(&[replacement()]));
    let args = "run redis --compose compose.yaml --rate 50 -t 2s --schedule schedule.json";
    engine.execute(&format!("{args} --allow external-volumes")).without_violation();
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn images_are_built_or_pulled_only_on_request() {
    let Some(engine) = Engine::start() else { return };
    let images = engine.docker("images --quiet");
    let before = engine.resources();
    // The engine's network has no route, and nothing listens at this port in it.
    engine.dir.file("pulled.yaml", "services: { cache: { image: '127.0.0.1:9/redis:7' } }");
    engine.dir.file("built.yaml", "services: { cache: { build: ., image: 'my/redis' } }");
    engine.dir.file("Dockerfile", "FROM redis:7\nENV BUILT=yes");
    let run = |project: &str, more: &str| {
        engine.execute(&format!("run redis --compose {project}.yaml --rate 50 -t 1s -f none {more}"))
    };
    let refusal = run("pulled", "--allow build").with_code(254).stderr;
    assert_has(&refusal, "run `docker compose --file pulled.yaml pull`. Or add --allow pull, but");
    let refusal = run("built", "--allow pull").with_code(254).stderr;
    assert_has(&refusal, "run `docker compose --file built.yaml build`. Or add --allow build, but");
    run("built", "--allow build --dry-run").with_code(0);
    assert_eq!(engine.docker("images --quiet"), images);
    assert!(!engine.dir.out().exists());

    let failed = run("pulled", "--allow pull").with_code(255);
    assert_has(&(failed.stdout + &failed.stderr), "failed to pull the images");
    run("built", "--allow build").without_violation();
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_failed_step_is_quoted_on_one_line_without_its_secrets() {
    let Some(engine) = Engine::start() else { return };
    let project = r#"
services:
  cache:
    image: redis:7
    depends_on: { prepare: { condition: service_completed_successfully } }
  prepare:
    image: redis:7
    environment: { API_SECRET: "made-up-first-line\nmade-up-second-line" }
    command: [sh, -c, 'echo one; echo two; echo "$$API_SECRET"; exit 3']
"#;
    engine.dir.file("compose.yaml", project);
    let summary = engine.execute("run redis --compose . -t 1s -f none").with_code(255).stdout;
    assert_has(&summary, "the log of `prepare` ends with \"one | two | ");
    assert!(!summary.contains("made-up"), "{summary}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_run_stores_no_value_of_the_environment() {
    let Some(engine) = Engine::start() else { return };
    let settings = "--appendfsync always --masterauth ${IN_COMMAND}
    env_file: service.env
    environment: { FROM_SHELL: '${FROM_SHELL}', FROM_FILE: '${FROM_FILE}' }";
    engine.dir.file("compose.yaml", &PAIR.replace("--appendfsync always", settings));
    engine.dir.file(".env", "FROM_FILE=hunter2-a\nIN_COMMAND=hunter2-b");
    engine.dir.file("service.env", "OF_SERVICE=hunter2-c");
    engine.dir.file(
        "target.toml",
        "compose = 'compose.yaml'\nworkloads = ['set']\n\
         [client]\nservice = 'primary'\nprotocol = 'redis'\naddress = '{{ node.client_ip }}:6379'",
    );
    for target in ["redis --compose compose.yaml", "target.toml"] {
        let mut command = engine.stormglass(&format!("run {target} --rate 50 -t 2s -f none --verbose"));
        command.env("FROM_SHELL", "hunter2-d");
        let ended = finish(command).without_violation();
        assert!(!(ended.stdout + &ended.stderr).contains("hunter2"));
    }
    assert_no_file_has(&engine.dir.out(), "hunter2");
}

fn assert_no_file_has(dir: &Path, text: &str) {
    for entry in dir.read_dir().unwrap().map(Result::unwrap) {
        let path = entry.path();
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            assert_no_file_has(&path, text);
        } else if kind.is_file() {
            assert!(!String::from_utf8_lossy(&fs::read(&path).unwrap()).contains(text), "{}", path.display());
        }
    }
}
