//! Finds the last read that was right and the first that was wrong, and with them the faults to name first.
//!
//! A checker's evidence has the largest gap, such as the first write and the final read, and most faults of a run lie
//! between those two.

use checkers::evidence::QuotedOperation;
use checkers::internal::cold;
use checkers::registry::anomaly_name;
use checkers::{Evidence, Value, ValueRef};

use super::Relation;
use super::faults::{Faults, healed_at};
use super::record::Record;
use crate::judgement::headline::roles::{Roles, Shape};
use crate::record::check_results::TALLIES;
use crate::record::evidence::anomaly;
use crate::record::fault_classes::Effect;
use crate::record::nemesis::Attempt;
use crate::record::nemesis::active::FAULT_LOOKBACK;

/// Bounds the values that one case decodes, since a read of a set has all its elements.
const MAX_VALUES: usize = 1_000_000;

/// What a fault can do to the data of its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Threat {
    /// What lies outside the volumes is gone.
    Replacement,
    /// What was not synced is gone.
    PowerFailure,
    /// What was only in memory is gone.
    Restart,
    /// The nodes keep their data, but the others may go on without it.
    Separation,
}

impl Threat {
    pub(super) fn of(attempt: &Attempt) -> Option<Self> {
        match attempt.class.as_str() {
            // It has hit a client.
            _ if attempt.process().is_some() => None,
            _ if attempt.is_power_failure() => Some(Threat::PowerFailure),
            "replace" => Some(Threat::Replacement),
            "crash-loop" | "rolling" => Some(Threat::Restart),
            "partition" | "network" => Some(Threat::Separation),
            class => match Effect::of(class) {
                Effect::Stops => Some(Threat::Restart),
                Effect::Freezes => Some(Threat::Separation),
                Effect::Other => None,
            },
        }
    }
}

/// Returns whether the anomaly means that no later read has the write.
pub(super) fn is_loss(evidence: &Evidence) -> bool {
    matches!(anomaly_name(anomaly(evidence)), "lost" | "lost-write")
}

#[derive(Clone, Copy)]
struct Read<'a> {
    node: Option<&'a str>,
    began: u64,
    ended: u64,
}

/// When the answers turned wrong.
struct Turn<'a> {
    last_right: Option<Read<'a>>,
    first_wrong: Read<'a>,
    /// Whether the node of `first_wrong` had shown the write before.
    had_write: bool,
}

/// Keeps the faults between the last right and the first wrong read, and puts the likeliest first. Returns the part of
/// `interval` that they leave.
pub(super) fn narrow(
    record: &Record<'_>,
    evidence: &Evidence,
    roles: Roles<'_>,
    interval: (u64, u64),
    faults: &mut Faults<'_>,
) -> (u64, u64) {
    if faults.0.len() < 2 || faults.0.iter().all(|(_, relation)| *relation == Relation::Before) {
        return interval;
    }
    let (mut from, mut to) = interval;
    let mut witnesses = Vec::from_iter(roles.reveals.and_then(|it| record.node_name(it)));
    if is_loss(evidence) {
        witnesses.extend(roles.contradicts.and_then(|it| record.node_name(it)));
    }
    if let Some(turn) = turn(record, evidence, roles, to) {
        witnesses.extend(turn.first_wrong.node);
        let since = turn.last_right.map_or(from, |read| read.began);
        let unreplicated = roles.contradicts.filter(|_| !turn.had_write);
        let is_suspect = |attempt: &Attempt| {
            overlaps(attempt, since, turn.first_wrong.ended)
                || unreplicated.is_some_and(|write| isolates(record, attempt, write))
        };
        let suspects = Vec::from_iter(faults.0.iter().copied().filter(|(it, _)| is_suspect(it)));
        if (1..faults.0.len()).contains(&suspects.len()) {
            let earliest = suspects.iter().map(|(it, _)| it.time).fold(since, u64::min);
            from = from.max(earliest);
            to = to.min(turn.first_wrong.ended);
            faults.0 = suspects;
        }
    }
    let holders = holders(record, witnesses);
    cold::sort_by_key(&mut faults.0, |(attempt, _)| rank(attempt, &holders));
    (from, to)
}

fn overlaps(attempt: &Attempt, from: u64, to: u64) -> bool {
    attempt.time <= to && healed_at(attempt).is_none_or(|end| end >= from)
}

/// Returns whether a fault may have kept a write on the node that acknowledged it. That node goes on returning it,
/// also some time after the fault.
fn isolates(record: &Record<'_>, attempt: &Attempt, write: &QuotedOperation) -> bool {
    let acknowledged = write.ret_time.unwrap_or(write.call_time);
    let writers = holders(record, Vec::from_iter(record.node_name(write)));
    Threat::of(attempt) == Some(Threat::Separation)
        && overlaps(attempt, write.call_time, acknowledged.saturating_add(FAULT_LOOKBACK))
        && hits(attempt, &writers)
}

/// A fault without nodes, such as a ring of partitions, affects them all.
fn hits(attempt: &Attempt, nodes: &[&str]) -> bool {
    attempt.nodes.is_empty() || attempt.nodes.iter().any(|node| nodes.contains(&node.as_str()))
}

