//! Explains a violation by its strongest case.

use checkers::evidence::QuotedOperation;
use checkers::internal::{Picture, cold};
use checkers::registry::anomaly_name;
use checkers::{Evidence, Value};

use super::case::{Placed, kind_title, place};
use super::faults::Faults;
use super::record::Record;
use super::{Explanation, KeyOperation, Outcome, Role, groups, leaders, sentences};
use crate::account::contrast::Contrast;
use crate::account::holder_stall::HolderStall;
use crate::account::log_step::LogStep;
use crate::judgement::headline::roles::found;
use crate::judgement::headline::roles::{Roles, Shape};
use crate::judgement::headline::strongest;
use crate::record::check_results::CheckerResult;
use crate::record::evidence::{anomaly, picture, quoted};
use crate::record::limits::Limit;
use crate::record::topology::ShardsEvent;
use crate::text::words::{clean, distinct, list, name, sentence, value};

const MAX_OPERATIONS: usize = 8;
const MAX_STATEMENTS: usize = 60;
const MAX_NAMES: usize = 3;

/// `shown` is the evidence to describe, with its index in `result`.
pub(super) fn explain<'a>(
    record: &Record<'a>,
    checker: &str,
    result: &'a CheckerResult,
    shown: Option<(usize, &'a Evidence)>,
) -> Explanation {
    let mut groups = groups::by_checker(record);
    if shown.map(|(index, _)| index) != strongest(result).map(|(index, _)| index) {
        // The extent of the other violations says nothing about this one.
        let name = shown.map(|(_, evidence)| anomaly_name(anomaly(evidence)));
        let own = groups.into_iter().flatten().find(|group| Some(group.anomaly.as_str()) == name);
        groups = vec![Vec::from_iter(own)];
    }
    let general = Explanation {
        outcome: Outcome::Violation,
        title: format!("Violation found by the checker {}", clean(checker, 60)),
        sentence: sentence(&result.reason),
        extent: groups.first().and_then(|groups| groups::extent(result, groups)),
        groups: groups.into_iter().flatten().collect(),
        ..Explanation::default()
    };
    let Some((index, evidence)) = shown else { return general };
    let Placed { mut case, roles, contrast, faults, interval, workers } =
        place(record, checker, index, evidence);
    let element = match (roles.shape, evidence) {
        (Shape::NotInSet(element) | Shape::NotInQueue(element), _) => Some(value(element)),
        (_, Evidence::SetElement(found)) => Some(value(&found.element)),
        _ => None,
    };
    let (mut cause, mut release) = (None, None);
    match (roles.shape, roles.contradicts.zip(roles.reveals)) {
        (Shape::TwoHolders, Some((holder, second))) => release = record.foreign_release(holder, second),
        // The leader at a final read says nothing about a loss long before.
        (_, Some((write, read))) if anomaly(evidence) != "lost" => {
            cause = leaders::phrase(record, write, read)
        }
        _ => {}
    }
    if let Some(it) = &release {
        let when = record.when(it.call, it.call_time);
        case.sentence +=
            &format!(" In between, client {} sent a release at {when}, which succeeded.", record.client(it));
    }
    let released = release.as_ref().map(|_| "after a release by another client".to_owned());
    // The node that has confirmed a value cannot lag behind it.
    let nodes = [roles.contradicts, roles.reveals].map(|it| record.node(it?));
    let is_same_node = nodes[0].is_some() && nodes[0] == nodes[1];
    let is_absent =
        anomaly(evidence) == "stale-read" && roles.reveals.and_then(found).is_some_and(Value::is_nil);
    let mut title = if is_absent && is_same_node {
        "Missing value".to_owned()
    } else {
        kind_title(result, evidence, roles.shape)
    };
    // These titles end with the word `element`.
    let names_element = match anomaly_name(anomaly(evidence)) {
        "lost" => matches!(roles.shape, Shape::NotInSet(_) | Shape::NotInQueue(_)),
        name => name == "duplicated",
    };
    let mut notes = Vec::new();
    if groups::has_doubtful_losses(result) {
        notes.push(
            "Dequeues with an unknown outcome may have taken some of the missing elements, but not all."
                .to_owned(),
        );
    } else if let Some(element) = element.as_ref().filter(|_| names_element) {
        title += &format!(" {element}");
    }
    let group = case.key.as_deref().filter(|key| model::key_group::of_key(key) == Some(key));
    title += &match group.zip(ShardsEvent::at(record.log, case.time.unwrap_or(u64::MAX))) {
        Some((group, shards)) => format!(" on {}", record.shown(&shards.describe(group))),
        None => on_keys(evidence, result.particulars_at(index).set),
    };
    // The faults around one operation need not explain a percentile or a share.
    let fault_phrase = || faults.phrase(record).filter(|_| !Limit::depends_on_length(anomaly(evidence)));
    let stall = stall(record, evidence, release.as_ref(), roles);
    let stalled = stall.map(|_| "after a lock holder stalled".to_owned());
    title.extend(cause.or(released).or(stalled).or_else(fault_phrase).map(|cause| format!(", {cause}")));
    let operations = operations(record, evidence, roles, contrast.as_ref(), release.as_ref());
    let is_cycle = matches!(evidence, Evidence::TransactionCycle(_));
    // A fault after the first miss of lost data is unrelated, even if it came before the final read.
    let first_shown = interval.filter(|_| faults.0.is_empty()).map(|(_, to)| to);
    let harmed_by = case.time.map(|time| first_shown.map_or(time, |shown| shown.min(time)));
    let mut explanation = Explanation {
        title,
        sentence: case.sentence,
        fault_sentence: fault_sentence(record, &faults, harmed_by, stall)
            .or_else(|| stored_faults(record, case.time)),
        notes,
        anomaly: Some(clean(anomaly_name(anomaly(evidence)), 60)),
        key: case.key,
        element,
        node: roles.reveals.filter(|_| !is_cycle).and_then(|it| record.node(it)).or(workers.first().cloned()),
        time: case.time,
        call: roles.reveals.map(|it| it.call),
        since: record.time(roles.contradicts.and_then(|it| it.ret_time)),
        missed_at: first_shown.filter(|shown| Some(*shown) < case.time),
        gap: case.gap,
        evidence: Some(case.evidence),
        operations,
        faults: faults.listed(record),
        ..general
    };
    explanation.advise_on(record, evidence, roles, &faults, interval);
    if let Some(step) =
        explanation.log_step.take_if(|_| is_absent && is_same_node && !record.plan.endpoints.is_empty())
    {
        let then = "check whether it was flushed, or restarted without its data".to_owned();
        explanation.advise_reading(LogStep { then: Some(then), ..step });
    }
    // The node that took the submission knows less about an attempt than its worker.
    if let Some(step) = explanation.log_step.take_if(|_| !workers.is_empty()) {
        explanation.advise_reading(LogStep { nodes: workers, ..step });
    }
    if let Some(case) = result.scenario_case(index) {
        super::scenario::amend(&mut explanation, &case);
    }
    explanation
}

