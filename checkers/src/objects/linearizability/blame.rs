//! Makes the evidence of a register name the answers that are wrong.

use super::registers::{Registers, decode};
use super::report::name_with_events;
use super::suspects::{Inquiry, Suspects, is_read};
use crate::basics::budget::Budget;
use crate::checking::model::{FailedCas, RegisterFamily};
use crate::objects::fast_linearizability::register::{Action, INITIAL, RegisterOp};
use crate::record::history::History;
use crate::record::value::Value;
use crate::verdicts::evidence::{Evidence, Finding, QuotedOperation};
use crate::verdicts::particulars::{Particulars, Proof};
use crate::verdicts::verdict::CheckResult;
use crate::verdicts::violations::Tallies;

const UNNAMED: &str = "not-linearizable";
const STALE: &str = "stale-read";
/// This symptom shows that reads contradict each other, but not which one is wrong.
const TWO_SIDED: &str = "non-monotonic-read";
/// A sentence names at most this many suspects.
const MAX_SUSPECTS: usize = 3;
/// A sentence names at most this many operations that contradict the only suspect.
const MAX_WITNESSES: usize = 2;
/// The number of uncertain changes that are followed to the answer that proves them.
const MAX_CHAIN: usize = 8;

/// Revises the evidence of registers, which has the examples of symptoms before the proofs, so that it blames the
/// right operations. `named` are the keys that have symptoms, with nil for a single register.
///
/// If there are no symptoms, a proof that comes down to a stale read of a unique value gets that name.
pub fn with_blame(
    mut result: CheckResult,
    history: &History,
    keyed: bool,
    named: &[&Value],
    budget: &Budget<'_>,
) -> CheckResult {
    let needs_blame = |evidence: &Evidence| match evidence.anomaly() {
        UNNAMED => !named.contains(&key_of(evidence).unwrap_or(&Value::Nil)),
        name => name == TWO_SIDED,
    };
    if !result.evidence.iter().any(needs_blame) {
        return result;
    }
    let family = RegisterFamily { keyed, cas: Some(FailedCas::SaysNothing) };
    let Some(registers) = decode(history, family, 1) else { return result };
    let all: Vec<Vec<RegisterOp>> = registers.registers.iter().map(|register| register.take()).collect();
    let mut inquiry = Inquiry::new(&registers, budget);
    let mut proofs = Vec::new();
    let mut tallies = Tallies::default();
    let first = result.evidence[0].sentence().to_owned();
    for proof in Proof::take(&mut result) {
        let key = key_of(&proof.evidence).cloned();
        let ops =
            index_of(&registers, key.as_ref()).filter(|_| needs_blame(&proof.evidence)).map(|at| &all[at]);
        let case = ops.and_then(|ops| Case::new(history, key, ops, inquiry.suspects(ops)?));
        let Some(revised) = case.and_then(|case| case.revise(&proof.evidence, named.is_empty())) else {
            proofs.push(proof);
            continue;
        };
        if revised.evidence.anomaly() == STALE {
            tallies.add_proof(history, &revised.evidence, keyed);
        }
        proofs.push(revised);
        // The search has states and a window, for which a finding has no place.
        if matches!(proof.evidence, Evidence::Linearizability(_)) {
            proofs.push(proof);
        }
    }
    Proof::put(proofs, &mut result);
    result.reason = result.reason.replacen(&first, result.evidence[0].sentence(), 1);
    tallies.attach(result)
}

fn key_of(evidence: &Evidence) -> Option<&Value> {
    match evidence {
        Evidence::Linearizability(found) => found.key.as_ref(),
        Evidence::Finding(found) => found.key.as_ref(),
        Evidence::SetElement(_) | Evidence::TransactionCycle(_) => None,
    }
}

fn index_of(registers: &Registers<'_>, key: Option<&Value>) -> Option<usize> {
    registers.registers.iter().position(|it| it.key.zip(key).is_none_or(|(own, key)| own == *key))
}

/// The first violation of one register.
struct Case<'a> {
    history: &'a History,
    key: Option<Value>,
    ops: &'a [RegisterOp],
    found: Suspects,
}

impl<'a> Case<'a> {
    fn new(
        history: &'a History,
        key: Option<Value>,
        ops: &'a [RegisterOp],
        mut found: Suspects,
    ) -> Option<Self> {
        // The writes of the initial state are not operations of the system.
        let is_real = |op: &RegisterOp| !history.is_setup(call(op));
        // An uncertain change has no answer, so the answer that proves its effect stands for it.
        let all = found.wrong.clone();
        let is_shown =
            |op: &RegisterOp| !op.span.answered() && observer(ops, op).is_some_and(|it| all.contains(it));
        found.wrong.retain(|op| is_real(op) && !is_shown(op));
        found.wrong.truncate(MAX_SUSPECTS);
        found.rivals.retain(is_real);
        found.rivals.truncate(MAX_SUSPECTS - found.wrong.len());
        found.witnesses.retain(is_real);
        found.witnesses.truncate(if found.wrong.len() == 1 { MAX_WITNESSES } else { 0 });
        (!found.wrong.is_empty()).then_some(Case { history, key, ops, found })
    }

