//! Collects anomalies. All are counted, but only the first few and the strongest get evidence.

use std::collections::BTreeMap;

use super::shape::field;
use crate::abbreviate::shorten;
use crate::cold;
use crate::encoding::{ValueRef, View};
use crate::event::EventType;
use crate::evidence::{Evidence, Finding, QuotedOperation};
use crate::history::{History, OpStatus};
use crate::value::Value;
use crate::verdict::CheckResult;
use crate::violations::{Tallies, Tally, promote, revealed};

/// The maximum number of findings reported for each anomaly.
pub(super) const MAX_REPORTED: usize = 16;
/// The maximum encoded size, in bytes, of a value that is quoted in full.
const MAX_QUOTED: usize = 240;

/// The findings of one check, in order of discovery.
pub(super) struct Findings<'h> {
    history: &'h History,
    reported: Vec<Evidence>,
    /// The number of occurrences of each anomaly.
    counts: Vec<(&'static str, usize)>,
    tallies: Tallies,
}

impl<'h> Findings<'h> {
    pub(super) fn new(history: &'h History) -> Self {
        Findings { history, reported: Vec::new(), counts: Vec::new(), tallies: Tallies::default() }
    }

    /// Records an anomaly shown by the operations invoked at `calls`.
    pub(super) fn add(&mut self, problem: &'static str, calls: &[usize], sentence: impl FnOnce() -> String) {
        self.add_about(problem, calls, &[], sentence);
    }

