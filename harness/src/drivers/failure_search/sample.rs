//! Performs one run of a search and keeps what the search needs.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use checkers::History;
use checkers::registry::anomaly_matches;
use machines::interrupt::Interrupt;
use results::compose::exit_code;
use results::headline::anomaly;
use results::internal::reported_anomalies;
use results::nemesis::events::phase;
use results::nemesis::{NemesisLog, Outcome};
use results::run_results::RunResults;
use results::store::RunDir;
use results::suite::SuiteRun;
use serving::simulator::Trace;
use tempfile::TempDir;

use super::scenario::Scenario;
use crate::drivers::suite::process::{THIS_PROGRAM, printed_json};
use crate::engine::check::SERVERS;
use crate::engine::metrics::Exporter;
use crate::engine::perform::Performed;
use crate::engine::perform::directory::{Role, Stored, perform_stored};
use crate::engine::perform::in_memory::perform_in_memory;

/// The time that a real run may take besides its load, its recovery and its check.
const OVERHEAD: Duration = Duration::from_secs(10 * 60);

/// The outcome of one run.
#[derive(Default)]
pub(crate) struct Sample {
    pub(crate) exit_code: u8,
    pub(crate) reason: String,
    /// Every name that fits a violation.
    pub(crate) anomalies: Vec<String>,
    /// The names under which the violations are reported, each with a sentence about one of them.
    pub(crate) reported: Vec<(String, String)>,
    /// Describes the server crashes that no fault explains.
    pub(crate) crash: Option<String>,
    pub(crate) is_judged: bool,
    pub(crate) has_skipped_fault: bool,
    pub(crate) ok_count: usize,
    /// The duration of the run on its own clock.
    pub(crate) duration: Duration,
    pub(crate) violation: Option<Violation>,
    /// Empty for a real run.
    pub(crate) trace: Trace,
    /// The files of a real run, and the directory that holds them until it is dropped.
    pub(crate) files: Option<(PathBuf, TempDir)>,
}

/// When a violation showed. Times are in milliseconds since the start of the load.
#[derive(Clone, Debug, Default)]
pub(crate) struct Violation {
    pub(crate) at_ms: u64,
    /// The number of operations that had begun by then.
    pub(crate) operations: usize,
    /// When each step that took effect began, by its id.
    pub(crate) began_ms: Vec<(u64, u64)>,
    pub(crate) elections_ms: Vec<u64>,
    pub(crate) restarts_ms: Vec<u64>,
}

impl Violation {
    pub(crate) fn of(results: &RunResults, history: &History) -> Option<Self> {
        let (headline, log) = (results.headline.as_ref()?, NemesisLog::of(history));
        let load = log.phases.iter().find(|it| it.name == phase::LOAD).map_or(0, |it| it.time);
        let ms = |time: u64| time.saturating_sub(load) / 1_000_000;
        let until = history.events().take(headline.position.map_or(usize::MAX, |position| position + 1));
        let (mut operations, mut last) = (0, 0);
        for event in until {
            operations += usize::from(event.is_invoke() && !event.process.is_nemesis());
            last = event.time;
        }
        let installed = log.attempts.iter().filter(|it| it.outcome != Outcome::Skipped);
        let elected = log
            .primaries
            .windows(2)
            .filter(|pair| pair[1].claims.iter().any(|it| !pair[0].claims.contains(it)));
        let restarted = installed.clone().filter(|it| ["kill", "terminate"].contains(&it.class.as_str()));
        Some(Violation {
            at_ms: ms(last),
            operations,
            began_ms: installed.filter_map(|it| Some((u64::try_from(it.id?).ok()?, ms(it.time)))).collect(),
            elections_ms: elected.map(|pair| ms(pair[1].time)).collect(),
            restarts_ms: restarted.filter_map(|it| Some(ms(it.heal.as_ref()?.time))).collect(),
        })
    }
}