    /// Returns `None` if `evidence` says it as well, or is about another violation.
    fn revise(&self, evidence: &Evidence, may_rename: bool) -> Option<Proof> {
        let suspects: Vec<usize> = self.found.wrong.iter().chain(&self.found.rivals).map(call).collect();
        let is_stale = may_rename && self.found.is_stale && self.has_unique_values();
        let mut calls = suspects.clone();
        let mut steps = Vec::new();
        let mut problem = if is_stale { STALE } else { UNNAMED };
        let of = self.key.as_ref().map(|key| format!("key {key}: ")).unwrap_or_default();
        let mut sentence = match evidence {
            Evidence::Finding(symptom) if symptom.problem != UNNAMED => {
                let last = symptom.operations.iter().max_by_key(|it| it.ret)?;
                if suspects == [last.call] || !symptom.operations.iter().any(|it| suspects.contains(&it.call))
                {
                    return None;
                }
                calls.extend(evidence.positions());
                problem = &symptom.problem;
                steps.clone_from(&symptom.steps);
                format!("{}; {}", symptom.sentence, self.verdict())
            }
            Evidence::Finding(proof) if proof.operations.len() > 1 => {
                calls.extend(self.found.witnesses.iter().map(call).chain(evidence.positions()));
                steps.clone_from(&proof.steps);
                format!("{of}{}", self.accusation(is_stale))
            }
            Evidence::Linearizability(proof) if suspects != [proof.blocked] => {
                calls.extend(self.found.witnesses.iter().map(call).chain([proof.blocked]));
                format!("{of}{}", self.accusation(is_stale))
            }
            _ => return None,
        };
        if !self.found.rivals.is_empty() {
            sentence +=
                &format!("; if all reads are right, {} is wrong", self.names(&self.found.rivals, " or "));
        }
        if let Some((uncertain, observer)) = self.proven_effect(&calls) {
            calls.extend([call(uncertain), call(observer)]);
            let change = QuotedOperation::at(self.history, call(uncertain), self.key.is_some());
            let condition = if suspects.contains(&call(observer)) { ", if it is right," } else { "" };
            sentence += &format!(
                "; process {}'s {} {} has an unknown outcome, but {}{condition} proves that it took effect",
                change.process,
                change.f,
                change.input,
                self.name(observer)
            );
        }
        let mut finding = Finding::new(self.history, problem, sentence, &calls).because(steps);
        if let Some(key) = &self.key {
            finding = finding.about(self.history, key.clone(), true);
        }
        let particulars = Particulars { suspects, ..Particulars::default() };
        Some(Proof { evidence: Evidence::Finding(finding), particulars })
    }

    /// Describes the violation by its wrong answer.
    fn accusation(&self, is_stale: bool) -> String {
        let names = self.names(&self.found.wrong, " or ");
        let claim = if is_stale { "returned an outdated value" } else { "is wrong" };
        match &self.found.witnesses[..] {
            _ if self.found.wrong.len() > 1 => {
                format!("{names} {claim}, and the history does not show which")
            }
            [] if is_stale => format!("{names} {claim}"),
            [] => format!("{names} cannot be explained"),
            witnesses => format!("{names} {claim}: it contradicts {}", self.names(witnesses, " and ")),
        }
    }

    /// Says which side of a contradiction is wrong.
    fn verdict(&self) -> String {
        match &self.found.wrong[..] {
            [only] => format!("the likely wrong answer is that to {}", self.name(only)),
            _ => self.accusation(false),
        }
    }

    /// Returns a change with an unknown outcome that is `quoted` or that a suspect saw, and the proof of its effect.
    fn proven_effect(&self, quoted: &[usize]) -> Option<(&RegisterOp, &RegisterOp)> {
        let was_seen = |op: &RegisterOp| self.found.wrong.iter().any(|it| observed(it) == Some(op.value));
        let uncertain = self.ops.iter().filter(|op| !op.span.answered());
        let involved = uncertain.filter(|op| quoted.contains(&call(op)) || was_seen(op));
        involved.take(MAX_CHAIN).find_map(|change| Some((change, observer(self.ops, change)?)))
    }

    /// Where values repeat, an old value can also come from a write that was applied twice.
    fn has_unique_values(&self) -> bool {
        let mut values: Vec<u64> = self.ops.iter().filter(|op| !is_read(op)).map(|op| op.value).collect();
        values.push(INITIAL);
        values.sort_unstable();
        values.is_sorted_by(|one, other| one < other)
    }

    fn name(&self, op: &RegisterOp) -> String {
        name_with_events(self.history, self.key.as_ref(), call(op))
    }

    fn names(&self, ops: &[RegisterOp], joint: &str) -> String {
        Vec::from_iter(ops.iter().map(|op| self.name(op))).join(joint)
    }
}

fn call(op: &RegisterOp) -> usize {
    op.span.call as usize
}

/// Returns the first answer that only `change` can explain, directly or through other uncertain cas operations.
fn observer<'o>(ops: &'o [RegisterOp], change: &RegisterOp) -> Option<&'o RegisterOp> {
    let mut value = change.value;
    for _ in 0..MAX_CHAIN {
        if value == INITIAL || ops.iter().filter(|op| !is_read(op) && op.value == value).count() > 1 {
            return None;
        }
        let first = ops.iter().filter(|op| observed(op) == Some(value)).min_by_key(|op| op.span.ret)?;
        if first.span.answered() {
            return (first.span.ret > change.span.call).then_some(first);
        }
        value = first.value;
    }
    None
}

/// Returns the value that a successful operation found.
fn observed(op: &RegisterOp) -> Option<u64> {
    match op.act {
        Action::Read => Some(op.value),
        Action::Cas => Some(op.from),
        Action::Write | Action::FailedCas => None,
    }
}
