//! Applies the rules to the record of a run, in their order.

use std::time::Duration;

use checkers::{CheckResult, History, Verdict};
use serde_json::Value as Json;

use super::exits::{self, Exit};
use super::failure::Failure;
use super::kind::{FailureKind, Gap};
use super::low_service::LowService;
use super::outside_events::OutsideEvent;
use super::rules::coverage::{self, Requirements};
use super::rules::progress::Service;
use super::rules::room::{self, Room};
use super::rules::{
    assertions, availability, broken_rules, capped_list, conflict, corrupt_answers, crashes,
    diverged_members, early_end, fault_effect, final_reads, incomplete, interference, invariants, late_data,
    limits, log_errors, old_data, recovery, replaced_clients, replicas, stranded_jobs, timeouts, unfinished,
    unfit_answers, unobserved_sync, unreadable_lines, unsettled, user_tests, witness_keys,
};
use crate::record::check_results::{CheckerResult, CheckerResults, HARNESS, SERVICE};
use crate::record::coverage::Coverage;
use crate::record::early_end::RunError;
use crate::record::headline::Headline;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::run_results::RunResults;
use crate::record::server_reports::ServerReports;
use crate::record::stats::Stats;
use crate::record::stored_plan::StoredPlan;
use crate::record::user_tests::NO_WORKLOAD;

/// The name of the result that says what a run failed to test.
pub(super) const RUN: &str = "run";

/// Everything from which a verdict follows.
pub struct Record<'a> {
    /// The whole history.
    pub history: &'a History,
    /// Its nemesis events.
    pub log: &'a NemesisLog,
    /// The part that the checkers got, if the harness lost a node.
    pub before_loss: Option<&'a History>,
    /// The logs and assertions of the servers.
    pub reports: &'a ServerReports,
    /// The content of `plan.json`, or null.
    pub plan: Json,
    /// The seed of the run, if known.
    pub seed: Option<u64>,
    /// The coverage that `valid` requires.
    pub requirements: &'a Requirements,
    /// Whether Stormglass recorded the history, which must then have all its phases.
    pub is_run: bool,
    /// Whether the harness failed or was interrupted, as far as the history does not say so.
    pub error: RunError,
}

/// Turns a record, and what the workload's checkers found in it, into the verdict and the exit code.
/// [`Judgement::of`](super::failures::Judgement::of) lists the failures and gaps of these results.
pub fn judge(record: Record<'_>, mut checked: CheckerResults) -> RunResults {
    let Record { history, log, .. } = record;
    let plan = StoredPlan::read(&record.plan);
    let exits = exits::all(history, log, &plan);
    let mut coverage = Coverage::of(history, record.requirements);

    add_violations(&record, &plan, &mut checked);
    withdraw_unproven(&record, &plan, &mut checked);
    // A loss that the workload has shown too is one defect, and keeps its one fingerprint.
    if checked.0.iter().all(|(_, result)| result.verdict != Verdict::Invalid) {
        checked.0.extend(witness_keys::check(history, log).map(entry(witness_keys::NAME)));
        checked.0.extend(diverged_members::check(history, log).map(entry(diverged_members::NAME)));
    }
    let stranded = stranded_jobs::check(history, log, &checked);
    checked.0.extend(stranded.map(entry(stranded_jobs::NAME)));
    let mut doubts = Vec::from_iter(crashes::check(&exits, log, record.reports).map(entry(crashes::NAME)));
    let room = Room::of(history, log, &plan);
    doubts.extend(interference::check(log).map(entry(interference::NAME)));
    doubts.extend(room.check().map(entry(room::NAME)));
    if record.is_run {
        doubts.extend(untested(&record, &plan, &mut coverage));
    }
    conflict::refine(history, log, &plan, &mut coverage);
    // The first `unknown` becomes the reason for the verdict. These results go before the checkers'
    // because they are the underlying cause.
    let first_unknown = checked.0.iter().position(|(_, result)| result.verdict == Verdict::Unknown);
    let at = first_unknown.unwrap_or(checked.0.len());
    checked.0.splice(at..at, doubts);
    checked.0.extend(reported_by_servers(&exits, log, record.reports));
    let operations = record.before_loss.unwrap_or(history);
    checked.0.extend(broken_rules::check(history, operations, log, &plan).map(entry(broken_rules::NAME)));
    unobserved_sync::retract(operations, log, &mut checked);
    // Last, because a violation of safety matters more than the outage around it.
    checked.0.extend(limits::check(operations, log, &plan, &exits).map(entry(limits::NAME)));

    checked.0.splice(0..0, user_tests::check(log).map(entry(user_tests::NAME)));

    let mut error = record.error;
    if let Some(failure) = early_end::failure_result(log).filter(|_| record.is_run) {
        error = RunError::Failed(failure.reason.clone());
        checked.0.push(entry(HARNESS)(failure));
    }
    let mut results = RunResults {
        headline: Headline::of(&checked, history, log),
        stats: Stats::of(history),
        seed: record.seed,
        plan: record.plan,
        ..RunResults::new(checked, coverage, room.excuse(recovery::recorded(log)), &error)
    };
    if let Some(LowService { title, sentence, .. }) = LowService::of(&results) {
        results.reason = format!("{title}. {sentence}");
    }
    name_reported_failure(&mut results);
    results
}

