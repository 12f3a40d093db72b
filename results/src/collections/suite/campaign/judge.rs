//! Judges the records of a campaign against its plan.
//!
//! A run that is still open, in another shard or after an interruption, may yet meet its expectation.
//! A case therefore fails only if no result of its open runs could make it pass.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use checkers::internal::cold;

use super::verdict::NO_RUN;
use super::{Absence, Attempt, Campaign, CampaignResults, CaseVerdict, MissingRun, PlannedCase, RunRecord};
use crate::collections::suite::{CaseResult, KnownIssue, RunOutcome, Shard, Skipped, SuiteResults, worst};
use crate::judgement::kind::FailureKind;
use crate::judgement::tested::Operations;
use crate::record::exit_code;
use crate::record::expectation::Expectation;
use crate::record::run_results::FORMAT;

impl Campaign {
    /// Judges the runs of one shard, or with `None` those of the whole campaign.
    pub fn judge(mut self, shard: Option<usize>) -> CampaignResults {
        let in_scope = |index: usize| shard.is_none_or(|shard| shard == index);
        self.attempts.retain(|_, attempt| in_scope(attempt.shard));
        self.report_lost_records();
        let Campaign { plan, attempts, mut records, mut problems } = self;
        let mut by_shard: BTreeMap<usize, Vec<&Attempt>> = BTreeMap::new();
        for attempt in attempts.values() {
            by_shard.entry(attempt.shard).or_default().push(attempt);
        }
        let is_result = |record: &RunRecord| record.run.exit_code != exit_code::INTERRUPTED;
        let done =
            plan.runs().filter(|(key, _)| records.get(key).is_some_and(|all| all.iter().any(is_result)));
        let active = cold::set(done.map(|(_, owner)| owner));
        let (mut results, mut cases) = (Vec::new(), Vec::new());
        for (number, planned) in plan.cases.iter().enumerate() {
            let mut tally = Tally::new(planned);
            let mut runs: Vec<_> = planned.runs(number).collect();
            runs.sort_unstable();
            for (key, owner) in runs {
                let found = records.remove(&key).unwrap_or_default();
                if in_scope(owner) && !tally.add(key.control, found) {
                    let (why, skipped) = absence(number, by_shard.get(&owner).map_or(&[], Vec::as_slice));
                    let (control, seed, attempt) = (key.control, key.seed, key.repetition);
                    tally.skip(MissingRun { control, seed, attempt, shard: owner, why }, skipped);
                }
            }
            if shard.is_none() || tally.result.planned + tally.result.planned_controls > 0 {
                let (result, verdict) = tally.judge(planned, plan.min_share, &active);
                results.push(result);
                cases.push(verdict);
            }
        }
        if !records.is_empty() {
            problems.insert(format!("{} of the recorded runs are not in the plan", records.len()));
        }
        let shards = plan.shards.filter(|_| shard.is_none());
        let suite = SuiteResults {
            format: FORMAT,
            title: plan.title.clone(),
            shard: shard.zip(plan.shards).map(|(index, count)| Shard { index, count }),
            shards,
            program: plan.program.clone(),
            missing_shards: (1..=shards.unwrap_or(0)).filter(|index| !by_shard.contains_key(index)).collect(),
            cases: results,
        };
        CampaignResults {
            suite,
            cases,
            plan: Some(plan),
            attempts: attempts.into_values().collect(),
            problems: problems.into_iter().collect(),
            ..CampaignResults::default()
        }
    }

    /// Without this, the runs lost from a truncated journal would look as if the budget had excluded them.
    fn report_lost_records(&mut self) {
        let mut counts: HashMap<&str, usize> = HashMap::new();
        for record in self.records.values().flatten() {
            *counts.entry(&record.details.attempt_id).or_default() += 1;
        }
        for Attempt { id, shard, recorded, .. } in self.attempts.values() {
            let found = counts.get(id.as_str()).copied().unwrap_or(0);
            if found < *recorded {
                self.problems.insert(format!(
                    "only {found} of the {recorded} results of shard {shard}, attempt {id}, were found; \
                     copy its directory again"
                ));
            }
        }
    }
}

