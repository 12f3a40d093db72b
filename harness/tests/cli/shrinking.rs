//! `shrink` and `confirm`, and real runs that end at the proof of a violation.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::program::{Ended, LIMIT, Running, TestDir, finish, schedule, skip_missing, stormglass};
use crate::simulation::find;

/// One power failure after one write is enough for this bug.
const LOSES_WRITES: &str = "raft-kv -w set -n 3 -c 2 -r 10 -t 3s -f disk:lose-unsynced@all \
                            --fault-interval 500ms --bug raft.reply-before-fsync";
/// This bug shows within a few hundred operations, without faults.
const REPLIES_EARLY: &str = "raft-kv -n 3 -r 1000 --opt keys=1 -f none --bug raft.reply-before-commit";
/// A budget that is spent before the first cut, so that the result is the same on every machine.
const NO_CUTS: &str = "--jobs 1 --budget 1ms";
/// A server that logs a panic at each restart.
const PANICS_AT_RESTART: &str = r#"
workloads = ["set"]
[node]
command = "sh"
args = [
    "-c",
    "mkdir $0/lock || echo 'panic: the lock is held'; exec redis-server --protected-mode no --appendonly yes --dir $0",
    "{{ node.data }}",
]
[client]
protocol = "redis"
address = "{{ node.client_ip }}:6379"
"#;

/// The condition of that server's panic, and one that holds from the eighth start on.
const LOCK_IS_FREE: &str = "mkdir $0/lock";
const HAS_FEW_FILES: &str = "mktemp -p $0 && [ $(ls $0/tmp.* | wc -l) -lt 8 ]";

#[track_caller]
fn execute(dir: &TestDir, args: &str) -> Ended {
    let mut command = stormglass(args.split_whitespace());
    command.current_dir(dir.path());
    finish(command)
}

#[test]
fn shrinking_reaches_one_fault_and_keeps_the_case_when_interrupted() {
    let dir = TestDir::new();
    find(&dir, LOSES_WRITES, "lost");
    assert!(dir.json("schedule.json")["steps"].as_array().unwrap().len() > 1);
    let mut command =
        stormglass("shrink runs/latest --anomaly lost --jobs 1 --budget 1h --out case".split(' '));
    command.current_dir(dir.path());
    let mut shrinking = Running::start(command);
    shrinking.await_stderr(": 1 fault, ");
    shrinking.signal(Signal::SIGINT);
    let _ = shrinking.end_within(LIMIT);
    let schedule = fs::read_to_string(dir.path().join("case/case-schedule.json")).unwrap();
    assert_eq!(serde_json::from_str::<Json>(&schedule).unwrap()["steps"].as_array().unwrap().len(), 1);
    let suite = execute(&dir, "suite case/case.toml --json").with_code(0).json();
    assert_eq!(suite["cases"][0]["runs"][0]["exit_code"], 1, "{suite:#}");
}

