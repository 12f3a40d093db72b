//! Simulates a run on a reference store, and checks its history in each way that a user can.

use std::fmt;
use std::path::Path;

use checkers::{Event, History, jsonl};
use results::run_results::RunResults;
use results::store::file;
use results::suite::SuiteRun;
use workloads::reference::Behavior;

use super::table::{DIR, Section};
use crate::commands::check::results_of;
use crate::interrupt::Interrupt;
use crate::plan::Plan;
use crate::search::sample;
use crate::search::scenario::Scenario;

#[derive(Clone, Copy)]
pub(super) struct Setup {
    pub(super) nodes: u32,
    /// `None` is the default.
    pub(super) rate: Option<u32>,
    pub(super) odd_node: u32,
}

#[derive(PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) exit_code: u8,
    pub(super) anomalies: Vec<String>,
}

impl Verdict {
    fn of(results: &RunResults) -> Self {
        Verdict { exit_code: results.exit_code, anomalies: SuiteRun::from(results).anomalies }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.exit_code, self.anomalies.join(" "))
    }
}

pub(super) struct Judged {
    /// Repeats the run.
    pub(super) command: String,
    pub(super) result: Verdict,
    pub(super) reason: String,
    /// Names a way of checking that gives another result.
    pub(super) disagreement: Option<String>,
    /// The events of the clients.
    pub(super) operations: Vec<Event>,
}

impl Judged {
    pub(super) fn of(section: &Section, promise: Option<&str>, behavior: Behavior, setup: Setup) -> Self {
        Self::with_timing_of(section, promise, behavior, behavior, setup)
    }

    /// Runs for as long as `timed` needs to give about 200 operations.
    pub(super) fn with_timing_of(
        section: &Section,
        promise: Option<&str>,
        behavior: Behavior,
        timed: Behavior,
        Setup { nodes, rate, odd_node }: Setup,
    ) -> Self {
        let mut workload: Vec<String> = section.heading.split(' ').map(str::to_owned).collect();
        if workload[0].ends_with(".toml") {
            workload[0] = format!("{DIR}/{}", workload[0]);
        }
        workload.extend(promise.map(|promise| format!("--opt=promise={promise}")));
        let waits = section.heading.contains("lock")
            || matches!(timed, Behavior::NoIsolation | Behavior::LateRequests);
        let time_limit = if waits || rate == Some(100) { "2s" } else { "200ms" };
        let flags = format!(
            "reference --backend simulated --faults none --opt behavior={} --opt odd-node=n{odd_node} -n {nodes} -c 6 \
             -t {time_limit} --op-timeout 400ms --recovery-limit 15s --seed {}{} -w",
            behavior.name(),
            nodes + odd_node + rate.unwrap_or(7),
            rate.map(|rate| format!(" --rate {rate}")).unwrap_or_default(),
        );
        let words: Vec<String> =
            flags.split(' ').map(str::to_owned).chain(workload.iter().cloned()).collect();
        let command = format!("stormglass run {}", words.join(" "));
        let plan =
            Scenario::parse(&words).unwrap().plan().unwrap_or_else(|error| panic!("{command}: {error}"));
        let (history, _, trouble) = sample::record(&plan, &Interrupt::default()).unwrap();
        let history = std::sync::Arc::new(history);
        let results = sample::judge(&plan, &history, trouble);
        let result = Verdict::of(&results);
        Judged {
            command,
            disagreement: disagreement(&plan, &history, &workload, &result),
            result,
            reason: results.reason,
            operations: history
                .events()
                .filter(|it| !it.process.is_nemesis())
                .map(|it| it.to_event())
                .collect(),
        }
    }
}

/// Stores the run and checks it again. `workload` is its name, followed by its options.
fn disagreement(plan: &Plan, history: &History, workload: &[String], result: &Verdict) -> Option<String> {
    let dir = tempfile::tempdir().unwrap();
    let (run, exported) = (dir.path().join("run"), dir.path().join("exported.jsonl"));
    let mut lines = Vec::new();
    for (index, event) in history.events().enumerate() {
        jsonl::write_event(&mut lines, index as u64, &event.to_event()).unwrap();
    }
    std::fs::create_dir(&run).unwrap();
    std::fs::write(run.join(file::PLAN), plan.settings_record().to_string()).unwrap();
    std::fs::write(run.join(file::HISTORY), &lines).unwrap();
    std::fs::write(&exported, &lines).unwrap();

    let ways: [(&str, &Path, &[String]); 3] = [
        ("check RUN", &run, &[]),
        ("check RUN -w", &run, &workload[..1]),
        ("check FILE -w", &exported, workload),
    ];
    ways.into_iter().find_map(|(way, path, workload)| {
        let mut words = vec![path.display().to_string()];
        words.extend(workload.first().map(|_| "-w".to_owned()).into_iter().chain(workload.iter().cloned()));
        match results_of(&words) {
            Ok(again) if Verdict::of(&again) == *result => None,
            Ok(again) => Some(format!("`{way}` gives {}: {}", Verdict::of(&again), again.reason)),
            Err(error) => Some(format!("`{way}` is refused: {error}")),
        }
    })
}