/// Adds the results of the rules that judge the operations and the data, as the checkers do.
fn add_violations(record: &Record<'_>, plan: &StoredPlan, checked: &mut CheckerResults) {
    let Record { history, log, .. } = *record;
    let operations = record.before_loss.unwrap_or(history);
    // Listed first, because client errors explain why other checkers had too little to check.
    let of_clients = corrupt_answers::check(operations).or_else(|| unreadable_lines::check(operations, log));
    checked.0.splice(0..0, of_clients.map(entry(corrupt_answers::NAME)));
    if record.before_loss.is_none() {
        checked.0.extend(replicas::check(history, log).map(entry(replicas::NAME)));
    }
    if is_finished(log) || !record.is_run {
        checked.0.extend(availability::check(history, plan).map(entry(availability::NAME)));
    }
    checked.0.extend(timeouts::check(operations, log, plan).map(entry(timeouts::NAME)));
    checked.0.extend(unfit_answers::check(operations).map(entry(unfit_answers::NAME)));
}

fn withdraw_unproven(record: &Record<'_>, plan: &StoredPlan, checked: &mut CheckerResults) {
    let Record { history, log, .. } = *record;
    let has_final_read = is_finished(log) && final_reads::has_final_read(history, log) == Some(true);
    if record.is_run && !has_final_read {
        unfinished::retract_unproven(checked);
    }
    late_data::retract(history, log, checked);
    interference::retract(log, plan, checked);
    old_data::retract(log, checked);
    capped_list::retract(history, log, plan, checked);
}

/// Returns what the run failed to test, and the counts of its load.
fn untested(record: &Record<'_>, plan: &StoredPlan, coverage: &mut Coverage) -> Vec<(String, CheckerResult)> {
    let Record { history, log, .. } = *record;
    let incomplete = incomplete::check(log, (!record.plan.is_null()).then_some(plan));
    if plan.workload == NO_WORKLOAD && coverage.operations.total() == 0 {
        return vec![entry(RUN)(incomplete.unwrap_or_else(user_tests::without_workload))];
    }
    let is_complete = incomplete.is_none();
    let mut found = Vec::from_iter(incomplete.map(entry(RUN)));
    if let Some(service) = Service::of(history, log, record.requirements, &record.plan) {
        service.refine(coverage);
        coverage::mention_events(coverage, OutsideEvent::all(history, log, plan).len());
        found.push(entry(SERVICE)(Gap::FewOperations.attach(service.check_result())));
    }
    if is_complete {
        // The harmless reason comes last, so that it hides no other.
        let omitted = replaced_clients::check(log)
            .or_else(|| unsettled::check(log))
            .or_else(|| final_reads::check(history, log, plan))
            .or_else(|| fault_effect::check(log, plan));
        found.extend(omitted.map(entry(RUN)));
    }
    found
}

fn reported_by_servers(
    exits: &[Exit<'_>],
    log: &NemesisLog,
    reports: &ServerReports,
) -> Vec<(String, CheckerResult)> {
    let results = [
        invariants::check(log).map(entry(invariants::NAME)),
        assertions::check(reports).map(entry(assertions::NAME)),
        log_errors::check(exits, reports).map(entry(log_errors::NAME)),
    ];
    results.into_iter().flatten().collect()
}

/// Adds the failures to results of version 0.3 or earlier, which have none. Their verdict stays.
pub fn add_server_failures(results: &mut RunResults, history: &History, reports: &ServerReports) {
    let log = &NemesisLog::of(history);
    let exits = exits::all(history, log, &results.plan());
    let mut found = reported_by_servers(&exits, log, reports);
    found.extend(crashes::check(&exits, log, reports).map(entry(crashes::NAME)));
    let all = &mut results.checkers.0;
    for (name, result) in found {
        match all.iter_mut().find(|(known, _)| *known == name) {
            Some((_, stored)) if Failure::attached(stored).is_empty() => *stored = result,
            Some(_) => {}
            None => all.push((name, result)),
        }
    }
}

fn is_finished(log: &NemesisLog) -> bool {
    log.start_of(phase::DONE).is_some()
}

/// Returns a function that lists the result of a rule under this name, beside those of the checkers.
fn entry(name: &'static str) -> impl Fn(CheckResult) -> (String, CheckerResult) {
    move |result| (name.to_owned(), CheckerResult::new(result, Duration::ZERO))
}

/// Puts what the servers reported into the reason, which is all that `--quiet` and the progress of a suite show.
fn name_reported_failure(results: &mut RunResults) {
    for (name, result) in &results.checkers.0 {
        let Some(failure) = Failure::attached(result).into_iter().next() else { continue };
        match &mut results.headline {
            Some(headline) if headline.checker == *name => headline.time = failure.time,
            _ if failure.kind.is_violation() || failure.kind == FailureKind::LogError => {
                results.reason += &format!(" Also, {}.", failure.sentence.trim_end_matches('.'));
            }
            _ => {}
        }
    }
}
