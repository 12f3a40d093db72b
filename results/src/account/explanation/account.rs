//! The account of one failure of a run, from which `explore`, `shrink` and `ISSUE.md` take their words.
//!
//! The explanation of a run describes its strongest failure. A search reports each failure apart, so the title, the
//! time, the faults and the steps must all belong to that one.

use checkers::internal::cold;
use checkers::registry::{anomaly_name, anomaly_summary};
use checkers::{History, Verdict};

use super::faults::{Faults, injected, label};
use super::record::Record;
use super::{Explanation, Outcome, outcomes, reported, violation, waits};
use crate::judgement::exits::judged_log;
use crate::judgement::failure::Failure;
use crate::judgement::headline::{is_violation, ranked};
use crate::judgement::kind::FailureKind;
use crate::record::clients::clients_in_use;
use crate::record::evidence::anomaly;
use crate::record::nemesis::events::phase;
use crate::record::nemesis::{Attempt, NemesisLog, ToldMove};
use crate::record::run_results::RunResults;
use crate::text::colors::without_colors;
use crate::text::words::{capitalized, counted, sentence};

/// Earlier elections are left out of the steps.
const MAX_ELECTIONS: usize = 6;
/// Earlier moves of a shuffle are only counted.
const MAX_MOVES: usize = 20;

/// One failure in plain words.
#[derive(Clone, Debug)]
pub struct Account {
    /// Its title, time, operations and faults.
    pub explanation: Explanation,
    /// A sentence without its full stop: `After a kill of n2, an update was lost`.
    pub statement: String,
    /// What happened, for a list of failures.
    pub line: String,
    /// Whether the explanation's sentence is incomplete without its title.
    pub(crate) needs_title: bool,
    /// Lines of the server's log, if the explanation has none.
    pub(crate) excerpt: Option<String>,
}

impl Account {
    /// Describes a `failure` of the run that has the explanation `of_run`.
    pub fn of(failure: &Failure, of_run: &Explanation, results: &RunResults, history: &History) -> Self {
        let log = judged_log(history, &results.plan());
        let record = Record::new(results, history, &log);
        let explanation = explain(&record, failure, of_run);
        let faults = Faults::of_listed(&record, &explanation.faults);
        let when = faults.phrase(&record).map(|phrase| format!("{phrase}, ")).unwrap_or_default();
        let statement = match failure.is_of_scenario() {
            true => explanation.title.clone(),
            false => capitalized(&(when + &statement(failure))),
        };
        let needs_title = matches!(failure.kind, FailureKind::Anomaly | FailureKind::NotRecovered);
        let needs_title = needs_title && !failure.is_of_scenario();
        let line = if needs_title { explanation.line() } else { failure.sentence.clone() };
        let has_excerpt = explanation.log_tail.is_empty() && !failure.excerpt.trim().is_empty();
        let excerpt = has_excerpt.then(|| without_colors(&failure.excerpt));
        Account { explanation, statement, line, needs_title, excerpt }
    }

    /// Returns the steps up to the failure, which is the last. `trigger` says what a fault has waited for.
    pub fn steps(
        &self,
        results: &RunResults,
        history: &History,
        trigger: &dyn Fn(&Attempt) -> Option<String>,
    ) -> Vec<String> {
        let log = judged_log(history, &results.plan());
        let record = Record::new(results, history, &log);
        // An outage is dated from the last success, but it is a failure only once all faults are healed.
        let time = self.explanation.time.filter(|_| self.explanation.outcome != Outcome::NotRecovered);
        // A lost job is dated from its submission, which precedes its fault.
        let time = time.filter(|time| self.explanation.faults.iter().all(|fault| fault.from <= *time));
        let mut events = Vec::from_iter(start_of_load(&record));
        events.extend(elections(&log, time));
        for attempt in injected(&record) {
            let when = trigger(attempt).map(|text| format!(", {text}")).unwrap_or_default();
            events.push((attempt.time, format!("Fault{when}: {}.", label(&record, attempt))));
            for shape in log.shapes(attempt).iter().skip(1) {
                events.push((shape.time, format!("The fault moves: {}.", label(&record, shape))));
            }
            if let Some(heal) = &attempt.heal {
                let end = if heal.healed { "is healed" } else { "could not be healed" };
                events.push((heal.time, format!("The {} fault {end}.", attempt.class)));
            }
        }
        events.extend(moves(&record, time));
        events.retain(|(at, _)| time.is_none_or(|time| *at <= time));
        cold::sort_by_key(&mut events, |(at, _)| *at);
        let moment = |ns: u64| format!("{:.3} s", ns as f64 / 1e9);
        let mut steps = Vec::from_iter(events.iter().map(|(at, text)| format!("{}: {text}", moment(*at))));
        let when = time.map_or("By the end".to_owned(), moment);
        steps.push(format!("{when}: {}", sentence(&self.explanation.title)));
        steps
    }
}

