//! Groups and counts all violations.

use std::cmp::Reverse;

use checkers::internal::{Picture, cold};
use checkers::registry::anomaly_name;
use checkers::{Evidence, Verdict};
use serde_json::Value as Json;

use super::case::{kind_title, place};
use super::faults::Faults;
use super::record::Record;
use super::titles::anomaly_title;
use super::{FaultCount, Group};
use crate::judgement::gravity::Gravity;
use crate::judgement::headline::roles::{Shape, roles};
use crate::judgement::headline::{is_violation, ranked, strongest};
use crate::record::check_results::{CheckerResult, FAILURES, TALLIES};
use crate::record::evidence::{NOT_LINEARIZABLE, anomaly};
use crate::record::evidence::{key, picture};
use crate::record::headline::SYMPTOMS;
use crate::text::words::{capitalized, clean, counted, distinct, moment, number};

const MAX_CASES: usize = 20;
const MAX_KINDS: usize = 40;

fn detail<'a>(result: &'a CheckerResult, name: &str) -> &'a Json {
    result.details.get(name).unwrap_or(&Json::Null)
}

/// Returns the groups of each checker that found a violation.
pub(super) fn by_checker(record: &Record<'_>) -> Vec<Vec<Group>> {
    let invalid = record.results.checkers.0.iter().filter(|(_, result)| result.verdict == Verdict::Invalid);
    let mut all: Vec<Vec<Group>> = Vec::new();
    // What the servers reported has no operations to show.
    for (checker, result) in invalid.filter(|(_, result)| !result.details.contains_key(FAILURES)) {
        let tallied =
            detail(result, TALLIES).as_object().into_iter().flatten().map(|(name, _)| name.as_str());
        let mut names = distinct(
            result.evidence.iter().map(anomaly).chain(tallied).filter(|it| is_violation(result, it)),
        );
        let main = strongest(result).map(|(_, evidence)| anomaly(evidence));
        cold::sort_by_key(&mut names, |name| (Some(*name) != main, Gravity::of(name)));
        let groups =
            names.into_iter().take(MAX_KINDS).filter_map(|name| group(record, checker, result, name));
        let mut groups: Vec<Group> = groups.collect();
        // Two checkers may have found the same violations, so their counts cannot be added.
        for group in groups.iter_mut().filter(|it| all.iter().flatten().any(|other| other.title == it.title))
        {
            group.title += &format!(" ({})", clean(checker, 60));
        }
        all.push(groups);
    }
    all
}

fn group<'a>(record: &Record<'a>, checker: &str, result: &'a CheckerResult, name: &str) -> Option<Group> {
    let mut evidence = ranked(result, name);
    let mut tally = &detail(result, TALLIES)[name];
    let (mut count, mut at_least) = total(result, name, evidence.len());
    let symptoms = detail(result, SYMPTOMS).as_array().map_or(&[][..], Vec::as_slice);
    if name == NOT_LINEARIZABLE && symptoms.iter().any(|symptom| symptom != name) {
        // The proofs repeat the symptoms, unless the list says that some key has none.
        symptoms.iter().find(|symptom| *symptom == name)?;
        let named: Vec<_> = result.evidence.iter().filter(|it| anomaly(it) != name).map(key).collect();
        evidence.retain(|(_, proof)| !named.contains(&key(proof)));
        (tally, count, at_least) = (&Json::Null, 1, true);
    }
    let particulars = result.particulars();
    let blaming = evidence.iter().filter(|(index, _)| !particulars[*index].suspects.is_empty());
    let blamed_keys = Vec::from_iter(blaming.map(|(_, it)| key(it)));
    // The search names the operation at which it ended, and that need not be the wrong one.
    evidence.retain(|(_, it)| !matches!(it, Evidence::Linearizability(_)) || !blamed_keys.contains(&key(it)));
    let strongest = evidence.first().map(|&(index, it)| (it, roles(it, &result.particulars_at(index)).shape));
    let unit = match strongest {
        Some((_, Shape::NotInSet(_) | Shape::NotInQueue(_))) => "element",
        Some((proof, _)) if picture(proof) == Picture::Job => "job",
        Some((Evidence::TransactionCycle(_), _)) => "cycle",
        Some((proof, _)) if name == NOT_LINEARIZABLE && key(proof).is_some() => "key",
        Some((_, Shape::OldValue(_))) if name == "stale-read" => "read",
        Some((_, Shape::OldValue(_))) => "write",
        _ => "violation",
    };
    // A search ends at the first contradiction in each object, and more may follow.
    at_least |= name == NOT_LINEARIZABLE && unit != "key";
    let mut amount = format!("{}{}", if at_least { "at least " } else { "" }, counted(count, unit));
    if let Some(keys) = tally["keys"].as_u64().filter(|keys| *keys > 1 && unit != "key") {
        amount += &format!(" on {}", counted(keys, "key"));
    }
    let placed = evidence.iter().take(MAX_CASES).map(|&(index, it)| place(record, checker, index, it));
    let (cases, mut samples): (Vec<_>, Vec<_>) = placed.map(|it| (it.case, it.faults)).unzip();
    // The checker's times are spread over the run, but those of a loss are only the final reads.
    // The fault that affects a job may come long before or after its time.
    let are_times_telling = name != "lost" && unit != "job";
    if let Some(times) =
        tally["times"].as_array().filter(|times| are_times_telling && times.len() > cases.len())
    {
        samples =
            times.iter().filter_map(Json::as_u64).map(|at| Faults::around(record, at, at, at)).collect();
    }
    let tallied = |field: &str| record.time(tally[field].as_u64());
    let times = || cases.iter().filter_map(|case| case.time);
    // A proof is tallied at its last operation, which may come after the wrong answer.
    let is_one_blamed = count == 1 && !blamed_keys.is_empty();
    let bound = |field: &str| tallied(field).filter(|_| !is_one_blamed);
    Some(Group {
        anomaly: clean(anomaly_name(name), 60),
        title: strongest.map_or_else(|| anomaly_title(name), |(it, shape)| kind_title(result, it, shape)),
        count,
        unit: unit.to_owned(),
        at_least,
        amount,
        sampled: tallied("first").is_none() && (at_least || count > cases.len() as u64),
        first: times().chain(bound("first")).min(),
        last: times().chain(bound("last")).max(),
        // The gap of a loss only says how long the run went on.
        longest: tallied("longest")
            .or(cases.iter().filter_map(|case| case.gap).max())
            .filter(|_| name != "lost"),
        faults: count_faults(record, &samples),
        fault_samples: samples.len(),
        cases,
    })
}

