//! Selects what the pictures of a report show. `results/report/picture/` lays it out.
//!
//! Scenes come from the complete history, because the page may hold only a sample of the operations.
//! `scene.d.ts` describes the JSON.

mod jobs;
mod locks;
mod losses;
mod register;
mod service;
mod source;
mod states;

use checkers::Evidence;
use checkers::evidence::QuotedOperation;
use checkers::internal::{Facts, Particulars, Picture, Subject, cold};
use serde_json::{Value as Json, json};

use self::jobs::Lives;
use self::source::{Object, Source};
use super::ReportInput;
use crate::account::contrast::Contrast;
use crate::judgement::headline::roles::roles;
use crate::judgement::rules::fault_effect;
use crate::record::addresses::Addresses;
use crate::record::check_results::CheckerResult;
use crate::record::evidence::picture;
use crate::record::evidence::{PROGRAM, anomaly, quoted};
use crate::record::exit_code;
use crate::record::lanes::Clients;
use crate::record::nemesis::NemesisLog;
use crate::text::words;

const MAX_OPERATIONS: usize = 120;
/// A failing window is often a single read. Earlier operations fill it up to this number.
const MIN_OPERATIONS: usize = 4;

/// Adds a `scene` and a `comparison` to each piece of evidence in the page data, and the parts
/// `losses` and `service_scene`.
pub(super) fn attach(
    data: &mut Json,
    input: &ReportInput<'_>,
    log: &NemesisLog,
    addresses: &Addresses,
    clients: Clients,
) {
    let ReportInput { results, history, .. } = input;
    let mut source = Source::new(history, addresses, &results.evidence().collect::<Vec<_>>());
    let plan = results.plan();
    source.has_nodes = plan.records_answering_node();
    // A model can be replayed only from its own initial state.
    let steps = if plan.initial.is_none() { states::MAX_STEPS } else { 0 };
    let particulars = results.checkers.0.iter().flat_map(|(_, result)| result.particulars());
    let lives = Lives::of(history, particulars.filter_map(|it| it.job));
    let mut scenes = Scenes { source: &source, lives, losses: Vec::new(), steps };
    let checkers = data["checkers"].as_array_mut().into_iter().flatten();
    for ((name, result), checker) in results.checkers.0.iter().zip(checkers) {
        for (place, shown) in checker["evidence"].as_array_mut().into_iter().flatten().enumerate() {
            let index = shown["index"].as_u64().map_or(place, |index| index as usize);
            let contrast = Contrast::of(history, clients, (name, result), index);
            shown["scene"] = scenes.scene(name, result, index, contrast.as_ref()).into();
            shown["comparison"] = json!(contrast.map(|it| it.table));
            addresses.replace_in_json(&mut shown["comparison"]);
        }
    }
    data["losses"] = scenes.losses.into_iter().map(|(_, losses)| losses).collect();
    let lacks_service = results.recovery.recovered == Some(false)
        || !data["low_service"].is_null()
        || results.checkers.0.iter().any(|(name, result)| match result.verdict {
            checkers::Verdict::Invalid => result.evidence.iter().all(|it| quoted(it).is_empty()),
            checkers::Verdict::Unknown => ["service", "servers", "stats"].contains(&name.as_str()),
            checkers::Verdict::Valid => false,
        });
    let lacks_class = results.coverage.faults.iter().any(|fault| fault.requested && fault.installed == 0);
    let lacks_fault =
        results.exit_code == exit_code::UNKNOWN && (lacks_class || fault_effect::check(log, &plan).is_some());
    data["service_scene"] =
        (lacks_service || lacks_fault).then(|| service::scene(&source, log)).flatten().into();
}

struct Scenes<'s> {
    source: &'s Source<'s>,
    lives: Lives<'s>,
    /// The lost elements by the last read that reveals them, which many pieces of evidence share.
    losses: Vec<(usize, Json)>,
    /// The model steps that are left for this report.
    steps: usize,
}

