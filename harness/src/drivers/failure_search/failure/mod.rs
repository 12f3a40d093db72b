//! Finds every failure that a run shows. Only an anomaly changes the verdict, but all are worth a report.
//!
//! | module | contents |
//! |---|---|
//! | `logs` | panics and sanitizer reports in a server's log |
//! | `assertions` | the output of the Antithesis SDKs |
//! | `moment` | when a failure showed, for shrinking |

pub(crate) mod assertions;
mod logs;
mod moment;

use std::collections::BTreeMap;
use std::path::Path;

use checkers::History;
use checkers::registry::anomaly_name;
use results::compose::exit_code;
use results::explanation::Outcome;
use results::internal::{MISTAKE, reported_anomalies, stable, with_clients};
use results::nemesis::events::{FromValue, WarningEvent, phase};
use results::nemesis::{Crash, NemesisLog};
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::file::NODES;
use targets::adapter::HuntSettings;

use crate::engine::backend::simulated::BROKEN;
use assertions::Assertions;
use logs::LogError;
pub(crate) use moment::Moment;

pub(crate) const CRASH: &str = "server-crash";
pub(crate) const NOT_RECOVERED: &str = "not-recovered";
pub(crate) const BROKEN_INVARIANT: &str = "broken-invariant";
const NO_RESTART: &str = "no-restart";
const LOG_ERROR: &str = "log-error";
const ASSERTION: &str = "assertion";
/// The failures that are no anomalies of a history.
pub(crate) const KINDS: [&str; 6] =
    [CRASH, NO_RESTART, LOG_ERROR, NOT_RECOVERED, ASSERTION, BROKEN_INVARIANT];
/// The most failures of one kind in a run.
const MAX_OF_KIND: usize = 5;

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    /// An anomaly, or one of [`KINDS`].
    pub(crate) name: String,
    /// What tells it from others of that name.
    detail: String,
    pub(crate) sentence: String,
    /// Lines of a server's log.
    pub(crate) excerpt: String,
    pub(crate) moment: Moment,
}

impl Failure {
    pub(crate) fn is_anomaly(&self) -> bool {
        !KINDS.contains(&self.name.as_str())
    }

    pub(crate) fn fingerprint(&self) -> String {
        format!("{}: {}", self.name, self.detail)
    }

    /// Returns another anomaly of the same run.
    pub(crate) fn renamed(&self, name: &str, sentence: &str) -> Self {
        Failure { name: name.to_owned(), sentence: sentence.to_owned(), ..self.clone() }
    }

    /// Returns what a smaller run must show. The clients' errors change with the faults, so they are left out.
    pub(crate) fn to_keep(&self) -> String {
        if self.is_anomaly() || self.name == NOT_RECOVERED { self.name.clone() } else { self.fingerprint() }
    }
}

/// Returns what the report of a stored run says about the failure with this name.
pub(crate) fn in_report(name: &str, overview: &Overview) -> Option<String> {
    let explanation = overview.explanation();
    if name == BROKEN_INVARIANT {
        let warning = || overview.warnings().iter().find(|text| text.starts_with(BROKEN)).cloned();
        return explanation.invariant.clone().or_else(warning);
    }
    let is_meant = |anomaly: &String| anomaly_name(anomaly) == anomaly_name(name);
    if explanation.anomaly.as_ref().is_some_and(is_meant)
        || name == NOT_RECOVERED && explanation.outcome == Outcome::NotRecovered
    {
        return Some(explanation.line());
    }
    let group = explanation.groups.iter().find(|group| is_meant(&group.anomaly))?;
    Some(format!("{}. {}", group.title, group.cases.first()?.sentence))
}

/// A run that has been checked.
pub(super) struct Run<'a> {
    pub(super) results: &'a RunResults,
    pub(super) history: &'a History,
    pub(super) log: &'a NemesisLog,
    /// Its directory, and how to read the logs there.
    pub(super) files: Option<(&'a Path, &'a HuntSettings)>,
}

