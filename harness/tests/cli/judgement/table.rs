//! Holds every command against the servers in `table.txt`.

use std::path::Path;
use std::sync::Mutex;

use results::internal::FailureKind;
use serde_json::Value as Json;

use super::{HUNT, Project, REAL, SIMULATED, each};
use crate::program::Ended;

const SCREEN_LINES: usize = 24;
const COMMANDS: usize = 8;
const THREADS: usize = 3;

struct Row {
    flags: &'static str,
    behavior: &'static str,
    failures: Vec<&'static str>,
    cells: Vec<&'static str>,
    says: String,
}

fn rows() -> Vec<Row> {
    let lines = include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let parse = |line: &'static str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        Row {
            flags: if words[0] == "real" { REAL } else { SIMULATED },
            behavior: words[1],
            failures: words[2].split(',').filter(|kind| *kind != "-").collect(),
            cells: words[3..3 + COMMANDS].to_vec(),
            says: words[3 + COMMANDS..].join(" "),
        }
    };
    lines.map(parse).collect()
}

fn has_log(dir: &Path) -> bool {
    let mut entries = dir.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name() == "server.log" || has_log(&entry.path()))
}

impl Row {
    /// Runs all commands, and returns what differs from the row.
    fn differences(&self) -> Vec<String> {
        let project = Project::new();
        let run = format!("{} --opt behavior={}", self.flags, self.behavior);
        project.write_suite(&run, "");
        project.0.file(
            "case.toml",
            &project.read("suite.toml").replace("'valid'", "'invalid:stale-read'\nrate = '50/50'"),
        );
        // A hunt passes only after five runs. Its first run has no faults.
        let runs = if self.failures.is_empty() { 7 } else { 3 };
        let commands: [(String, &str); COMMANDS] = [
            (format!("run {run} --seed 1 --junit junit.xml --out run"), "run"),
            ("check run/latest".to_owned(), "run"),
            ("suite suite.toml --out suite".to_owned(), "suite"),
            ("merge suite --out merged-suite".to_owned(), "merged-suite"),
            (format!("hunt {run} {HUNT} --runs {runs} --out hunt"), "hunt"),
            ("merge hunt --out merged-hunt".to_owned(), "merged-hunt"),
            (format!("explore {run} --seeds 2 --jobs 1 --out explore"), "explore"),
            ("confirm case.toml --jobs 1 --confidence 90 --out confirm".to_owned(), "confirm"),
        ];
        let mut differences = Vec::new();
        for (column, ((command, out), cell)) in commands.iter().zip(&self.cells).enumerate() {
            let ended = project.execute(command);
            let actual = self.cell(&ended, &project.0.path().join(out));
            if actual != *cell && actual != cell.trim_end_matches('?') {
                let Ended { stdout, stderr, .. } = &ended;
                differences.push(format!(
                    "{}: `{command}` gave {actual}, not {cell}\n{stdout}{stderr}",
                    self.behavior
                ));
            }
            if column == 0 {
                differences.extend(self.stored_differences(&project));
            }
        }
        differences
    }

    fn cell(&self, ended: &Ended, out: &Path) -> String {
        let output = if ended.stdout.is_empty() { &ended.stderr } else { &ended.stdout };
        let screen: Vec<&str> = output.lines().take(SCREEN_LINES).collect();
        let kept = if has_log(out) { "+" } else { "-" };
        let silent = if self.is_said(&screen.join(" ")) { "" } else { "?" };
        format!("{}{kept}{silent}", ended.status.code().unwrap())
    }

    fn is_said(&self, text: &str) -> bool {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
        self.says.to_lowercase().split(" & ").all(|part| text.contains(part))
    }

    /// Compares the files of `run`, and what `check` and `explain` make of them.
    fn stored_differences(&self, project: &Project) -> Vec<String> {
        let mut differences = Vec::new();
        let stored: Json = serde_json::from_str(&project.read("run/latest/results.json")).unwrap();
        let mut kinds = each(&stored["failures"], "kind");
        kinds.dedup();
        if kinds != self.failures {
            differences.push(format!("{}: the failures are {:#}", self.behavior, stored["failures"]));
        }
        // Without the stored results, `check` must find everything again.
        std::fs::remove_file(project.0.path().join("run/latest/results.json")).unwrap();
        let checked = project.execute("check run/latest --json").json();
        if checked["failures"] != stored["failures"] {
            differences.push(format!("{}: `check` lists {:#}", self.behavior, checked["failures"]));
        }
        let explained = project.execute("explain run/latest").stdout;
        for text in [project.read("junit.xml"), project.read("run/latest/summary.md"), explained] {
            if !self.is_said(&text) {
                differences.push(format!("{}: `{}` is not in\n{text}", self.behavior, self.says));
            }
        }
        differences
    }
}

#[test]
fn every_kind_of_failure_has_a_row() {
    let rows = rows();
    for kind in FailureKind::ALL {
        assert!(
            rows.iter().any(|row| row.failures == [kind.name()]),
            "add a server with {kind:?} to table.txt"
        );
    }
}

#[test]
fn every_command_judges_every_server_as_the_table_says() {
    let waiting = Mutex::new(rows());
    let next = || waiting.lock().unwrap().pop();
    let differences = std::thread::scope(|scope| {
        let work = || std::iter::from_fn(next).flat_map(|row| row.differences()).collect::<Vec<_>>();
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect::<Vec<_>>()
    });
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}
