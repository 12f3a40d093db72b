//! Performs one run of a search and keeps what the search needs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use checkers::History;
use checkers::registry::anomaly_matches;
use machines::interrupt::Interrupt;
use nix::sys::signal::Signal;
use results::compose::exit_code;
use results::internal::{
    Awaited, Damage, Failure, FailureKind, Gap, Judgement, LongerWaitEvent, Tested, repeated_warning, stable,
    with_clients,
};
use results::nemesis::NemesisLog;
use results::run_results::RunResults;
use results::store::RunDir;
use results::suite::SuiteRun;
use serving::simulator::Trace;
use tempfile::TempDir;

use super::activity::Activity;
use super::calls::Calls;
use super::moment::Moment;
use super::scenario::Scenario;
use super::sighting::Sighting;
use crate::drivers::suite::process::{THIS_PROGRAM, printed_json_until};
use crate::drivers::suite::signals;
use crate::engine::check::assertions::Assertions;
use crate::engine::check::server_output::ServerOutput;
use crate::engine::flags::defaults::backend_kind;
use crate::engine::lookup::{log_rules, target_by_name};
use crate::engine::metrics::Exporter;
use crate::engine::patience::{TERMS_VARIABLE, Terms};
use crate::engine::perform::Performed;
use crate::engine::perform::directory::{Role, Stored, perform_stored};
use crate::engine::perform::in_memory::{perform_in_memory, perform_with_terms};
use crate::engine::plan::Plan;

/// The time that a real run may take besides its load, its recovery and its check.
const OVERHEAD: Duration = Duration::from_secs(10 * 60);

/// The outcome of one run.
#[derive(Default)]
pub(crate) struct Sample {
    pub(crate) exit_code: u8,
    pub(crate) reason: String,
    /// Every name that fits a violation.
    pub(crate) anomalies: Vec<String>,
    pub(crate) tested: Tested,
    /// The warning of a failed assertion that was excused.
    pub(crate) excused_assertion: Option<String>,
    /// The damage to a user's servers.
    pub(crate) damage: Vec<Damage>,
    pub(crate) lacks_room: bool,
    /// What the run has waited for past its limits.
    pub(crate) longer_waits: Vec<Awaited>,
    /// The duration of the run on its own clock.
    pub(crate) duration: Duration,
    pub(crate) failures: Vec<Sighting>,
    pub(crate) activity: Activity,
    /// For each assertion that a test should reach, whether this run did.
    pub(crate) assertions: BTreeMap<String, bool>,
    pub(crate) calls: Calls,
    pub(crate) scenarios: Option<checkers::internal::scenarios::Coverage>,
    /// Empty for a real run.
    pub(crate) trace: Trace,
    /// The files of a real run, and the directory that holds them until it is dropped.
    pub(crate) files: Option<(PathBuf, TempDir)>,
}

impl Sample {
    /// Reads the run in `dir`, which an earlier version may have stored without its failures.
    pub(crate) fn of_stored(
        results: &RunResults,
        history: &History,
        dir: &Path,
        scenario: &Scenario,
    ) -> Self {
        let mut results = results.clone();
        let of_target = || Some(log_rules(target_by_name(&scenario.args.target).ok()?.as_ref()));
        let rules = results.plan().log_rules.or_else(of_target).unwrap_or_default();
        ServerOutput::read(dir, rules).complete(&mut results, history);
        Sample::of(&results, history, Some(dir))
    }

