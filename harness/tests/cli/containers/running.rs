//! The rules for containers that run already and have other users.

use std::fs::{self, File};
use std::io::Write;

use nix::pty::openpty;
use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use super::engine::Engine;
use super::{DURABLE, PAIR, assert_has, on_cache, partition};
use crate::program::{LIMIT, Running, is_installed, is_ok, lasting, schedule, wait_until};

/// A primary, two replicas and three Sentinels. An isolated primary goes on accepting writes.
const SENTINELS: &str = r#"
x-replica: &replica { image: "redis:7", depends_on: [r1], command: --replicaof r1 6379 --repl-diskless-sync-delay 0 }
services:
  r1: { image: "redis:7", command: --repl-diskless-sync-delay 0 }
  r2: *replica
  r3: *replica
  sentinel:
    image: redis:7
    depends_on: [r2, r3]
    deploy: { replicas: 3 }
    healthcheck:
      test: test "$$(redis-cli -p 26379 info sentinel | grep -c slaves=2,sentinels=3)" = 1
      interval: 1s
      retries: 50
    command:
      - sh
      - -c
      - |
        printf 'sentinel %s\n' 'resolve-hostnames yes' 'monitor main r1 6379 2' \
          'down-after-milliseconds main 2000' 'failover-timeout main 5000' >s.conf
        exec redis-sentinel s.conf
"#;
const ON_PAIR: &str = "redis --containers project=pair --rate 50";
const PRIMARY: &str = "pair-primary-1";
const REPLICA: &str = "pair-replica-1";

fn with_pair() -> Option<Engine> {
    let engine = Engine::start()?;
    engine.up("pair", PAIR);
    Some(engine)
}

#[track_caller]
fn assert_refused(engine: &Engine, args: &str, words: &str) {
    assert_has(&engine.execute(args).with_code(254).stderr, words);
}

