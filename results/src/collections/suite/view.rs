//! What the summary, the page, the terminal and JUnit show of a campaign, so that they agree.
//!
//! Each output has a size limit. Cases and runs are ranked here, and an output omits the last ranks.

use std::collections::BTreeMap;

use checkers::internal::cold;

use super::campaign::{CampaignResults, CaseVerdict, MissingRun, RunDetails, RunRecord};
use super::category::Category;
use super::finding::Finding;
use super::{CaseResult, KnownIssue, RunOutcome, Skipped, control_outcome};
use crate::account::suite_run::SuiteRun;
use crate::judgement::known::wanted::WantedEntry;
use crate::judgement::service_level::ServiceLevel;
use crate::record::exit_code;
use crate::record::expectation::Expectation;
use crate::record::store::file::REPORT;
use crate::text::words::plain_count;

/// The number of items that a sentence names before it counts the rest.
const MAX_NAMED: usize = 20;

pub(super) struct CaseView<'a> {
    pub(super) case: &'a CaseResult,
    pub(super) verdict: &'a CaseVerdict,
    /// The runs, then the controls.
    pub(super) runs: Vec<RunView<'a>>,
    /// The position among all cases, most important first.
    pub(super) rank: usize,
}

pub(super) struct RunView<'a> {
    pub(super) case: &'a CaseResult,
    details: Option<&'a RunDetails>,
    pub(super) category: Category,
    pub(super) run: &'a SuiteRun,
    pub(super) control: bool,
    pub(super) outcome: RunOutcome,
    /// Whether the run is a reason why its case does not pass.
    pub(super) fails: bool,
    has_failing_case: bool,
    /// The violations, harness failures and other unexpected results of this run in other attempts.
    pub(super) others: Vec<&'a RunRecord>,
    /// The position among the runs of all cases, most important first.
    pub(super) rank: usize,
}

impl CampaignResults {
    /// Returns the cases in suite order.
    pub(super) fn views(&self) -> Vec<CaseView<'_>> {
        let cases = self.suite.cases.iter().zip(&self.cases);
        let mut views: Vec<_> = cases.map(|(case, verdict)| CaseView::new(case, verdict)).collect();
        let mut runs = Vec::new();
        for view in &mut views {
            // Cases take turns, so that one with many failures does not displace the others.
            let mut turns = [0_usize; 5];
            for run in &mut view.runs {
                let priority = run.priority();
                turns[priority] += 1;
                runs.push(((priority, turns[priority]), &mut run.rank));
            }
        }
        assign_ranks(runs);
        let cases = views.iter_mut().map(|view| {
            let first = view.runs.iter().map(|run| run.rank).min().unwrap_or(usize::MAX);
            ((usize::from(view.verdict.exit_code == exit_code::VALID), first), &mut view.rank)
        });
        assign_ranks(cases.collect());
        views
    }

    pub(super) fn campaign_id(&self) -> Option<&str> {
        self.plan.as_ref()?.id.as_deref()
    }

    pub(super) fn base_seed(&self) -> Option<u64> {
        self.plan.as_ref()?.seed
    }

    /// Returns the names and values that identify the campaign.
    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let (suite, attempts) = (&self.suite, self.attempts.len());
        let missing = &suite.missing_shards;
        let facts = [
            ("campaign", self.campaign_id().map(str::to_owned)),
            ("base seed", self.base_seed().map(|seed| seed.to_string())),
            ("shard", suite.shard.map(|shard| format!("{}/{}", shard.index, shard.count))),
            ("shards", suite.shards.map(|count| count.to_string())),
            ("missing shards", (!missing.is_empty()).then(|| listed(missing, usize::to_string))),
            ("attempts", (attempts > 1).then(|| attempts.to_string())),
        ];
        facts.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}

/// Returns the cases that failed, then those with a notable run, then the others in suite order.
pub(super) fn ranked_cases<'v, 'a>(views: &'v [CaseView<'a>]) -> Vec<&'v CaseView<'a>> {
    let mut cases: Vec<_> = views.iter().collect();
    cold::sort_by_key(&mut cases, |view| view.rank);
    cases
}

/// Returns the first damages to a user's servers.
pub(super) fn damage<'a>(views: &[CaseView<'a>]) -> Vec<&'a String> {
    const MAX_LINES: usize = 5;
    let details = views.iter().flat_map(|view| &view.runs).filter_map(|run| run.details);
    let mut lines = crate::text::words::distinct(details.flat_map(|details| &details.damage));
    lines.truncate(MAX_LINES);
    lines
}

