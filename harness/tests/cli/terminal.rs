//! What `run` and `suite` show in a terminal, and what they tell a pipeline.

use std::fs::{self, File};
use std::process::{Child, Command};

use nix::pty::{Winsize, openpty};
use nix::sys::signal::Signal;
use serde_json::json;

use crate::program::{Captured, LIMIT, TestDir, finish, schedule, send, stormglass, wait_until};
use crate::verdicts::{dir_with_redis, redis_file};

/// A process whose output goes to a pseudo-terminal. [`TestDir`] kills it if the test fails.
struct Terminal(Child, Captured);

impl Terminal {
    fn start(mut command: Command, columns: u16, term: &str) -> Self {
        let pty =
            openpty(&Winsize { ws_row: 50, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 }, None).unwrap();
        command.env("TERM", term).env_remove("COLUMNS").env_remove("NO_COLOR");
        command.stdout(pty.slave.try_clone().unwrap()).stderr(pty.slave);
        Terminal(command.spawn().unwrap(), Captured::of(File::from(pty.master)))
    }

    #[track_caller]
    fn await_text(&self, text: &str) {
        let found = wait_until(LIMIT, || words(&self.1.so_far()).contains(text).then_some(()));
        assert!(found.is_some(), "`{text}` is not in\n{}", self.1.so_far());
    }

    #[track_caller]
    fn end(mut self, code: i32) -> String {
        let status = wait_until(LIMIT, || self.0.try_wait().unwrap());
        assert_eq!(status.and_then(|status| status.code()), Some(code), "{}", self.1.so_far());
        self.await_text("--out");
        self.1.so_far()
    }
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(words(text).contains(part), "`{part}` is not in\n{text}");
    }
}

/// Paths are never split.
#[track_caller]
fn assert_fits(text: &str, columns: u16) {
    let text = ["\x1b[1m", "\x1b[0m"].iter().fold(text.to_owned(), |text, code| text.replace(code, ""));
    assert!(text.lines().all(|line| line.chars().count() <= columns.into() || line.contains('/')), "{text}");
}

#[test]
fn live_progress_and_summary_fit_the_window() {
    for columns in [40, 80, 200] {
        let dir = TestDir::new();
        let fault = json!({"class": "kill", "aim": "minority", "nodes": ["n1"]});
        let steps = schedule(&[json!({"id": 0, "at_ms": 100, "for_ms": 500_000, "fault": fault})]);
        let args =
            ["-n", "1", "-t", "600s", "--op-timeout", "200ms", "--schedule", &dir.file("s.json", &steps)];
        let terminal = Terminal::start(dir.raft(&args), columns, "xterm");
        for text in ["░ 9 min", "s left", "kill minority"] {
            terminal.await_text(text);
        }
        send(terminal.0.id(), Signal::SIGINT);
        let text = terminal.end(130);
        let (_, summary) = text.split_once("\x1b[1;33m").expect("a yellow verdict");
        assert_fits(summary, columns);
        assert_has(summary, &["--time-limit 10m"]);
    }
}

#[test]
fn live_the_summary_of_a_valid_run_fits_one_screen() {
    for run in ["raft-kv -r 100 -t 20s", "cache -r 50 -f all"] {
        let dir = TestDir::new();
        let mut command = dir.run(&format!("{run} --backend simulated --seed 1"));
        command.env("COLUMNS", "80");
        let text = finish(command).with_code(0).stdout;
        assert!(text.starts_with("✓ VALID") && text.lines().count() < 24, "{text}");
        assert_has(&text, &["coverage sufficient", "outages", "report.html", "run again"]);
    }
}

#[test]
fn live_a_fault_is_shown_while_it_starts() {
    let dir = TestDir::new();
    let faults = dir.file("f.toml", "[fault.slow]\nbegin = 'sleep 600'\nend = 'true'\nseen = 'false'\n");
    let args = ["-n", "1", "--faults", "command:slow", "--fault-interval", "300ms", "--fault-file", &faults];
    let mut terminal = Terminal::start(dir.raft(&args), 40, "xterm");
    terminal.await_text("command slow (starting)");
    terminal.0.kill().unwrap();
    terminal.0.wait().unwrap();
}