/// Returns the nodes that have the data which the `witnesses` answer with. A service has it in its stores.
fn holders<'r>(record: &'r Record<'_>, witnesses: Vec<&'r str>) -> Vec<&'r str> {
    let roles = &record.plan.roles;
    let stores = roles.iter().filter(|role| !role.is_own).flat_map(|role| &role.nodes);
    let stores = Vec::from_iter(stores.map(String::as_str));
    let is_service = roles.first().is_some_and(|role| role.is_own);
    if is_service && !stores.is_empty() { stores } else { witnesses }
}

/// A lower rank is named earlier.
fn rank(attempt: &Attempt, holders: &[&str]) -> u8 {
    match (Threat::of(attempt), hits(attempt, holders)) {
        (None, _) | (Some(Threat::Separation), false) => 3,
        (Some(Threat::Separation), true) => 1,
        (Some(_), true) => 0,
        (Some(_), false) => 2,
    }
}

/// Goes back through the reads that had ended by `until`.
fn turn<'a>(record: &Record<'a>, evidence: &Evidence, roles: Roles<'_>, until: u64) -> Option<Turn<'a>> {
    let mut reads = judged_reads(record, evidence, roles, until)?.skip_while(|(_, is_right)| *is_right);
    let (mut first_wrong, _) = reads.next()?;
    let mut wrong_nodes = vec![first_wrong.node];
    let mut right_here = None;
    let mut right_elsewhere = None;
    // While other nodes still have the write, their answers say nothing about when this node missed it.
    let mut is_gone_everywhere = is_loss(evidence);
    for (read, is_right) in reads {
        let is_here = read.node == first_wrong.node;
        match (is_right, is_here) {
            (true, true) => {
                right_here = Some(read);
                break;
            }
            (true, false) if right_elsewhere.is_none() => {
                right_elsewhere = Some(read);
                is_gone_everywhere |= wrong_nodes.contains(&read.node);
            }
            (false, _) if right_elsewhere.is_none() => {
                first_wrong = read;
                wrong_nodes.push(read.node);
            }
            (false, true) => {
                first_wrong = read;
                is_gone_everywhere = false;
            }
            (_, false) => {}
        }
    }
    let writer = roles.contradicts.and_then(|write| record.node_name(write));
    Some(Turn {
        last_right: right_elsewhere.filter(|_| is_gone_everywhere).or(right_here),
        first_wrong,
        had_write: right_here.is_some() || writer == first_wrong.node,
    })
}

/// What makes an earlier read right.
enum Test {
    Has(Value),
    /// It has another value than the wrong read.
    Differs,
    /// The checker has objected to no read before the wrong one.
    Precedes,
}

fn is_first_violation(record: &Record<'_>, evidence: &Evidence, read: &QuotedOperation) -> bool {
    let tallies = record.results.checkers.0.iter().filter_map(|(_, result)| result.details.get(TALLIES));
    let first = tallies.filter_map(|tally| tally[anomaly(evidence)]["first"].as_u64()).min();
    first.is_some() && first >= read.ret_time
}

/// Returns the reads after the write, the latest first, each with whether it is right.
fn judged_reads<'a>(
    record: &Record<'a>,
    evidence: &Evidence,
    roles: Roles<'_>,
    until: u64,
) -> Option<impl Iterator<Item = (Read<'a>, bool)>> {
    let history = record.history;
    let reveals = roles.reveals?;
    let wrong = history.get(reveals.ret?)?.value;
    let is_keyed = history.get(reveals.call)?.value.as_pair().is_some();
    let test = match roles.shape {
        Shape::NotInSet(element) => Test::Has(element.clone()),
        Shape::OldValue(_) => Test::Differs,
        Shape::Other if reveals.f == "read" && is_first_violation(record, evidence, reveals) => {
            Test::Precedes
        }
        _ => return None,
    };
    let written = roles.contradicts.and_then(|write| write.ret).unwrap_or(0);
    let mut completions = record.reads_between(written, reveals);
    let revealed = reveals.ret;
    completions.extend(revealed);
    let has_nodes = record.plan.records_answering_node();
    let mut budget = MAX_VALUES;
    let in_time = completions.into_iter().rev().filter(move |at| history.event(*at).time <= until);
    Some(in_time.map_while(move |at| {
        let answer = history.event(at);
        let is_right = match &test {
            Test::Has(element) => {
                let held = elements(answer.value, is_keyed)?;
                let mut counted = held.inspect(|_| budget = budget.saturating_sub(1));
                counted.any(|it| it == *element)
            }
            Test::Differs => answer.value != wrong,
            Test::Precedes => Some(at) != revealed,
        };
        budget = budget.checked_sub(1)?;
        let node = answer.node.filter(|_| has_nodes).map(|node| node.as_str());
        let began = history.event(history.partner(at)?).time;
        Some((Read { node, began, ended: answer.time }, is_right))
    }))
}

fn elements(answer: ValueRef<'_>, is_keyed: bool) -> Option<impl Iterator<Item = ValueRef<'_>>> {
    let set = if is_keyed { answer.as_pair()?.1 } else { answer };
    // A set that does not exist is empty.
    Some(set.as_list().into_iter().flatten())
}