/// Returns the runs that deserve a note, failures first.
pub(super) fn notable_runs<'v, 'a>(views: &'v [CaseView<'a>]) -> Vec<&'v RunView<'a>> {
    let mut runs: Vec<_> = views.iter().flat_map(|view| &view.runs).filter(|run| run.is_notable()).collect();
    cold::sort_by_key(&mut runs, |run| run.rank);
    runs
}

pub(super) fn sign(code: u8) -> &'static str {
    match code {
        exit_code::VALID => "✓",
        exit_code::UNKNOWN => "?",
        _ => "✕",
    }
}

fn assign_ranks(mut items: Vec<((usize, usize), &mut usize)>) {
    cold::sort_by_key(&mut items, |(key, _)| *key);
    for (position, (_, rank)) in items.into_iter().enumerate() {
        *rank = position;
    }
}

impl<'a> CaseView<'a> {
    fn new(case: &'a CaseResult, verdict: &'a CaseVerdict) -> Self {
        let mut others: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for other in &verdict.superseded {
            let RunRecord { control, run, details, .. } = other;
            let unexpected = outcome(case, *control, run, Some(details)) != RunOutcome::Expected;
            if run.exit_code == exit_code::INVALID || unexpected && run.exit_code != exit_code::INTERRUPTED {
                others.entry((*control, run.seed, run.attempt)).or_default().push(other);
            }
        }
        let runs = case.runs.iter().enumerate().map(|(at, run)| (false, run, verdict.runs.get(at)));
        let controls =
            case.controls.iter().enumerate().map(|(at, run)| (true, run, verdict.controls.get(at)));
        let runs = runs.chain(controls).map(|(control, run, details)| {
            let outcome = outcome(case, control, run, details);
            let tolerated = verdict.exit_code == exit_code::VALID
                || !control && verdict.meets_minimum && case.tolerates(outcome);
            let fails = outcome.exit_code() != exit_code::VALID && !tolerated;
            let mut others = others.remove(&(control, run.seed, run.attempt)).unwrap_or_default();
            cold::sort_by_key(&mut others, |other| other.run.exit_code != exit_code::INVALID);
            let mut category = Category::of(outcome, ServiceLevel::recorded(run, details));
            if details.is_some_and(|details| details.has_further_failure(run)) {
                category = category.min(Category::FurtherFailure);
            }
            let has_failing_case = verdict.exit_code != exit_code::VALID;
            RunView {
                case,
                details,
                category,
                run,
                control,
                outcome,
                fails,
                has_failing_case,
                others,
                rank: 0,
            }
        });
        CaseView { case, verdict, runs: runs.collect(), rank: 0 }
    }

    /// Returns whether the case passed only because of `at_least` or a retry.
    pub(super) fn is_flaky(&self) -> bool {
        let is_unexpected = |outcome: RunOutcome| outcome.exit_code() != exit_code::VALID;
        self.verdict.exit_code == exit_code::VALID
            && self.runs.iter().any(|view| {
                is_unexpected(view.outcome)
                    || !view.run.harness_failures.is_empty()
                    || view.others.iter().any(|other| is_unexpected(view.outcome_of(other)))
            })
    }

    pub(super) fn is_skipped(&self) -> bool {
        self.reason_in_row().is_some()
    }

    /// Returns why the case has no run at all. Its row shows that in place of results.
    pub(super) fn reason_in_row(&self) -> Option<&str> {
        self.skip_reason().filter(|_| self.runs.is_empty())
    }

