//! Programs for the step protocol, with the helpers that a release gave them, and programs for Maelstrom.

use std::fs;
use std::path::Path;

use targets::target::is_installed;

use super::{Release, command, copy_of, find, releases_with_hunts};
use crate::program::{LIMIT, Running, finish, skip_missing};

#[track_caller]
fn assert_explored(project: &Path, flags: &str, code: i32) {
    let line = format!("explore -n 3 -t 1s -r 60 --fault-interval 200ms --jobs 1 {flags}");
    // The first run may have to compile the program.
    let _ = Running::start(command(project, &line)).end_within(LIMIT * 10).with_code(code);
}

fn assert_register_is_valid(language: &str, tool: &str) {
    if !is_installed(tool) {
        return skip_missing(tool);
    }
    for samples in releases_with_hunts().map(Release::samples) {
        let copy = copy_of(&samples.join("simulated").join(language));
        if language == "rust" {
            for manifest in find(copy.path(), "**/Cargo.toml.txt") {
                fs::rename(&manifest, manifest.with_extension("")).unwrap();
            }
        }
        assert_explored(copy.path(), "target.toml --seeds 2 --twice -f partition,kill", 0);
    }
}

#[test]
fn helpers_for_python_and_node_are_simulated() {
    assert_register_is_valid("python", "python3");
    assert_register_is_valid("node", "node");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn helpers_for_go_and_rust_are_simulated() {
    assert_register_is_valid("go", "go");
    assert_register_is_valid("rust", "cargo");
}

#[test]
fn events_and_effects_keep_their_meaning() {
    let power = "-f disk:lose-unsynced@primaries,disk:slow-fsync@primaries";
    for samples in releases_with_hunts().map(Release::samples) {
        let copy = copy_of(&samples.join("simulated/python"));
        for (flags, code) in [
            ("faulty.toml --seeds 1 -f partition", 0),
            ("primary.toml --seeds 1 -w own -f none", 0),
            ("primary.toml --seeds 1 -w queue -f none --opt settle=0", 1),
            ("primary.toml --seeds 1 -f membership@followers", 0),
            (&format!("primary.toml --seeds 2 {power}"), 0),
            (&format!("primary.toml --seeds 20 --first --opt hasty=true {power}"), 1),
        ] {
            assert_explored(copy.path(), flags, code);
        }
    }
}

#[test]
fn a_program_for_maelstrom_runs() {
    for samples in releases_with_hunts().map(Release::samples) {
        let dir = tempfile::tempdir().unwrap();
        let flags = "-w lin-kv -n 1 -c 2 -r 100 -t 1s -f none --min-operations 40 --op-timeout 30s";
        let line = format!("run maelstrom --opt 'bin={}/maelstrom/node.py' {flags}", samples.display());
        let _ = finish(command(&dir, &line)).with_code(0);
    }
}
