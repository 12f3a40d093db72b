//! Each command that an error about containers prints works as written.

use std::fs;

use super::engine::Engine;
use super::printed::commands;
use super::{DURABLE, assert_has};

/// Returns the commands in the refusal of these arguments, which must have some.
#[track_caller]
fn advised(engine: &Engine, args: &str) -> Vec<String> {
    let message = engine.execute(args).with_code(254).stderr;
    let found = commands(&message);
    assert!(!found.is_empty(), "no command is in\n{message}");
    found
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_commands_that_errors_suggest_work() {
    let Some(engine) = Engine::start() else { return };
    let dir = engine.dir.path();
    engine.dir.file("compose.yaml", DURABLE);
    for args in ["run compose.yaml", "run redis --containers absent", "run redis --containers project=absent"]
    {
        for command in advised(&engine, args) {
            let _ = engine.follow(dir, &command).without_violation();
        }
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_command_that_builds_a_missing_image_names_the_project() {
    let Some(engine) = Engine::start() else { return };
    let dir = engine.dir.path();
    fs::create_dir(dir.join("deploy")).unwrap();
    engine.dir.file("deploy/Dockerfile", "FROM redis:7");
    engine.dir.file("deploy/cache.yaml", "services: { cache: { build: ., command: redis-server } }");
    let args = "run redis --compose deploy/cache.yaml -f none -t 2s -r 20";
    for command in advised(&engine, args) {
        let _ = engine.follow(dir, &command).with_code(0);
    }
    assert_has(&engine.execute(args).with_code(0).stdout, "VALID");
}
