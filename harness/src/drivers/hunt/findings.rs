//! Enters the failures of a run among the findings of a hunt.

use results::internal::{FailureKind, Finding, FollowUp, Seen, Weight};

use super::draw::Drawn;
use super::overruns::has_overrun;
use super::{Hunter, Stop, folder};
use crate::drivers::failure_search::sample::Sample;
use crate::drivers::failure_search::sighting::Sighting;

/// Bounds the folders of a system whose messages never repeat. Each class of [`rank`] has this many, so that known
/// findings leave room for new ones.
pub(super) const MAX_FINDINGS: usize = 100;

/// Enters every failure of a run. Returns whether the hunt had its most telling one already.
pub(super) fn enter(
    hunter: &mut Hunter<'_>,
    drawn: &Drawn,
    sample: &Sample,
    follow_up: &FollowUp,
) -> Result<bool, Stop> {
    let mut is_repeat = false;
    let mut has_anomaly = false;
    // One defect usually causes several anomalies, so the others of a run are listed under its first.
    let mut main_anomaly: Option<String> = None;
    let mut seen = Vec::new();
    for sighting in &sample.failures {
        let mut finding = describe(hunter, drawn, sample, sighting, follow_up);
        if sighting.is_of_scenario() {
            finding.same_fields.extend(sighting.goes_with.clone());
        } else if sighting.is_anomaly() && finding.fails() {
            finding.beside.clone_from(&main_anomaly);
            main_anomaly.get_or_insert_with(|| finding.fingerprint.clone());
        }
        if finding.is_established() && is_awaited(hunter, sample, sighting) {
            finding.beside.take_if(|_| !hunter.has_first);
            hunter.has_first = true;
        }
        // A broken invariant is only the first sign of what clients may see later.
        let is_telling =
            sighting.kind != FailureKind::BrokenInvariant && !(has_anomaly && sighting.is_anomaly());
        has_anomaly |= sighting.is_anomaly();
        seen.push((finding.fingerprint.clone(), finding.weight));
        if is_new(&mut hunter.hunt.findings, &mut finding) {
            add(hunter, drawn, sample, finding)?;
        } else {
            is_repeat |= is_telling;
        }
    }
    note_company(&mut hunter.hunt.findings, &seen);
    Ok(is_repeat)
}

/// Counts that the findings of one run have occurred together.
fn note_company(findings: &mut [Finding], seen: &[(String, Weight)]) {
    let is_seen =
        |it: &&mut Finding| seen.iter().any(|(name, weight)| *name == it.fingerprint && *weight == it.weight);
    let mut of_run = Vec::from_iter(findings.iter_mut().filter(is_seen));
    let fingerprints = Vec::from_iter(of_run.iter().map(|finding| finding.fingerprint.clone()));
    for finding in &mut of_run {
        for other in fingerprints.iter().filter(|other| **other != finding.fingerprint) {
            *finding.seen_with.entry(other.clone()).or_default() += 1;
        }
    }
}

/// Returns whether `--first` waits for this failure.
fn is_awaited(hunter: &Hunter<'_>, sample: &Sample, sighting: &Sighting) -> bool {
    match hunter.args.first.as_deref() {
        None => false,
        Some([]) => sighting.kind.blames_system(),
        Some(names) => names.iter().filter_map(|name| sample.shown(name)).any(|it| it.name == sighting.name),
    }
}

/// Returns the finding that a failure would be if it were the first of its fingerprint.
fn describe(
    hunter: &mut Hunter<'_>,
    drawn: &Drawn,
    sample: &Sample,
    sighting: &Sighting,
    follow_up: &FollowUp,
) -> Finding {
    let weight = if drawn.is_promised { Weight::of(sighting, follow_up) } else { Weight::Unpromised };
    let follows_overrun = weight == Weight::Counts
        && !drawn.scenario.repeats_exactly()
        && has_overrun(&hunter.menu.faults, &sighting.moment.faults, &sample.activity.longest_faults);
    let mut finding = Finding {
        fingerprint: sighting.fingerprint.clone(),
        aliases: sighting.aliases.clone(),
        follows: sighting.follows.clone(),
        faults: sighting.moment.faults.clone(),
        workload: drawn.workload().to_owned(),
        anomalies: if sighting.is_anomaly() { sample.anomalies.clone() } else { Vec::new() },
        sentence: sighting.sentence.clone(),
        weight: if follows_overrun { Weight::Unresolved } else { weight },
        follows_overrun,
        awaits_repeat: weight == Weight::Unresolved && *follow_up == FollowUp::Missed,
        count: 1,
        seconds: hunter.spent().as_secs_f64(),
        ..Finding::default()
    };
    let case = hunter.hunt.case_of(drawn.workload());
    let seen = Seen::of(sighting, &sighting.moment.faults, &case);
    if let Some(words) = seen.distinction(hunter.known, !hunter.hunt.has_no_faults) {
        finding.fingerprint += &format!(" ({words})");
        finding.aliases.push(sighting.fingerprint.clone());
        finding.apart_from = Some(sighting.fingerprint.clone());
    }
    finding.known = hunter.entry_for(&finding);
    finding
}

/// Of two runs with one fingerprint, the finding keeps that with the lower rank.
fn rank(finding: &Finding) -> (Weight, bool, bool) {
    (finding.weight, !finding.fails(), finding.beside.is_some())
}

/// Counts a finding that the hunt has, or makes room for a new or better one and returns `true`.
fn is_new(findings: &mut Vec<Finding>, finding: &mut Finding) -> bool {
    let Some(at) = findings.iter().position(|it| it.fingerprint == finding.fingerprint) else {
        let is_alike = |it: &&Finding| rank(it) == rank(finding) && it.exit_code() == finding.exit_code();
        return findings.iter().filter(is_alike).count() < MAX_FINDINGS;
    };
    let earlier = &mut findings[at];
    earlier.same_fields.extend(finding.same_fields.iter().cloned());
    if earlier.weight == finding.weight {
        earlier.count += 1;
        earlier.awaits_repeat &= finding.awaits_repeat;
        finding.count = earlier.count;
        finding.seconds = earlier.seconds;
        finding.seen_with.clone_from(&earlier.seen_with);
    }
    let is_better = rank(finding) < rank(earlier);
    if is_better {
        findings.remove(at);
    }
    is_better
}

fn add(hunter: &mut Hunter<'_>, drawn: &Drawn, sample: &Sample, mut finding: Finding) -> Result<(), Stop> {
    finding.rerun = drawn.scenario.command();
    // The finding counts even if its files cannot be written.
    let kept = folder::create(hunter, &mut finding, &drawn.scenario, sample);
    let fingerprint = finding.fingerprint.clone();
    hunter.hunt.findings.push(finding);
    // Another symptom of a defect that was announced is no news.
    let is_news = |lead: &&Finding| lead.fingerprint == fingerprint && lead.count == 1;
    let news = hunter.hunt.listed().into_iter().map(|(lead, _)| lead).find(is_news);
    if let Some(finding) = news {
        let remark = finding.remark().map(|remark| format!(" ({remark})")).unwrap_or_default();
        hunter.display.say(&format!("{:6.1}s  found {fingerprint}{remark}", finding.seconds));
    }
    if let Err(error) = kept {
        machines::output::lose_result(&format_args!("cannot keep the files of this finding: {error}"));
    }
    hunter.show(true)
}