fn explain(record: &Record<'_>, failure: &Failure, of_run: &Explanation) -> Explanation {
    let mut own = match failure.kind {
        FailureKind::Anomaly => of_anomaly(record, failure),
        FailureKind::NotRecovered => outcomes::not_recovered(record),
        FailureKind::FailedStart if of_run.outcome == Outcome::NotStarted => return of_run.clone(),
        _ => reported::explain(record, failure),
    };
    waits::amend(record, &mut own);
    let is_same = own.anomaly == of_run.anomaly
        && own.time == of_run.time
        && (own.sentence == of_run.sentence || !failure.is_of_scenario());
    if failure.kind.is_violation() && is_same && !of_run.has_two_failures {
        // Only the run's explanation has read the logs and the messages.
        return Explanation { title: own.title, ..of_run.clone() };
    }
    if failure.kind == FailureKind::BrokenInvariant && Some(&own.sentence) == of_run.invariant.as_ref() {
        own.cause = of_run.cause.clone();
    }
    own
}

fn of_anomaly(record: &Record<'_>, failure: &Failure) -> Explanation {
    let invalid = record.results.checkers.0.iter().filter(|(_, result)| result.verdict == Verdict::Invalid);
    for (checker, result) in invalid {
        let is_its_case =
            |(index, _): &(usize, _)| result.scenario_case(*index).is_some_and(|it| failure.is_case(&it));
        if let Some(shown) = result.evidence.iter().enumerate().find(is_its_case) {
            return violation::explain(record, checker, result, Some(shown));
        }
        let mut names = result.evidence.iter().map(anomaly).filter(|name| is_violation(result, name));
        if let Some(name) = names.find(|name| anomaly_name(name) == anomaly_name(&failure.name)) {
            return violation::explain(record, checker, result, ranked(result, name).first().copied());
        }
    }
    // A checker can count an anomaly without keeping evidence of it.
    reported::explain(record, failure)
}

fn statement(failure: &Failure) -> String {
    let summary = anomaly_summary(&failure.name).filter(|_| failure.is_anomaly());
    summary.map_or_else(|| reported::statement(failure), str::to_owned)
}

fn start_of_load(record: &Record<'_>) -> Option<(u64, String)> {
    let load = record.log.phases.iter().find(|it| it.name == phase::LOAD)?;
    let clients = counted(clients_in_use(record.log, &record.results.plan()) as u64, "client");
    let nodes = counted(record.nodes() as u64, "node");
    Some((load.time, format!("The load begins, with {clients} on {nodes}.")))
}

fn moves(record: &Record<'_>, until: Option<u64>) -> Vec<(u64, String)> {
    let mut moves = record.log.moves();
    moves.retain(|made| until.is_none_or(|time| made.time <= time));
    let tell = |ToldMove { time, node, step, text }: &ToldMove| {
        let [node, step, text] = [node, step, text].map(|part| record.shown(part));
        (*time, format!("At the step `{step}` of {node}, {text}."))
    };
    let (earlier, last) = moves.split_at(moves.len().saturating_sub(MAX_MOVES));
    let summary = |first: &ToldMove| {
        (first.time, format!("The shuffle begins with {}.", counted(earlier.len() as u64, "move")))
    };
    earlier.first().map(summary).into_iter().chain(last.iter().map(tell)).collect()
}

fn elections(log: &NemesisLog, until: Option<u64>) -> Vec<(u64, String)> {
    let changes = log.leaders();
    let mut events = Vec::new();
    let mut before: &[(String, Option<i64>)] = &[];
    for change in changes.iter().take_while(|change| until.is_none_or(|time| change.time <= time)) {
        let elected = change.claims.iter().filter(|claim| !before.contains(*claim));
        events.extend(elected.map(|(node, _)| (change.time, format!("{node} reports that it leads."))));
        before = &change.claims;
    }
    events.split_off(events.len().saturating_sub(MAX_ELECTIONS))
}