/// Explains why the attempts of a shard left a run of this case without a result.
fn absence(case: usize, attempts: &[&Attempt]) -> (Absence, Skipped) {
    if attempts.iter().any(|attempt| attempt.complete && !attempt.unavailable.contains_key(&case)) {
        return (Absence::Budget, Skipped::Budget);
    }
    match attempts.iter().find_map(|attempt| attempt.unavailable.get(&case)) {
        Some(what) => (Absence::Unavailable, Skipped::Missing(what.clone())),
        None if attempts.is_empty() => (Absence::ShardMissing, Skipped::CutOff),
        None => (Absence::CutOff, Skipped::CutOff),
    }
}

/// Names the failures that `at_least`, or a known or expected anomaly, would otherwise pass.
fn untolerated(result: &CaseResult, verdict: &CaseVerdict, planned: usize) -> Vec<String> {
    let mut problems = Vec::new();
    let log_error = FailureKind::LogError.name();
    if matches!(&result.expected, Expectation::Invalid(names) if !names.is_empty() && names.iter().all(|it| it != log_error))
    {
        // Only `--fail-on-log-errors` makes it an anomaly.
        let failing = result.runs.iter().filter(|run| run.shows(log_error));
        problems.extend(failing.map(|run| format!("{} also has an error in a log", run.name())));
    }
    if result.expected != Expectation::Valid {
        return problems;
    }
    for ((run, details), outcome) in result.runs.iter().zip(&verdict.runs).zip(verdict.outcomes(result)) {
        let excuse = match outcome {
            RunOutcome::Known => "a known anomaly",
            RunOutcome::Unknown if verdict.meets_minimum => "`at_least`",
            _ => continue,
        };
        let counts = |kind: &&FailureKind| {
            kind.blames_system() && !kind.is_violation() && **kind != FailureKind::LogError
        };
        let failures = details.known.as_ref().map_or(&details.failures, |known| &known.unaccepted);
        if let Some(kind) = failures.iter().find(counts) {
            problems.push(format!(
                "{} has the failure {}, which {excuse} does not excuse",
                run.name(),
                kind.name()
            ));
        }
    }
    let is_whole = verdict.missing.is_empty() && result.runs.len() == planned;
    if let Some(run) = result.runs.first().filter(|_| is_whole && verdict.meets_minimum)
        && verdict.runs.iter().all(|details| details.untested)
        && verdict.outcomes(result).all(|outcome| outcome == RunOutcome::Unknown)
    {
        problems
            .push(format!("no run has tested the system, which `at_least` does not excuse: {}", run.reason));
    } else if is_whole && result.runs.iter().all(|run| run.exit_code == exit_code::VALID) {
        // A short run is valid although its few `cas` failed.
        let unsuccessful = verdict.runs.iter().map(|details| &details.without_success);
        problems.extend(Operations::common_to(unsuccessful).without_success());
    }
    problems
}

/// The runs of a case that have been counted so far.
struct Tally {
    result: CaseResult,
    verdict: CaseVerdict,
}

impl Tally {
    fn new(planned: &PlannedCase) -> Self {
        let result = CaseResult {
            name: planned.name.clone(),
            precedent: planned.precedent.clone(),
            command: planned.command.clone(),
            expected: planned.expected.clone(),
            planned: 0,
            least: 0,
            runs: Vec::new(),
            control: planned.control.clone(),
            planned_controls: 0,
            controls: Vec::new(),
            known: planned.known.clone(),
            skipped: None,
        };
        Tally { result, verdict: CaseVerdict::default() }
    }

