//! Explains a violation of linearizability: its symptoms and its smallest counterexample.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use checkers::internal::with_blame;
use checkers::linearizability::{RegisterSurvey, Symptom, shrink};
use checkers::{Budget, CheckResult, Checker, Evidence, History, Value};
use results::headline::{NOT_LINEARIZABLE, SYMPTOMS, anomaly};
use results::internal::IMPLIED;
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use results::run_results::{CheckerResult, Counterexample};

use super::Detail;

/// The time limit for minimizing a counterexample.
const SMALLEST_LIMIT: Duration = Duration::from_secs(10);
/// The step budget for checking each candidate subhistory.
const SMALLEST_STEPS: u64 = 2_000_000;
const STALE_READ: &str = "stale-read";

/// Classifies a register violation, and puts the strongest and the first example of each symptom before
/// the existing evidence. Evidence that does not tell which answer is wrong is made to name it.
pub(super) fn with_symptoms(
    result: CheckResult,
    checker: &dyn Checker,
    history: &History,
    detail: Detail,
    budget: &Budget<'_>,
) -> CheckResult {
    // Other models use the same operation names with different meanings.
    let model = result.details.get("model").and_then(Value::as_str).unwrap_or_default();
    if !["register", "cas-register"].contains(&model.trim_start_matches("per-key-")) {
        return result;
    }
    let keyed = result.evidence.iter().any(|evidence| match evidence {
        Evidence::Linearizability(evidence) => evidence.key.is_some(),
        Evidence::Finding(finding) => finding.key.is_some(),
        _ => false,
    });
    let survey = RegisterSurvey::with_final_reads(history, keyed, final_reads(history));
    let mut symptoms = survey.strongest();
    if let Some(first) = symptoms.first_mut().filter(|_| detail == Detail::Full) {
        add_possible_values(first, checker, &survey, budget);
    }
    let mut names: Vec<&str> = symptoms.iter().map(|symptom| symptom.name).collect();
    let named: HashSet<&Value> = symptoms.iter().flat_map(|symptom| &symptom.registers).collect();
    let refuted = result.details.get("objects_invalid").and_then(Value::as_int).unwrap_or(1);
    let CheckResult { verdict, algorithm, reason, evidence, details } = survey.add_totals(result);
    let reason = symptoms.first().map_or(reason, |symptom| symptom.example.sentence.clone());
    let earlier = symptoms.iter().filter_map(|symptom| survey.earlier_example(symptom));
    let examples = symptoms.iter().map(|symptom| symptom.example.clone()).chain(earlier);
    let evidence = examples.map(Evidence::Finding).chain(evidence).collect();
    let result = CheckResult { verdict, algorithm, reason, evidence, details };
    let result = with_blame(result, history, keyed, &Vec::from_iter(named.iter().copied()), budget);
    let mut implied = survey.implied();
    let mut named_keys = named.len();
    if symptoms.is_empty() && result.evidence.iter().any(|it| anomaly(it) == STALE_READ) {
        named_keys = result.evidence.iter().filter(|it| anomaly(it) == STALE_READ).count();
        names.push(STALE_READ);
        // Files of users know these violations by the name of their proof.
        implied.push(NOT_LINEARIZABLE);
    }
    // Violations on other keys that match no symptom must still be reported.
    if (named_keys as i64) < refuted {
        names.push(NOT_LINEARIZABLE);
    }
    let result = result.with(SYMPTOMS, names);
    if implied.is_empty() { result } else { result.with(IMPLIED, implied) }
}

/// Returns where the final reads of a run begin, which is its end if it has none. Before them, a fault may
/// hide the node that has a write. Another tool's history has no phases.
fn final_reads(history: &History) -> Option<usize> {
    let phases = NemesisLog::of(history).phases;
    phases.first()?;
    Some(phases.iter().find(|it| it.name == phase::FINAL_READS).map_or(history.len(), |it| it.position))
}

/// Adds the values that the read could have returned to the symptom's example.
fn add_possible_values(
    symptom: &mut Symptom,
    checker: &dyn Checker,
    survey: &RegisterSurvey<'_>,
    budget: &Budget<'_>,
) {
    let budget = Budget { max_steps: SMALLEST_STEPS, ..*budget };
    let possible = survey.possible_answers(symptom, checker, &budget);
    let words: Vec<String> = possible.iter().map(Value::to_string).collect();
    let Some((last, others)) = words.split_last() else { return };
    let words = if others.is_empty() { last.clone() } else { format!("{} or {last}", others.join(", ")) };
    let words = if symptom.more_candidates > 0 { format!("{words}, for example") } else { words };
    symptom.example.steps.push(format!("allowed values: {words}"));
    symptom.example.expected = Some(words);
}

/// Minimizes the counterexample, and returns it both as quoted operations and as a history.
pub(super) fn explain(
    result: &CheckerResult,
    checker: &dyn Checker,
    history: &History,
    budget: &Budget<'_>,
) -> Option<(Counterexample, History)> {
    let began = Instant::now();
    let stop = || {
        budget
            .stop
            .and_then(|stop| stop())
            .or_else(|| (began.elapsed() >= SMALLEST_LIMIT).then(|| "the time limit was reached".to_owned()))
    };
    let budget = Budget { max_steps: SMALLEST_STEPS, stop: Some(&stop), ..*budget };
    let evidence = result.evidence.first()?;
    let found = shrink(history, checker, evidence, &budget)?;
    let keyed = match evidence {
        Evidence::Linearizability(evidence) => evidence.key.is_some(),
        Evidence::Finding(finding) => finding.key.is_some(),
        _ => false,
    };
    let operations = found.quoted(history, keyed);
    let shown = operations.iter().filter(|operation| found.open.contains(&operation.call)).count();
    let part = Counterexample {
        needed: found.needed.clone(),
        open_writes: found.open.len() - shown,
        minimal: found.minimal,
        operations,
    };
    Some((part, found.history))
}

/// Returns whether the evidence shows a linearizability violation without naming a specific anomaly.
pub(super) fn is_linearizability_violation(result: &CheckResult) -> bool {
    result.evidence.iter().any(|evidence| match evidence {
        Evidence::Linearizability(_) => true,
        Evidence::Finding(finding) => finding.problem == "not-linearizable",
        _ => false,
    })
}