#[test]
fn live_a_server_that_does_not_start_is_not_blamed_on_the_harness() {
    let dir = TestDir::new();
    let target = redis_file(&dir, "echo unknown setting; exit 1", "");
    let suite =
        dir.file("s.toml", "title = 'T'\n[[case]]\nname = 'a'\nrun = './store.toml'\nexpect = 'valid'\n");
    let mut run = dir.run(&format!("{target} --verbose --junit j.xml"));
    run.current_dir(dir.path()).env("GITHUB_STEP_SUMMARY", "run.md");
    let shown = Terminal::start(run, 40, "dumb").end(255);
    assert!(!shown.contains('\x1b') && shown.contains("s  deploy"), "{shown}");
    assert_fits(shown.split_once("! NOT STARTED").unwrap().1, 40);

    let mut command = stormglass(["suite", &suite]);
    command.current_dir(dir.path()).env("GITHUB_STEP_SUMMARY", "suite.md");
    let ended = finish(command).with_code(255);
    assert!(ended.stderr.lines().any(|line| line.starts_with("✕ a") && line.ends_with("[1/1]")));
    let files =
        ["j.xml", "run.md", "suite.md"].map(|name| fs::read_to_string(dir.path().join(name)).unwrap());
    assert!(files[2].trim_start().starts_with("# T"), "only the suite appends: {}", files[2]);
    for text in files.iter().chain([&shown, &ended.stderr]) {
        assert_has(text, &["did not start", "n1 (10.", "unknown setting"]);
        assert!(!text.contains("harness fail"), "{text}");
    }
}

#[test]
fn live_a_server_that_stays_down_did_not_recover() {
    let Some(dir) = dir_with_redis() else { return };
    let target = redis_file(&dir, "if [ -e used ]; then echo stale lock; exit 1; fi; touch used", "");
    let fault = json!({"class": "kill", "aim": "one", "nodes": ["n1"]});
    let steps =
        dir.file("s.json", &schedule(&[json!({"id": 0, "at_ms": 200, "for_ms": 800, "fault": fault})]));
    let ended = finish(dir.run(&format!("{target} -t 1s --recovery-limit 300ms --schedule {steps}")));
    assert_has(&ended.stdout, &["! NOT RECOVERED", "did not recover", "stale lock"]);
}

/// A set that loses its first element if the seed is even.
const CLIENT: &str = r#"
import json, sys
elements = []
for request in map(json.loads, sys.stdin):
    answer = {"id": request["id"], "type": "ok"}
    if request["f"] == "hello":
        first = 1 - request["value"]["seed"] % 2
    elif request["f"] == "add":
        elements.append(request["value"])
    else:
        answer["value"] = elements[first:]
    print(json.dumps(answer), flush=True)
"#;

#[test]
fn live_a_violation_has_its_context_and_frequency_in_every_output() {
    let dir = TestDir::new();
    dir.file("client.py", CLIENT);
    let case = "raft-kv -n 1 -c 1 -w set -t 1s --rate 200 --min-operations 50 --faults none --client 'python3 client.py'";
    dir.file(
        "s.toml",
        &format!("title = 'T'\n[[case]]\nname = 'a'\nrun = \"{case}\"\nexpect = 'valid'\nseeds = [1, 2]\n"),
    );
    let execute = |line: &str| {
        let mut command = stormglass([]);
        command.args(shlex::split(line).unwrap()).current_dir(dir.path()).env_remove("GITHUB_ACTIONS");
        command.envs([
            ("GITLAB_CI", "true"),
            ("CI_JOB_ID", "7"),
            ("CI_JOB_URL", "https://a:hunter2@ci.example/7"),
        ]);
        finish(command).with_code(1).stdout
    };
    let read =
        |name: &str| fs::read_to_string(dir.path().join("runs/suite-s/runs/latest").join(name)).unwrap();

    execute("suite s.toml --jobs 1");
    assert_has(
        &read("summary.md"),
        &["1 of 2 runs of this case", "Case: a, expected valid", "(https://ci.example/7)"],
    );
    assert!(!read("plan.json").contains("hunter2") && !read("summary.md").contains("--out"));

    // The suite has kept only its failure, which therefore must not count.
    let run = format!("run {case} --seed 2 --out runs/suite-s/runs --junit j.xml");
    assert!(!execute(&run).contains("how often"));
    let shown = execute(&run);
    assert_has(&shown, &["2 of 2 recent runs of this command with this seed"]);
    let results: serde_json::Value = serde_json::from_str(&read("results.json")).unwrap();
    let [title, sentence] =
        ["title", "sentence"].map(|field| results["explanation"][field].as_str().unwrap());
    for text in [shown, read("summary.md"), fs::read_to_string(dir.path().join("j.xml")).unwrap()] {
        assert_has(&text, &[title, sentence, " s into the run", "--seed 2"]);
    }
}