    /// Counts the worst record of a planned run. Returns whether the run has a result.
    fn add(&mut self, control: bool, mut records: Vec<RunRecord>) -> bool {
        let Tally { result, verdict } = self;
        let is_done = records.iter().any(RunRecord::is_done);
        cold::sort_by_key(&mut records, |record| {
            let severity = result.severity(control, &record.run, record.details.known.as_deref());
            (severity, record.is_done(), record.details.attempt_id.clone())
        });
        let counted = records.pop_if(|record| record.run.exit_code != exit_code::INTERRUPTED);
        verdict.superseded.append(&mut records);
        let (planned, runs, details) = match control {
            true => (&mut result.planned_controls, &mut result.controls, &mut verdict.controls),
            false => (&mut result.planned, &mut result.runs, &mut verdict.runs),
        };
        *planned += 1;
        let Some(record) = counted else { return false };
        // An expected violation does not show that the rest of the run would have had no other.
        if record.details.stopped && !is_done {
            verdict.problems.push(format!("{} was stopped from `stormglass serve`", record.run.name()));
        }
        runs.push(record.run);
        details.push(record.details);
        true
    }

    fn skip(&mut self, run: MissingRun, skipped: Skipped) {
        self.verdict.missing.push(run);
        self.result.skip(skipped);
    }

    /// `active` has the shards with at least one result.
    fn judge(
        self,
        planned: &PlannedCase,
        min_share: Option<f64>,
        active: &BTreeSet<usize>,
    ) -> (CaseResult, CaseVerdict) {
        let Tally { mut result, mut verdict } = self;
        let all = planned.planned();
        let excluded = || verdict.missing.iter().filter(|run| run.why == Absence::Budget);

        // The number of runs that may miss the expectation shrinks with the runs that the budget excluded.
        let spare = all.saturating_sub(planned.least);
        let allowed = spare * (all - excluded().filter(|run| !run.control).count()) / all.max(1);
        result.least = result.planned.saturating_sub(spare);
        verdict.needed = result.runs.len().saturating_sub(allowed);
        verdict.meets_minimum = verdict.met(&result) >= verdict.needed;

        if result.runs.len() == all && all > 0 {
            let others = verdict.superseded.iter().filter(|record| !record.control);
            let runs = result.runs.iter().zip(&verdict.runs).chain(others.map(|it| (&it.run, &it.details)));
            let is_absent =
                |issue: &&KnownIssue| !runs.clone().any(|(run, details)| details.shows(run, issue));
            verdict.absent_known = result.known.iter().filter(is_absent).cloned().collect();
        }

        let idle = excluded().map(|run| run.shard).find(|shard| !active.contains(shard));
        let (total, excluded) = (all + planned.controls, excluded().count());
        if result.planned == all && result.runs.is_empty() {
            verdict.problems.push(NO_RUN.to_owned());
        } else if let Some(share) = min_share
            // The margin absorbs the rounding of a percentage.
            && ((total - excluded) as f64) < share * total as f64 - 1e-6
        {
            verdict.problems.push(format!(
                "the time budget excluded {excluded} of {total} runs, but --min-share requires {}% to run; \
                 raise --budget or add shards",
                (share * 1e6).round() / 1e4
            ));
        } else if let (Some(shard), None) = (idle, min_share) {
            verdict
                .problems
                .push(format!("the time budget excluded every run of shard {shard}; raise --budget"));
        }

        verdict.problems.extend(untolerated(&result, &verdict, all));

        let vanished = verdict.absent_known.iter().any(|known| known.always);
        let incomplete = verdict.missing.len() > excluded || !verdict.problems.is_empty();
        let codes = [
            Some(result.exit_code_of_runs(verdict.outcomes(&result), verdict.meets_minimum)),
            vanished.then_some(exit_code::INVALID),
            incomplete.then_some(exit_code::UNKNOWN),
        ];
        verdict.exit_code = worst(codes.into_iter().flatten());
        (result, verdict)
    }
}