/// Returns the stall of the client that released the lock of another, or else of the one that shows the violation.
fn stall(
    record: &Record<'_>,
    evidence: &Evidence,
    release: Option<&QuotedOperation>,
    roles: Roles<'_>,
) -> Option<HolderStall> {
    if picture(evidence) != Picture::Locks {
        return None;
    }
    release.into_iter().chain(roles.reveals).find_map(|it| HolderStall::leading_to(record.history, it.call))
}

fn fault_sentence(
    record: &Record<'_>,
    faults: &Faults<'_>,
    time: Option<u64>,
    stall: Option<HolderStall>,
) -> Option<String> {
    match stall {
        Some(stall) => Some(faults.sentence_with_stall(record, time, stall)),
        None => faults.sentence(record, time),
    }
}

/// Names the faults without a history, if the stored headline is about the same moment.
fn stored_faults(record: &Record<'_>, time: Option<u64>) -> Option<String> {
    let headline = record.results.headline.as_ref().filter(|it| it.time == time && !it.faults.is_empty())?;
    Some(sentence(&format!("Faults around that time: {}", headline.faults.join("; "))))
}

fn on_keys(evidence: &Evidence, set: Option<Value>) -> String {
    let keys: Vec<Value> = match evidence {
        Evidence::TransactionCycle(cycle) => distinct(cycle.steps.iter().filter_map(|step| step.key.clone())),
        _ => Vec::from_iter(crate::record::evidence::key(evidence).cloned().or(set)),
    };
    let mut names: Vec<String> = keys.iter().map(name).collect();
    cold::sort_by(&mut names, |a, b| (a.len(), a).cmp(&(b.len(), b)));
    match names.len() {
        0 => String::new(),
        1 => format!(" on key {}", names[0]),
        2..=MAX_NAMES => format!(" on keys {}", list(&names)),
        count => format!(" across {count} keys"),
    }
}

