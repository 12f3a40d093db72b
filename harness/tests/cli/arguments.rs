//! Invalid arguments are explained, and no run starts.

use crate::program::{TestDir, finish, schedule};
use serde_json::json;

/// Asserts that `run` rejects `args`, and that the first line of the error contains every expected part.
#[track_caller]
fn assert_rejected(args: &[&str], expected: &[&str]) {
    let dir = TestDir::new();
    let mut command = crate::program::stormglass(["run"]);
    command.args(args).arg("--out").arg(dir.out());
    let ended = finish(command).with_code(254);
    let message = ended.stderr.lines().next().unwrap_or_default();
    for part in expected {
        assert!(message.contains(part), "{args:?}: `{part}` is missing in\n{}", ended.stderr);
    }
    assert_eq!(ended.stdout, "", "{args:?}");
    assert!(!dir.out().exists(), "{args:?} started a run");
}

#[test]
fn unknown_name_lists_valid_names_and_suggests_the_closest() {
    assert_rejected(
        &["raft-kw"],
        &["target `raft-kw`", "did you mean `raft-kv`?", "expected one of: cache, commit, consul, etcd"],
    );
    assert_rejected(
        &["raft-kv", "--workload", "regster"],
        &["workload `regster`", "did you mean `register`?", "expected one of: append, atomic-commit, bank"],
    );
    assert_rejected(
        &["raft-kv", "--faults", "kill,partion"],
        &[
            "--faults",
            "fault `partion`",
            "did you mean `partition`?",
            "expected one of: partition, kill, pause",
        ],
    );
    assert_rejected(
        &["raft-kv", "--faults", "kill:primries"],
        &[
            "node selector of kill `primries`",
            "did you mean `primaries`?",
            "expected one of: one, minority, majority",
        ],
    );
    assert_rejected(
        &["raft-kv", "--faults", "partition:halvs"],
        &["partition shape `halvs`", "did you mean `halves`?", "expected one of: one, halves, majority"],
    );
    assert_rejected(
        &["raft-kv", "--bug", "raft.vote"],
        &["bug `raft.vote`", "did you mean `raft.vote-not-persisted`?", "raft.leader-reads-locally"],
    );
    assert_rejected(
        &["raft-kv", "--opt", "rad-mode=any-node"],
        &["option for this target `rad-mode`", "did you mean `read-mode`?", "expected one of: read-mode"],
    );
}

#[test]
fn dissimilar_name_gets_no_suggestion() {
    assert_rejected(&["xyzzy"], &["unknown target `xyzzy`; expected one of: ", "raft-kv"]);
}

#[test]
fn invalid_value_names_the_flag_and_valid_values() {
    let cases: [(&[&str], &[&str]); 16] = [
        (&["--time-limit", "5x"], &["--time-limit", "`5x`", "`30s`"]),
        (&["--time-limit", "0s"], &["--time-limit", "`0s`", "out of range"]),
        (&["--time-limit", "1s", "--fault-interval", "1m"], &["--time-limit", "--fault-interval"]),
        (&["--nodes", "0"], &["--nodes 0", "at least one"]),
        (&["--nodes", "65"], &["--nodes 65", "maximum is 64"]),
        (&["--nodes", "few"], &["--nodes", "'few'"]),
        (&["--concurrency", "0"], &["--concurrency", "at least one client"]),
        (&["--concurrency", "99999"], &["--concurrency", "maximum of 10000"]),
        (&["--rate", "-1"], &["--rate -1", "operations per second"]),
        (&["--faults", ","], &["--faults", "`none`"]),
        (&["--faults", "kill,none"], &["--faults", "`none` cannot be combined"]),
        (&["--faults", "partition:bridge", "--nodes", "2"], &["--faults", "(bridge) needs at least 3 nodes"]),
        (&["--partition", "n1:n9"], &["--partition", "`n9`", "n1, n2, n3, n4, n5, `clients`"]),
        (&["--partition", "n1"], &["--partition", "invalid partition `n1`", "`n1:n2,n3"]),
        (&["--opt", "read-mode"], &["--opt read-mode", "name=value"]),
        (&["--opt", "read-mode=wrong"], &["--opt", "read-mode", "wrong", "leader-local"]),
    ];
    for (args, expected) in cases {
        assert_rejected(&[&["raft-kv"], args].concat(), expected);
    }
    // A value is never interpreted as a flag of the server.
    assert_rejected(&["raft-kv", "--opt", "election-timeout=--join"], &["--opt", "'--election-timeout"]);
}

#[test]
fn a_run_without_any_available_fault_does_not_start() {
    let remedy = "choose other --faults, or `none`";
    assert_rejected(
        &["raft-kv", "--backend", "simulated", "-f", "limit"],
        &["the fault `limit` is unavailable", "use real nodes", remedy],
    );
    assert_rejected(&["cache", "-f", "membership"], &["cache does not support membership changes", remedy]);
}

#[test]
fn invalid_schedule_names_the_file_and_reason() {
    let dir = TestDir::new();
    let step = |fault| schedule(&[json!({"id": 4, "at_ms": 1, "for_ms": 1, "fault": fault})]);
    let cases = [
        ("cut-off.json", r#"{"format":1,"#.to_owned(), "line 1 column"),
        ("newer.json", r#"{"format":9,"steps":[]}"#.to_owned(), "format 9 is newer than 1"),
        ("melt.json", step(json!({"class": "melt"})), "unknown variant `melt`"),
        (
            "node.json",
            step(json!({"class": "kill", "aim": "one", "nodes": ["n9"]})),
            "step 4: the node `n9` does not exist",
        ),
        (
            "grudge.json",
            step(json!({"class": "partition", "kind": "custom", "grudge": {"n1": ["n7"]}})),
            "step 4: the partition names an unknown node `n7`",
        ),
    ];
    for (name, text, reason) in cases {
        let path = dir.file(name, &text);
        assert_rejected(&["raft-kv", "--schedule", &path], &["--schedule", name, reason]);
    }
    assert_rejected(
        &["raft-kv", "--schedule", "/nowhere.json"],
        &["--schedule", "/nowhere.json", "No such file"],
    );
}