/// Returns the plan that `--dry-run` prints.
#[track_caller]
fn preview(engine: &Engine, args: &str) -> Json {
    engine.execute(&format!("run {args} --dry-run --json")).with_code(0).json()
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_isolated_primary_loses_writes_and_the_report_has_every_log() {
    let Some(engine) = Engine::start() else { return };
    engine.up("cache", SENTINELS);
    let before = engine.resources();
    // The Sentinels name a primary outside this selection, which the clients must not follow.
    let partial = "run redis --containers service=sentinel,service=r2 --opt sentinel=main -t 1s --yes";
    assert_has(&engine.execute(partial).with_code(255).stdout, "not among the selected containers");

    let step = lasting(json!({"class": "partition", "kind": "primaries"}));
    engine.dir.file("schedule.json", &schedule(&[step]));
    let args = "run redis --containers project=cache --opt sentinel=main -w set --rate 50 -t 20s --yes";
    let summary = engine.execute(&format!("{args} --schedule schedule.json")).with_code(1).stdout;
    assert_has(&summary, "partition (primaries): r1-1 cut off");
    assert_has(&summary, "--containers project=cache");
    assert!(!summary.contains("--yes"), "{summary}");
    let report = fs::read_to_string(engine.dir.latest().join("report.html")).unwrap();
    for node in ["r1-1", "r2-1", "r3-1", "sentinel-1", "sentinel-2", "sentinel-3"] {
        let log = format!("nodes/{node}/server.log");
        assert_has(&fs::read_to_string(engine.dir.latest().join(&log)).unwrap(), "Redis is starting");
        assert!(report.contains(&log), "{log}");
    }
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_memory_limit_of_a_container_counts_as_that_of_its_redis() {
    let Some(engine) = Engine::start() else { return };
    engine.up("tight", "services: { cache: { image: 'redis:7', mem_limit: 32m } }");
    let args = "run redis --containers project=tight -w set -t 1s --yes";
    engine.execute(args).without_violation();
    let memory = engine.docker("exec tight-cache-1 redis-cli info memory");
    let resident = memory.lines().find_map(|line| line.strip_prefix("used_memory_rss:")).unwrap();
    let limit = resident.trim().parse::<u64>().unwrap() + 500_000;
    engine.docker(&format!("update --memory {limit} --memory-swap -1 tight-cache-1"));
    assert_refused(&engine, args, "raise the container's memory limit");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn previews_and_refusals_change_nothing() {
    let Some(engine) = with_pair() else { return };
    let before = engine.resources();
    let images = engine.docker("images --quiet");
    let started_at = engine.started_at(PRIMARY);

    let shown = engine.execute(&format!("run {ON_PAIR} -f kill,partition --dry-run --yes")).with_code(0);
    // Podman adds a registry to the name of a loaded image.
    insta::assert_snapshot!(shown.stdout.replace("(localhost/", "("), @r"
    Running containers:
      primary-1  pair-primary-1 (redis:7)
      replica-1  pair-replica-1 (redis:7)
    Faults:
      kill@one
      partition:one
    Faults can destroy other applications' data in these containers.
    Nothing was changed.
    ");
    assert_eq!(preview(&engine, ON_PAIR)["faults"], json!([]));
    preview(&engine, &format!("{ON_PAIR} -f clock --allow clock"));
    for (selector, count) in [
        ("pair-primary-1", 1),
        ("tier=front", 1),
        ("project=pair,service=primary", 1),
        ("service=primary,service=replica", 2),
        ("pair-primary-1,pair-replica-1", 2),
    ] {
        let shown = preview(&engine, &format!("redis --containers {selector}"));
        assert_eq!(shown["members"].as_array().unwrap().len(), count, "{selector}");
    }

    let stored = |class: &str| {
        let step = lasting(json!({"class": class, "aim": "one", "nodes": ["primary-1"]}));
        format!("--schedule {}", engine.dir.file(&format!("{class}.json"), &schedule(&[step])))
    };
    for (flags, words) in [
        ("-f all", "only the faults that you name"),
        ("--profile gentle", "only the faults that you name"),
        ("-f wipe", "is unavailable"),
        (&stored("wipe"), "is unavailable"),
        ("-f disk", "test a private copy with --compose"),
        ("-f replace", "never removes your containers"),
        (&stored("replace"), "never removes your containers"),
        ("-f clock", "add --allow clock"),
    ] {
        assert_refused(&engine, &format!("run {ON_PAIR} {flags} --yes"), words);
    }
    assert_refused(&engine, "run redis --containers project=pai --yes", "no running container matches");
    assert_refused(&engine, "run redis --containers pair-primary --yes", "no container is called");
    assert_refused(&engine, &format!("run {ON_PAIR} -f kill"), "add --yes");
    assert_refused(&engine, &format!("hunt {ON_PAIR} --yes"), "list them with --faults");
    assert_refused(&engine, &format!("hunt {ON_PAIR} -f kill"), "add --yes");
    assert_refused(&engine, &format!("hunt {ON_PAIR} -f kill --yes --jobs 2"), "one run at a time");
    engine.execute(&format!("hunt {ON_PAIR} -f kill --dry-run")).with_code(0);

    assert_eq!(engine.resources(), before);
    assert_eq!(engine.docker("images --quiet"), images);
    assert_eq!(engine.started_at(PRIMARY), started_at);
    assert_eq!(engine.docker(&format!("exec {PRIMARY} redis-cli dbsize")), "0");
    assert!(!engine.dir.out().exists());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_terminal_confirms_a_run_only_with_yes() {
    let Some(engine) = with_pair() else { return };
    for (answer, is_confirmed) in [("no", false), ("", false), ("yes", true)] {
        let terminal = openpty(None, None).unwrap();
        let mut keyboard = File::from(terminal.master);
        let mut command = engine.stormglass(&format!("run {ON_PAIR} -t 1s -f pause"));
        command.stdin(terminal.slave);
        let mut run = Running::start(command);
        run.await_stderr("Type `yes` to continue");
        writeln!(keyboard, "{answer}").unwrap();
        let ended = run.end_within(LIMIT);
        assert_eq!(ended.stderr.contains("was not confirmed"), !is_confirmed, "{}", ended.stderr);
        assert_eq!(engine.dir.out().exists(), is_confirmed);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn containers_that_share_the_host_or_are_unwell_are_refused() {
    let Some(engine) = Engine::start() else { return };
    let containers = [
        ("network", "--network host", "shares the network or the processes of its host"),
        ("processes", "--pid host", "shares the network or the processes of its host"),
        ("unhealthy", "--health-cmd false --health-interval 1s", "health check"),
        ("paused", "", "is paused"),
        ("killed", "", "is not running"),
    ];
    for (name, flags, _) in containers {
        engine.docker(&format!("run --detach --name {name} {flags} redis:7"));
    }
    engine.docker("pause paused");
    engine.docker("kill killed");
    engine.docker("wait killed");
    for (name, _, words) in containers {
        assert_refused(&engine, &format!("run redis --containers {name} -f pause --yes"), words);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_failover_to_a_server_outside_the_selection_is_no_failure_to_recover() {
    let Some(engine) = with_pair() else { return };
    let replication = || engine.docker(&format!("exec {PRIMARY} redis-cli info replication"));
    wait_until(LIMIT, || replication().contains("state=online").then_some(())).unwrap();
    let args = format!("redis --containers {PRIMARY} -w set --rate 50 -t 5s --recovery-limit 2s --yes");
    let run = engine.run_until(&args, "runs", is_ok);
    engine.docker(&format!("exec {PRIMARY} redis-cli failover"));
    assert_has(&run.end_within(2 * LIMIT).with_code(2).stdout, "select every replica");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_selection_never_widens() {
    let Some(engine) = with_pair() else { return };
    let started_at = engine.started_at(REPLICA);
    let flags = "--rate 50 -t 4s -f kill@all --fault-interval 1s --seed 1 --yes";
    engine.execute(&format!("run redis --containers {PRIMARY} {flags}")).without_violation();
    assert!(engine.dir.history().iter().any(|event| is_installed(event, "kill")));
    assert_eq!(engine.dir.latest().join("nodes").read_dir().unwrap().count(), 1);
    assert_eq!(engine.started_at(REPLICA), started_at);

    // The replica names its primary, which the clients must not follow.
    engine.docker(&format!("exec {PRIMARY} redis-cli config resetstat"));
    let summary = engine.execute(&format!("run redis --containers {REPLICA} {flags}")).with_code(255).stdout;
    assert_has(&summary, "it is not among the selected containers; select its container or pod too");
    let commands = engine.docker(&format!("exec {PRIMARY} redis-cli info commandstats"));
    assert!(!commands.contains("cmdstat_set") && !commands.contains("cmdstat_eval"), "{commands}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn faults_take_turns_and_each_has_one_node() {
    let Some(engine) = with_pair() else { return };
    let args = format!("run {ON_PAIR} -f kill,pause,network:delay --fault-interval 1s -t 20s --seed 1 --yes");
    engine.execute(&args).without_violation();
    let mut active = 0;
    let mut installed = 0;
    for event in engine.dir.history() {
        if event["outcome"] == "installed" {
            active += 1;
            installed += 1;
            assert_eq!(active, 1, "{event}");
        } else if event["outcome"] == "healed" {
            active = 0;
        }
    }
    assert!(installed >= 2, "{installed} faults");
    for step in engine.dir.json("schedule-actual.json")["steps"].as_array().unwrap() {
        assert_eq!(step["fault"]["nodes"].as_array().unwrap().len(), 1, "{step}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_second_run_is_refused_and_clean_spares_the_containers_and_keys_of_the_user() {
    let Some(engine) = with_pair() else { return };
    engine.docker(&format!("exec {PRIMARY} redis-cli set mine 1"));
    let before = engine.resources();
    let cut = lasting(partition());
    engine.dir.file("schedule.json", &schedule(&[cut]));
    let args = format!("{ON_PAIR} -t 1h --yes");
    let is_cut = |event: &Json| is_installed(event, "partition");
    let first = engine.run_until(&format!("{args} --schedule schedule.json"), "first", is_cut);
    let filters = [PRIMARY, REPLICA].map(|container| engine.filters(container));
    let second = engine.execute(&format!("run {args}")).with_code(254);
    assert_has(&second.stderr, "another run is testing");
    assert_eq!([PRIMARY, REPLICA].map(|container| engine.filters(container)), filters);
    first.signal(Signal::SIGINT);
    first.end_within(LIMIT).with_code(130);
    assert_eq!(engine.docker(&format!("exec {PRIMARY} redis-cli keys *")), "mine");

    let third = engine.run_until(&args, "third", is_ok);
    let cleaned = engine.execute("clean --all").with_code(0).stdout;
    assert!(cleaned.contains(".agent") && !cleaned.contains("pair"), "{cleaned}");
    third.signal(Signal::SIGINT);
    third.end_within(LIMIT);
    engine.await_resources(&before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_container_that_the_engine_would_remove_is_not_killed() {
    let Some(engine) = Engine::start() else { return };
    engine.docker("run --detach --rm --name cache redis:7");
    let before = engine.resources();
    engine.dir.file("schedule.json", &schedule(&[lasting(on_cache("kill"))]));
    let ended = engine.execute("run redis --containers cache --rate 50 -t 2s --schedule schedule.json --yes");
    assert_has(&ended.stdout, "it was started with --rm");
    assert_eq!(engine.resources(), before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_crashed_container_runs_again_although_its_restart_policy_has_given_up() {
    let Some(engine) = Engine::start() else { return };
    // The first start uses up the policy's only retry.
    let script = "'test -e tried || { touch tried; exit 1; }; exec redis-server --appendonly yes'";
    engine.docker(&format!("run --detach --restart on-failure:1 --name cache redis:7 sh -c {script}"));
    wait_until(LIMIT, || engine.try_docker("exec cache redis-cli ping")).unwrap();
    let before = engine.resources();
    engine.dir.file("schedule.json", &schedule(&[lasting(on_cache("crash"))]));
    let args = "redis --containers cache --rate 50 -t 1h --schedule schedule.json --yes";
    let run = engine.run_until(args, "runs", |event| is_installed(event, "crash"));
    run.signal(Signal::SIGKILL);
    engine.await_resources(&before);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_suite_needs_consent_and_performs_one_run_at_a_time() {
    let Some(engine) = with_pair() else { return };
    let case = format!("[[case]]\nname = 'calm'\nrun = '{ON_PAIR} -w set -t 5s'\nexpect = 'valid'\nruns = 3");
    engine.dir.file("suite.toml", &format!("title = 'Pair'\n{case}"));
    assert_refused(&engine, "suite suite.toml", "the case `calm` uses running containers");
    assert!(!engine.dir.out().exists());
    // A run that met another would be refused.
    engine.execute("suite suite.toml --yes --jobs 3").with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn shrink_and_confirm_refuse_running_containers() {
    let Some(engine) = Engine::start() else { return };
    engine.up("cache", &DURABLE.replace("--appendonly yes", "--save \"\""));
    let kill = json!({"id": 0, "at_ms": 1000, "for_ms": 100, "fault": on_cache("kill")});
    engine.dir.file("schedule.json", &schedule(&[kill]));
    let args = "redis --containers project=cache -w set --rate 50 -t 3s --schedule schedule.json --yes";
    engine.execute(&format!("run {args}")).with_code(1);
    let started_at = engine.started_at("cache-cache-1");
    assert_refused(&engine, "shrink runs/latest", "repeat it on a private copy");
    // The consent in a file is not that of the user who runs this command.
    let case = format!("title = 'a'\n[[case]]\nname = 'a'\nrun = '{args}'\nexpect = 'invalid:lost'");
    engine.dir.file("case.toml", &format!("{case}\nrate = '9/10'"));
    assert_refused(&engine, "confirm case.toml", "repeat it on a private copy");
    assert_eq!(engine.started_at("cache-cache-1"), started_at);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_stops_when_the_containers_do_not_recover() {
    let Some(engine) = Engine::start() else { return };
    let script = "'test -e started && exec sleep 3600; touch started; exec redis-server'";
    engine.docker(&format!("run --detach --name cache redis:7 sh -c {script}"));
    wait_until(LIMIT, || engine.try_docker("exec cache redis-cli ping")).unwrap();
    let args = "hunt redis --containers cache -f kill --rate 50 --recovery-limit 3s --budget 1h --yes";
    let ended = engine.execute(args);
    assert_has(&ended.stderr, "stopping, because the containers have not recovered");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_container_that_its_operator_pauses_is_an_observed_event() {
    let Some(engine) = with_pair() else { return };
    let run = engine.run_until(&format!("{ON_PAIR} -w set -t 1h --yes"), "runs", is_ok);
    engine.docker(&format!("pause {PRIMARY}"));
    let is_silent = || engine.dir.history().iter().any(|event| event["f"] == "server-reach");
    wait_until(LIMIT, || is_silent().then_some(())).expect("the event");
    engine.docker(&format!("unpause {PRIMARY}"));
    run.signal(Signal::SIGINT);
    assert_has(&run.end_within(LIMIT).with_code(130).stdout, "primary-1 stopped answering");
}
