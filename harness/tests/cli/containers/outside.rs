//! A project with an external network and an external volume, whose original runs beside the copy.

use nix::sys::signal::Signal;

use super::assert_has;
use super::engine::Engine;
use crate::program::{LIMIT, Running, is_installed, is_ok, lasting, schedule, wait_until};

/// The database has every kind of name. A copy starts `worker` too, because the database depends on it.
const SHARING: &str = "
name: mine
services:
  db:
    image: redis:7
    command: --appendonly yes --appendfsync always
    container_name: the-db
    hostname: db-host
    networks: { default: { aliases: [store] } }
    volumes: [data:/data]
    depends_on: [worker]
  worker:
    image: redis:7
    entrypoint: [sleep, 1d]
    stop_signal: SIGKILL
networks: { default: { name: shared, external: true } }
volumes: { data: { name: precious, external: true } }
";
const NAMES: [&str; 4] = ["db", "store", "the-db", "db-host"];
const RUN: &str = "redis --compose mine.yaml --service db -w set --rate 20";
const WORKER: &str = "mine-worker-1";

/// Starts the user's project, and a container of another project in its network.
fn start() -> Option<Engine> {
    let engine = Engine::start()?;
    engine.docker("network create shared");
    engine.docker("volume create precious");
    engine.up("mine", SHARING);
    engine.docker("run --detach --name neighbour --network shared --entrypoint sleep redis:7 1d");
    wait_until(LIMIT, || engine.try_docker("exec the-db redis-cli set mine 1")).unwrap();
    Some(engine)
}

/// Returns the container of a service in the copy.
fn copy_of(engine: &Engine, service: &str) -> String {
    engine.docker(&format!(
        "ps --all --quiet --filter name=stormglass --filter label=com.docker.compose.service={service}"
    ))
}

