//! The violations and failed assertions of client programs and workers, in every command.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value as Json, json};

use super::{edit, execute, have, project};
use crate::program::{Ended, TestDir, lasting, schedule};

const CLIENT: &str = include_str!("clients/rules.py");
const SECRET: &str = "open-sesame-0123456789";
const LOAD: &str = "target.toml -w set -c 2 -r 100 -t 1s --min-operations 10 --op-timeout 20s";

/// The stand-in store with the client `clients/rules.py`.
struct Shop {
    path: PathBuf,
    _dir: TestDir,
}

impl Shop {
    fn new() -> Option<Self> {
        let dir = have("python3").then(TestDir::new)?;
        let path = project(&dir, "python");
        fs::write(path.join("client.py"), CLIENT).unwrap();
        let options = format!("[options]\nrule = 'none'\ntoken = {{ default = '{SECRET}', secret = true }}");
        edit(&path.join("target.toml"), "[options]", &options);
        edit(&path.join("target.toml"), r#"["register", "set"]"#, r#"["set"]"#);
        fs::write(
            path.join("kill.json"),
            schedule(&[lasting(json!({"class": "kill", "aim": "one", "nodes": ["n1"]}))]),
        )
        .unwrap();
        Some(Shop { path, _dir: dir })
    }

    fn execute(&self, arguments: &str) -> Ended {
        execute(&self.path, &format!("stormglass {arguments}"))
    }

    #[track_caller]
    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }

    fn results(&self) -> Json {
        serde_json::from_str(&self.read("runs/latest/results.json")).unwrap()
    }

    /// Returns the failure of the latest run, which must have only one.
    #[track_caller]
    fn failure(&self) -> Json {
        let failures = self.results()["failures"].take();
        assert_eq!(failures.as_array().unwrap().len(), 1, "{failures}");
        failures[0].clone()
    }
}

fn line_of(source: &str, text: &str) -> usize {
    source.lines().position(|line| line.contains(text)).unwrap() + 1
}

