//! What the list of runs shows about a run, beyond its [`Entry`].

use std::path::Path;

use checkers::Verdict;
use checkers::registry::{anomaly_aliases, anomaly_name};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::suites::Record;
use super::{Entry, State, clean};
use crate::account::explanation::{Explanation, anomaly_title};
use crate::account::suite_run::SuiteRun;
use crate::collections::suite::RunOutcome;
use crate::judgement::service_level::ServiceLevel;
use crate::record::context::Context;
use crate::record::exit_code;
use crate::record::expectation::Expectation;
use crate::record::run_results::{FORMAT, RunResults};
use crate::record::store::{RunDir, file, read_file};
use crate::record::stored_plan::StoredPlan;

/// The result of a run, compared with what its suite expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    Running,
    Violation,
    NotRecovered,
    NotStarted,
    HarnessFailure,
    /// Valid, although the case expects a failure.
    NotReproduced,
    LowService,
    Unknown,
    Interrupted,
    Incomplete,
    Damaged,
    Known,
    Expected,
    Valid,
}

impl Status {
    fn of(run: &SuiteRun, service: ServiceLevel) -> Self {
        match run.exit_code {
            _ if !run.anomalies.is_empty() => Status::Violation,
            exit_code::INVALID => Status::Violation,
            exit_code::VALID if service == ServiceLevel::Low => Status::LowService,
            exit_code::VALID => Status::Valid,
            exit_code::NOT_RECOVERED => Status::NotRecovered,
            exit_code::UNKNOWN => Status::Unknown,
            exit_code::INTERRUPTED => Status::Interrupted,
            _ if service == ServiceLevel::NotStarted => Status::NotStarted,
            _ => Status::HarnessFailure,
        }
    }

    fn compared(self, expected: &Expectation, run: &SuiteRun) -> Self {
        match self {
            _ if *expected == Expectation::Valid => self,
            _ if run.meets(expected) => Status::Expected,
            Status::Valid => Status::NotReproduced,
            _ => self,
        }
    }
}

/// A run as `stormglass serve` lists it. `results/FORMATS.md` describes its JSON.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Row {
    /// The parameters and the result.
    #[serde(flatten)]
    pub entry: Entry,
    /// Whether a suite has started the run and has not recorded its result, so that it may still move.
    #[serde(skip)]
    pub may_move: bool,
    pub(super) status: Status,
    #[serde(flatten)]
    pub(super) labels: Labels,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Labels {
    title: String,
    sentence: String,
    /// The time of the violation that the title names, in seconds.
    moment: Option<f64>,
    first_violation: Option<f64>,
    operations: usize,
    anomalies: Vec<String>,
    aliases: Vec<&'static str>,
    suite_title: Option<String>,
    case: Option<String>,
    control: bool,
    expected: Option<Expectation>,
    commit: Option<String>,
    simulated: bool,
    /// The seeded bugs.
    bugs: Vec<String>,
    removed: bool,
}

/// The part of `results.json` that [`RunResults`] has no field for.
#[derive(Deserialize)]
struct Explained {
    explanation: Explanation,
}

impl Row {
    fn new(entry: Entry) -> Self {
        Row { entry, may_move: false, status: Status::Running, labels: Labels::default() }
    }

    pub(super) fn read(root: &Path, dir: &Path, is_running: bool) -> Self {
        let mut row = Row::new(Entry::named(root, dir));
        let text = read_file(&dir.join(file::RESULTS)).unwrap_or_default();
        let parse = || match serde_json::from_slice::<RunResults>(&text) {
            Ok(results) if results.format <= FORMAT => Ok(Some(results)),
            // This is slower, but names the problem.
            _ => RunDir::open(dir)?.read_results(),
        };
        match (!is_running).then(parse) {
            None => row.entry.state = State::Running,
            Some(Ok(Some(results))) => row.fill_from_results(&text, &results),
            Some(Ok(None)) => {
                let note = "the run was aborted; use `stormglass check` to check the recorded history";
                (row.entry.state, row.status) = (State::Incomplete, Status::Incomplete);
                row.entry.note = Some(note.to_owned());
            }
            Some(Err(error)) => {
                (row.entry.state, row.status) = (State::Damaged, Status::Damaged);
                row.entry.note = Some(clean(&error.to_string()));
            }
        }
        if row.entry.target.is_empty()
            && let Ok(plan) = serde_json::from_slice(&read_file(&dir.join(file::PLAN)).unwrap_or_default())
        {
            row.fill_from_plan(&plan);
        }
        row
    }