impl Scenes<'_> {
    fn scene(
        &mut self,
        checker: &str,
        result: &CheckerResult,
        index: usize,
        contrast: Option<&Contrast>,
    ) -> Option<Json> {
        let (source, evidence) = (self.source, result.evidence.get(index)?);
        // Stored results may lie beside a truncated history.
        if quoted(evidence).iter().any(|it| it.ret.unwrap_or(it.call) >= source.history.len()) {
            return None;
        }
        let particulars = result.particulars_at(index);
        if picture(evidence) == Picture::Job && particulars.job.is_some() {
            return self.lives.scene(source, evidence, &particulars);
        }
        let roles = roles(evidence, &particulars).with_culprit(evidence, contrast);
        let last = roles.reveals.or(quoted(evidence).last())?;
        let object = source.object(checker, evidence);
        let (mut operations, optional) = operations(&object, result, evidence, last.call);
        operations.extend(contrast.iter().flat_map(|it| it.added(evidence)).map(|call| object.quote(call)));
        let mut total = operations.len();
        let role = |call: usize| match () {
            () if roles.reveals.is_some_and(|it| it.call == call) => "reveals",
            () if roles.contradicts.is_some_and(|it| it.call == call) => "contradicts",
            () if optional.contains(&call) => "optional",
            () => "context",
        };
        cold::sort_by_key(&mut operations, |it| {
            (role(it.call) != "contradicts", it.call.abs_diff(last.call))
        });
        operations.truncate(MAX_OPERATIONS);
        cold::sort_by_key(&mut operations, |it| it.call);
        let mut drawn: Vec<Json> = operations.iter().map(|it| source.drawn(it, role(it.call))).collect();
        for (shown, it) in drawn.iter_mut().zip(&operations) {
            if let Some(label) = contrast.and_then(|contrast| contrast.label(it.call)) {
                shown["text"] = words::clean(&source.addresses.replace(label), 160).into();
            }
        }
        let mut scene = json!({"gap": roles.gap.map(words::duration)});
        let model = result.details.get("model").and_then(Json::as_str);
        let first = operations.first()?.call;
        // Other guarantees do not tie the state to real time.
        if Facts::by_name(checker).subject == Subject::State {
            let is_register = model.is_none_or(|it| it.ends_with("register") && !it.contains("multi"));
            let values = match model {
                _ if is_register => register::values(&object, first, last, !particulars.suspects.is_empty()),
                Some(model) => states::states(&object, model, first, last, &mut self.steps),
                None => None,
            };
            scene["values"] = values.or_else(|| states::recorded(source, evidence, last)).into();
        } else if result.algorithm == PROGRAM {
            // The pictures of locks and losses assume the rules of the built-in checkers.
        } else if model.is_none()
            && (picture(evidence) == Picture::Locks || operations.iter().any(|it| it.f == "acquire"))
        {
            let added = locks::add(&mut scene, &object, anomaly(evidence), &operations, last);
            total += added.len();
            drawn.extend(added);
        } else if picture(evidence) == Picture::Losses {
            scene["losses"] = self.losses(&object, checker, last.call, &particulars).into();
        }
        if let Evidence::Linearizability(found) = evidence {
            total += found.window_omitted;
        }
        scene["total"] = total.into();
        scene["operations"] = drawn.into();
        Some(scene)
    }

    fn losses(
        &mut self,
        object: &Object<'_>,
        checker: &str,
        read: usize,
        particulars: &Particulars,
    ) -> usize {
        // The checker has counted what any final read lacks.
        let finals = particulars.final_reads.iter().map(|it| it.call).filter(|call| object.has(*call));
        let finals = Vec::from_iter(cold::set(finals.chain([read])));
        let last = finals[finals.len() - 1];
        self.losses.iter().position(|(known, _)| *known == last).unwrap_or_else(|| {
            self.losses.push((last, losses::of(object, checker, &finals).into()));
            self.losses.len() - 1
        })
    }
}

/// Returns the operations to draw, and the invocations of those that the proof does not need.
fn operations(
    object: &Object<'_>,
    result: &CheckerResult,
    evidence: &Evidence,
    last: usize,
) -> (Vec<QuotedOperation>, Vec<usize>) {
    let Evidence::Linearizability(found) = evidence else { return (quoted(evidence).to_vec(), Vec::new()) };
    if let Some(smallest) = result.smallest.as_ref().filter(|it| it.needed.contains(&last)) {
        let calls = smallest.operations.iter().map(|it| it.call);
        return (smallest.operations.clone(), calls.filter(|call| !smallest.needed.contains(call)).collect());
    }
    let earlier = found.prefix.iter().rev().filter(|call| found.window.iter().all(|it| it.call != **call));
    let earlier = earlier.take(MIN_OPERATIONS.saturating_sub(found.window.len()));
    (
        earlier.map(|call| object.quote(*call)).chain(found.window.clone()).collect(),
        found.window_optional.clone(),
    )
}

#[cfg(test)]
mod tests;
