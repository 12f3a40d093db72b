//! Performs one run of a search and keeps what the search needs.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use checkers::History;
use checkers::registry::anomaly_matches;
use machines::interrupt::Interrupt;
use nix::sys::signal::Signal;
use results::compose::exit_code;
use results::headline::anomaly;
use results::internal::{reported_anomalies, with_clients};
use results::nemesis::{NemesisLog, Outcome};
use results::run_results::RunResults;
use results::store::RunDir;
use results::suite::SuiteRun;
use serving::simulator::Trace;
use targets::adapter::HuntSettings;
use tempfile::TempDir;

use super::activity::Activity;
use super::calls::Calls;
use super::failure::assertions::Assertions;
use super::failure::{Failure, Run};
use super::scenario::Scenario;
use crate::drivers::suite::process::{THIS_PROGRAM, printed_json_until};
use crate::drivers::suite::signals;
use crate::engine::backend::BackendKind;
use crate::engine::check::SERVERS;
use crate::engine::flags::defaults::backend_kind;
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
    pub(crate) failures: Vec<Failure>,
    pub(crate) activity: Activity,
    pub(crate) assertions: Assertions,
    pub(crate) calls: Calls,
    /// Empty for a real run.
    pub(crate) trace: Trace,
    /// The files of a real run, and the directory that holds them until it is dropped.
    pub(crate) files: Option<(PathBuf, TempDir)>,
}

impl Sample {
    /// `files` is the directory of the run, with the rules for its logs.
    pub(crate) fn of(results: &RunResults, history: &History, files: Option<(&Path, &HuntSettings)>) -> Self {
        let log = NemesisLog::of(history);
        let assertions = files.map(|(dir, _)| Assertions::read(dir)).unwrap_or_default();
        let SuiteRun { exit_code, reason, anomalies, ok_count, .. } = SuiteRun::from(results);
        let reworded = |text: &str| with_clients(text, results, history);
        let reason = if anomalies.is_empty() { reason } else { reworded(&reason) };
        let describe = |(at, name): (usize, String)| {
            // The run's reason is about the first anomaly.
            let own = results.evidence().find(|(_, evidence)| at > 0 && anomaly(evidence) == name);
            (
                name,
                own.map_or(reason.clone(), |(checker, it)| format!("{checker}: {}", reworded(it.sentence()))),
            )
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
            has_skipped_fault: log.attempts.iter().any(|it| it.outcome == Outcome::Skipped),
            ok_count,
            duration: Duration::from_nanos(
                history.get(history.len().saturating_sub(1)).map_or(0, |it| it.time),
            ),
            failures: Run { results, history, log: &log, files }.failures(&assertions),
            activity: Activity::of(history, &log),
            assertions,
            calls: files.map(|(dir, _)| Calls::of(dir, &log)).unwrap_or_default(),
            ..Sample::default()
        }
    }

    fn failed(exit_code: u8, reason: impl ToString) -> Self {
        Sample { exit_code, reason: reason.to_string(), ..Sample::default() }
    }

    /// Returns the failure that an anomaly, a kind of failure or a fingerprint names.
    pub(crate) fn shown(&self, wanted: &str) -> Option<&Failure> {
        let anomaly = wanted.split(':').next().unwrap_or(wanted);
        self.failures.iter().find(|failure| {
            failure.name == wanted
                || failure.fingerprint() == wanted
                || failure.is_anomaly() && self.anomalies.iter().any(|name| anomaly_matches(anomaly, name))
        })
    }

    /// Returns whether the run says anything about the system.
    pub(crate) fn has_verdict(&self) -> bool {
        self.exit_code <= exit_code::NOT_RECOVERED
    }
}

/// How a search performs its runs.
#[derive(Clone, Copy)]
pub(crate) struct Sampler<'a> {
    /// A real run ends early only at one of these anomalies, or at any if there are none.
    pub(crate) stop_at: &'a [String],
    /// The directory for the files of real runs.
    pub(crate) scratch: &'a Path,
    pub(crate) interrupt: &'a Interrupt,
    /// Says when the result of a real run is no longer needed.
    pub(crate) is_cancelled: &'a (dyn Fn() -> bool + Sync),
}

impl Sampler<'_> {
    /// Performs a run on the scenario's backend. Returns `None` if it was cut short.
    pub(crate) fn take(&self, scenario: &Scenario) -> Option<Sample> {
        let is_over = || self.interrupt.is_raised() || (self.is_cancelled)();
        let sample = match scenario.repeats_exactly() {
            true => simulate(scenario, self.interrupt),
            false if is_over() => return None,
            false => in_child(scenario, self, &is_over)
                .unwrap_or_else(|error| Sample::failed(exit_code::HARNESS_FAILURE, error)),
        };
        (sample.has_verdict() || !is_over()).then_some(sample)
    }
}

/// Simulates and judges a run on this thread, without files.
pub(crate) fn simulate(scenario: &Scenario, interrupt: &Interrupt) -> Sample {
    match scenario.plan() {
        Ok(plan) => match perform_in_memory(&plan, interrupt) {
            Ok(Performed { history, checked, trace, .. }) => {
                Sample { trace, ..Sample::of(&checked.results, &history, None) }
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
    sampler: &Sampler<'_>,
    is_over: &dyn Fn() -> bool,
) -> Result<Sample, Box<dyn std::error::Error>> {
    std::fs::create_dir_all(sampler.scratch)?;
    let root = tempfile::Builder::new().prefix("attempt-").tempdir_in(sampler.scratch)?;
    let words = scenario.spelled_out(&root.path().join("schedule.json"))?.words();
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0(crate::engine::flags::rerun::program()).arg("run").args(words);
    command.args(sampler.stop_at.iter().map(|name| format!("--stop-at={name}")));
    command.args(["--seed", &scenario.seed().to_string(), "--json", "--quiet", "--out"]).arg(root.path());
    let args = &scenario.args;
    // The kernel removes a sandbox at once. Other nodes need the run to clean up.
    let signal = if backend_kind(args) == BackendKind::Local { Signal::SIGKILL } else { signals::for_runs() };
    let printed = printed_json_until(
        &mut command,
        args.time_limit * 2 + args.recovery_limit * 3 + args.check_limit + OVERHEAD,
        &|| is_over().then_some(signal),
    )?;
    let path = root.path().join(root.path().join(results::store::file::LATEST).read_link()?);
    let (history, _) = RunDir::open(&path)?.read_history()?.unwrap_or_default();
    let sample =
        Sample::of(&serde_json::from_value(printed)?, &history, Some((&path, &scenario.hunt_settings())));
    Ok(Sample { files: Some((path, root)), ..sample })
}
