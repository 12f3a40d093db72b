//! `hunt`. The tests end by `--runs` or `--first`, so that they do not depend on the speed of the machine.

mod outages;
mod shared_rules;

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::program::{Ended, LIMIT, Running, TestDir, finish, lasting, schedule, stormglass};

const SIMULATED: &str = "--backend simulated --budget 1h --seed 1 --jobs 1 --no-shrink";
/// Small runs, since the tests have a debug build.
const SMALL: &str = "-n 3 -t 3s -r 50";
const LOSES_WRITES: &str = "raft-kv --bug raft.reply-before-fsync";
const REFUSES_RESTART: &str =
    "if os.listdir(sys.argv[3]): sys.exit(f'fatal: lock of process {os.getpid()} is held')";

#[track_caller]
fn execute(dir: &Path, args: &str) -> Ended {
    let mut command = stormglass(args.split_whitespace());
    command.current_dir(dir);
    finish(command)
}

fn fingerprints(hunt: &Json) -> Vec<&str> {
    hunt["findings"].as_array().unwrap().iter().map(|it| it["fingerprint"].as_str().unwrap()).collect()
}

fn folder(dir: &Path, hunt: &Json, finding: usize) -> PathBuf {
    dir.join(hunt["directory"].as_str().unwrap()).join(hunt["findings"][finding]["folder"].as_str().unwrap())
}

/// Creates a project whose server first executes `code`, and whose target file ends with `table`.
fn project(dir: &TestDir, code: &str, table: &str) -> PathBuf {
    let _ = execute(dir.path(), "new store --ci none").with_code(0);
    let project = dir.path().join("store");
    let edit = |name: &str, change: &dyn Fn(String) -> String| {
        fs::write(project.join(name), change(fs::read_to_string(project.join(name)).unwrap())).unwrap();
    };
    edit("store.py", &|text| format!("import json, os, sys\n{code}\n{text}"));
    edit("target.toml", &|text| {
        let promise = "[hunt]\nsurvives = [\"default\", \"kill=10s\"]\n";
        assert!(text.contains(promise), "{text}");
        text.replace(promise, "")
    });
    edit("target.toml", &|text| format!("version = ['echo', 'Store version 7.1-beta']\n{text}\n{table}"));
    project
}

#[test]
fn a_spared_node_does_not_hide_a_bug_that_needs_an_isolated_leader() {
    let dir = TestDir::new();
    let flags = format!("-w register -n 3 --faults partition --spare n1 {SIMULATED} --runs 40 --first");
    let _ =
        execute(dir.path(), &format!("hunt raft-kv --bug raft.leader-reads-locally {flags}")).with_code(1);
}