/// Joins the lines that the terminal has wrapped.
fn unwrapped(ended: &Ended) -> String {
    ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn live_a_violation_and_an_assertion_without_a_fault_are_invalid_with_their_place() {
    let Some(shop) = Shop::new() else { return };
    for (rule, source, fingerprint) in [
        ("violation", "of order", "assertion: the stock is -# in client.py"),
        ("assertion", "element % 10", "assertion: the stock is -# in client.py"),
        ("final", r#"!= "final""#, r#"assertion: assert self.rule != "final" in client.py"#),
    ] {
        let ended =
            shop.execute(&format!("run {LOAD} -f none --recovery-limit 1s --opt rule={rule}")).with_code(1);
        let line = line_of(CLIENT, source);
        let failure = shop.results()["failures"][0].take();
        assert_eq!(failure["fingerprint"], fingerprint);
        assert_eq!((&failure["file"], &failure["line"]), (&json!("client.py"), &json!(line)));
        let place = format!("client.py:{line}");
        assert!(unwrapped(&ended).contains(&place), "{}", ended.stdout);
        assert!(shop.read("runs/latest/report.html").contains(&place));

        fs::remove_dir_all(shop.path.join("runs/latest/nodes")).unwrap();
        fs::remove_file(shop.path.join("runs/latest/results.json")).unwrap();
        assert_eq!(shop.execute("check runs/latest --json").with_code(1).json()["failures"][0], failure);
    }
}

#[test]
fn live_an_operation_that_fails_an_assertion_after_its_effect_causes_no_anomaly() {
    let Some(shop) = Shop::new() else { return };
    shop.execute(&format!("run {LOAD} -f none --opt rule=assertion")).with_code(1);
    assert_eq!(shop.failure()["kind"], "assertion");
    assert_eq!(shop.results()["coverage"]["operations"]["fail"], 0);
}

#[test]
fn live_an_assertion_in_the_setup_is_invalid() {
    let Some(shop) = Shop::new() else { return };
    fs::write(shop.path.join("seeded.toml"), "extends = 'set'\nsetup = [{ f = 'add', value = 1000000 }]")
        .unwrap();
    let ended =
        shop.execute("run target.toml -w seeded.toml -f none --op-timeout 20s --opt rule=setup").with_code(1);
    assert!(unwrapped(&ended).contains("the shop is not empty"), "{}", ended.stdout);
}

#[test]
fn live_a_fault_excuses_a_plain_assertion_but_no_violation() {
    let Some(shop) = Shop::new() else { return };
    let ended = shop.execute(&format!("run {LOAD} --schedule kill.json")).without_violation();
    assert_eq!(shop.results()["failures"], json!([]));
    let summary = unwrapped(&ended);
    assert!(summary.contains("the request failed") && summary.contains("violation("), "{summary}");
    assert!(shop.read("runs/latest/history.jsonl").contains("the request failed"));

    shop.execute(&format!("run {LOAD} --schedule kill.json --opt rule=always-answers")).with_code(1);
    assert_eq!(shop.failure()["subject"], "the store must always answer");
}

#[test]
fn live_suites_and_hunts_repeat_the_warning_of_an_excused_assertion_and_keep_its_run() {
    let Some(shop) = Shop::new() else { return };
    let suite =
        format!("title = 't'\n[[case]]\nname = 'c'\nrun = '{LOAD} --schedule kill.json'\nexpect = 'valid'");
    fs::write(shop.path.join("suite.toml"), suite).unwrap();
    let ended = shop.execute("suite suite.toml --out suite").without_violation();
    assert!(unwrapped(&ended).contains("violation("), "{}", ended.stdout);

    let flags = "-f kill --fault-interval 300ms --runs 3 --budget 1h --jobs 1 --no-shrink --json";
    let hunt = shop.execute(&format!("hunt {LOAD} {flags}")).without_violation().json();
    let warned = &hunt["excused_assertion"];
    assert!(warned["text"].as_str().unwrap().contains("the request failed"), "{hunt:#}");
    let folder = format!("{}/{}", hunt["directory"].as_str().unwrap(), warned["folder"].as_str().unwrap());
    assert!(shop.read(&format!("{folder}/history.jsonl")).contains("the request failed"));
}

#[test]
fn live_a_rejection_that_does_not_come_is_a_failed_assertion_in_node() {
    let Some(dir) = (have("python3") && have("node")).then(TestDir::new) else { return };
    let path = project(&dir, "node");
    let client = "import assert from 'node:assert';
        import { Client, serve } from './stormglass.mjs';
        serve(class extends Client {
          async add() { await assert.rejects(new Promise(setImmediate)); }
          readAll() { return []; }
        });";
    fs::write(path.join("client.mjs"), client).unwrap();
    let ended = execute(&path, &format!("stormglass run {LOAD} -f none --recovery-limit 1s")).with_code(1);
    assert!(unwrapped(&ended).contains("client.mjs:4"), "{}", ended.stdout);
}

#[test]
fn live_a_flood_of_long_messages_leaves_a_small_record_without_secrets() {
    let Some(shop) = Shop::new() else { return };
    let ended = shop.execute(&format!("run {LOAD} -f none --opt rule=flood")).with_code(1);
    assert!(ended.stdout.len() < 5_000 && !ended.stdout.contains('\u{1b}'), "{}", ended.stdout);
    assert_eq!(shop.failure()["fingerprint"], "assertion: is too many for # in client.py");
    assert_eq!(shop.read("runs/latest/history.jsonl").matches("is too many").count(), 20);
    for file in ["history.jsonl", "results.json", "report.html", "nodes/n1/client.log"] {
        assert!(!shop.read(&format!("runs/latest/{file}")).contains(SECRET), "{file}");
    }
}

#[test]
fn live_suites_hunts_and_confirm_name_the_rule() {
    let Some(shop) = Shop::new() else { return };
    let run = format!("{LOAD} -f none --opt rule=violation");
    let place = format!("client.py:{}", line_of(CLIENT, "of order"));
    let suite = format!("title = 't'\n[[case]]\nname = 'c'\nrun = '{run}'\nexpect = 'valid'");
    fs::write(shop.path.join("suite.toml"), suite).unwrap();
    shop.execute("suite suite.toml --out suite").with_code(1);
    for file in ["suite/suite-suite/junit.xml", "suite/suite-suite/summary.md"] {
        let text = shop.read(file);
        assert!(text.contains("the stock is") && text.contains(&place), "{text}");
    }

    let hunt =
        shop.execute(&format!("hunt {run} --runs 2 --budget 1h --jobs 1 --no-shrink --json")).with_code(1);
    let findings = hunt.json()["findings"].take();
    assert_eq!(findings.as_array().unwrap().len(), 1, "{findings}");
    assert_eq!(findings[0]["fingerprint"], "assertion: the stock is -# in client.py");

    // An edit that moves the line does not make it another failure.
    edit(&shop.path.join("client.py"), "import socket", "\n\nimport socket");
    let directory = hunt.json()["directory"].take();
    let folder = format!("{}/{}", directory.as_str().unwrap(), findings[0]["folder"].as_str().unwrap());
    let confirmed = shop.execute(&format!("confirm {folder} --jobs 1")).with_code(1);
    assert!(confirmed.stdout.starts_with("not fixed"), "{}", confirmed.stdout);
}

#[test]
fn live_try_fails_for_a_broken_rule_and_warns_of_an_assertion_under_a_fault() {
    let Some(shop) = Shop::new() else { return };
    let levels = |ended: Ended, name: &str| -> Vec<Json> {
        let tests = ended.json()["tests"].take();
        let findings = tests.as_array().unwrap().iter().flat_map(|test| test["findings"].as_array().unwrap());
        findings.filter(|it| it["name"] == name).map(|it| it["level"].clone()).collect()
    };
    let broken = shop.execute("try target.toml --opt rule=violation --json").with_code(1);
    assert_eq!(levels(broken, "broken-rule"), ["error"]);
    let correct = shop.execute("try target.toml --json").with_code(0);
    assert!(levels(correct, "asserts-under-fault").contains(&json!("warning")));
}

#[test]
fn live_a_job_function_can_break_a_rule() {
    if !(have("python3") && have("redis-server")) {
        return;
    }
    let dir = TestDir::new();
    execute(dir.path(), "stormglass new a --service").with_code(0);
    let project = dir.path().join("a");
    let work = r#"print(f"working on job {job}", flush=True)"#;
    let rules = "stormglass.violation('charged twice')\n        assert int(job) != 3, 'no such order'";
    edit(&project.join("worker.py"), work, rules);
    let run = "stormglass run target.toml -f none -t 1s -r 20 --recovery-limit 2s --op-timeout 20s --json";
    let failures = execute(&project, run).with_code(1).json()["failures"].take();
    for rule in ["charged twice", "no such order"] {
        let failure = failures.as_array().unwrap().iter().find(|it| it["subject"] == rule).expect(rule);
        assert_eq!(failure["file"], "worker.py");
        assert!(failure["nodes"][0].as_str().unwrap().starts_with("worker"), "{failure}");
    }
}
