//! A copy is the project that `docker compose up` starts, apart from its data and what the user leaves out.

use std::fs;
use std::path::Path;

use nix::sys::signal::Signal;

use super::engine::Engine;
use super::{DURABLE, assert_has, on_cache};
use crate::program::{LIMIT, finish, is_ok, schedule, wait_until};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/compose");
const BRIEFLY: &str = "-w set --rate 50 -t 3s -f none";
/// The shop of the guide, with its data in a bind mount.
const USED_SHOP: &str = "
name: shop
services:
  db:
    image: redis:7
    command: redis-server /data/redis.conf
    volumes: [./state:/data]
    restart: always
  api:
    image: python:3.11
    command: [python3, /app/api.py]
    volumes: [./api.py:/app/api.py:ro]
    ports: ['127.0.0.1:8000:8000']
    depends_on: [db]
    init: true
";
const SHOP_TARGET: &str = "compose = '.'
workloads = ['set']
workload_defaults.set.promise = 'acknowledged'
[client]
service = 'api'
protocol = 'http'
address = '{{ node.client_ip }}:8000'
add = { path = '/orders/{{ element }}' }
elements = { path = '/orders', value = 'json' }
";

fn copy_of(engine: &Engine, service: &str) -> String {
    engine.docker(&format!(
        "ps --quiet --filter name=stormglass --filter label=com.docker.compose.service={service}"
    ))
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_directory_has_its_override_and_a_file_gets_a_warning() {
    let Some(engine) = Engine::start() else { return };
    engine.dir.file("compose.yaml", DURABLE);
    engine.dir.file("compose.override.yaml", "services: { cache: { command: --appendonly no } }");
    let kill = serde_json::json!({"id": 0, "at_ms": 1000, "for_ms": 100, "fault": on_cache("kill")});
    engine.dir.file("schedule.json", &schedule(&[kill]));
    let run = |path: &str| {
        engine.execute(&format!("run redis --compose {path} -w set -r 50 -t 3s --schedule schedule.json"))
    };
    run(".").with_code(1);
    assert_has(&run("compose.yaml").without_violation().stderr, "also reads compose.override.yaml");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_default_route_leads_outside_only_if_that_is_allowed() {
    let Some(engine) = Engine::start() else { return };
    let needs_route = "cut -f2 /proc/net/route | grep -qx 00000000 && exec redis-server";
    engine.dir.file(
        "compose.yaml",
        &format!("services: {{ db: {{ image: 'redis:7', command: [sh, -c, '{needs_route}'] }} }}"),
    );
    // Another machine, which even has a route back to the containers.
    engine.docker("run --detach --name far --network none redis:7");
    let far = format!(
        "--net=/proc/{}/root/proc/{}/ns/net",
        engine.init(),
        engine.docker("inspect -f {{.State.Pid}} far")
    );
    engine.output(
        "nsenter",
        &format!("{far} ip link add far0 type veth peer name near0 netns {}", engine.init()),
    );
    engine.output("sh", "-c 'ip addr add 192.0.2.1/24 dev near0 && ip link set near0 up'");
    let far_side =
        "ip addr add 192.0.2.2/24 dev far0 && ip link set far0 up && ip route add default via 192.0.2.1";
    engine.output("nsenter", &format!("{far} sh -c '{far_side}'"));
    let before = engine.resources();

    for (flags, is_open) in [("", false), ("--allow internet", true)] {
        let run = engine.run_until(&format!("redis --compose . -r 5 -t 1h -f none {flags}"), "runs", is_ok);
        let answer = engine
            .try_docker(&format!("exec {} timeout 10 redis-cli -h 192.0.2.2 ping", copy_of(&engine, "db")));
        assert_eq!(answer.as_deref() == Some("PONG"), is_open, "{flags}");
        run.signal(Signal::SIGINT);
        run.end_within(LIMIT).with_code(130);
    }
    assert_eq!(engine.resources(), before);
}

/// Returns every file with its content and its time.
fn files_in(dir: &Path) -> Vec<String> {
    let mut files = Vec::new();
    for path in dir.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        match path.is_dir() {
            true => files.extend(files_in(&path)),
            false => files.push(format!(
                "{path:?} {:?} {:?}",
                path.metadata().unwrap().modified(),
                fs::read(&path)
            )),
        }
    }
    files.sort();
    files
}

/// Starts the user's shop, which has the orders 1 and 900001.
fn start_used_shop() -> Option<Engine> {
    let engine = Engine::start()?;
    engine.load("python=python:3.11");
    fs::create_dir(engine.dir.path().join("state")).unwrap();
    engine.dir.file("state/redis.conf", "appendonly yes\nappendfsync always\nsave ''");
    engine.dir.file("api.py", &fs::read_to_string(format!("{EXAMPLE}/api.py")).unwrap());
    engine.dir.file("compose.yaml", USED_SHOP);
    engine.dir.file("old.toml", SHOP_TARGET);
    engine.dir.file("new.toml", &format!("data = 'empty'\n{SHOP_TARGET}"));
    engine.docker("compose up --detach");
    wait_until(LIMIT, || {
        engine.try_docker("exec shop-db-1 redis-cli sadd orders 1 900001").filter(|it| it == "2")
    })
    .unwrap();
    Some(engine)
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn old_data_accuses_no_correct_system() {
    let Some(engine) = start_used_shop() else { return };
    let run = |args: &str| engine.execute(&format!("run {args} {BRIEFLY} --min-operations 10"));
    for target in ["redis --compose .", "new.toml"] {
        let said = run(target).with_code(0).stderr;
        assert_has(&said, "the copy starts without your data in ./state");
        assert!(!said.contains("had elements"), "{said}");
    }
    let said = run("old.toml").with_code(0).stderr;
    assert_has(&said, "the copy starts with a copy of your data in ./state");
    assert_has(&said, "the set had elements before the test (2)");

    // The load counts from 0, so it would add the element 1 again.
    engine.docker("exec shop-db-1 redis-cli srem orders 1");
    assert_has(&run("new.toml --initial [900001]").with_code(0).stderr, "with a copy of your data");
    let register = "compose = '.'\nworkloads = ['register']\n[client]\nservice = 'api'\nprotocol = 'http'\n\
                   address = '{{ node.client_ip }}:8000'\nwrite = { method = 'POST', path = '/orders/0' }\n\
                   read = { path = '/orders', value = 'json | max' }";
    engine.dir.file("register.toml", register);
    let ended = engine.execute("run register.toml --rate 50 -t 3s -f none").with_code(2);
    assert_has(&ended.stdout, "set `data = \"empty\"` in the target file");

    // A withdrawn violation is no harmless gap.
    let case = "title = 'Old data'\n[[case]]\nname = 'old'\nexpect = 'valid'\nrun = 'register.toml --rate 50 -t 3s -f none'";
    engine.dir.file("suite.toml", case);
    for command in ["check runs/latest", "suite suite.toml"] {
        assert_has(&engine.execute(command).with_code(2).stdout, "copy started with your data");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn twenty_copies_take_no_request_of_the_original_and_change_none_of_its_files() {
    let Some(engine) = start_used_shop() else { return };
    let before = engine.resources();
    let started_at = ["shop-db-1", "shop-api-1"].map(|name| engine.started_at(name));
    let state = engine.dir.path().join("state");
    let files = files_in(&state);
    // The user's load only reads, so that the files must stay the same. Its answer shows which instance gave it.
    let reader = "import json, os, time, urllib.request\n\
                  for _ in range(36000):\n \
                  if os.path.exists('done'): break\n \
                  try: print(sorted(json.load(urllib.request.urlopen('http://127.0.0.1:8000/orders'))), flush=True)\n \
                  except OSError as error: print(error, flush=True)\n \
                  time.sleep(0.1)";
    engine.dir.file("reader.py", reader);
    let answers = || {
        engine.try_docker(
            "exec shop-api-1 python3 -c 'import socket; socket.create_connection((\"api\", 8000))'",
        )
    };
    wait_until(LIMIT, answers).unwrap();
    let load = engine.start_program("/usr/bin/python3", "reader.py");

    let targets = ["redis --compose .", "new.toml", "old.toml", "new.toml"];
    let faults = ["kill", "replace@all", "pause", "disk:lose-unsynced@db", "none"];
    for (target, fault) in targets.iter().cycle().zip(faults.iter().cycle()).take(20) {
        let args = format!("run {target} -w set -r 20 -t 4s --fault-interval 2s -f {fault}");
        let ended = engine.execute(&args);
        assert!(matches!(ended.status.code(), Some(0 | 2)), "{args}: {}{}", ended.stdout, ended.stderr);
    }
    engine.dir.file("done", "");
    let answers = load.end_within(LIMIT).with_code(0).stdout;
    assert!(answers.lines().count() > 100 && answers.lines().all(|line| line == "[1, 900001]"), "{answers}");
    assert_eq!(files_in(&state), files);
    assert_eq!(["shop-db-1", "shop-api-1"].map(|name| engine.started_at(name)), started_at);
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_dry_run_needs_no_images_and_lists_the_differences() {
    let Some(engine) = Engine::start() else { return };
    fs::create_dir(engine.dir.path().join("pgdata")).unwrap();
    engine.dir.file("pgdata/PG_VERSION", "15");
    engine.dir.file(
        "compose.yaml",
        "name: notes
services:
  db:
    image: postgres:15
    ports: ['5432:5432']
    volumes: [./pgdata:/var/lib/postgresql/data, logs:/logs, /var/run/docker.sock:/var/run/docker.sock]
    depends_on: [metrics]
  metrics: { image: own/metrics, privileged: true }
  api: { build: . }
volumes: { logs: }",
    );
    let args = "run postgres --compose . -f none --dry-run --without metrics,db:/var/run/docker.sock";
    insta::assert_snapshot!(engine.execute(args).with_code(0).stdout, @r"
    Containers of a private copy:
      db-1  postgres:15
    Differences from the project:
      - the copy of `db` lacks your mount at /var/run/docker.sock
      - the copy starts without your data in ./pgdata, and without any settings that
        lie among a database's files
      - the project, its containers, networks and volumes have other names
      - `metrics` is left out
      - not started, because the servers do not need them: `api`
      - no `ports` in `db`: nothing is published, also if a server announces such a
        port
      - no other machine and no outside DNS server is reachable
      - new, empty volumes: `logs`
      - copies in place of writable bind mounts: ./pgdata
    Images to pull or build before a run:
      postgres:15
    Faults: none
    Nothing was changed.
    ");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_image_that_another_service_builds_is_built() {
    let Some(engine) = Engine::start() else { return };
    engine.dir.file("Dockerfile", "FROM redis:7\nENV BUILT=yes");
    engine.dir.file(
        "compose.yaml",
        "services: { app: { build: ., image: own/all }, db: { image: 'own/all:latest' } }",
    );
    let args = format!("run redis --compose . --service db {BRIEFLY}");
    assert_has(&engine.execute(&args).with_code(254).stderr, "run `docker compose build`");
    engine.execute(&format!("{args} --allow build")).without_violation();
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_run_follows_the_context_of_the_docker_command() {
    let Some(engine) = Engine::start() else { return };
    engine.dir.file("compose.yaml", DURABLE);
    let create = "cp -r $DOCKER_CONFIG client; export DOCKER_CONFIG=client; \
                  docker context create mine --docker host=$DOCKER_HOST && docker context use mine";
    engine.output("sh", &format!("-c '{create}'"));
    let run = |context: &str| {
        let mut command = engine.stormglass(&format!("run redis --compose . {BRIEFLY}"));
        command.env_remove("DOCKER_HOST").env("DOCKER_CONTEXT", context);
        command.env("DOCKER_CONFIG", engine.dir.path().join("client"));
        finish(command)
    };
    run("").without_violation();
    assert_has(&run("gone").with_code(254).stderr, "the Docker context `gone` does not exist");
}
