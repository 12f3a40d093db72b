//! The one list of a run's failures, which every command reads. Start at [`Judgement::of`].
//!
//! The rules attach their failures and gaps to their results, because the released `RunResults` can gain no field.
//! An `unknown` with neither is itself a failure, so a new reason passes no search by accident.

use std::collections::BTreeSet;

use checkers::internal::cold;
use checkers::{History, Verdict};
use serde::Serialize;

use super::anomalies::reported_anomalies;
use super::exits;
use super::failure::Failure;
use super::headline::is_violation;
use super::kind::{FailureKind, Gap};
use super::known::consequences::is_consequence;
use super::rules::{distinct_failures, early_end, gaps, recovery};
use crate::record::evidence::{NOT_LINEARIZABLE, anomaly, quoted};
use crate::record::exit_code;
use crate::record::headline::IMPLIED;
use crate::record::limits::Limit;
use crate::record::mentions::with_clients;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::run_results::RunResults;
use crate::record::scenarios::scenario_cases;

/// Everything that keeps a run from passing. A run that is not valid has a failure or a gap.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Judgement {
    /// One for each fingerprint, the most telling first.
    pub failures: Vec<Failure>,
    /// The harmless reasons why the run is not valid.
    pub gaps: BTreeSet<Gap>,
}

impl Judgement {
    /// Collects the failures and gaps of a checked run.
    pub fn of(results: &RunResults, history: &History, log: &NemesisLog) -> Self {
        let mut failures = of_scenarios(results);
        failures.extend(anomalies(results, history));
        failures.extend(attached(results));
        let exits = exits::all(history, log, &results.plan());
        let has_crashed = exits.iter().any(|exit| exit.excuse.is_none());
        if let Some(outage) = recovery::failure(results, history, log, has_crashed) {
            add_outage(&mut failures, outage, &exits, log);
        }
        if failures.iter().all(|it| it.kind != FailureKind::FailedStart) {
            failures.extend(early_end::failure(results));
        }
        let gaps = gaps::of(results);
        // After a crash or an outage, it is no news that the checkers lack their final reads.
        let explains_unknown = |it: &Failure| {
            !it.kind.is_violation() && !matches!(it.kind, FailureKind::LogError | FailureKind::NotJudged)
        };
        let is_cut_short =
            results.stopped_at_proof() || gaps.contains(&Gap::Interrupted) || gaps.contains(&Gap::NoRoom);
        if is_cut_short || failures.iter().any(explains_unknown) {
            failures.retain(|it| it.kind != FailureKind::NotJudged);
        } else if failures.iter().all(|it| it.kind != FailureKind::NotJudged) {
            failures.extend(gaps::not_judged(results, &gaps));
        }
        cold::sort_by_key(&mut failures, |it| it.kind);
        Judgement { failures: distinct_failures(failures), gaps }
    }
}