impl Run<'_> {
    /// Returns the failures, the most telling first. A consequence of a crash is not listed again.
    pub(super) fn failures(&self, assertions: &Assertions) -> Vec<Failure> {
        let mut all = Vec::from_iter(self.anomaly());
        let crashes = self.crashes();
        let has_crash = !crashes.is_empty();
        all.extend(crashes);
        let failed = assertions.failed.iter().take(MAX_OF_KIND);
        all.extend(
            failed
                .map(|(message, sentence)| self.failure(ASSERTION, message.clone(), sentence.clone(), None)),
        );
        all.extend(self.broken_invariant());
        if !has_crash {
            all.extend(self.not_recovered());
        }
        all.extend(self.log_errors());
        let mut seen = Vec::new();
        all.retain(|failure| {
            (!seen.contains(&failure.fingerprint())).then(|| seen.push(failure.fingerprint())).is_some()
        });
        all
    }

    fn failure(&self, name: &str, detail: String, sentence: String, time: Option<u64>) -> Failure {
        let moment = Moment::at(self.history, self.log, time);
        Failure { name: name.to_owned(), detail, sentence, excerpt: String::new(), moment }
    }

    /// One defect usually causes several anomalies in a run, so only the one of the summary is a failure.
    fn anomaly(&self) -> Option<Failure> {
        let headline =
            self.results.headline.as_ref().filter(|_| self.results.exit_code == exit_code::INVALID)?;
        let names = reported_anomalies(self.results);
        let name = names.iter().find(|name| **name == headline.anomaly).or(names.first());
        Some(Failure {
            name: name.unwrap_or(&headline.anomaly).clone(),
            detail: self.results.plan_text("workload").unwrap_or_default().to_owned(),
            sentence: with_clients(&headline.sentence, self.results, self.history),
            excerpt: String::new(),
            moment: Moment::of_headline(self.history, self.log, headline),
        })
    }

    fn phase_start(&self, name: &str) -> Option<u64> {
        self.log.phases.iter().find(|phase| phase.name == name).map(|phase| phase.time)
    }

    fn errors_in_log(&self, node: &str) -> Vec<LogError> {
        self.files.map_or_else(Vec::new, |(dir, rules)| logs::read(&dir.join(NODES).join(node), rules))
    }

    /// Lists the first crash of each node. One before the load is a failed start, which the run reports.
    fn crashes(&self) -> Vec<Failure> {
        let mut by_node = BTreeMap::<&str, Vec<&Crash>>::new();
        for crash in self.log.crashes.iter().filter(|crash| crash.excuse.is_none()) {
            by_node.entry(&crash.node).or_default().push(crash);
        }
        let describe = |crashes: &Vec<&Crash>| {
            let (Crash { node, status, log_tail, time, .. }, last) = (*crashes.first()?, crashes.last()?);
            self.phase_start(phase::LOAD)?;
            if let Some(mistake) = status.strip_prefix(MISTAKE) {
                let what = stable(mistake.split([':', ';', '(']).next().unwrap_or_default().trim_end());
                return Some(self.failure(
                    CRASH,
                    what,
                    format!("the program on {node} {mistake}"),
                    Some(*time),
                ));
            }
            let rules = self.files.map(|(_, rules)| rules.clone()).unwrap_or_default();
            // A very long stack trace pushes its message out of the tail.
            let error = logs::find(log_tail, &rules).pop().or_else(|| self.errors_in_log(node).pop());
            let cause = error
                .map(|error| (error.fingerprint, error.line))
                .or_else(|| logs::last_complaint(log_tail).map(|line| (stable(line), line.to_owned())));
            let said = cause.as_ref().map(|(_, line)| format!(" Its log says: {line}")).unwrap_or_default();
            // The run starts every server again when it heals the faults.
            let stays_down =
                crashes.len() > 1 && self.phase_start(phase::HEAL).is_some_and(|heal| last.time >= heal);
            let (how, reason) = status.split_once(", ").unwrap_or((status, ""));
            let cause = cause.map_or_else(|| stable(reason), |(fingerprint, _)| fingerprint);
            let (name, detail, what) = match (stays_down, cause.is_empty()) {
                (true, true) => (NO_RESTART, how.to_owned(), "cannot start again"),
                (true, false) => (NO_RESTART, cause, "cannot start again"),
                (false, true) => (CRASH, how.to_owned(), "crashed"),
                (false, false) => (CRASH, format!("{how}, {cause}"), "crashed"),
            };
            let sentence = format!("the server on {node} {what} ({status}).{said}");
            Some(Failure { excerpt: log_tail.clone(), ..self.failure(name, detail, sentence, Some(*time)) })
        };
        by_node.values().filter_map(describe).collect()
    }

    /// A server may report a panic when a fault allows it to crash, so only the logs of other nodes count.
    fn log_errors(&self) -> Vec<Failure> {
        let nodes =
            self.results.plan["nodes"].as_array().into_iter().flatten().filter_map(|node| node.as_str());
        let survivors = nodes.filter(|node| self.log.crashes.iter().all(|crash| crash.node != *node));
        let errors =
            survivors.flat_map(|node| self.errors_in_log(node).into_iter().map(move |error| (node, error)));
        let describe = |(node, LogError { fingerprint, line, excerpt, .. })| Failure {
            excerpt,
            ..self.failure(LOG_ERROR, fingerprint, format!("the log of {node} says: {line}"), None)
        };
        errors.filter(|(_, error)| !error.may_be_handled).take(MAX_OF_KIND).map(describe).collect()
    }

    fn broken_invariant(&self) -> Option<Failure> {
        let text = |mark: &&results::nemesis::Mark| {
            WarningEvent::from_value(&mark.value).map(|warning| warning.text)
        };
        let mark = self
            .log
            .marks_of::<WarningEvent>()
            .find(|mark| text(mark).is_some_and(|it| it.starts_with(BROKEN)))?;
        let sentence = text(&mark)?;
        let seconds: Option<f64> = sentence.split(' ').find_map(|word| word.parse().ok());
        // Earlier versions named the invariant only in the text: "n1 contradicted what n2 had taken as SUBJECT KEY".
        let fact = sentence.split_once(" had taken as ").map_or("", |(_, fact)| fact);
        let named = fact.rsplit_once(' ').map_or(fact, |(subject, _)| subject);
        let subject = mark.value["invariant"].as_str().unwrap_or(named).to_owned();
        Some(self.failure(BROKEN_INVARIANT, subject, sentence, seconds.map(|seconds| (seconds * 1e9) as u64)))
    }

    fn not_recovered(&self) -> Option<Failure> {
        let since = self
            .phase_start(phase::RECOVERY)
            .filter(|_| self.results.exit_code == exit_code::NOT_RECOVERED)?;
        let mut counts = BTreeMap::<String, (usize, String)>::new();
        for event in self.history.events().filter(|event| event.time >= since && !event.process.is_nemesis())
        {
            if let Some(error) =
                event.to_event().extra.and_then(|extra| Some(extra.error?.as_str()?.to_owned()))
            {
                counts.entry(stable(&error)).or_insert((0, error)).0 += 1;
            }
        }
        let main = counts.into_iter().max_by_key(|(_, (count, _))| *count);
        let (detail, (_, error)) = main.unwrap_or_else(|| ("no answer".to_owned(), (0, "none".to_owned())));
        let reason = self.results.recovery.reason.trim_end_matches('.');
        let sentence = format!(
            "the system did not recover after all faults were healed: {reason}. The most frequent error: {error}"
        );
        Some(self.failure(NOT_RECOVERED, detail, sentence, None))
    }
}
