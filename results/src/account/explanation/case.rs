//! Places one piece of evidence in time, among the faults.

use checkers::Evidence;
use checkers::internal::Particulars;

use super::faults::Faults;
use super::record::Record;
use super::titles::anomaly_title;
use super::{Case, EvidenceRef, blame, sentences};
use crate::account::contrast::Contrast;
use crate::judgement::headline::job::JobCase;
use crate::judgement::headline::roles::{Roles, Shape, roles};
use crate::record::check_results::CheckerResult;
use crate::record::evidence::{NOT_LINEARIZABLE, anomaly, quoted};
use crate::record::measurements::{LIMITS, Measurement};
use crate::record::mentions::Mentions;
use crate::text::words::{capitalized, clean, moment};

/// A longer key is left out, because a shortened one would match nothing in the timeline.
const MAX_KEY: usize = 1000;

pub(super) struct Placed<'a> {
    pub(super) case: Case,
    pub(super) roles: Roles<'a>,
    pub(super) contrast: Option<Contrast>,
    pub(super) faults: Faults<'a>,
    /// The interval in which the system went wrong.
    pub(super) interval: Option<(u64, u64)>,
    /// The nodes whose workers ran the job, if the evidence is about one.
    pub(super) workers: Vec<String>,
}

pub(super) fn place<'a>(
    record: &Record<'a>,
    checker: &str,
    index: usize,
    evidence: &'a Evidence,
) -> Placed<'a> {
    let contrast = record.contrast(checker, index);
    let result = record.results.checker(checker);
    let particulars = result.map(|result| result.particulars_at(index)).unwrap_or_default();
    if particulars.job.is_some() {
        return place_job(record, EvidenceRef { checker: checker.to_owned(), index }, evidence, &particulars);
    }
    if result.is_some_and(|result| result.scenario_case(index).is_some()) {
        let times =
            || quoted(evidence).iter().flat_map(|it| [it.call_time, it.ret_time.unwrap_or(it.call_time)]);
        let span = times().min().zip(times().max()).unwrap_or_default();
        let placed = place_limit(record, EvidenceRef { checker: checker.to_owned(), index }, evidence, span);
        return Placed { contrast, ..placed };
    }
    let measurement = result.filter(|_| checker == LIMITS).and_then(|it| Measurement::of_evidence(it, index));
    if let Some(span) = measurement.and_then(|it| it.span) {
        return place_limit(record, EvidenceRef { checker: checker.to_owned(), index }, evidence, span);
    }
    let roles = roles(evidence, &particulars).with_culprit(evidence, contrast.as_ref());
    let key = crate::record::evidence::key(evidence).or(particulars.set.as_ref()).cloned();
    let mentions = Mentions::of(result, evidence, record.clients());
    let whereabouts = if result.is_some_and(CheckerResult::lacks_particulars) {
        crate::record::upgrade::evidence::whereabouts(evidence.sentence()).map(|it| mentions.with_clients(it))
    } else {
        particulars.whereabouts(&|process| format!("client {}", record.clients().number(process)))
    };
    let mut sentence = match sentences::describe(record, evidence, roles, contrast.as_ref()) {
        Some(own) => {
            own + &whereabouts.map(|it| format!(" {}.", capitalized(&clean(&it, 300)))).unwrap_or_default()
        }
        None => sentences::reported(record, evidence, &mentions, key.as_ref(), roles, contrast.as_ref()),
    };
    let time = record.time(roles.reveals.map(|it| it.ret_time.unwrap_or(it.call_time)));
    let already_missing = |time: u64| format!(" It was already missing at {}.", moment(time));
    let interval = roles.reveals.zip(time).map(|(last, time)| {
        let earlier = quoted(evidence).iter().filter(|it| it.ret.is_some_and(|ret| ret < last.call));
        let earlier = earlier.max_by_key(|it| it.ret);
        if let (Evidence::SetElement(_), "lost", Some(seen)) = (evidence, anomaly(evidence), earlier) {
            // The evidence has the last read with the element, so every later one lacks it.
            let others = quoted(evidence).iter().filter(|it| it.call != last.call);
            let missed = others.filter_map(|it| it.ret).max().and_then(|after| record.next_read(after, last));
            // That does not hold for an element that some node has kept to the end.
            let missed = missed.filter(|_| particulars.final_reads.iter().all(|read| !read.has_data));
            sentence.extend(missed.map(already_missing));
            // A node that was cut off keeps returning the element, so `blame` decides about the earlier faults.
            let seen = roles.contradicts.unwrap_or(seen);
            return (seen.ret_time.unwrap_or(seen.call_time), missed.unwrap_or(time));
        }
        if anomaly(evidence) == "hung-operation" {
            // The fault that made it hang began while it was waiting.
            let timeout = record.plan.op_timeout_ms.unwrap_or(0).saturating_mul(1_000_000);
            return (last.call_time, last.call_time.saturating_add(timeout));
        }
        // The read with the largest gap is a late one. Faults after the first miss did not lose the write.
        let lost = roles.contradicts.filter(|_| anomaly(evidence) == "lost-write");
        let missed = lost.and_then(|it| record.same_result_since(it.ret?, last));
        sentence.extend(missed.map(already_missing));
        let from = roles.contradicts.or(earlier).and_then(|it| it.ret_time).unwrap_or(last.call_time);
        (from, missed.unwrap_or(time))
    });
    let interval = interval.map(|late| contrast.as_ref().and_then(|it| it.interval).unwrap_or(late));
    let faults = interval.zip(time).map(|((from, to), time)| Faults::around(record, from, to, time));
    let mut faults = faults.unwrap_or_default();
    let interval = match interval {
        // These need no fault that touches data.
        Some(interval)
            if anomaly(evidence) != "hung-operation" && !matches!(roles.shape, Shape::TwoHolders) =>
        {
            Some(blame::narrow(record, evidence, roles, interval, &mut faults))
        }
        interval => interval,
    };
    let name = key.as_ref().map(|key| key.as_str().map_or_else(|| key.to_string(), str::to_owned));
    let case = Case {
        evidence: EvidenceRef { checker: checker.to_owned(), index },
        key: name.filter(|key| key.len() <= MAX_KEY).map(|key| clean(&key, usize::MAX)),
        sentence,
        time,
        gap: record.time(roles.gap),
    };
    Placed { case, roles, contrast, faults, interval, workers: Vec::new() }
}