    fn of(results: &RunResults, history: &History, dir: Option<&Path>) -> Self {
        let log = NemesisLog::of(history);
        let judgement = Judgement::of(results, history, &log);
        let SuiteRun { exit_code, reason, anomalies, .. } = SuiteRun::from(results);
        Sample {
            exit_code,
            reason: if anomalies.is_empty() { reason } else { with_clients(&reason, results, history) },
            anomalies,
            tested: Tested::of(results, &log, &judgement),
            excused_assertion: repeated_warning(results),
            damage: Damage::of(results),
            lacks_room: judgement.gaps.contains(&Gap::NoRoom),
            longer_waits: LongerWaitEvent::all(&log).map(|wait| wait.awaited).collect(),
            duration: Duration::from_nanos(
                history.get(history.len().saturating_sub(1)).map_or(0, |it| it.time),
            ),
            failures: Sighting::all(judgement.failures, results, history, &log),
            activity: Activity::of(history, &log),
            assertions: dir.map(|dir| Assertions::read(dir).reached).unwrap_or_default(),
            scenarios: results::internal::scenario_coverage(results),
            calls: dir.map(|dir| Calls::of(dir, &log)).unwrap_or_default(),
            ..Sample::default()
        }
    }

    /// Describes a run that left no results.
    fn failed(exit_code: u8, reason: impl ToString) -> Self {
        let reason = reason.to_string();
        let mut failure = Failure::new(FailureKind::HarnessFailure, &stable(&reason), reason.clone());
        failure.rests_on_wait = true;
        let failures = vec![Sighting { failure, moment: Moment::default() }];
        Sample { exit_code, reason, failures, ..Sample::default() }
    }

    /// Returns the failure that an anomaly, a kind of failure or a fingerprint names.
    pub(crate) fn shown(&self, wanted: &str) -> Option<&Sighting> {
        let is_named = |it: &&Sighting| {
            it.name == wanted || it.fingerprint == wanted || it.aliases.iter().any(|alias| alias == wanted)
        };
        self.failures.iter().find(is_named).or_else(|| {
            let name =
                wanted.split(':').next().filter(|_| FailureKind::of_name(wanted) == FailureKind::Anomaly)?;
            let mut anomalies = self.failures.iter().filter(|it| it.is_anomaly());
            // The strongest anomaly stands for the names that only expectations match.
            let strongest = anomalies
                .clone()
                .next()
                .filter(|_| self.anomalies.iter().any(|it| anomaly_matches(name, it)));
            anomalies.find(|it| anomaly_matches(name, &it.name)).or(strongest)
        })
    }

    /// Returns whether the run says anything about the system.
    pub(crate) fn has_verdict(&self) -> bool {
        self.tested.has_verdict()
    }

    /// Returns whether the system has missed a limit, but worked again in a longer wait.
    pub(crate) fn was_late(&self) -> bool {
        !self.longer_waits.is_empty() && self.failures.is_empty()
    }

    /// Says why a run without a failure does not count as tested.
    pub(crate) fn why_untested(&self) -> &str {
        self.tested.operations_without_success().unwrap_or(&self.reason)
    }
}

/// How to end a real run early.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Stopping {
    /// It heals its faults and checks its history.
    InOrder,
    AtOnce,
}

/// Looks after a real run while it lasts. `root` is the directory of its files.
pub(crate) trait Attendant {
    /// Returns the longer waits that the run may ask for. `run_limit` is the most that a run takes without them.
    fn terms(&mut self, root: &Path, run_limit: Duration) -> std::io::Result<Option<Terms>>;

    /// Is called many times a second.
    fn attend(&mut self, root: &Path, is_search_over: bool) -> Option<Stopping>;
}

/// The run keeps its limits, and ends with the search.
struct Unattended;

impl Attendant for Unattended {
    fn terms(&mut self, _: &Path, _: Duration) -> std::io::Result<Option<Terms>> {
        Ok(None)
    }

    fn attend(&mut self, _: &Path, is_search_over: bool) -> Option<Stopping> {
        is_search_over.then_some(Stopping::AtOnce)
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
        let sample = self.take_partial(scenario, &mut Unattended)?;
        (sample.has_verdict() || !self.is_over()).then_some(sample)
    }

    /// Like [`take`](Self::take), but also returns a run that was cut short.
    pub(crate) fn take_partial(&self, scenario: &Scenario, attendant: &mut dyn Attendant) -> Option<Sample> {
        match scenario.repeats_exactly() {
            true => Some(simulate(scenario, self.interrupt)),
            false if self.is_over() => None,
            false => Some(
                in_child(scenario, self, attendant)
                    .unwrap_or_else(|error| Sample::failed(exit_code::HARNESS_FAILURE, error)),
            ),
        }
    }

