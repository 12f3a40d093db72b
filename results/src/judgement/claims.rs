//! The result of a run as a short list of claims, each with its evidence. Exit code 0 needs every claim shown.

use std::collections::BTreeSet;

use checkers::{EventType, History, Verdict};
use model::key_group::{self, Layout};
use model::system_state::Group;
use serde::Serialize;

use super::failure::Failure;
use super::rules::{crashes, final_reads, room, unsettled, witness_keys};
use crate::evidence::claims::unseen::{self, Unseen};
use crate::record::addresses::Addresses;
use crate::record::check_results::{CheckerResult, HARNESS, SERVICE};
use crate::record::coverage::{CoverageVerdict, FaultCoverage};
use crate::record::limits::Limit;
use crate::record::measurements::{LIMITS, LimitStatus, Measurement};
use crate::record::nemesis::NemesisLog;
use crate::record::reader::ReaderEvent;
use crate::record::run_results::RunResults;
use crate::record::stored_plan::StoredPlan;
use crate::record::system_state::States;
use crate::record::topology::ShardsEvent;
use crate::record::user_tests::NO_WORKLOAD;
use crate::record::witness_keys::WitnessKeysEvent;
use crate::text::words::{clean, counted, number};

/// The results that say whether the run has tested enough.
const OF_TESTING: [&str; 4] = [super::judge::RUN, SERVICE, HARNESS, room::NAME];
const EVERY_SHARD: &str = "every shard reached";
const FAULTS_ON_CONNECTIONS: [&str; 2] = ["partition", "network"];
const MAX_EVIDENCE_BYTES: usize = 600;
const MAX_NAME_BYTES: usize = 100;
const MAX_UNSEEN: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Status {
    Shown,
    Broken,
    NotShown,
    /// Nothing asked for it, so it does not count for the exit code.
    NotClaimed,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Claim {
    pub(crate) claim: String,
    pub(crate) status: Status,
    pub(crate) evidence: String,
    #[serde(skip)]
    is_of_fault: bool,
}

impl Claim {
    fn new(claim: impl Into<String>, status: Status, evidence: &str) -> Self {
        Claim {
            claim: claim.into(),
            status,
            evidence: clean(evidence, MAX_EVIDENCE_BYTES),
            is_of_fault: false,
        }
    }

    fn doubted_by(self, doubt: Option<&str>) -> Self {
        match doubt {
            Some(doubt) if self.status == Status::Shown => Claim::new(self.claim, Status::NotShown, doubt),
            _ => self,
        }
    }
}

/// Lists the claims of a run that Stormglass has recorded.
pub(crate) fn all(
    results: &RunResults,
    history: &History,
    log: &NemesisLog,
    plan: &StoredPlan,
) -> Vec<Claim> {
    let bad_end = bad_end(results, history, log, plan);
    let mut claims = vec![consistent(results, plan).doubted_by(bad_end.as_deref())];
    claims.extend(unread_keys(history, log, plan));
    claims.extend(ShardsEvent::at(log, u64::MAX).map(|event| every_shard(&event, history, log)));
    claims.extend(WitnessKeysEvent::of(log).map(|keys| other_slots(&keys, log, results)));
    claims.extend(older_data(log));
    claims.extend(reader_under_faults(log, results));
    claims.push(recovered(results).doubted_by(bad_end.as_deref()));
    if results.recovery.recovered == Some(true) {
        claims.extend(unseen::all(history, log, plan).iter().take(MAX_UNSEEN).map(of_unseen));
    }
    // A run does not see why the servers of others stop.
    claims
        .extend(Some(no_crash(results)).filter(|it| it.status != Status::Shown || plan.endpoints.is_empty()));
    claims.extend(Measurement::all(results).iter().map(|it| of_limit(it, plan)));
    claims.extend(results.coverage.faults.iter().filter(|fault| fault.requested).map(of_fault));
    claims.push(tested(results));
    claims
}

/// Returns the sentence of a valid run on what it does not claim.
pub(crate) fn not_claimed(claims: &[Claim]) -> Option<String> {
    let omitted = claims.iter().filter(|claim| claim.status == Status::NotClaimed);
    let names = Vec::from_iter(omitted.map(|it| format!("{} ({})", it.claim, it.evidence)));
    (!names.is_empty()).then(|| format!("Not claimed: {}.", names.join("; ")))
}

/// Returns one line for each status, the worst first.
pub(crate) fn lines(claims: &[Claim]) -> Vec<String> {
    let line = |(status, label)| {
        // The coverage lists each class of faults that took effect.
        let listed =
            claims.iter().filter(|it| it.status == status && !(it.is_of_fault && status == Status::Shown));
        let names = Vec::from_iter(listed.map(|it| it.claim.as_str()));
        (!names.is_empty()).then(|| format!("{label}: {}", names.join(", ")))
    };
    let labels = [
        (Status::Broken, "✕ broken"),
        (Status::NotShown, "? not shown"),
        (Status::Shown, "✓ held"),
        (Status::NotClaimed, "– not tested"),
    ];
    labels.into_iter().filter_map(line).collect()
}

pub(crate) fn tested_shards(claims: &[Claim]) -> Option<String> {
    claims
        .iter()
        .find(|it| it.claim == EVERY_SHARD && it.status == Status::Shown)
        .map(|it| it.evidence.clone())
}

fn worst(results: &RunResults, is_meant: impl Fn(&str) -> bool) -> Option<&CheckerResult> {
    let meant = results.checkers.0.iter().rev().filter(|(name, _)| is_meant(name));
    meant.map(|(_, result)| result).max_by_key(|result| result.verdict)
}

/// Says why the system was in no state for its final reads. It has then shown neither its data nor its recovery.
fn bad_end(results: &RunResults, history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<String> {
    results.checker(super::judge::RUN).filter(|run| run.verdict == Verdict::Unknown)?;
    let doubt = unsettled::check(log).or_else(|| final_reads::check(history, log, plan))?;
    Some(doubt.reason)
}

fn consistent(results: &RunResults, plan: &StoredPlan) -> Claim {
    let is_meant = |name: &str| !OF_TESTING.contains(&name) && ![LIMITS, crashes::NAME].contains(&name);
    let claim = |status, evidence: &str| Claim::new("consistent", status, evidence);
    match worst(results, is_meant) {
        Some(result) if result.verdict == Verdict::Invalid => claim(Status::Broken, &result.reason),
        Some(result) if result.verdict == Verdict::Unknown => claim(Status::NotShown, &result.reason),
        // A system that stays down cannot show what it has lost.
        _ if results.recovery.recovered == Some(false)
            && let Some(run) =
                results.checker(super::judge::RUN).filter(|it| it.verdict == Verdict::Unknown) =>
        {
            claim(Status::NotShown, &run.reason)
        }
        _ if plan.workload == NO_WORKLOAD => claim(Status::NotClaimed, "the run had no workload"),
        None if results.verdict == Verdict::Unknown => claim(Status::NotShown, "no checker ran"),
        _ => {
            let operations = counted(results.coverage.operations.total(), "operation");
            claim(Status::Shown, &format!("no violation in {operations}"))
        }
    }
}

fn unread_keys(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<Claim> {
    let (read, written) = final_reads::share_of_keys(history, log, plan).filter(|(read, all)| read < all)?;
    let evidence =
        format!("the final reads saw {} of {}", number(read as u64), counted(written as u64, "written key"));
    Some(Claim::new("no loss of older keys", Status::NotClaimed, &evidence))
}

fn every_shard(event: &ShardsEvent, history: &History, log: &NemesisLog) -> Claim {
    let Layout { primaries, groups, confined_to } = &event.layout;
    let claim =
        |status, evidence: &str| Claim::new(EVERY_SHARD, status, &Addresses::of(log).replace(evidence));
    let shards = counted(primaries.len() as u64, "shard");
    if let Some(primary) = confined_to {
        return claim(
            Status::NotClaimed,
            &format!("the hash tag in the prefix allows 1 of {shards}, that of {primary}"),
        );
    }
    if event.marking.is_none() {
        return claim(
            Status::NotClaimed,
            "only a built-in workload and client, without --initial, spread their keys",
        );
    }
    let successes = history.events().filter(|event| event.event_type == EventType::Ok);
    let mut served = BTreeSet::new();
    served.extend(successes.filter_map(|event| key_group::of_key(event.value.as_pair()?.0.as_str()?)));
    if primaries.is_empty() {
        let groups = counted(served.len() as u64, "group");
        return claim(
            Status::NotClaimed,
            &format!("the shards are hidden, so the keys were spread over {groups}"),
        );
    }
    let has_data = |primary: &&String| {
        groups
            .iter()
            .any(|group| group.primary.as_ref() == Some(*primary) && served.contains(group.name.as_str()))
    };
    match Vec::from_iter(primaries.iter().filter(|it| !has_data(it)).cloned()).as_slice() {
        [] => claim(Status::Shown, &format!("{shards}: {}", primaries.join(", "))),
        others => claim(Status::NotClaimed, &format!("of {shards}, no data was on {}", others.join(", "))),
    }
}

/// A doubt about these keys counts for the claim `consistent`.
fn other_slots(keys: &WitnessKeysEvent, log: &NemesisLog, results: &RunResults) -> Claim {
    let all = counted(keys.count() as u64, "witness key");
    let has_lost = results.checker(witness_keys::NAME).is_some_and(|it| it.verdict == Verdict::Invalid);
    let (status, evidence) = match keys.kept.len() {
        kept if kept == keys.count() => (Status::Shown, format!("{all} on evenly spaced slots")),
        kept if witness_keys::may_be_evicted(log) => {
            (Status::NotClaimed, format!("the servers evicted keys, and {kept} of {all} were left"))
        }
        kept if has_lost => (Status::Broken, format!("{kept} of {all} were found")),
        kept => (Status::NotShown, format!("{kept} of {all} were found")),
    };
    Claim::new("keys on other slots", status, &evidence)
}

/// A hash of all keys needs the role `root`, and reads the whole database of a server that others use.
fn older_data(log: &NemesisLog) -> Option<Claim> {
    let Group::Etcd { voters, .. } = States::of(log)?.before.group else { return None };
    let evidence = "the run compares only revisions; `etcdctl endpoint hashkv --cluster` compares the data";
    let has_several = voters.is_none_or(|all| all.len() > 1);
    has_several.then(|| Claim::new("equal older data on all members", Status::NotClaimed, evidence))
}

fn reader_under_faults(log: &NemesisLog, results: &RunResults) -> Option<Claim> {
    log.marks_of::<ReaderEvent>().next()?;
    let mut installed = results.coverage.faults.iter().filter(|fault| fault.installed > 0);
    installed.find(|fault| FAULTS_ON_CONNECTIONS.contains(&fault.class.as_str()))?;
    let evidence = "they act only on the connections of the workload";
    Some(Claim::new("the reader under faults on connections", Status::NotClaimed, evidence))
}

fn recovered(results: &RunResults) -> Claim {
    let status = match results.recovery.recovered {
        Some(true) => Status::Shown,
        Some(false) => Status::Broken,
        None => Status::NotShown,
    };
    Claim::new("recovered", status, &results.recovery.reason)
}

fn of_unseen(part: &Unseen) -> Claim {
    Claim::new(format!("recovery of {}", clean(&part.name, MAX_NAME_BYTES)), Status::NotClaimed, part.why)
}

fn no_crash(results: &RunResults) -> Claim {
    match results.checker(crashes::NAME).filter(|result| result.verdict != Verdict::Valid) {
        Some(result) => {
            let failure = Failure::attached(result).into_iter().next();
            Claim::new("no crash", Status::Broken, failure.as_ref().map_or(&result.reason, |it| &it.sentence))
        }
        None => Claim::new("no crash", Status::Shown, "no process exited without an excuse"),
    }
}

fn of_limit(measurement: &Measurement, plan: &StoredPlan) -> Claim {
    let Measurement { limit, status, text, .. } = measurement;
    let is_of_roles = matches!(limit, Limit::ServesWithout { .. });
    let status = match status {
        LimitStatus::Kept => Status::Shown,
        LimitStatus::Broken => Status::Broken,
        LimitStatus::Untested if !(is_of_roles && plan.claims_optional_roles) => Status::NotClaimed,
        LimitStatus::Untested | LimitStatus::Stalled | LimitStatus::Unproven => Status::NotShown,
    };
    let evidence = if status == Status::NotClaimed { "not tested" } else { text };
    Claim::new(measurement.name(), status, evidence)
}

fn of_fault(fault: &FaultCoverage) -> Claim {
    let claim = format!("under {} faults", fault.class);
    match fault.installed {
        0 => Claim::new(
            claim,
            Status::NotShown,
            fault.reasons.first().map_or("none took effect", String::as_str),
        ),
        count => Claim {
            is_of_fault: true,
            ..Claim::new(claim, Status::Shown, &format!("{} took effect", number(count)))
        },
    }
}

fn tested(results: &RunResults) -> Claim {
    let claim = |status, evidence: &str| Claim::new("tested enough", status, evidence);
    match worst(results, |name| OF_TESTING.contains(&name)).filter(|result| result.verdict != Verdict::Valid)
    {
        Some(result) => claim(Status::NotShown, &result.reason),
        None if results.coverage.verdict == CoverageVerdict::Thin => {
            claim(Status::NotShown, &results.coverage.reason)
        }
        None => claim(Status::Shown, &results.coverage.reason),
    }
}