/// Returns all addresses that a container gets for each name.
fn resolve(engine: &Engine, container: &str, names: &[&str]) -> Vec<String> {
    let lookup = r#"RES_OPTIONS="timeout:1 attempts:1" getent hosts $name"#;
    // Podman repeats an address if a name is also an alias.
    let addresses = format!(r#"echo "=$({lookup} | cut -d" " -f1 | sort -u | xargs)""#);
    let script = format!("for name in {}; do {addresses}; done", names.join(" "));
    let answers = engine.docker(&format!("exec {container} sh -c '{script}'"));
    answers.lines().map(|line| line.trim_start_matches('=').to_owned()).collect()
}

/// Returns the address of a container in its first network whose name has `part`.
fn address(engine: &Engine, container: &str, part: &str) -> Option<String> {
    let format = "{{range $name, $it := .NetworkSettings.Networks}}{{$name}}={{$it.IPAddress}} {{end}}";
    let all = engine.docker(&format!("inspect --format '{format}' {container}"));
    let mut all = all.split_whitespace().filter_map(|entry| entry.split_once('='));
    all.find(|(network, _)| network.contains(part)).map(|(_, address)| address.to_owned())
}

/// Asserts that each name leads only to the original from outside the copy, and only to the copy from inside.
#[track_caller]
fn assert_apart(engine: &Engine) {
    let original = address(engine, "the-db", "shared").unwrap();
    assert_eq!(resolve(engine, WORKER, &NAMES), [original.as_str(); 4]);
    assert_eq!(resolve(engine, "neighbour", &NAMES), [original.as_str(); 4]);
    let copy = address(engine, &copy_of(engine, "db"), "stormglass").unwrap();
    assert_eq!(resolve(engine, &copy_of(engine, "worker"), &NAMES), [copy.as_str(); 4]);
    assert_eq!(engine.docker("exec the-db redis-cli keys *"), "mine");
}

fn interrupt(run: Running) -> String {
    run.signal(Signal::SIGINT);
    let ended = run.end_within(LIMIT).with_code(130);
    ended.stdout + &ended.stderr
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn in_a_real_network_the_copy_and_the_original_never_answer_for_each_other() {
    let Some(engine) = start() else { return };
    let before = engine.resources();
    let run = engine.run_until(&format!("{RUN} -t 1h -f none --allow external-networks"), "runs", is_ok);
    assert_apart(&engine);
    let neighbour = address(&engine, "neighbour", "shared").unwrap();
    assert_eq!(resolve(&engine, &copy_of(&engine, "worker"), &["neighbour"]), [neighbour]);
    assert_eq!(engine.docker(&format!("exec {} redis-cli exists mine", copy_of(&engine, "db"))), "0");
    assert_has(&interrupt(run), "the copy has an empty volume in place of `precious`");
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_names_stay_apart_while_the_copy_is_down_and_after_its_replacement() {
    let Some(engine) = start() else { return };
    let fault = |class: &str| serde_json::json!({"class": class, "aim": "one", "nodes": ["db-1"]});
    let args = format!("{RUN} -t 1h --schedule steps.json --allow external-networks");

    engine.dir.file("steps.json", &schedule(&[lasting(fault("kill"))]));
    let run = engine.run_until(&args, "runs", |event| is_installed(event, "kill"));
    assert_eq!(resolve(&engine, &copy_of(&engine, "worker"), &NAMES), [""; 4]);
    interrupt(run);

    let step = serde_json::json!({"id": 0, "at_ms": 0, "for_ms": 100, "fault": fault("replace")});
    engine.dir.file("steps.json", &schedule(&[step]));
    let run = engine.run_until(&args, "runs", |event| is_installed(event, "replace"));
    let is_up = || engine.try_docker(&format!("exec {} redis-cli ping", copy_of(&engine, "db")));
    wait_until(LIMIT, is_up).unwrap();
    assert_apart(&engine);
    let own = resolve(&engine, &copy_of(&engine, "db"), &["worker"]);
    assert_eq!(own, [address(&engine, &copy_of(&engine, "worker"), "stormglass").unwrap()]);
    interrupt(run);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn on_podman_the_copy_joins_a_real_network_only_while_the_original_is_stopped() {
    let Some(engine) = start() else { return };
    let args = format!("run {RUN} -t 2s -f none --allow external-networks");
    engine.docker("run --detach --name other --hostname Store --network shared redis:7");
    if engine.docker("version").contains("Podman") {
        assert_has(&engine.execute(&args).with_code(254).stderr, &format!(": {WORKER}, other, the-db"));
    }
    engine.docker(&format!("stop the-db other {WORKER}"));
    engine.execute(&args).without_violation();

    let run = engine.run_until(&format!("{RUN} -t 1h -f none --allow external-networks"), "long", is_ok);
    assert_eq!(resolve(&engine, "neighbour", &NAMES), [""; 4]);
    interrupt(run);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn by_default_the_copy_has_a_network_and_a_volume_of_its_own() {
    let Some(engine) = start() else { return };
    let before = engine.resources();
    let preview = engine.execute(&format!("run {RUN} --dry-run")).with_code(0).stdout;
    assert_has(&preview, "the copy has a private network in place of `shared`");

    let run = engine.run_until(&format!("{RUN} -t 1h -f none"), "runs", is_ok);
    assert_apart(&engine);
    let copy = copy_of(&engine, "db");
    assert_eq!(address(&engine, &copy, "shared"), None);
    assert_eq!(engine.docker(&format!("exec {copy} redis-cli exists mine")), "0");
    interrupt(run);
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_network_mode_gets_a_stand_in_and_only_an_allowed_network_must_exist() {
    let Some(engine) = Engine::start() else { return };
    let run = |mode: &str, flags: &str| {
        engine.dir.file(
            "compose.yaml",
            &format!("services: {{ db: {{ image: 'redis:7', network_mode: {mode} }} }}"),
        );
        engine.execute(&format!("run redis --compose compose.yaml -w set --rate 50 -t 1s -f none {flags}"))
    };
    run("absent", "").without_violation();
    let refusal = run("absent", "--allow external-networks").with_code(254).stderr;
    assert_has(&refusal, "no network `absent`; remove --allow external-networks");
    run("bridge", "--allow external-networks").without_violation();
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_address_at_which_a_project_calls_its_host_leads_nowhere_in_the_copy() {
    let Some(engine) = Engine::start() else { return };
    let _own_server = engine.start_program("redis-server", "--port 7001 --protected-mode no --save ''");
    for kind in ["internal: false", "internal: true"] {
        let network =
            format!("{{ default: {{ {kind}, ipam: {{ config: [{{ subnet: 10.54.0.0/24 }}] }} }} }}");
        engine
            .dir
            .file("mine.yaml", &format!("services: {{ db: {{ image: 'redis:7' }} }}\nnetworks: {network}"));
        let run = engine.run_until(&format!("{RUN} -t 1h -f none"), "runs", is_ok);
        let ping = format!("exec {} redis-cli -h 10.54.0.1 -p 7001 ping", copy_of(&engine, "db"));
        assert_eq!(engine.try_docker(&ping), None, "{kind}");
        interrupt(run);
    }
}
