//! Maelstrom's verdicts on correct and broken nodes, and the warnings where a run differs.

use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::{test, test_dir, unwrapped};
use crate::program::{Ended, Running, finish, stormglass};

const QUIRKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/maelstrom/quirks.py");

/// One client and a least number of operations make a run repeat.
fn run(workload: &str, flags: &str, quirks: &str) -> Option<Ended> {
    let dir = test_dir()?;
    let mut command = dir.run(&format!(
        "maelstrom -w {workload} -n 1 -c 1 -f none -t 200ms -r 1000 --min-operations 120 --seed 1 \
         --op-timeout 20s --recovery-limit 6s --opt bin=python3{flags}"
    ));
    command.args(["--opt", &format!("args=-S '{QUIRKS}' {workload} {quirks}")]);
    Some(finish(command))
}

/// Runs each case: the quirks of the node, the exit code, and a part of the summary. Without that part, the
/// summary must not mention Maelstrom.
fn check(workload: &str, flags: &str, cases: &[(&str, i32, &str)]) {
    for (quirks, code, text) in cases {
        let Some(ended) = run(workload, flags, quirks) else { return };
        let printed = unwrapped(&ended.with_code(*code).stdout);
        assert!(printed.contains(text), "{quirks}: {printed}");
        assert!(!text.is_empty() || !printed.contains("Maelstrom"), "{quirks}: {printed}");
    }
}

#[test]
fn live_echo_needs_every_answer() {
    let Some(dir) = test_dir() else { return };
    dir.file("nodes", "a\r\n\r\nb\n");
    let flags = "-w echo --rate 200 --time-limit 0.2 --nodes-file nodes --username u --password p";
    let ended = test(&dir, flags, &[QUIRKS, "echo", "banner"]).with_code(0);
    assert!(!ended.stdout.contains("Maelstrom"), "{}", ended.stdout);
    assert!(dir.path().join("store/latest/node-logs/b.log").exists());
    let ended = test(&dir, flags, &[QUIRKS, "echo", "refuses-once"]).with_code(1);
    assert!(unwrapped(&ended.stdout).contains("any `echo` gets an error"), "{}", ended.stdout);
}

#[test]
fn live_unique_ids_must_differ() {
    check("unique-ids", "", &[("", 0, ""), ("wraps", 1, "")]);
}

#[test]
fn live_broadcast_must_keep_every_message() {
    check(
        "broadcast",
        " --opt settle=0",
        &[
            ("", 0, ""),
            ("stringifies", 1, r#"has "0""#),
            ("lags", 0, "Maelstrom reads once"),
            ("keeps-request", 0, "the extra field `topology`"),
        ],
    );
}

#[test]
fn live_g_set_must_keep_every_element() {
    check("g-set", " --opt settle=0", &[("", 0, ""), ("forgets", 1, "")]);
}

#[test]
fn live_counters_must_reach_their_sums() {
    check("g-counter", " --opt settle=0", &[("", 0, ""), ("forgets", 1, "")]);
    check("pn-counter", " --opt settle=0", &[("", 0, ""), ("miscounts", 1, "")]);
}

#[test]
fn live_lin_kv_tries_zero_and_missing_keys() {
    check("lin-kv", "", &[("", 0, ""), ("upserts", 1, "cas"), ("skips-zero", 1, "write")]);
}

#[test]
fn live_a_false_mismatch_is_a_violation_on_request() {
    check("lin-kv", " --opt mismatches=true", &[("", 0, ""), ("never-swaps", 1, "failed `cas`")]);
    check("lin-kv", "", &[("never-swaps", 2, "no `cas` succeeded; Maelstrom rejects")]);
}

#[test]
fn live_kafka_polls_several_logs_and_needs_its_commits() {
    check(
        "kafka",
        " --opt settle=0",
        &[
            ("", 0, ""),
            ("small-replies", 0, ""),
            ("one-buffer", 1, "offset"),
            ("one-dedup-table", 1, "offset"),
        ],
    );
    // Only the first polls succeed, because they have nothing to commit.
    let Some(ended) = run("kafka", "", "refuses-commits") else { return };
    assert!(matches!(ended.status.code(), Some(2 | 3)), "{}", ended.stdout);
    assert!(unwrapped(&ended.stdout).contains("`commit_offsets`"), "{}", ended.stdout);
}

#[test]
fn live_transactions_must_see_their_own_writes_where_elle_says_so() {
    for workload in ["txn-list-append", "txn-rw-register"] {
        check(workload, "", &[("", 0, ""), ("misses-own-writes", 1, "contradicted its own")]);
    }
    let weak = " --opt isolation=read-committed";
    check("txn-rw-register", weak, &[("misses-own-writes", 0, "weak-levels=standard")]);
    check(
        "txn-rw-register",
        &format!("{weak} --opt weak-levels=standard"),
        &[("misses-own-writes", 1, "contradicted its own")],
    );
}

#[test]
fn live_a_misdirected_reply_is_quoted() {
    check(
        "echo",
        "",
        &[("wrong-id", 2, "which was 1,"), ("unswapped", 2, "Swap the request's `src` and `dest`")],
    );
}

#[test]
fn live_a_slow_node_that_writes_its_newlines_apart_passes_with_a_warning_about_the_rate() {
    let Some(dir) = test_dir() else { return };
    let flags = "-w echo --node-count 1 --concurrency 2 --rate 100 --time-limit 3";
    let ended = test(&dir, flags, &[QUIRKS, "echo", "late-newline"]).with_code(0);
    assert!(unwrapped(&ended.stdout).contains("rate was not kept"), "{}", ended.stdout);
}

#[test]
fn live_a_sandbox_that_fails_half_way_is_left_out() {
    let Some(dir) = test_dir() else { return };
    // Without capabilities, root can create a user namespace, but cannot map itself into it.
    let restricted = |program: &str| {
        let mut command = Command::new("unshare");
        command
            .args(["-Ur", "setpriv", "--bounding-set=-all", "--inh-caps=-all", program])
            .current_dir(dir.path());
        command
    };
    if !restricted("true").status().is_ok_and(|status| status.success()) {
        return eprintln!("skipped: this test needs user namespaces");
    }
    let mut command = restricted(env!("CARGO_BIN_EXE_stormglass"));
    command
        .args("maelstrom test -w echo --node-count 1 --rate 200 --time-limit 0.2 --bin python3".split(' '));
    command.args([QUIRKS, "echo"]);
    finish(command).with_code(0);
}

#[test]
fn live_the_current_run_ends_when_a_series_is_killed() {
    let Some(dir) = test_dir() else { return };
    let words = "maelstrom test -w echo --node-count 1 --test-count 3 --time-limit 600 --bin python3";
    let mut command = stormglass(words.split(' '));
    // The last argument marks the processes as those of this test.
    command.args([QUIRKS, "echo"]).arg(dir.path()).current_dir(dir.path());
    let mut running = Running::start(command);
    let history = dir.path().join("store/latest/history.jsonl");
    running.await_some("an echo", |_| std::fs::read_to_string(&history).ok()?.find("Please echo"));
    running.signal(Signal::SIGKILL);
    running.end_within(Duration::from_secs(60));
    dir.assert_nothing_is_left();
}