impl Sample {
    pub(crate) fn of(results: &RunResults, history: &History) -> Self {
        let SuiteRun { exit_code, reason, anomalies, ok_count, .. } = SuiteRun::from(results);
        let describe = |(at, name): (usize, String)| {
            // The run's reason is about the first anomaly.
            let own = results.evidence().find(|(_, evidence)| at > 0 && anomaly(evidence) == name);
            (name, own.map_or(reason.clone(), |(checker, it)| format!("{checker}: {}", it.sentence())))
        };
        let reported = reported_anomalies(results).into_iter().enumerate().map(describe).collect();
        let servers = results.checkers.0.iter().find(|(name, _)| name == SERVERS);
        Sample {
            exit_code,
            reason,
            anomalies,
            reported,
            crash: servers.map(|(name, result)| format!("{name}: {}.", result.reason)),
            is_judged: crate::engine::check::is_judged(results),
            has_skipped_fault: NemesisLog::of(history)
                .attempts
                .iter()
                .any(|it| it.outcome == Outcome::Skipped),
            ok_count,
            duration: Duration::from_nanos(
                history.get(history.len().saturating_sub(1)).map_or(0, |it| it.time),
            ),
            violation: Violation::of(results, history),
            ..Sample::default()
        }
    }

    fn failed(exit_code: u8, reason: impl ToString) -> Self {
        Sample { exit_code, reason: reason.to_string(), ..Sample::default() }
    }

    pub(crate) fn shows(&self, anomaly: &str) -> bool {
        self.exit_code == exit_code::INVALID
            && self.anomalies.iter().any(|name| anomaly_matches(anomaly, name))
    }

    /// Returns whether the run says anything about the system.
    pub(crate) fn has_verdict(&self) -> bool {
        self.exit_code <= exit_code::NOT_RECOVERED
    }
}

/// Performs a run on the scenario's backend. A real one ends early only at one of `anomalies`, and leaves its files
/// under `scratch`.
pub(crate) fn take(
    scenario: &Scenario,
    anomalies: &[String],
    scratch: &Path,
    interrupt: &Interrupt,
) -> Sample {
    if scenario.repeats_exactly() {
        return simulate(scenario, interrupt);
    }
    in_child(scenario, anomalies, scratch)
        .unwrap_or_else(|error| Sample::failed(exit_code::HARNESS_FAILURE, error))
}

/// Simulates and judges a run on this thread, without files.
pub(crate) fn simulate(scenario: &Scenario, interrupt: &Interrupt) -> Sample {
    match scenario.plan() {
        Ok(plan) => match perform_in_memory(&plan, interrupt) {
            Ok(Performed { history, checked, trace, .. }) => {
                Sample { trace, ..Sample::of(&checked.results, &history) }
            }
            Err(error) => Sample::failed(exit_code::HARNESS_FAILURE, error),
        },
        Err(error) => Sample::failed(exit_code::BAD_INPUT, error),
    }
}

/// Performs a simulated run again, silently and with all its files.
pub(crate) fn store_simulated(scenario: &Scenario) -> Result<Stored, Box<dyn std::error::Error>> {
    let plan = scenario.plan()?;
    perform_stored(&plan, plan.backend.prepare(&plan.out)?, Role::PartOfSearch, &mut Exporter::new(None)?)
}

/// The sandbox needs a process of its own.
fn in_child(
    scenario: &Scenario,
    anomalies: &[String],
    scratch: &Path,
) -> Result<Sample, Box<dyn std::error::Error>> {
    std::fs::create_dir_all(scratch)?;
    let root = tempfile::Builder::new().prefix("attempt-").tempdir_in(scratch)?;
    let words = scenario.spelled_out(&root.path().join("schedule.json"))?.words();
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0(crate::engine::flags::rerun::program()).arg("run").args(words);
    command.args(anomalies.iter().map(|name| format!("--stop-at={name}")));
    command.args(["--seed", &scenario.seed().to_string(), "--json", "--quiet", "--out"]).arg(root.path());
    let args = &scenario.args;
    let printed = printed_json(
        &mut command,
        args.time_limit * 2 + args.recovery_limit * 3 + args.check_limit + OVERHEAD,
    )?;
    let path = root.path().join(root.path().join(results::store::file::LATEST).read_link()?);
    let (history, _) = RunDir::open(&path)?.read_history()?.unwrap_or_default();
    Ok(Sample { files: Some((path, root)), ..Sample::of(&serde_json::from_value(printed)?, &history) })
}