/// Returns the invocations of the operations that left wrong data behind. A later read only shows it.
fn damaging(evidence: &Evidence, roles: Roles<'_>, contrast: Option<&Contrast>) -> Vec<usize> {
    let did_damage = |it: &&QuotedOperation| match anomaly_name(anomaly(evidence)) {
        "aborted-read" | "aborted-event" | "dirty-update" | "G1a" | "revived" | "unexpected-element" => {
            it.fate == "fail"
        }
        "duplicated" => matches!(it.f.as_str(), "add" | "append" | "send"),
        "duplicate-elements" | "lost-append" => true,
        _ => false,
    };
    let others = quoted(evidence).iter().filter(|it| roles.reveals.is_some_and(|read| read.call != it.call));
    let inferred = contrast.iter().flat_map(|it| it.damaging.iter().copied());
    others.filter(did_damage).take(1).map(|it| it.call).chain(inferred).collect()
}

fn operations(
    record: &Record<'_>,
    evidence: &Evidence,
    roles: Roles<'_>,
    contrast: Option<&Contrast>,
    extra: Option<&QuotedOperation>,
) -> Vec<KeyOperation> {
    let damaging = damaging(evidence, roles, contrast);
    let is_keyed = crate::record::evidence::key(evidence).is_some();
    let unquoted = damaging.iter().filter(|call| quoted(evidence).iter().all(|it| it.call != **call));
    let added = Vec::from_iter(unquoted.map(|call| QuotedOperation::at(record.history, *call, is_keyed)));
    let role = |it: &QuotedOperation| match Some(it.call) {
        call if call == roles.reveals.map(|it| it.call) => Role::Reveals,
        call if call == roles.contradicts.map(|it| it.call) => Role::Contradicts,
        _ if damaging.contains(&it.call) => Role::Contradicts,
        _ => Role::Context,
    };
    let mut chosen: Vec<&QuotedOperation> = quoted(evidence).iter().chain(extra).chain(&added).collect();
    let moment = roles.reveals.map_or(0, |it| it.call);
    cold::sort_by_key(&mut chosen, |it| (role(it) == Role::Context, it.call.abs_diff(moment)));
    chosen.truncate(MAX_OPERATIONS);
    cold::sort_by_key(&mut chosen, |it| it.ret.unwrap_or(it.call));
    let described = chosen.into_iter().map(|it| KeyOperation {
        role: role(it),
        did_damage: damaging.contains(&it.call),
        call: it.call,
        process: it.process,
        client: Some(record.client(it)).filter(|client| *client != it.process),
        node: record.node(it),
        text: contrast
            .and_then(|contrast| contrast.label(it.call))
            .map_or_else(|| sentences::operation(it), |text| clean(text, 160)),
        statements: statements(record, it),
        status: clean(&it.fate, 10),
        from: record.time(Some(it.call_time)),
        to: record.time(it.ret_time),
    });
    described.collect()
}

fn statements(record: &Record<'_>, operation: &QuotedOperation) -> Vec<String> {
    let fields = operation.ret.and_then(|ret| record.history.get(ret)?.extra);
    let all = fields.into_iter().flat_map(model::answer::statements);
    all.take(MAX_STATEMENTS).map(|statement| clean(statement, 400)).collect()
}