    pub(super) fn sign(&self) -> &'static str {
        if self.is_skipped() { "–" } else { sign(self.verdict.exit_code) }
    }

    /// Returns what the runs of the case checked, in the words of the most important one that says it.
    pub(super) fn promise(&self) -> Option<&str> {
        let runs = self.runs.iter().filter(|run| !run.control && run.promise().is_some());
        runs.min_by_key(|run| run.rank)?.promise()
    }

    /// Says how many runs were as expected.
    pub(super) fn share(&self) -> String {
        if self.is_skipped() {
            return "skipped".to_owned();
        }
        let mut share = format!("{} of {}", self.verdict.met(self.case), self.case.runs.len());
        if self.case.runs.len() < self.case.planned {
            share += &format!(" ({} planned)", self.case.planned);
        }
        share + if self.is_flaky() { ", flaky" } else { "" }
    }

    pub(super) fn found(&self) -> String {
        if self.case.runs.is_empty() {
            return "–".to_owned();
        }
        let runs = self.runs.iter().filter(|view| !view.control);
        self.case.found_with(runs.map(RunView::service))
    }

    pub(super) fn controls(&self) -> String {
        match self.case.controls.len() {
            0 if self.case.planned_controls > 0 => "not run".to_owned(),
            0 => "–".to_owned(),
            all => format!("valid {} of {all}", self.case.valid_controls()),
        }
    }

    /// Returns the problems, the missing runs, and the known issues that expired or no longer occur.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = [self.verdict.problems.clone(), self.missing()].concat();
        if let Some(skipped) = &self.case.skipped
            && (self.verdict.missing.is_empty() || matches!(skipped, Skipped::Missing(_)))
        {
            notes.insert(0, skipped.reason().to_owned());
        }
        let about = |known: &KnownIssue, text: &str| {
            format!("known issue {}: {text} ({})", known.anomaly, known.link)
        };
        let absent = self.verdict.absent_known.iter();
        notes.extend(
            absent.map(|known| about(known, "no longer occurs; if it is fixed, remove it from the suite")),
        );
        let expired = self.case.known.iter().filter(|known| known.expired);
        notes.extend(expired.map(|known| about(known, &format!("expired after {}", known.until))));
        let excused = |view: &RunView<'_>| {
            Some(format!("in {}, {}", view.run.name(), view.details?.excused_assertion.as_ref()?))
        };
        notes.extend(self.runs.iter().find_map(excused));
        notes
    }

    /// Returns why some or all planned runs have no result.
    pub(super) fn skip_reason(&self) -> Option<&str> {
        match (&self.case.skipped, self.verdict.missing.iter().max_by_key(|run| run.why)) {
            (Some(Skipped::Missing(what)), _) => Some(what),
            (_, Some(run)) => Some(run.why.reason()),
            (skipped, None) => skipped.as_ref().map(Skipped::reason),
        }
    }

    /// Names the planned runs without a result, in one sentence for each cause.
    pub(super) fn missing(&self) -> Vec<String> {
        let mut causes: BTreeMap<&str, Vec<&MissingRun>> = BTreeMap::new();
        for run in &self.verdict.missing {
            causes.entry(run.why.reason()).or_default().push(run);
        }
        let sentence = |(cause, runs): (&str, Vec<&MissingRun>)| {
            let names = listed(&runs, |run| run.name().replace(',', ""));
            format!("{} without a result ({cause}): {names}", plain_count(runs.len(), "planned run"))
        };
        causes.into_iter().map(sentence).collect()
    }
}

/// Compares a run with its expectation. A control must be valid, whatever its case expects.
fn outcome(case: &CaseResult, control: bool, run: &SuiteRun, details: Option<&RunDetails>) -> RunOutcome {
    let acceptance = details.and_then(|details| details.known.as_deref());
    if control { control_outcome(run) } else { case.outcome_with(run, acceptance) }
}

/// Removes the `--out` that the suite added, so that a repeated run does not land among its results.
fn without_out(command: &str) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let ends_word = |c: char| {
        let is_literal = std::mem::take(&mut is_escaped);
        is_quoted ^= c == '\'' && !is_literal;
        is_escaped = c == '\\' && !is_literal && !is_quoted;
        c == ' ' && !is_literal && !is_quoted
    };
    let mut words: Vec<&str> = command.split(ends_word).collect();
    if let Some(at) = words.windows(2).rposition(|pair| pair[0] == "--out") {
        words.drain(at..at + 2);
    }
    words.join(" ")
}

/// Returns the path of a run's report in the suite's directory. A run that crashed wrote none.
pub(super) fn report_path(run: &SuiteRun) -> Option<String> {
    run.folder.as_ref().filter(|_| !run.crashed).map(|folder| format!("{folder}/{REPORT}"))
}

/// Encodes a path as an address that can only be relative.
pub(crate) fn address(path: &str) -> String {
    let mut address = String::new();
    for byte in path.trim_start_matches('/').bytes() {
        if byte.is_ascii_alphanumeric() || b"-._/".contains(&byte) {
            address.push(byte.into());
        } else {
            address += &format!("%{byte:02X}");
        }
    }
    address
}

