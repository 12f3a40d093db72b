//! The result of a run as a short list of claims, each with its evidence. Exit code 0 needs every claim shown.

use std::collections::BTreeSet;

use checkers::{EventType, History, Verdict};
use model::key_group::{self, Layout};
use model::system_state::Group;
use serde::Serialize;

use super::claim_words::Topic;
use super::failure::Failure;
use super::rules::{crashes, final_reads, log_errors, replaced_clients, room, unsettled, witness_keys};
use crate::evidence::claims::unseen::{self, Unseen};
use crate::record::addresses::Addresses;
use crate::record::check_results::{CheckerResult, HARNESS, SERVICE};
use crate::record::coverage::{CoverageVerdict, FaultCoverage};
use crate::record::crash_cause::CrashCause;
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
use crate::text::words::{capitalized, clean, counted, number};

/// The results that say whether the run has tested enough.
const OF_TESTING: [&str; 4] = [super::judge::RUN, SERVICE, HARNESS, room::NAME];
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
    topic: Topic,
}

impl Claim {
    fn new(topic: Topic, status: Status, evidence: &str) -> Self {
        Claim { claim: topic.name(), status, evidence: clean(evidence, MAX_EVIDENCE_BYTES), topic }
    }

    fn doubted_by(self, doubt: Option<&str>) -> Self {
        match doubt {
            Some(doubt) if self.status == Status::Shown => Claim::new(self.topic, Status::NotShown, doubt),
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
    let replaced = replaced_clients::check(log).map(|result| result.reason);
    claims.push(recovered(results).doubted_by(bad_end.or(replaced).as_deref()));
    if results.recovery.recovered == Some(true) {
        claims.extend(unseen::all(history, log, plan).iter().take(MAX_UNSEEN).map(of_unseen));
    }
    // A run does not see why the servers of others stop.
    let no_crash = no_crash(results, history, log);
    claims.extend(Some(no_crash).filter(|it| it.status != Status::Shown || plan.endpoints.is_empty()));
    claims.extend(Measurement::all(results).iter().map(|it| of_limit(it, plan)));
    claims.extend(results.coverage.faults.iter().filter(|fault| fault.requested).map(of_fault));
    claims.push(tested(results));
    claims
}

/// A call that hangs cannot be told from one that is slow, so a run with such timeouts claims neither.
pub(crate) fn of_timeouts(timeouts: &str) -> Claim {
    Claim::new(Topic::Untested("whether requests hang".to_owned()), Status::NotClaimed, timeouts)
}

/// Returns the sentence of a valid run on what it does not claim.
pub(crate) fn not_claimed(claims: &[Claim]) -> Option<String> {
    let omitted = claims.iter().filter(|claim| claim.status == Status::NotClaimed);
    let names = Vec::from_iter(omitted.map(|it| format!("{} ({})", it.topic.subject(), it.evidence)));
    (!names.is_empty()).then(|| format!("Not claimed: {}.", names.join("; ")))
}

/// Returns one line of statements for each status, the worst first.
pub(crate) fn lines(claims: &[Claim]) -> Vec<String> {
    // Beside a broken claim, "too little was tested" would read as a doubt about it.
    let has_broken = claims.iter().any(|it| it.status == Status::Broken);
    let is_listed = |it: &&Claim| !(has_broken && it.topic == Topic::TestedEnough);
    let line = |(status, mark)| {
        let listed = claims.iter().filter(is_listed).filter(|it| it.status == status);
        let statements = Vec::from_iter(listed.filter_map(|it| match status {
            Status::Broken => Some(it.topic.broken()),
            Status::NotShown => Some(it.topic.unknown()),
            Status::Shown => it.topic.held(),
            Status::NotClaimed => Some(it.topic.subject()),
        }));
        let text = statements.join(", ");
        let text =
            if status == Status::NotClaimed { format!("Not tested: {text}") } else { capitalized(&text) };
        (!statements.is_empty()).then(|| format!("{mark} {text}"))
    };
    let marks =
        [(Status::Broken, '✕'), (Status::NotShown, '?'), (Status::Shown, '✓'), (Status::NotClaimed, '–')];
    marks.into_iter().filter_map(line).collect()
}

/// Returns whether recovery is unknown, as it is even with served clients if the system never settled.
pub(crate) fn doubts_recovery(claims: &[Claim]) -> bool {
    claims.iter().any(|it| it.topic == Topic::Recovered && it.status == Status::NotShown)
}

pub(crate) fn tested_shards(claims: &[Claim]) -> Option<String> {
    claims
        .iter()
        .find(|it| it.topic == Topic::EveryShard && it.status == Status::Shown)
        .map(|it| it.evidence.clone())
}

fn worst(results: &RunResults, is_meant: impl Fn(&str) -> bool) -> Option<&(String, CheckerResult)> {
    let meant = results.checkers.0.iter().rev().filter(|(name, _)| is_meant(name));
    meant.max_by_key(|(_, result)| result.verdict)
}

/// Says why the system was in no state for its final reads. It has then shown neither its data nor its recovery.
fn bad_end(results: &RunResults, history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<String> {
    results.checker(super::judge::RUN).filter(|run| run.verdict == Verdict::Unknown)?;
    let doubt = unsettled::check(log).or_else(|| final_reads::check(history, log, plan))?;
    Some(doubt.reason)
}

fn consistent(results: &RunResults, plan: &StoredPlan) -> Claim {
    let is_of_crash =
        |name: &str| name == crashes::NAME || name == log_errors::NAME && log_errors::doubts(results);
    let is_meant = |name: &str| !OF_TESTING.contains(&name) && name != LIMITS && !is_of_crash(name);
    let claim = |status, evidence: &str| Claim::new(Topic::Consistent, status, evidence);
    match worst(results, is_meant) {
        Some((checker, result)) if result.verdict == Verdict::Invalid => {
            Claim::new(Topic::broken_by(checker), Status::Broken, &result.reason)
        }
        Some((_, result)) if result.verdict == Verdict::Unknown => claim(Status::NotShown, &result.reason),
        // A system that stays down, or that refuses changes, cannot show what it would have lost.
        _ if results.recovery.recovered == Some(false) && results.verdict == Verdict::Unknown => {
            let doubt = worst(results, |_| true).filter(|(_, it)| it.verdict == Verdict::Unknown);
            claim(Status::NotShown, doubt.map_or(&results.coverage.reason, |(_, it)| &it.reason))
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
    Some(Claim::new(Topic::OlderKeys, Status::NotClaimed, &evidence))
}

fn every_shard(event: &ShardsEvent, history: &History, log: &NemesisLog) -> Claim {
    let Layout { primaries, groups, confined_to } = &event.layout;
    let claim =
        |status, evidence: &str| Claim::new(Topic::EveryShard, status, &Addresses::of(log).replace(evidence));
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
    Claim::new(Topic::OtherSlots, status, &evidence)
}

/// A hash of all keys needs the role `root`, and reads the whole database of a server that others use.
fn older_data(log: &NemesisLog) -> Option<Claim> {
    let Group::Etcd { voters, .. } = States::of(log)?.before.group else { return None };
    let evidence = "the run compares only revisions; `etcdctl endpoint hashkv --cluster` compares the data";
    let has_several = voters.is_none_or(|all| all.len() > 1);
    has_several.then(|| {
        Claim::new(
            Topic::Untested("equal older data on all members".to_owned()),
            Status::NotClaimed,
            evidence,
        )
    })
}

fn reader_under_faults(log: &NemesisLog, results: &RunResults) -> Option<Claim> {
    log.marks_of::<ReaderEvent>().next()?;
    let mut installed = results.coverage.faults.iter().filter(|fault| fault.installed > 0);
    installed.find(|fault| FAULTS_ON_CONNECTIONS.contains(&fault.class.as_str()))?;
    let evidence = "they act only on the connections of the workload";
    Some(Claim::new(
        Topic::Untested("the reader under faults on connections".to_owned()),
        Status::NotClaimed,
        evidence,
    ))
}

fn recovered(results: &RunResults) -> Claim {
    let status = match results.recovery.recovered {
        Some(true) => Status::Shown,
        _ if results.stayed_down() => Status::Broken,
        _ => Status::NotShown,
    };
    Claim::new(Topic::Recovered, status, &results.recovery.reason)
}

fn of_unseen(part: &Unseen) -> Claim {
    let name = format!("recovery of {}", clean(&part.name, MAX_NAME_BYTES));
    Claim::new(Topic::Untested(name), Status::NotClaimed, part.why)
}

fn no_crash(results: &RunResults, history: &History, log: &NemesisLog) -> Claim {
    match results.checker(crashes::NAME).filter(|result| result.verdict != Verdict::Valid) {
        Some(result) => {
            let failure = Failure::attached(result).into_iter().next();
            let first = log.crashes.iter().find(|crash| crash.excuse.is_none());
            let is_mistake = first.is_some_and(|it| matches!(it.cause(history), CrashCause::Mistake(_)));
            let topic = if is_mistake { Topic::Protocol } else { Topic::NoCrash };
            Claim::new(topic, Status::Broken, failure.as_ref().map_or(&result.reason, |it| &it.sentence))
        }
        None if log_errors::doubts(results) => {
            Claim::new(Topic::NoCrash, Status::NotShown, log_errors::DOUBT)
        }
        None => Claim::new(Topic::NoCrash, Status::Shown, "no process exited without an excuse"),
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
    Claim::new(Topic::Limit(measurement.name()), status, evidence)
}

fn of_fault(fault: &FaultCoverage) -> Claim {
    let topic = Topic::Fault(fault.class.clone());
    match fault.installed {
        0 => Claim::new(
            topic,
            Status::NotShown,
            fault.reasons.first().map_or("none took effect", String::as_str),
        ),
        count => Claim::new(topic, Status::Shown, &format!("{} took effect", number(count))),
    }
}

fn tested(results: &RunResults) -> Claim {
    let claim = |status, evidence: &str| Claim::new(Topic::TestedEnough, status, evidence);
    match worst(results, |name| OF_TESTING.contains(&name)).filter(|(_, it)| it.verdict != Verdict::Valid) {
        Some((_, result)) => claim(Status::NotShown, &result.reason),
        None if results.coverage.verdict == CoverageVerdict::Thin => {
            claim(Status::NotShown, &results.coverage.reason)
        }
        None => claim(Status::Shown, &results.coverage.reason),
    }
}