    fn is_over(&self) -> bool {
        self.interrupt.is_raised() || (self.is_cancelled)()
    }
}

/// Simulates and judges a run on this thread, without files.
pub(crate) fn simulate(scenario: &Scenario, interrupt: &Interrupt) -> Sample {
    simulate_by(scenario, |plan| perform_in_memory(plan, interrupt))
}

/// Like [`simulate`], but the run waits longer where it misses a limit.
pub(crate) fn simulate_with(scenario: &Scenario, terms: Terms, interrupt: &Interrupt) -> Sample {
    simulate_by(scenario, |plan| perform_with_terms(plan, Some(terms), interrupt))
}

fn simulate_by(
    scenario: &Scenario,
    perform: impl FnOnce(&Plan) -> Result<Performed, Box<dyn std::error::Error>>,
) -> Sample {
    match scenario.plan() {
        Ok(plan) => match perform(&plan) {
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
    attendant: &mut dyn Attendant,
) -> Result<Sample, Box<dyn std::error::Error>> {
    std::fs::create_dir_all(sampler.scratch)?;
    let root = tempfile::Builder::new().prefix("attempt-").tempdir_in(sampler.scratch)?;
    let words = scenario.spelled_out(&root.path().join("schedule.json"))?.words();
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0(crate::engine::flags::rerun::program()).arg("run").args(words);
    command.args(sampler.stop_at.iter().map(|name| format!("--stop-at={name}")));
    command.args(["--seed", &scenario.seed().to_string(), "--json", "--quiet", "--out"]).arg(root.path());
    let args = &scenario.args;
    command.args(args.containers.yes.then_some("--yes"));
    let final_wait = scenario
        .plan()
        .map(|plan| plan.longest_final_wait().saturating_add(plan.time_for_slow_recoveries()))
        .unwrap_or_default();
    let mut limit = args.time_limit * 2 + args.recovery_limit * 3 + final_wait + args.check_limit + OVERHEAD;
    match attendant.terms(root.path(), limit)? {
        Some(terms) => {
            command.env(TERMS_VARIABLE, serde_json::to_string(&terms)?);
            // The run may wait for the machine as long as a run takes, and then for the system.
            limit *= 3;
        }
        None => _ = command.env_remove(TERMS_VARIABLE),
    }
    // The kernel removes a sandbox at once. Other nodes need the run to clean up.
    let is_local = backend_kind(args).capabilities().has_local_processes();
    let signal =
        |how| if is_local && how == Stopping::AtOnce { Signal::SIGKILL } else { signals::for_runs() };
    let attendant = RefCell::new(attendant);
    let stop = || attendant.borrow_mut().attend(root.path(), sampler.is_over()).map(signal);
    let printed = printed_json_until(&mut command, limit, &stop);
    let path = root.path().join(results::store::file::LATEST).read_link().map(|run| root.path().join(run));
    let printed = match printed {
        Ok(printed) => printed,
        Err(error) => {
            let files = path.ok().map(|path| (path, root));
            // Servers with other users can fill up between two runs.
            let is_refused = args.containers.is_shared() && error.kind() == std::io::ErrorKind::InvalidInput;
            let code = if is_refused { exit_code::BAD_INPUT } else { exit_code::HARNESS_FAILURE };
            return Ok(Sample { files, ..Sample::failed(code, error) });
        }
    };
    let path = path?;
    let dir = RunDir::open(&path)?;
    let (history, _) = dir.read_history()?.unwrap_or_default();
    // Only the file has the checkers in their order. It is missing if the disk is full.
    let results = match dir.read_results()? {
        Some(results) => results,
        None => serde_json::from_value(printed)?,
    };
    let sample = Sample::of(&results, &history, Some(&path));
    Ok(Sample { files: Some((path, root)), ..sample })
}
