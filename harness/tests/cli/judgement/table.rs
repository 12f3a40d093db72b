//! Holds every command against the servers in `table.txt`.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use results::internal::FailureKind;
use serde_json::Value as Json;

use super::{HUNT, Project, REAL, SIMULATED, each};
use crate::program::Ended;

const SCREEN_LINES: usize = 24;
const COMMANDS: usize = 8;
const THREADS: usize = 3;
/// A hunt waits long for a real server that hangs.
const COMMAND_LIMIT: Duration = Duration::from_secs(600);

/// The column of `explore`, which refuses real servers.
const EXPLORE: usize = 6;
/// A real process needs more time for an answer than a simulated one, on a machine that runs other tests.
const KILLED: &str = "-c 2 -r 60 -t 3s --min-operations 60 -f kill@all --fault-interval 700ms --op-timeout 1s --recovery-limit 4s";
const UNDISTURBED: &str = "-c 1 -r 200 -t 200ms --min-operations 40 -f none --op-timeout 20s";
/// What `ci/test` takes of the rows that are not plain.
const SAMPLE: [(&str, Setting); 10] = [
    ("slow,limited", Setting::Plain),
    ("often-unsure", Setting::Plain),
    ("forgets", Setting::Plain),
    ("crashes", Setting::Plain),
    ("hangs", Setting::Plain),
    ("panics", Setting::Plain),
    ("recycles", Setting::Plain),
    ("fatal-panic", Setting::Role),
    ("races", Setting::Policy),
    ("rarely,segfaults", Setting::Plain),
];

/// How the server of a row is deployed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setting {
    Plain,
    Policy,
    Role,
}

#[derive(Clone)]
struct Row {
    server: &'static str,
    setting: Setting,
    behavior: &'static str,
    failures: Vec<&'static str>,
    cells: Vec<&'static str>,
    says: String,
}

fn lines() -> Vec<Row> {
    let lines = include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let parse = |line: &'static str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        Row {
            server: words[0],
            setting: Setting::Plain,
            behavior: words[1],
            failures: words[2].split(',').filter(|kind| *kind != "-").collect(),
            cells: words[3..3 + COMMANDS].to_vec(),
            says: words[3 + COMMANDS..].join(" "),
        }
    };
    lines.map(parse).collect()
}

/// Returns every row in every setting.
fn rows() -> Vec<Row> {
    let (exceptions, plain): (Vec<Row>, Vec<Row>) =
        lines().into_iter().partition(|row| ["policy", "role"].contains(&row.server));
    let mut rows = plain.clone();
    for row in plain {
        for (setting, name) in [(Setting::Policy, "policy"), (Setting::Role, "role")] {
            if setting == Setting::Policy && row.has_policy() {
                continue;
            }
            let exception = exceptions.iter().find(|it| it.server == name && it.behavior == row.behavior);
            let mut derived = Row { server: row.server, setting, ..exception.unwrap_or(&row).clone() };
            derived.cells[EXPLORE] = if derived.says.is_empty() { "254-" } else { "254-?" };
            rows.push(derived);
        }
    }
    rows
}

fn has_log(dir: &Path) -> bool {
    let mut entries = dir.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name() == "server.log" || has_log(&entry.path()))
}

impl Row {
    fn has_policy(&self) -> bool {
        self.setting == Setting::Policy || ["supervised", "restarted"].contains(&self.server)
    }

    fn is_rare(&self) -> bool {
        self.behavior.starts_with("rarely,")
    }

    /// Writes the target files, and returns the flags of a run.
    fn deploy(&self, project: &Project) -> String {
        let (file, nodes, flags) = match (self.server, self.setting) {
            ("simulated", Setting::Plain) => return SIMULATED.to_owned(),
            ("real", Setting::Plain) => return REAL.to_owned(),
            ("real", _) => ("real.toml", 1, UNDISTURBED),
            ("supervised", _) => ("hosted.toml", 1, UNDISTURBED),
            _ => ("hosted.toml", 2, KILLED),
        };
        project.0.file("hosted.py", include_str!("hosted.py"));
        project.0.file("hosted.toml", include_str!("hosted.toml"));
        if self.has_policy() {
            project.0.file(file, &project.read(file).replace("[node]", "[node]\nrestart = 'always'"));
        }
        if self.setting != Setting::Role {
            return format!("{file} -n {nodes} {flags}");
        }
        let service = include_str!("service.toml")
            .replace("FILE", file)
            .replace("count = 1", &format!("count = {nodes}"));
        project.0.file("service.toml", &service);
        format!("service.toml {flags}")
    }

    /// Runs all commands, and returns what differs from the row.
    fn differences(&self) -> Vec<String> {
        let project = Project::new();
        let limit = if self.behavior.ends_with(",limited") { " --max-latency p50=10ms" } else { "" };
        let run = format!("{} --opt behavior={}{limit}", self.deploy(&project), self.behavior);
        project.write_suite(&run, "");
        let rate = if self.is_rare() { "10/50" } else { "50/50" };
        let case =
            project.read("suite.toml").replace("'valid'", &format!("'invalid:stale-read'\nrate = '{rate}'"));
        project.0.file("case.toml", &case);
        if self.is_rare() {
            project.write_suite(&run, "runs = 5");
        }
        // A hunt passes only after five runs. Its first run has no faults.
        let is_killed_process = self.server == "simulated" && self.setting != Setting::Plain;
        let runs = match self.failures.is_empty() || self.is_rare() {
            // Such a run may have only one fault, and a hunt also needs five of those.
            true if is_killed_process => 9,
            true => 7,
            false => 3,
        };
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
            // A rare failure comes in the only run, or in the third of several.
            project.0.file("countdown", if column == 0 { "1" } else { "3" });
            let ended = project.execute_within(command, COMMAND_LIMIT);
            let actual = self.cell(&ended, &project.0.path().join(out));
            if actual != *cell && actual != cell.trim_end_matches('?') {
                let Ended { stdout, stderr, .. } = &ended;
                differences.push(format!(
                    "{} ({:?}): `{command}` gave {actual}, not {cell}\n{stdout}{stderr}",
                    self.behavior, self.setting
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
            differences.push(format!(
                "{} ({:?}): the failures are {:#}",
                self.behavior, self.setting, stored["failures"]
            ));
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

fn hold(rows: Vec<Row>) {
    let waiting = Mutex::new(rows);
    let next = || waiting.lock().unwrap().pop();
    let differences = std::thread::scope(|scope| {
        let work = || std::iter::from_fn(next).flat_map(|row| row.differences()).collect::<Vec<_>>();
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect::<Vec<_>>()
    });
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn live_a_sample_of_the_table_holds_under_a_restart_policy_as_a_role_and_in_rare_runs() {
    let sample: Vec<Row> =
        rows().into_iter().filter(|row| SAMPLE.contains(&(row.behavior, row.setting))).collect();
    assert_eq!(sample.len(), SAMPLE.len());
    hold(sample);
}

/// `STORMGLASS_ROWS=hangs` selects the behaviors that have this text.
#[test]
#[ignore = "starts about a thousand clusters"]
fn the_whole_table_holds_under_a_restart_policy_as_a_role_and_in_rare_runs() {
    let wanted = std::env::var("STORMGLASS_ROWS").unwrap_or_default();
    hold(rows().into_iter().filter(|row| row.behavior.contains(&wanted)).collect());
}