fn count_faults(record: &Record<'_>, samples: &[Faults<'_>]) -> Vec<FaultCount> {
    let mut counts = Vec::<FaultCount>::new();
    for (class, label) in samples.iter().flat_map(Faults::kinds) {
        let label = record.shown(&label);
        match counts.iter_mut().find(|known| known.label == label) {
            Some(known) => known.count += 1,
            None => counts.push(FaultCount { class: record.shown(class), label, count: 1 }),
        }
    }
    cold::sort_by_key(&mut counts, |fault| Reverse(fault.count));
    counts
}

/// Returns how often an anomaly occurred, and whether that is a lower bound.
fn total(result: &CheckerResult, name: &str, with_evidence: usize) -> (u64, bool) {
    let count = |field: &str| detail(result, field).as_u64().filter(|count| *count > 0);
    let tally = &detail(result, TALLIES)[name];
    let found = tally["count"].as_u64().or(detail(result, "errors")[name].as_u64());
    let (total, is_partial) = match name {
        "lost" | "stale" => (count(&format!("{name}_count")).or(found), has_doubtful_losses(result)),
        NOT_LINEARIZABLE => match count("objects_invalid") {
            Some(keys) => return (keys, has_open_keys(result)),
            None => (found, true),
        },
        _ => (found, false),
    };
    total.map_or((with_evidence as u64, true), |total| (total, is_partial || tally["at_least"] == true))
}

/// Returns whether dequeues with an unknown outcome may have taken some of the missing elements.
pub(super) fn has_doubtful_losses(result: &CheckerResult) -> bool {
    let (certain, missing) =
        (detail(result, "lost_count").as_u64(), detail(result, "errors")["lost"].as_u64());
    certain.is_some() && certain < missing
}

fn has_open_keys(result: &CheckerResult) -> bool {
    ["objects_open", "unknown_count"].iter().any(|field| detail(result, field).as_u64() > Some(0))
}

/// Says how much one checker found, and when.
pub(super) fn extent(result: &CheckerResult, groups: &[Group]) -> Option<String> {
    let main = groups.first()?;
    let count = |fields: &[&str]| fields.iter().find_map(|field| detail(result, field).as_u64());
    if main.anomaly == "lost" && main.unit == "element" {
        let verb = if main.count == 1 { "was" } else { "were" };
        let all =
            count(&["attempt_count"]).map(|all| format!(" (of {} sent)", number(all))).unwrap_or_default();
        let when = match [0, 1]
            .map(|end| detail(result, TALLIES)["lost"]["acknowledged"][end].as_u64().map(moment))
        {
            [Some(first), Some(last)] if first != last => {
                format!(", acknowledged between {first} and {last}")
            }
            _ => String::new(),
        };
        let kept = match count(&["diverged_count"]).zip(count(&["lost_everywhere_count"])) {
            None | Some((0, _)) => String::new(),
            Some((_, 0)) => " Each is still on another node.".to_owned(),
            Some((_, gone)) => {
                format!(" No node has {} of them; the others are still on some.", number(gone))
            }
        };
        return Some(capitalized(&format!("{} {verb} lost{all}{when}.{kept}", main.amount)));
    }
    let at_least = |is_bound: bool| if is_bound { "at least " } else { "" };
    let keys =
        count(&["objects_invalid", "keys_invalid", "invalid_count"]).zip(count(&["objects", "key_count"]));
    let amount = match keys.filter(|(affected, all)| *affected > 0 && *all > 1) {
        Some((affected, all)) => {
            let verb = if affected == 1 { "is" } else { "are" };
            format!(
                "{}{} of {} keys {verb} affected",
                at_least(has_open_keys(result)),
                number(affected),
                number(all)
            )
        }
        None => {
            let total = groups.iter().map(|group| group.count).fold(0, u64::saturating_add);
            let is_bound = groups.iter().any(|group| group.at_least || group.unit == "key");
            let kinds = if groups.len() > 1 { format!(" of {} kinds", groups.len()) } else { String::new() };
            format!("the check found {}{}{kinds}", at_least(is_bound), counted(total, "violation"))
        }
    };
    let (first, last) =
        (groups.iter().filter_map(|it| it.first).min(), groups.iter().filter_map(|it| it.last).max());
    let is_partial = groups.iter().any(|it| it.sampled || it.at_least || it.anomaly == NOT_LINEARIZABLE);
    let when = match first.map(moment).zip(last.map(moment)).filter(|(first, last)| first != last) {
        Some((first, last)) if is_partial => format!(", with examples from {first} to {last}"),
        Some((first, last)) => format!(", between {first} and {last}"),
        None => String::new(),
    };
    Some(capitalized(&format!("{amount}{when}.")))
}