impl RunView<'_> {
    /// Returns a name such as `control, seed 7`.
    pub(super) fn name(&self) -> String {
        self.name_for(&format!("seed {}", self.run.seed))
    }

    /// Returns the name with another label in place of the seed.
    pub(super) fn name_for(&self, label: &str) -> String {
        format!("{}{}", if self.control { "control, " } else { "" }, self.run.repetition_of(label))
    }

    pub(super) fn promise(&self) -> Option<&str> {
        self.details?.promise.as_deref()
    }

    /// Returns the `[[known]]` tables that would accept the run, unless its case passes anyway.
    pub(super) fn wanted(&self) -> &[WantedEntry] {
        let known = self.details.and_then(|details| details.known.as_ref());
        known.filter(|_| self.has_failing_case).map_or(&[], |known| &known.wanted)
    }

    fn service(&self) -> ServiceLevel {
        ServiceLevel::recorded(self.run, self.details)
    }

    pub(super) fn finding(&self) -> Finding {
        if self.outcome == RunOutcome::Absent {
            return Finding {
                title: "The expected failure did not occur".to_owned(),
                sentence: format!(
                    "The case expected {}, but the run was valid: {}",
                    self.case.expected, self.run.reason
                ),
                ..Finding::default()
            };
        }
        let stored = self.details.and_then(|details| details.explanation.as_deref());
        stored.cloned().unwrap_or_else(|| Finding::of_reason(self.run, self.service()))
    }

    /// Returns a line such as `seed 7 · at 3.209 s · exit code 1`.
    pub(super) fn caption(&self, finding: &Finding) -> String {
        let moment = finding.moment().map(|moment| format!(" · at {moment}")).unwrap_or_default();
        let remark = match self.outcome {
            RunOutcome::Known => " · known issue".to_owned(),
            RunOutcome::Expected => " · as expected".to_owned(),
            _ if !self.fails => " · tolerated".to_owned(),
            _ if self.control || self.case.expected == Expectation::Valid => String::new(),
            _ => format!(" · the case expects {}", self.case.expected),
        };
        format!("{}{moment} · exit code {}{remark}", self.name(), self.run.exit_code)
    }

    pub(super) fn sign(&self) -> &'static str {
        if self.fails { sign(self.outcome.exit_code()) } else { "≈" }
    }

    /// Returns a label and the path of the report, or else of the directory, if the run was kept.
    pub(super) fn files(&self) -> Option<(&'static str, String)> {
        report_path(self.run)
            .map(|path| ("report", path))
            .or_else(|| Some(("files", self.run.folder.clone()?)))
    }

    /// Returns the command that repeats the run. A run that crashed has not recorded one.
    pub(super) fn rerun(&self) -> String {
        if !self.run.rerun.is_empty() {
            return without_out(&self.run.rerun);
        }
        let command = if self.control { &self.case.control } else { &self.case.command };
        format!("{command} --seed {}", self.run.seed)
    }

    /// Returns whether any attempt of the run had a result that deserves a note.
    pub(super) fn is_notable(&self) -> bool {
        self.category != Category::Expected
            || !self.others.is_empty()
            || !self.run.harness_failures.is_empty()
    }

    pub(super) fn outcome_of(&self, other: &RunRecord) -> RunOutcome {
        outcome(self.case, self.control, &other.run, Some(&other.details))
    }

    /// Describes the results of the other attempts, with their reasons passed through `escape`.
    pub(super) fn other_results(&self, escape: fn(&str) -> String) -> Vec<String> {
        let line = |other: &&RunRecord| {
            format!("another attempt: exit code {}, {}", other.run.exit_code, escape(&other.line()))
        };
        let rest = self.others.len().saturating_sub(MAX_NAMED);
        let rest = (rest > 0).then(|| format!("and {}, in results.json", plain_count(rest, "more attempt")));
        let retried = self.run.harness_failures.iter().take(MAX_NAMED);
        let retried = retried.map(|reason| format!("retried after: {}", escape(reason)));
        self.others.iter().take(MAX_NAMED).map(line).chain(rest).chain(retried).collect()
    }

    fn priority(&self) -> usize {
        match self.outcome {
            RunOutcome::Violation if self.fails => 0,
            _ if self.fails => 1,
            RunOutcome::Violation => 2,
            _ if self.is_notable() => 3,
            _ => 4,
        }
    }
}

/// Names the first items and counts the rest.
pub(super) fn listed<T>(items: &[T], name: impl Fn(&T) -> String) -> String {
    let names = items.iter().take(MAX_NAMED).map(name).collect::<Vec<_>>().join(", ");
    match items.len().saturating_sub(MAX_NAMED) {
        0 => names,
        rest => format!("{names} and {rest} more"),
    }
}
