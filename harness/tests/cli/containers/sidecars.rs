//! A sidecar takes the security options of its container, and is started again.

use serde_json::json;

use super::engine::Engine;
use super::{DURABLE, assert_has, on_cache};
use crate::program::{LIMIT, Running, is_installed, is_ok, lasting, schedule, wait_until};

const SIDECARS: &str = "ps --quiet --filter name=agent";

/// Starts a run on a server with a seccomp profile that forbids one call, and returns the options of its sidecar.
fn options_during_a_pause(engine: &Engine, forbidden: &str) -> String {
    let rule = json!({"names": [forbidden], "action": "SCMP_ACT_ERRNO"});
    engine
        .dir
        .file("profile.json", &json!({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}).to_string());
    let options = "--security-opt seccomp=profile.json --security-opt apparmor=unconfined";
    engine.docker(&format!("run --detach --name cache {options} redis:7"));
    let steps = engine.dir.file("steps.json", &schedule(&[lasting(on_cache("pause"))]));
    let args = format!("redis --containers cache --yes --schedule {steps} -r 20 -t 600s");
    let run = engine.run_until(&args, "runs", |event| is_installed(event, "pause"));
    let sidecar = engine.docker(SIDECARS);
    let taken = engine.docker(&format!("inspect --format {{{{.HostConfig.SecurityOpt}}}} {sidecar}"));
    run.signal(nix::sys::signal::Signal::SIGINT);
    run.end_within(LIMIT);
    engine.docker("rm --force cache");
    taken
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_sidecar_takes_the_profiles_of_its_container_unless_they_forbid_its_work() {
    let Some(engine) = Engine::start() else { return };
    for (forbidden, is_taken) in [("swapon", true), ("ptrace", false), ("socketpair", false)] {
        let taken = options_during_a_pause(&engine, forbidden);
        assert!(taken.contains("apparmor=unconfined"), "{taken}");
        assert_eq!(taken.contains(forbidden), is_taken, "{taken}");
    }
}

/// Starts a run of this length, and waits until it has load.
fn start_load(engine: &Engine, flags: &str) -> Running {
    engine.dir.file("compose.yaml", DURABLE);
    engine.run_until(&format!("redis --compose compose.yaml -w set -r 20 {flags}"), "runs", is_ok)
}

/// Kills the next sidecar that is not in `killed`.
fn kill_sidecar(engine: &Engine, killed: &mut Vec<String>) {
    let next = || engine.docker(SIDECARS).lines().map(str::to_owned).find(|id| !killed.contains(id));
    let sidecar = wait_until(LIMIT, next).expect("another sidecar");
    engine.try_docker(&format!("kill {sidecar}"));
    killed.push(sidecar);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_sidecar_that_dies_is_started_again() {
    let Some(engine) = Engine::start() else { return };
    let pause = json!({"id": 0, "at_ms": 10_000, "for_ms": 500, "fault": on_cache("pause")});
    let steps = engine.dir.file("steps.json", &schedule(&[pause]));
    let run = start_load(&engine, &format!("--schedule {steps} -t 12s"));
    kill_sidecar(&engine, &mut Vec::new());
    run.end_within(2 * LIMIT).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn sidecars_that_keep_dying_end_the_run() {
    let Some(engine) = Engine::start() else { return };
    let run = start_load(&engine, "-f none -t 600s");
    let mut killed = Vec::new();
    while killed.len() < 5 {
        // An agent that is killed before its greeting counts as a failed start.
        let has_filter = || {
            let server = engine.docker("ps --quiet --filter ancestor=redis:7");
            let is_new = engine.docker(SIDECARS).lines().any(|id| !killed.iter().any(|old| old == id));
            (is_new && engine.filters(&server)?.contains("stormglass")).then_some(())
        };
        wait_until(LIMIT, has_filter).expect("an agent");
        kill_sidecar(&engine, &mut killed);
    }
    let ended = run.end_within(2 * LIMIT).with_code(255);
    assert_has(&(ended.stdout + &ended.stderr), "the sidecar of cache-1 has ended 5 times");
}