/// The checker's sentence has the workers and the times, and needs no word on the client.
fn place_job<'a>(
    record: &Record<'a>,
    shown: EvidenceRef,
    evidence: &'a Evidence,
    particulars: &Particulars,
) -> Placed<'a> {
    let job = JobCase::of(record.history, evidence, particulars);
    let time = record.time(job.as_ref().map(|job| job.time));
    let interval = time.and(job.as_ref()).map(|job| job.interval);
    let sentence = crate::text::words::sentence(evidence.sentence());
    Placed {
        case: Case { evidence: shown, key: None, sentence, time, gap: None },
        roles: Roles::default(),
        contrast: None,
        faults: interval.map(|(from, to)| Faults::around(record, from, to, to)).unwrap_or_default(),
        interval,
        workers: job.iter().flat_map(|job| &job.workers).map(|node| record.shown(node)).collect(),
    }
}

/// A broken limit is about an interval, and its operations are only examples. The faults at its start matter most.
fn place_limit<'a>(
    record: &Record<'a>,
    shown: EvidenceRef,
    evidence: &Evidence,
    span: (u64, u64),
) -> Placed<'a> {
    let (from, to) = span;
    let time = record.time(Some(from));
    let sentence = crate::text::words::sentence(evidence.sentence());
    Placed {
        case: Case { evidence: shown, key: None, sentence, time, gap: None },
        roles: Roles::default(),
        contrast: None,
        faults: time.map(|_| Faults::around(record, from, to, from)).unwrap_or_default(),
        interval: time.map(|_| span),
        workers: Vec::new(),
    }
}

/// Returns the title of the anomaly, as specific as the evidence allows.
pub(super) fn kind_title(result: &CheckerResult, evidence: &Evidence, shape: Shape<'_>) -> String {
    let model = result.details.get("model").and_then(|model| model.as_str());
    match (anomaly(evidence), shape, evidence) {
        ("lost", Shape::NotInSet(_), _) => "Lost set element".to_owned(),
        ("lost", Shape::NotInQueue(_), _) => "Lost queue element".to_owned(),
        ("lost", Shape::OldValue(_), _) => anomaly_title("lost-write"),
        ("duplicated", _, Evidence::Finding(found))
            if found.operations.iter().any(|it| it.f == "generate") =>
        {
            "Duplicate id".to_owned()
        }
        (name @ "G-single-item", _, Evidence::TransactionCycle(cycle))
            if cycle.steps.iter().all(|step| step.relation != "wr") =>
        {
            format!("Transaction missed an earlier write ({name})")
        }
        // Only the fast check of a mutex has a finding, and it looks for overlapping holds.
        (NOT_LINEARIZABLE, _, Evidence::Finding(_)) if model.is_some_and(|it| it.ends_with("mutex")) => {
            anomaly_title("two-holders")
        }
        (name, ..) => anomaly_title(name),
    }
}