    /// Like [`add`](Self::add), but the summary of a long read says whether it contains the values in
    /// `about`.
    pub(super) fn add_about(
        &mut self,
        problem: &'static str,
        calls: &[usize],
        about: &[ValueRef<'_>],
        sentence: impl FnOnce() -> String,
    ) {
        if self.count_one(problem, calls) {
            self.reported.push(self.evidence(problem, calls, about, sentence()));
        }
    }

    /// Returns whether this occurrence gets evidence.
    fn count_one(&mut self, problem: &'static str, calls: &[usize]) -> bool {
        let count = match self.counts.iter_mut().find(|(name, _)| *name == problem) {
            Some((_, count)) => count,
            None => {
                self.counts.push((problem, 0));
                &mut self.counts.last_mut().expect("an entry was just pushed").1
            }
        };
        *count += 1;
        self.tallies.of(problem).add(revealed(self.history, calls.iter().copied()));
        *count <= MAX_REPORTED
    }

    /// Reports first the occurrence with the largest `gap`. It must have been added before.
    pub(super) fn set_strongest(&mut self, problem: &str, gap: u64, calls: &[usize], sentence: String) {
        self.tallies.of(problem).longest = Some(gap);
        let strongest = self.evidence(problem, calls, &[], sentence);
        promote(&mut self.reported, strongest);
    }

    pub(super) fn tally(&mut self, problem: &str) -> &mut Tally {
        self.tallies.of(problem)
    }

    fn evidence(&self, problem: &str, calls: &[usize], about: &[ValueRef<'_>], sentence: String) -> Evidence {
        let mut calls = calls.to_vec();
        calls.sort_unstable();
        calls.dedup();
        Evidence::Finding(Finding {
            problem: problem.to_owned(),
            key: None,
            sentence,
            steps: Vec::new(),
            expected: None,
            operations: calls.into_iter().map(|call| quote(self.history, call, about)).collect(),
        })
    }

    pub(super) fn append(&mut self, other: Findings<'h>) {
        self.reported.extend(other.reported);
        self.counts.extend(other.counts);
        self.tallies.0.extend(other.tallies.0);
    }

    pub(super) fn count(&self, problem: &str) -> usize {
        self.counts.iter().find(|(name, _)| *name == problem).map_or(0, |(_, count)| *count)
    }

    /// Like [`conclude`](Self::conclude), but anomalies in `allowed` only appear in the details and do
    /// not affect the verdict.
    pub(super) fn conclude_allowing(
        self,
        algorithm: &'static str,
        allowed: &[&str],
        otherwise: impl FnOnce() -> CheckResult,
    ) -> CheckResult {
        let unbroken = self.reported.iter().all(|evidence| is_among(evidence, allowed)).then(otherwise);
        self.finish(algorithm, allowed, unbroken)
    }

    /// The part of concluding that is not generic, and therefore compiled once for all checkers.
    fn finish(
        mut self,
        algorithm: &'static str,
        allowed: &[&str],
        unbroken: Option<CheckResult>,
    ) -> CheckResult {
        let (tolerated, broken): (Vec<_>, Vec<_>) =
            self.reported.into_iter().partition(|evidence| is_among(evidence, allowed));
        let result = unbroken.unwrap_or_else(|| CheckResult::invalid(algorithm, broken));
        let errors: BTreeMap<&str, usize> = cold::map(self.counts.iter().copied());
        let total: usize =
            self.counts.iter().filter(|(name, _)| !allowed.contains(name)).map(|(_, count)| count).sum();
        self.tallies.0.retain(|name, _| !allowed.contains(&name.as_str()));
        let result = self.tallies.attach(result).with("error_count", total);
        let result = if errors.is_empty() { result } else { result.with("errors", errors) };
        if tolerated.is_empty() {
            return result;
        }
        let sentences: Vec<&str> = tolerated.iter().map(Evidence::sentence).collect();
        result.with("tolerated", sentences)
    }

    /// Returns `invalid` if there are findings, and the result of `otherwise` if not.
    pub(super) fn conclude(
        self,
        algorithm: &'static str,
        otherwise: impl FnOnce() -> CheckResult,
    ) -> CheckResult {
        debug_assert!(self.counts.is_empty() == self.reported.is_empty());
        self.conclude_allowing(algorithm, &[], otherwise)
    }
}

fn is_among(evidence: &Evidence, problems: &[&str]) -> bool {
    matches!(evidence, Evidence::Finding(finding) if problems.contains(&finding.problem.as_str()))
}

/// Returns `unknown` if there is a reason, and `valid` if not.
pub(super) fn valid_unless(algorithm: &'static str, reason: Option<String>) -> CheckResult {
    match reason {
        Some(reason) => CheckResult::unknown(algorithm, reason),
        None => CheckResult::valid(algorithm),
    }
}

/// Quotes the operation invoked at `call`, summarising long values.
pub(super) fn quote(history: &History, call: usize, about: &[ValueRef<'_>]) -> QuotedOperation {
    let invocation = history.get(call);
    let completion = if history.completions_only() { Some(call) } else { history.partner(call) };
    let completion = completion.and_then(|at| Some((at, history.get(at)?)));
    let status = match completion.map(|(_, event)| event.event_type) {
        Some(EventType::Ok) => OpStatus::Ok,
        Some(EventType::Fail) => OpStatus::Fail,
        _ => OpStatus::Info,
    };
    let process = invocation.and_then(|event| event.process.number()).unwrap_or(u32::MAX);
    let f = invocation.map(|event| event.f.to_string()).unwrap_or_default();
    let input = invocation.map(|event| brief(event.value, about)).unwrap_or_default();
    let output = completion.filter(|_| status == OpStatus::Ok).map(|(_, event)| brief(event.value, about));
    let shown = output.as_ref().filter(|output| !output.is_nil() || input.is_nil()).unwrap_or(&input);
    let text = match shown {
        Value::Str(text) => format!("process {process}: {f} {text}"),
        other => format!("process {process}: {f} {other}"),
    };
    let ended = completion.filter(|_| status != OpStatus::Info);
    QuotedOperation {
        call,
        ret: ended.map(|(at, _)| at),
        process,
        f,
        input,
        output,
        fate: status.as_str().to_owned(),
        call_time: invocation.map_or(0, |event| event.time),
        ret_time: ended.map(|(_, event)| event.time),
        text,
    }
}

/// Returns the value, or a summary if it is long: its size and how often it contains each of `about`.
fn brief(value: ValueRef<'_>, about: &[ValueRef<'_>]) -> Value {
    if value.as_bytes().len() <= MAX_QUOTED {
        return value.to_value();
    }
    match value.view() {
        View::List(items) => {
            // The long list may be inside a pair `[key, elements]`.
            let inner = value.as_pair().filter(|(key, _)| key.as_bytes().len() <= MAX_QUOTED);
            if let Some((key, elements)) = inner {
                return Value::pair(key.to_value(), brief(elements, about));
            }
            let mut summary = format!("{} elements", items.len());
            for wanted in about {
                let times = items.clone().filter(|item| has(*item, *wanted)).count();
                let shown = shorten(wanted);
                summary.push_str(&match times {
                    0 => format!(", without {shown}"),
                    1 => format!(", with {shown}"),
                    n => format!(", with {shown} {n} times"),
                });
            }
            summary.into()
        }
        View::Map(entries) => format!("{} entries", entries.len()).into(),
        _ => shorten(&value).into(),
    }
}

/// Returns whether `item` is `wanted`, or is a pair or a row identified by it.
fn has(item: ValueRef<'_>, wanted: ValueRef<'_>) -> bool {
    let first = || item.as_list().and_then(|mut parts| parts.next());
    item == wanted || first().or_else(|| field(item, "val")).is_some_and(|part| part == wanted)
}