    /// Describes a run whose files its suite did not keep.
    pub(super) fn removed(root: &Path, dir: &Path, record: &Record) -> Self {
        let run = &record.run;
        let mut row = Row::new(Entry::named(root, dir));
        row.entry.exit_code = Some(run.exit_code);
        row.status = match Status::of(run, record.service) {
            Status::HarnessFailure if record.interrupted => Status::Interrupted,
            status => status,
        };
        row.labels.title = run.anomalies.first().map(|name| anomaly_title(name)).unwrap_or_default();
        row.labels.sentence = clean(&run.reason);
        row.labels.removed = true;
        row.place(record);
        row
    }

    /// Adds what the suite has recorded about the run.
    pub(super) fn place(&mut self, record: &Record) {
        self.may_move = false;
        self.labels.suite_title = Some(clean(&record.suite));
        self.labels.case = Some(clean(&record.case));
        self.labels.control = record.control;
        self.labels.expected = Some(record.expected.clone());
        if record.stopped
            && !record.control
            && matches!(record.outcome, RunOutcome::Expected | RunOutcome::Known)
        {
            self.status = Status::Interrupted;
        } else if self.entry.exit_code == Some(record.run.exit_code) {
            // Otherwise, a later check has changed the verdict.
            self.status = match record.outcome {
                RunOutcome::Known if !record.control => Status::Known,
                _ => self.status.compared(&record.expected, &record.run),
            };
        }
    }

    fn fill_from_plan(&mut self, stored: &Value) {
        let plan = StoredPlan::read(stored);
        self.entry.fill_from_plan(&plan);
        self.labels.simulated = plan.is_simulated();
        self.labels.bugs = plan.bugs.iter().take(20).map(|bug| clean(bug)).collect();
        let context = Context::of(stored);
        self.labels.commit = context.commit.as_deref().map(clean);
        if let Some(suite) = context.suite {
            self.may_move = true;
            self.labels.suite_title = Some(clean(&suite.name));
            self.labels.case = Some(clean(&suite.case));
            self.labels.control = suite.control;
            self.labels.expected = Some(suite.expected);
        }
    }

    fn fill_from_results(&mut self, text: &[u8], results: &RunResults) {
        self.fill_from_plan(&results.plan);
        self.entry.fill_from_results(results);
        let run = SuiteRun::from(results);
        let status = match Status::of(&run, ServiceLevel::of(results)) {
            _ if results.verdict == Verdict::Invalid => Status::Violation,
            Status::Unknown if results.stayed_down() => Status::NotRecovered,
            status => status,
        };
        let labels = &mut self.labels;
        self.status = labels.expected.as_ref().map_or(status, |expected| status.compared(expected, &run));
        let stored = serde_json::from_slice(text).ok().map(|stored: Explained| stored.explanation);
        let explanation = stored
            .filter(|stored| !stored.title.is_empty())
            .unwrap_or_else(|| Explanation::of_results(results));
        (labels.title, labels.sentence) = (clean(&explanation.title), clean(&explanation.sentence));
        labels.moment =
            explanation.time.filter(|_| status == Status::Violation).map(|time| time as f64 / 1e9);
        (labels.first_violation, labels.operations) = (run.seconds, run.count);
        let names = explanation.anomaly.iter().chain(&self.entry.anomaly).chain(&run.anomalies);
        for name in names.map(|name| clean(anomaly_name(name))) {
            if !labels.anomalies.contains(&name) {
                labels.aliases.extend(anomaly_aliases(&name));
                labels.anomalies.push(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopped_run_is_never_listed_as_expected() {
        for (expected, outcome, status) in [
            (Expectation::Invalid(Vec::new()), RunOutcome::Expected, Status::Interrupted),
            (Expectation::Valid, RunOutcome::Known, Status::Interrupted),
            (Expectation::Valid, RunOutcome::Violation, Status::Violation),
        ] {
            let record = Record {
                suite: String::new(),
                case: String::new(),
                control: false,
                expected,
                outcome,
                interrupted: true,
                stopped: true,
                service: ServiceLevel::Ordinary,
                run: SuiteRun { exit_code: exit_code::INVALID, ..SuiteRun::default() },
                root: None,
            };
            assert_eq!(Row::removed(Path::new("out"), Path::new("out/run"), &record).status, status);
        }
    }
}
