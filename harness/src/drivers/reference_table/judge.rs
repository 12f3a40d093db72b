//! Simulates a run on a reference store, and checks its history in each way that a user can.

use std::fmt;
use std::sync::Arc;

use checkers::{Event, History, jsonl};
use machines::interrupt::Interrupt;
use network::Partition;
use results::run_results::RunResults;
use results::store::file;
use results::suite::SuiteRun;
use workloads::internal::reference::Behavior;

use super::table::{DIR, Section};
use crate::commands::check::results_of;
use crate::drivers::failure_search::scenario::Scenario;
use crate::engine::perform::Performed;
use crate::engine::perform::in_memory::perform_in_memory;
use crate::faults::spec::CUSTOM;
use crate::faults::{Fault, Step};

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Setup {
    pub(super) nodes: u32,
    /// `None` is the default.
    pub(super) rate: Option<u32>,
    pub(super) odd_node: u32,
}

/// A run beside those of the setups. The first lines of `table.txt` describe each.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Occasion {
    OneClient,
    LowRate,
    Cut,
    CutForReads,
}

impl Occasion {
    pub(super) fn named(word: &str) -> Option<Self> {
        match word {
            "one-client" => Some(Occasion::OneClient),
            "low-rate" => Some(Occasion::LowRate),
            "cut" => Some(Occasion::Cut),
            "cut-for-reads" => Some(Occasion::CutForReads),
            _ => None,
        }
    }
}

#[derive(PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) exit_code: u8,
    pub(super) anomalies: Vec<String>,
}

impl Verdict {
    pub(super) fn of(results: &RunResults) -> Self {
        Verdict { exit_code: results.exit_code, anomalies: SuiteRun::from(results).anomalies }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.exit_code, self.anomalies.join(" "))
    }
}

/// A finished run.
pub(super) struct Judged {
    /// Repeats the run.
    pub(super) command: String,
    pub(super) results: RunResults,
    history: Arc<History>,
    /// The name of the workload, followed by its options.
    workload: Vec<String>,
}

/// A way to check a run again.
#[derive(Clone, Copy, Debug)]
pub(super) enum Way {
    /// `check RUN`
    Run,
    /// `check RUN -w WORKLOAD`
    RunWithWorkload,
    /// `check FILE -w WORKLOAD --opt …` with a copy of the history
    File,
}

fn workload_of(section: &Section) -> Vec<String> {
    let mut workload: Vec<String> = section.heading.split(' ').map(str::to_owned).collect();
    if workload[0].ends_with(".toml") {
        workload[0] = format!("{DIR}/{}", workload[0]);
    }
    workload
}

impl Judged {
    pub(super) fn on(occasion: Occasion, section: &Section, behavior: Behavior) -> Self {
        let load = match occasion {
            // The lock of a crashed client would be in the way of its next process.
            Occasion::OneClient if section.heading == "lock" => "-n 1 -c 1 -r 100 -t 3s --opt crash-one-in=0",
            Occasion::OneClient => "-n 1 -c 1 -r 100 -t 3s",
            Occasion::LowRate => "-n 1 -c 2 -r 2 -t 1s --min-operations 40",
            Occasion::Cut | Occasion::CutForReads => "-n 3 -c 6 -r 100 -t 4s",
        };
        let flags =
            format!("reference --backend simulated -f none --opt behavior={} {load} -w", behavior.name());
        let workload = workload_of(section);
        let words: Vec<String> =
            flags.split(' ').map(str::to_owned).chain(workload.iter().cloned()).collect();
        let command = format!("{occasion:?}: stormglass run {}", words.join(" "));
        let mut scenario = Scenario::parse(&words).unwrap();
        if matches!(occasion, Occasion::Cut | Occasion::CutForReads) {
            let sides = ["n2".to_owned(), "n3".to_owned()];
            let grudge = Some(Partition::isolate(&sides[..1], &sides));
            let cut = Step::new(0, 500, 2500, Fault::Partition { kind: CUSTOM.to_owned(), grudge });
            scenario = scenario
                .with_steps(vec![Step { withholds_writes: occasion == Occasion::CutForReads, ..cut }]);
        }
        let mut plan = scenario.plan().unwrap_or_else(|error| panic!("{command}: {error}"));
        // Only a real run provokes a conflict.
        plan.gathers_evidence = occasion == Occasion::LowRate;
        let Performed { history, checked, .. } = perform_in_memory(&plan, &Interrupt::default()).unwrap();
        Judged { command, results: checked.results, history, workload }
    }