#[test]
fn a_bug_is_found_without_its_flags_and_its_folder_confirms_a_fix() {
    let dir = TestDir::new();
    let hunt = format!("hunt {LOSES_WRITES} {SIMULATED} --first --json --junit junit.xml");
    let hunt = execute(dir.path(), &hunt).with_code(1).json();
    assert_eq!(fingerprints(&hunt)[0], "lost: set", "{hunt:#}");
    assert!(hunt["cells"]["set"]["disk:lose-unsynced"]["failed"] == 1, "{hunt:#}");
    assert!(fs::read_to_string(dir.path().join("junit.xml")).unwrap().contains(r#"name="lost: set""#));
    let rerun = hunt["findings"][0]["rerun"].as_str().unwrap();
    let _ = execute(dir.path(), rerun.split_once(' ').unwrap().1).with_code(1);

    let folder = folder(dir.path(), &hunt, 0);
    let issue = fs::read_to_string(folder.join("ISSUE.md")).unwrap();
    assert!(issue.contains("lose-unsynced") && issue.contains("## Does the damage last?\n\nYes."), "{issue}");
    assert!(execute(&folder, "confirm . --jobs 1").with_code(1).stdout.starts_with("not fixed"));
    let _ = execute(&folder, "confirm . --jobs 1 --without-bugs --confidence 50").with_code(0);
}

#[test]
fn a_correct_system_passes_only_after_enough_runs_and_given_flags_stay() {
    let dir = TestDir::new();
    let hunt = |runs| format!("hunt raft-kv {SIMULATED} {SMALL} -w set -f pause --runs {runs} --json");
    let few = execute(dir.path(), &hunt(3)).with_code(2).json();
    let more = execute(dir.path(), &format!("{} --resume", hunt(9))).with_code(0).json();
    assert_eq!(few["directory"], more["directory"]);
    assert!(more["runs"].as_u64() > few["runs"].as_u64(), "{more:#}");
    let names = |object: &Json| Vec::from_iter(object.as_object().unwrap().keys().cloned());
    assert_eq!(names(&more["cells"]), ["set"]);
    assert_eq!(names(&more["cells"]["set"]), ["any", "none", "pause"]);
    let said =
        execute(dir.path(), &format!("{} --resume --opt election-timeout=1s", hunt(9))).with_code(254).stderr;
    assert!(said.contains("no hunt with these flags"), "{said}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn shards_of_a_suite_file_merge_by_fingerprint_and_known_findings_pass() {
    let dir = TestDir::new();
    let hunt =
        format!("hunt = '{LOSES_WRITES} {SIMULATED} {SMALL} -w set -f disk:lose-unsynced@all --runs 7'\n");
    dir.file("hunt.toml", &hunt);
    let shard = |file: &str, index, code| {
        let suite = format!("suite {file}.toml --campaign {file} --shard {index}/2 --resume --json");
        execute(dir.path(), &suite).with_code(code).json()
    };
    let count = |hunt: &Json| {
        let lost = fingerprints(hunt).iter().position(|name| *name == "lost: set").unwrap();
        hunt["findings"][lost]["count"].as_u64().unwrap()
    };
    let [one, two] = [1, 2].map(|index| shard("hunt", index, 1));
    assert_ne!(one["findings"][0]["rerun"], two["findings"][0]["rerun"]);
    let merged = execute(dir.path(), "merge runs --campaign hunt --out merged --json").with_code(1).json();
    assert_eq!(count(&merged), count(&one) + count(&two));
    assert!(folder(dir.path(), &merged, 0).join("run/report.html").is_file());

    let known =
        |until| format!("{hunt}[[known]]\nfinding = '*'\nlink = 'https://example.org/7'\nuntil = {until}");
    dir.file("known.toml", &known("2999-01-01"));
    dir.file("expired.toml", &known("'2020-01-01'"));
    shard("known", 1, 0);
    shard("expired", 1, 1);
    let partial = execute(dir.path(), "merge runs --campaign known --out partial").with_code(2).stdout;
    assert!(partial.contains("shard 2 of 2 are missing"), "{partial}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn resume_does_not_reuse_a_success_or_the_runs_of_other_files() {
    let dir = TestDir::new();
    let _ = execute(dir.path(), "new a --simulated python").with_code(0);
    let project = dir.path().join("a");
    let hunt = |flags: &str| {
        execute(&project, &format!("hunt target.toml {SIMULATED} -n 3 -t 1s -r 40 -f none --json {flags}"))
    };
    let passed = hunt("--runs 6").with_code(0).json();
    let again = hunt("--runs 1 --resume").with_code(2).json();
    assert_ne!(passed["directory"], again["directory"]);

    let _ = hunt("--runs 1 --campaign c").with_code(2);
    let target = fs::read_to_string(project.join("target.toml")).unwrap();
    fs::write(project.join("target.toml"), target.replace("300", "301")).unwrap();
    assert_ne!(again["directory"], hunt("--runs 1 --resume").json()["directory"]);
    let said = hunt("--runs 1 --campaign c --resume").with_code(254).stderr;
    assert!(said.contains("another plan"), "{said}");
}

#[test]
fn a_merge_refuses_other_plans_and_doubts_a_shard_without_runs() {
    let dir = TestDir::new();
    let hunt = |flags: &str| {
        execute(dir.path(), &format!("hunt raft-kv --backend simulated -j 1 {SMALL} -f none {flags}"))
    };
    let _ = hunt("--campaign mon --shard 1/2 --runs 8 --budget 1h --out first").with_code(0);
    for (out, flags, code, words) in [
        ("a", "--campaign tue --shard 2/2", 254, "campaign id differs"),
        ("b", "--campaign mon --shard 2/2 -w set", 254, "arguments and files differs"),
        ("c", "--campaign mon --shard 2/3", 254, "shard count differs"),
        ("d", "--campaign mon --shard 2/2", 2, "0 of 0 runs tested"),
    ] {
        let _ = hunt(&format!("{flags} --budget 1ms --out {out}"));
        let said = execute(dir.path(), &format!("merge first {out} --json")).with_code(code);
        assert!(said.stdout.contains(words) || said.stderr.contains(words), "{}{}", said.stdout, said.stderr);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn an_interrupted_hunt_keeps_its_findings() {
    let dir = TestDir::new();
    let mut command = stormglass(format!("hunt {LOSES_WRITES} {SIMULATED} --json").split(' '));
    command.current_dir(dir.path());
    let mut hunting = Running::start(command);
    hunting.await_stderr("found lost: set");
    hunting.signal(Signal::SIGINT);
    let hunt = hunting.end_within(LIMIT).with_code(1).json();
    assert!(hunt["finished"] == false && folder(dir.path(), &hunt, 0).join("ISSUE.md").is_file(), "{hunt:#}");
}

#[test]
fn live_a_killed_hunt_leaves_no_server_and_resumes() {
    let dir = TestDir::new();
    let flags = "-n 1 -t 1h -r 50 -f none --jobs 1 --budget 2h";
    let hunt = format!("hunt raft-kv {flags} --out {}", dir.out().display());
    let mut hunting = Running::start(stormglass(hunt.split(' ')));
    // The run that measures the system ends by itself. The next one would last an hour.
    hunting.await_stderr("operations/s without faults");
    hunting.await_some("a server", |_| dir.server("n1"));
    hunting.signal(Signal::SIGKILL);
    let _ = hunting.end_within(LIMIT);
    dir.assert_nothing_is_left();
    let resumed = execute(dir.path(), &format!("{hunt} --resume --runs 1 --json")).with_code(2);
    assert!(!resumed.stderr.contains("operations/s"), "it measured again:\n{}", resumed.stderr);
    let resumed = resumed.json();
    assert_eq!(resumed["runs"], 1, "{resumed:#}");
    assert!(!dir.path().join(resumed["directory"].as_str().unwrap()).join("running").exists());
}

#[test]
fn the_gaps_of_a_hunt_apply_to_its_target() {
    let dir = TestDir::new();
    let left_out = |target: &str| {
        let hunt = format!("hunt {target} --backend simulated --budget 1ms --json");
        execute(dir.path(), &hunt).with_code(2).json()["left_out"].take()
    };
    // The simulator has no `limit` faults, and one node has neither links nor replicas.
    assert_eq!(left_out("raft-kv"), json!({"not promised by the target": ["membership:add", "wipe"]}));
    assert_eq!(left_out("raft-kv -n 1"), json!({}));
    // These servers have no primary, no disk and no members.
    let clocks = ["clock:offset", "clock:jump", "clock:strobe", "clock:freeze"];
    assert_eq!(left_out("redis-lock"), json!({"not promised by the target": clocks}));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_broken_invariant_is_shrunk_and_confirmed() {
    let dir = TestDir::new();
    let explore = "explore raft-kv --bug raft.no-log-up-to-date-check -n 3 -t 5s -r 50 -f partition \
                   --fault-interval 1s --seeds 30 --jobs 1 --first=broken-invariant --json";
    let run = execute(dir.path(), explore).json()["failures"]["broken-invariant"]["run"].clone();
    let shrink =
        format!("shrink {} --anomaly broken-invariant --budget 1ms --out case", run.as_str().unwrap());
    let _ = execute(dir.path(), &shrink).with_code(0);
    let said = execute(dir.path(), "confirm case --jobs 1").with_code(1).stdout;
    assert!(said.starts_with("not fixed: broken-invariant"), "{said}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_server_that_cannot_restart_is_repeated_from_its_folder_alone() {
    let dir = TestDir::new();
    let project = project(&dir, REFUSES_RESTART, "[hunt]\nsurvives = ['kill']");
    let hunt = "hunt target.toml --first --no-shrink --jobs 1 -w set -t 2s -r 50 --recovery-limit 1s --budget 1h --json";
    let hunt = execute(&project, hunt).with_code(1).json();
    assert_eq!(fingerprints(&hunt), ["no-restart: fatal: lock of process # is held"], "{hunt:#}");
    assert_eq!(hunt["varieties"], json!(["none", "kill"]));

    let sent = dir.path().join("sent");
    fs::rename(folder(&project, &hunt, 0), &sent).unwrap();
    fs::remove_dir_all(project).unwrap();
    assert!(fs::read_to_string(sent.join("ISSUE.md")).unwrap().contains("store 7.1-beta"));
    assert!(sent.join("run/nodes/n1/server.log").is_file() && !sent.join("run/nodes/n1/data").exists());
    let said = execute(&sent, "confirm . --jobs 1").with_code(1).stdout;
    assert!(said.contains("tests the copies") && said.contains("\nnot fixed: no-restart"), "{said}");
}

#[test]
fn live_logged_panics_and_assertions_are_findings() {
    let dir = TestDir::new();
    let code = r#"
print("panic: index 7 is gone\nWARN checksum 3 differs\npanic: on purpose", flush=True)
with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "w") as file:
    for message, kind in [("log is sorted", "always"), ("snapshot is sent", "sometimes")]:
        fields = dict(message=message, assert_type=kind, hit=True, must_hit=True, condition=False)
        print(json.dumps({"antithesis_assert": fields}), file=file)
"#;
    let table = "[hunt]\nsurvives = []\nlog_errors = ['checksum']\nlog_ignore = ['on purpose']";
    let project = project(&dir, code, table);
    let hunt = execute(&project, "hunt target.toml --runs 1 --no-shrink -r 100 --budget 1h --json")
        .with_code(1)
        .json();
    let expected = [
        "assertion: log is sorted",
        "log-error: panic: index # is gone",
        "log-error: WARN checksum # differs",
    ];
    assert_eq!(fingerprints(&hunt), expected);
    assert_eq!(hunt["assertions"]["snapshot is sent"], false);
}

#[test]
fn live_a_logged_secret_is_in_no_file_and_pods_get_the_client_helper() {
    let dir = TestDir::new();
    let project =
        project(&dir, "import json; print('panic: bad key', json.dumps(os.environ['KEY']), flush=True)", "");
    let target = fs::read_to_string(project.join("target.toml")).unwrap();
    let target = target.replace(
        "[node]\n",
        "key = { default = '', secret = true }\n[node]\nenv.KEY = '{{ opt.key }} {{ env.DB_PW | default(1) }}'\n",
    );
    fs::write(project.join("target.toml"), target).unwrap();
    let hunt = "hunt target.toml --opt key=\u{fc}-sekret --runs 1 --no-shrink -r 100 --budget 1h --json";
    let mut hunt = stormglass(hunt.split(' '));
    hunt.current_dir(&project).env("DB_PW", "my-sekret");
    let hunt = Running::start(hunt).end_within(LIMIT * 10).with_code(1).json();
    let holders =
        std::process::Command::new("grep").args(["-rl", "sekret", "runs"]).current_dir(&project).output();
    assert_eq!(String::from_utf8_lossy(&holders.unwrap().stdout), "");
    let said = execute(&folder(&project, &hunt, 0), "confirm .").with_code(254).stderr;
    assert!(said.contains("replace the stars"), "{said}");

    let manifest = execute(&project, "suite hunt.toml --on kubernetes --image x --print").with_code(0).stdout;
    assert!(manifest.contains("stormglass.py"), "{manifest}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn only_an_unusual_exit_after_sigterm_is_a_crash() {
    for (status, is_crash) in [(1, false), (101, true)] {
        let dir = TestDir::new();
        let code = format!("import signal\nsignal.signal(signal.SIGTERM, lambda *_: os._exit({status}))");
        let ended = execute(&project(&dir, &code, ""), "run target.toml -f terminate=30s -t 2s -r 50 --json");
        assert_eq!(ended.json()["checkers"].get("servers").is_some(), is_crash, "{}", ended.stderr);
    }
}

#[test]
fn live_the_client_of_a_dead_node_pauses_between_attempts() {
    let dir = TestDir::new();
    let project = project(&dir, "", "");
    let kill = lasting(json!({"class": "kill", "aim": "one", "nodes": ["n1"]}));
    let run =
        format!("run target.toml -c 1 -r 0 -t 1h --schedule {}", dir.file("steps.json", &schedule(&[kill])));
    let mut command = stormglass(run.split(' '));
    command.current_dir(&project).arg("--out").arg(dir.out());
    let mut running = Running::start(command);
    let times = running.await_some("ten refusals", |_| {
        let refused =
            dir.history().into_iter().filter(|event| event["error"].to_string().contains("refused"));
        Some(Vec::from_iter(refused.filter_map(|event| event["time"].as_u64())))
            .filter(|times| times.len() >= 10)
    });
    running.signal(Signal::SIGINT);
    let _ = running.end_within(LIMIT);
    // A slow machine can only make the pause longer.
    assert!(times[9] - times[8] >= 200_000_000, "{times:?}");
}

#[test]
fn bad_input_is_refused_before_the_first_run() {
    let dir = TestDir::new();
    let project = project(&dir, "", "");
    let target = fs::read_to_string(project.join("target.toml")).unwrap();
    for (table, flags, text) in [
        ("survives = ['kil']", "", "hunt.survives: unknown fault `kil`"),
        ("vary.size = [1]", "", "there is no option `size`"),
        ("vary.storage = [7]", "", "`7` is not among the values"),
        ("log_errors = ['']", "", "is empty"),
        ("", "--first=stael", "--first"),
        ("", "--endpoint 127.0.0.1:1", "does not work in a hunt"),
        ("", "--known absent.toml", "absent.toml: cannot read the file"),
        ("", "--opt size=1", "size"),
    ] {
        fs::write(project.join("target.toml"), format!("{target}[hunt]\n{table}")).unwrap();
        let said = execute(&project, &format!("hunt target.toml {flags}")).with_code(254).stderr;
        assert!(said.contains(text), "{said}");
    }
    assert!(!project.join("runs").exists());
}

#[test]
fn a_finding_with_many_symptoms_is_printed_once() {
    let dir = TestDir::new();
    let words = format!("hunt {LOSES_WRITES} {SIMULATED} {SMALL} -w set --first --json");
    let mut hunt = execute(dir.path(), &words).with_code(1).json();
    let lead = hunt["findings"][0].clone();
    let symptom = |number| {
        let mut finding = lead.clone();
        finding["fingerprint"] = format!("assertion: symptom {number}").into();
        finding["beside"] = lead["fingerprint"].clone();
        finding["folder"] = Json::Null;
        finding
    };
    hunt["findings"] = [lead.clone()].into_iter().chain((1..15).map(symptom)).collect();
    let stored = dir.path().join(hunt["directory"].as_str().unwrap());
    fs::write(stored.join("hunt.json"), hunt.to_string()).unwrap();

    let printed = execute(dir.path(), "merge runs --out all").with_code(1).stdout;
    let unwrapped = Vec::from_iter(printed.split_whitespace()).join(" ");
    for part in ["1 finding", "[[known]]", "and 11 more", "14 more from all/summary.md", "all/findings/"] {
        assert_eq!(unwrapped.matches(part).count(), 1, "{part} in\n{printed}");
    }
    let summary = fs::read_to_string(dir.path().join("all/summary.md")).unwrap();
    let (open, folded) = summary.split_once("<details>").unwrap();
    assert_eq!([open, folded].map(|text| text.matches("[[known]]").count()), [1, 14], "{summary}");
}