/// Adds the failure of a system that did not recover, unless a server that stays down is that failure.
fn add_outage(failures: &mut Vec<Failure>, outage: Failure, exits: &[exits::Exit<'_>], log: &NemesisLog) {
    let healing = log.start_of(phase::HEAL).unwrap_or(u64::MAX);
    let mut late_crashes = exits.iter().filter(|exit| exit.excuse.is_none() && exit.crash.time >= healing);
    // Only a restart policy starts a server after healing.
    if late_crashes.any(|exit| !exit.is_restarted) {
        return;
    }
    match failures.iter_mut().find(|failure| failure.kind == FailureKind::NoRestart) {
        // Version 0.4 knew a server that panics at every restart only by its outage.
        Some(failure) => failure.aliases.push(outage.fingerprint),
        None => failures.push(outage),
    }
}

/// Returns the failures that the rules have attached to their results.
pub(crate) fn attached(results: &RunResults) -> Vec<Failure> {
    results.checkers.0.iter().flat_map(|(_, result)| Failure::attached(result)).collect()
}

/// Returns whether the run passes although a server has logged an error, as it did before version 0.8.
pub(crate) fn passes_with_log_error(results: &RunResults) -> bool {
    results.exit_code == exit_code::VALID && !attached(results).is_empty()
}

/// Returns one failure for each pair, action or look. A service has many independent defects of one kind.
fn of_scenarios(results: &RunResults) -> Vec<Failure> {
    let evidence = results.checker(checkers::internal::scenarios::NAME).map_or(&[][..], |it| &it.evidence);
    let mut failures: Vec<Failure> = Vec::new();
    for (case, evidence) in scenario_cases(results).into_iter().zip(evidence) {
        let sentence = crate::text::words::sentence(evidence.sentence());
        let mut failure = Failure::named(FailureKind::Anomaly, &case.anomaly, &case.subject, sentence);
        failure.time = quoted(evidence).last().map(|it| it.call_time);
        failure.goes_with = case.goes_with.and_then(|lead| Some(failures.get(lead)?.fingerprint.clone()));
        failure.subject = Some(case.subject);
        failures.push(failure);
    }
    failures
}

/// Returns one failure for each kind of violation in the history, starting with that of the headline.
fn anomalies(results: &RunResults, history: &History) -> Vec<Failure> {
    let Some(headline) = &results.headline else { return Vec::new() };
    let own_names: BTreeSet<String> =
        attached(results).into_iter().chain(of_scenarios(results)).map(|it| it.name).collect();
    let mut names = reported_anomalies(results);
    names.retain(|name| !own_names.contains(name) && !is_allowed(results, name));
    if names.is_empty() && !own_names.contains(&headline.anomaly) {
        names.push(headline.anomaly.clone());
    }
    // What the checker has put first may be the cause of the others, even if it is not the gravest.
    let first = results.checker(&headline.checker).and_then(|result| result.evidence.first()).map(anomaly);
    cold::sort_by_key(&mut names, |name| (*name != headline.anomaly, Some(name.as_str()) != first));
    let plan = results.plan();
    let workload = &plan.workload;
    let describe = |(rank, name): (usize, &String)| {
        let is_strongest = rank == 0;
        let own = results.evidence().find(|(_, evidence)| !is_strongest && anomaly(evidence) == name);
        let sentence = own.map_or(headline.sentence.as_str(), |(_, evidence)| evidence.sentence());
        let mut failure =
            Failure::named(FailureKind::Anomaly, name, workload, with_clients(sentence, results, history));
        failure.time = headline.time.filter(|_| is_strongest);
        // An overloaded machine makes real servers slow, but not simulated ones.
        failure.rests_on_wait = Limit::is_anomaly(name) && !plan.is_simulated();
        for former in former_names(results, name) {
            failure.add_alias(former, workload);
        }
        failure
    };
    let mut failures = Vec::from_iter(names.iter().enumerate().map(describe));
    for at in 0..failures.len() {
        let (stronger, rest) = failures.split_at_mut(at);
        let causes = stronger.iter().filter(|cause| is_consequence(&cause.name, &rest[0].name, workload));
        rest[0].follows = causes.flat_map(|it| it.aliases.iter().chain([&it.fingerprint])).cloned().collect();
    }
    failures
}

/// Returns the less exact names that version 0.3 gave this anomaly of the run.
fn former_names<'a>(results: &'a RunResults, name: &str) -> impl Iterator<Item = &'a str> {
    let possible: &[&str] = match name {
        "stale-read" | "unwritten-value" | "aborted-read" => &[NOT_LINEARIZABLE],
        "stale-own-write" => &["cyclic-cf", "cyclic-hb", "fractured-read"],
        _ => &[],
    };
    let lists = results.checkers.0.iter().filter_map(|(_, result)| result.details.get(IMPLIED)?.as_array());
    lists.flatten().filter_map(|name| name.as_str()).filter(move |name| possible.contains(name))
}

/// An invalid result also has evidence of the anomalies that its guarantee allows.
fn is_allowed(results: &RunResults, name: &str) -> bool {
    let invalid = results.checkers.0.iter().map(|(_, it)| it).filter(|it| it.verdict == Verdict::Invalid);
    let mut showing =
        invalid.filter(|result| result.evidence.iter().any(|it| anomaly(it) == name)).peekable();
    showing.peek().is_some() && showing.all(|result| !is_violation(result, name))
}