    /// Simulates a run of about 150 operations, with the time limits that the behavior `timed` needs.
    pub(super) fn of(
        (section, promise): (&Section, Option<&str>),
        behavior: Behavior,
        timed: Behavior,
        Setup { nodes, rate, odd_node }: Setup,
    ) -> Self {
        let mut workload = workload_of(section);
        workload.extend(promise.map(|promise| format!("--opt=promise={promise}")));
        let waits = section.heading.contains("lock")
            || matches!(timed, Behavior::NoIsolation | Behavior::LateRequests);
        let time_limit = match timed {
            _ if waits || rate == Some(100) => "1500ms",
            // Without reads, the clients wait at the old primary until it resigns.
            Behavior::DeposedPrimary if section.heading.starts_with("convergence") => "1500ms",
            Behavior::DeposedPrimary => "500ms",
            _ => "150ms",
        };
        // A timeout must not be what frees the clients that wait at a deposed primary.
        let op_timeout = if timed == Behavior::DeposedPrimary { "2s" } else { "400ms" };
        // Only an awkward store has something to wait for.
        let recovery_limit = if timed.is_broken() || timed == Behavior::Correct { "1s" } else { "15s" };
        let flags = format!(
            "reference --backend simulated --faults none --opt behavior={} --opt odd-node=n{odd_node} -n {nodes} -c 6 \
             -t {time_limit} --op-timeout {op_timeout} --recovery-limit {recovery_limit} --seed {}{} -w",
            behavior.name(),
            nodes + odd_node + rate.unwrap_or(7),
            rate.map(|rate| format!(" --rate {rate}")).unwrap_or_default(),
        );
        let words: Vec<String> =
            flags.split(' ').map(str::to_owned).chain(workload.iter().cloned()).collect();
        let command = format!("stormglass run {}", words.join(" "));
        let plan =
            Scenario::parse(&words).unwrap().plan().unwrap_or_else(|error| panic!("{command}: {error}"));
        let Performed { history, checked, .. } = perform_in_memory(&plan, &Interrupt::default()).unwrap();
        Judged { command, results: checked.results, history, workload }
    }

    pub(super) fn operations(&self) -> impl Iterator<Item = Event> {
        self.history.events().filter(|event| !event.process.is_nemesis()).map(|event| event.to_event())
    }

    /// Checks the history in Maelstrom's format, without any flag.
    pub(super) fn check_as_maelstroms(&self) -> RunResults {
        let dir = tempfile::tempdir().unwrap();
        let text = results::internal::maelstrom::history_edn(&self.results, &self.history);
        std::fs::write(dir.path().join("history.edn"), text).unwrap();
        results_of(&[dir.path().display().to_string()])
            .unwrap_or_else(|error| panic!("{}: {error}", self.command))
    }

    /// Stores the run and checks it, under another `promise` if one is given.
    pub(super) fn check(
        &self,
        way: Way,
        promise: Option<&str>,
    ) -> Result<RunResults, Box<dyn std::error::Error>> {
        let (dir, mut lines) = (tempfile::tempdir()?, Vec::new());
        for (index, event) in self.history.events().enumerate() {
            jsonl::write_event(&mut lines, index as u64, &event.to_event())?;
        }
        let path = dir.path().join(if matches!(way, Way::File) { "copy.jsonl" } else { file::HISTORY });
        std::fs::write(&path, lines)?;
        let (path, workload) = match way {
            Way::Run => (dir.path(), &[][..]),
            Way::RunWithWorkload => (dir.path(), &self.workload[..1]),
            Way::File => (path.as_path(), &self.workload[..]),
        };
        if path.is_dir() {
            std::fs::write(path.join(file::PLAN), self.results.plan.to_string())?;
            std::fs::write(path.join(file::RESULTS), serde_json::to_string(&self.results)?)?;
        }
        let mut words = vec![path.display().to_string()];
        words.extend(workload.first().map(|_| "-w".to_owned()).into_iter().chain(workload.iter().cloned()));
        words.extend(promise.map(|promise| format!("--opt=promise={promise}")));
        results_of(&words)
    }
}