#[test]
fn live_a_real_failure_is_shrunk_to_the_fault_that_causes_it() {
    if !targets::target::is_installed("redis-server") {
        return skip_missing("redis-server");
    }
    let dir = TestDir::new();
    dir.file("store.toml", PANICS_AT_RESTART);
    let step = |id: u64, class| json!({"id": id, "at_ms": 200 * id, "for_ms": 20, "fault": {"class": class, "aim": "one", "nodes": ["n1"]}});
    dir.file("steps.json", &schedule(&[step(0, "kill"), step(1, "pause")]));
    // Each cut costs runs, so only the faults are left to cut. They wait for a write, with which this seed begins.
    let run = "run store.toml -n 1 -c 1 -r 1 -t 400ms --seed 1 --fail-on-log-errors --schedule steps.json";
    let _ = execute(&dir, run).with_code(1);

    let case = execute(&dir, "shrink --jobs 4 --budget 1h --out case --json").with_code(0).json();
    assert_eq!(case["anomaly"], "log-error: panic: the lock is held");
    assert!(case["faults"] == 1 && case["advice"].is_null(), "{case:#}");
    assert!(case["runs"] == 10 && case["failures"].as_u64() > Some(5), "{case:#}");
    let kept = fs::read_to_string(dir.path().join("case/case-schedule.json")).unwrap();
    assert!(kept.contains("kill") && !kept.contains("pause"), "{kept}");
    assert!(dir.path().join("case/run/report.html").is_file());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_failure_that_needs_many_starts_is_shrunk_to_a_crash_loop() {
    if !targets::target::is_installed("redis-server") {
        return skip_missing("redis-server");
    }
    let dir = TestDir::new();
    dir.file("store.toml", &PANICS_AT_RESTART.replace(LOCK_IS_FREE, HAS_FEW_FILES));
    let kill = json!({"class": "kill", "aim": "one", "nodes": ["n1"]});
    let mut steps =
        Vec::from_iter((0..12).map(|id| json!({"id": id, "at_ms": 100 * id, "for_ms": 1, "fault": kill})));
    // This one ends before its second kill.
    steps[0]["fault"] = json!({"class": "crash-loop", "aim": "one", "nodes": ["n1"], "up_ms": 5000});
    dir.file("steps.json", &schedule(&steps));
    let run = "run store.toml -n 1 -c 1 -r 50 -t 1500ms --fail-on-log-errors --schedule steps.json";
    let _ = execute(&dir, run).with_code(1);

    let mut command = stormglass("shrink --jobs 2 --budget 1h --out case".split(' '));
    command.current_dir(dir.path());
    let mut shrinking = Running::start(command);
    shrinking.await_stderr("accepted only a crash loop, and then kill");
    shrinking.signal(Signal::SIGINT);
    let _ = shrinking.end_within(LIMIT);
    let case = fs::read_to_string(dir.path().join("case/case-schedule.json")).unwrap();
    assert!(serde_json::from_str::<Json>(&case).unwrap()["steps"].as_array().unwrap().len() <= 2, "{case}");
}

#[test]
fn a_shrunk_case_still_fails_and_is_confirmed_only_without_its_bug() {
    let dir = TestDir::new();
    find(&dir, LOSES_WRITES, "lost");
    let shrink = format!("shrink runs/latest --anomaly lost {NO_CUTS} --out shrunk --json");
    let case = execute(&dir, &shrink).with_code(0).json();
    assert!(case["anomaly"] == "lost" && case["failures"].as_u64() > Some(2), "{case:#}");
    let results: Json =
        serde_json::from_slice(&fs::read(dir.path().join("shrunk/run/results.json")).unwrap()).unwrap();
    assert!(case["story"].as_array().is_some_and(|steps| !steps.is_empty()), "{case:#}");
    assert_eq!(results["plan"]["shrunk"]["story"], case["story"]);

    let own = dir.path().join("own/run");
    fs::create_dir_all(&own).unwrap();
    let said = execute(&dir, "shrink runs/latest --out own").with_code(254).stderr;
    assert!(said.contains("choose another --out") && own.is_dir(), "{said}");

    // The case finds its schedule after a move, and not that of another case.
    dir.file("case-schedule.json", r#"{"steps": []}"#);
    fs::rename(dir.path().join("shrunk"), dir.path().join("case")).unwrap();
    let suite = execute(&dir, "suite case/case.toml --json").with_code(0).json();
    let run = &suite["cases"][0]["runs"][0];
    assert!(run["exit_code"] == 1 && run["anomalies"].as_array().unwrap().contains(&"lost".into()), "{run}");

    let unfixed = execute(&dir, "confirm case --jobs 1").with_code(1).stdout;
    assert!(unfixed.starts_with("not fixed: "), "{unfixed}");
    let report = unfixed.lines().find_map(|line| line.strip_prefix("report: ")).expect("a report");
    assert!(dir.path().join(report).is_file(), "{report}");
    let fixed = execute(&dir, "confirm case --jobs 1 --without-bugs").with_code(0).stdout;
    assert!(fixed.starts_with("confirmed: "), "{fixed}");
}

#[test]
fn a_longer_timeout_that_hides_the_small_case_is_not_confirmed() {
    let dir = TestDir::new();
    let bug = "primary-backup -n 3 -t 4s -r 50 -f partition:primaries --fault-interval 2s --bug backup.stale-primary-reads";
    find(&dir, bug, "stale-read");
    let _ = execute(&dir, &format!("shrink runs/latest {NO_CUTS} --out case")).with_code(0);
    // A small case that the timeout hides takes the place of the result.
    let written = fs::read_to_string(dir.path().join("case/case.toml")).unwrap();
    let original = &written[written.rfind("[[case]]").unwrap()..];
    assert!(original.contains("stale-read-before-shrinking"), "{written}");
    let fault = json!({"class": "partition", "kind": "primaries"});
    dir.file("case/short.json", &schedule(&[json!({"id": 0, "at_ms": 300, "for_ms": 295, "fault": fault})]));
    let small = "title = 't'\n[[case]]\nname = 'stale-read'\nexpect = 'invalid:stale-read'\nrate = '10/10'\n\
                 run = 'primary-backup -n 3 -t 1s -r 50 --backend simulated --schedule short.json \
                 --bug backup.stale-primary-reads'\n";
    let confirm = |text: &str| {
        dir.file("case/case.toml", &text.replace("--bug", "--opt failover-timeout=400ms --bug"));
        execute(&dir, "confirm case --jobs 1")
    };
    let alone = confirm(small).with_code(0).stdout;
    assert!(alone.starts_with("confirmed: ") && alone.contains("warning: this file lacks"), "{alone}");
    let both = confirm(&format!("{small}{original}")).with_code(1).stdout;
    assert!(both.starts_with("not fixed: stale-read-before-shrinking"), "{both}");
}

#[test]
fn a_small_case_that_is_rare_or_mostly_idle_leaves_the_decision_to_the_original() {
    let dir = TestDir::new();
    let case = |name: &str, rate: &str, flags: &str| {
        format!(
            "[[case]]\nname = '{name}'\nexpect = 'invalid:stale-read'\nrate = '{rate}'\n\
             run = 'primary-backup -n 3 --backend simulated --bug backup.stale-primary-reads {flags}'\n"
        )
    };
    let original =
        case("a-before-shrinking", "5/5", "-t 4s -r 50 -f partition:primaries --fault-interval 2s");
    let confirm = |cases: &str, flags: &str| {
        dir.file("case.toml", &format!("title = 't'\n{cases}"));
        execute(&dir, &format!("confirm case.toml --jobs 1 {flags}"))
    };
    let rare = case("a", "1/3000", "-t 1s -r 20 -f none");
    let idle = case("a", "1/100", "-t 300ms -r 20 -c 1 -f failpoint --fault-interval 100ms");
    for (small, reason) in [(&rare, "it is too rare"), (&idle, "too few of its runs")] {
        let both = format!("{small}{original}");
        let fixed = confirm(&both, "--without-bugs").with_code(0).stdout;
        assert!(fixed.contains(&format!("passed: a did not fail, but {reason}")), "{fixed}");
        assert!(fixed.contains("confirmed: 5 runs without a-before-shrinking"), "{fixed}");
        let unfixed = confirm(&both, "").with_code(1).stdout;
        assert!(
            unfixed.contains("not fixed: a-before-shrinking") && !unfixed.contains("passed"),
            "{unfixed}"
        );
    }
    let _ = confirm(&idle, "--without-bugs").with_code(2);
}

#[test]
fn shrink_needs_a_violation_and_confirm_needs_a_rate() {
    let dir = TestDir::new();
    let run = "raft-kv --backend simulated -n 1 -t 1s -r 50 -f none";
    finish(dir.run(run)).without_violation();
    let said = execute(&dir, "shrink runs/latest").with_code(254).stderr;
    assert!(said.contains("no violation to shrink"), "{said}");

    dir.file("case.toml", &format!("title = 't'\n[[case]]\nname = 'a'\nrun = '{run}'\nexpect = 'invalid'"));
    let said = execute(&dir, "confirm case.toml").with_code(254).stderr;
    assert!(said.contains("no case has a `rate`"), "{said}");
}

#[test]
fn live_a_real_run_ends_at_the_proof_with_the_status_of_its_nodes() {
    let dir = TestDir::new();
    // The fault is not due before the proof.
    let steps = dir.file("steps.json", &schedule(&[json!({"id": 0, "at_ms": 500_000, "for_ms": 10, "fault": {"class": "kill", "aim": "one", "nodes": ["n1"]}})]));
    let run = format!("{} -t 10m --schedule {steps}", REPLIES_EARLY.replace("-f none ", ""));
    let terminal = finish(dir.run(&run)).with_code(1).stdout;
    for text in [terminal, fs::read_to_string(dir.latest().join("summary.md")).unwrap()] {
        assert!(text.contains("The run stopped at a violation, after "), "{text}");
        assert!(
            !["never tried", "insufficient", "unknown: run", "| run |"].iter().any(|it| text.contains(it)),
            "{text}"
        );
    }
    let history = dir.history();
    let proof = history.iter().find(|event| event["f"] == "proof").expect("a proof");
    assert!(proof["value"]["anomaly"].as_str().is_some_and(|name| !name.is_empty()), "{proof}");
    assert_eq!(proof["evidence"]["frozen"].as_object().map(|nodes| nodes.len()), Some(3), "{proof}");
    assert!(history.iter().all(|event| event["value"]["phase"] != "final-reads"));
    assert!(dir.latest().join("nodes/n1/server.log").is_file());
    dir.assert_nothing_is_left();
}

#[test]
fn live_a_case_that_was_not_tried_has_no_count_and_its_command_can_be_pasted() {
    let dir = TestDir::new();
    let _ = finish(dir.run(&format!("{REPLIES_EARLY} -t 10m"))).with_code(1);
    let said = execute(&dir, &format!("shrink runs/latest {NO_CUTS}")).with_code(2).stderr;
    assert!(said.contains("not tried") && !said.contains("recur"), "{said}");

    let _ = execute(&dir, "new a --simulated python").with_code(0);
    let edit = |name: &str, old: &str, new: &str| {
        dir.file(name, &fs::read_to_string(dir.path().join(name)).unwrap().replace(old, new))
    };
    edit("a/register.py", "# A counter would", "self.io.agree('owner\\x7f', 1, self.io.me) #");
    edit("a/target.toml", "[options]", "[options]\nnote = 'a'");
    let note = format!("note={}", "two  spaces ".repeat(12));
    let mut hunt = stormglass(
        "hunt a/target.toml -n 3 -t 1s -r 40 -j 1 --first --no-shrink --budget 1h --campaign c".split(' '),
    );
    hunt.args(["--opt", &note]).current_dir(dir.path());
    let said = finish(hunt).with_code(1).stdout;
    assert!(said.contains(&note), "{said}");
    let folder = fs::read_dir(dir.out().join("hunt-a-c/findings")).unwrap().next().unwrap().unwrap().path();
    let said = execute(&dir, &format!("confirm {} --jobs 1", folder.display())).with_code(1).stderr;
    assert!(said.contains("is assumed to fail in about") && !said.contains("failed in"), "{said}");
}

#[test]
fn live_keep_going_runs_to_the_end_despite_a_proof() {
    let dir = TestDir::new();
    // Every read returns a value that was never written.
    let client = r#"
import json, sys
for request in map(json.loads, sys.stdin):
    value = [request["value"][0], -1] if request["f"] == "read" else None
    print(json.dumps({"id": request["id"], "type": "ok", "value": value}), flush=True)
"#;
    let mut run =
        dir.run("raft-kv -n 1 -c 1 -r 100 -t 2s -f none --opt cas=false --op-timeout 30s --keep-going");
    run.args(["--client", &format!("python3 {}", dir.file("client.py", client))]);
    finish(run).with_code(1);
    let history = dir.history();
    assert!(history.iter().all(|event| event["f"] != "proof"));
    assert!(history.iter().any(|event| event["value"]["phase"] == "final-reads"));
}

#[test]
fn runs_that_could_not_judge_a_system_are_refused_or_unknown() {
    for (flags, code, text) in [
        ("commit -w atomic-commit -c 1", 254, "a client at every node"),
        ("commit -w atomic-commit --retries 1", 254, "remove --retries"),
        ("cache --hedge 10ms", 254, "remove --hedge"),
        ("quorum-kv -w convergence --opt deletes=true --opt settle=1", 2, "no delete succeeded"),
    ] {
        let run = format!("{flags} --backend simulated --seed 1 -t 2s -r 100 -f none --json");
        let ended = finish(TestDir::new().run(&run)).with_code(code);
        assert!(ended.stderr.contains(text) || ended.stdout.contains(text), "{flags}: {}", ended.stderr);
    }
}

#[test]
fn explore_and_shrink_use_the_sentence_of_the_report() {
    let dir = TestDir::new();
    let failure = find(&dir, LOSES_WRITES, "lost");
    let sentence = dir.json("results.json")["explanation"]["sentence"].as_str().unwrap().to_owned();
    assert!(failure["reason"].as_str().unwrap().ends_with(&sentence), "{failure}");
    let shrunk = execute(&dir, &format!("shrink runs/latest --json --out case {NO_CUTS}")).json();
    let stored: Json =
        serde_json::from_slice(&fs::read(dir.path().join("case/run/results.json")).unwrap()).unwrap();
    assert!(
        shrunk["story"].to_string().contains(stored["explanation"]["sentence"].as_str().unwrap()),
        "{shrunk}"
    );
}

#[test]
fn a_hunt_uses_the_sentence_of_the_report() {
    let dir = TestDir::new();
    let flags = "--backend simulated -t 2s -r 50 -f none -w lock --bug lock.majority-not-checked";
    let hunt = execute(&dir, &format!("hunt redis-lock {flags} --seed 1 --first --no-shrink --json")).json();
    let sentence = hunt["findings"][0]["sentence"].as_str().unwrap();
    assert!(sentence.starts_with("Two clients held") && !sentence.contains("process"), "{sentence}");
}

#[test]
fn explore_shows_a_seed_with_several_failures_once() {
    let flags = "-n 3 -t 2s -r 200 --opt keys=1 -f partition,kill --fault-interval 300ms --bug raft.reply-before-commit";
    let said =
        execute(&TestDir::new(), &format!("explore raft-kv {flags} --seed 1 --seeds 1")).with_code(1).stdout;
    assert!(said.matches("first seed").count() == 1 && said.contains("  also: "), "{said}");
}

#[test]
fn a_suite_says_what_it_checked_with_a_command_for_any_machine() {
    let dir = TestDir::new();
    let run = "redis-lock --backend simulated -t 2s -r 50 -f none --bug lock.majority-not-checked";
    dir.file(
        "s.toml",
        &format!("title = 't'\n[[case]]\nname = 'a <b>'\nrun = '{run}'\nexpect = 'valid'\nseeds = [1]"),
    );
    let ended = execute(&dir, "suite s.toml").with_code(1);
    assert!(ended.stderr.contains("two-holders: Two clients held the same lock"), "{}", ended.stderr);
    let file = |name: &str| fs::read_to_string(dir.path().join("runs/suite-s").join(name)).unwrap();
    for text in [ended.stdout, file("summary.md"), file("junit.xml"), file("index.html")] {
        assert!(text.contains("Simulated run; checked for lock progress and lock safety"), "{text}");
        assert!(text.contains("stormglass run redis-lock") && !text.contains("/stormglass run"), "{text}");
    }
    assert!(file("summary.md").contains("| a &lt;b&gt; |"));
}
