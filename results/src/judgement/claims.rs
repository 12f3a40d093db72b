//! The result of a run as a short list of claims, each with its evidence. Exit code 0 needs every claim shown.

use checkers::{History, Verdict};
use serde::Serialize;

use super::failure::Failure;
use super::rules::recovery::unseen::{self, Unseen};
use super::rules::{crashes, final_reads, room};
use crate::record::check_results::{CheckerResult, HARNESS, SERVICE};
use crate::record::coverage::{CoverageVerdict, FaultCoverage};
use crate::record::limits::Limit;
use crate::record::measurements::{LIMITS, LimitStatus, Measurement};
use crate::record::nemesis::NemesisLog;
use crate::record::run_results::RunResults;
use crate::record::stored_plan::StoredPlan;
use crate::record::user_tests::NO_WORKLOAD;
use crate::text::words::{clean, counted, number};

/// The results that say whether the run has tested enough.
const OF_TESTING: [&str; 4] = [super::judge::RUN, SERVICE, HARNESS, room::NAME];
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
}

impl Claim {
    fn new(claim: impl Into<String>, status: Status, evidence: &str) -> Self {
        Claim { claim: claim.into(), status, evidence: clean(evidence, MAX_EVIDENCE_BYTES) }
    }
}

/// Lists the claims of a run that Stormglass has recorded.
pub(crate) fn all(
    results: &RunResults,
    history: &History,
    log: &NemesisLog,
    plan: &StoredPlan,
) -> Vec<Claim> {
    let mut claims = vec![consistent(results, plan)];
    claims.extend(unread_keys(history, log, plan));
    claims.push(recovered(results));
    if results.recovery.recovered == Some(true) {
        claims.extend(unseen::all(history, log, plan).iter().take(MAX_UNSEEN).map(of_unseen));
    }
    claims.push(no_crash(results));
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

fn worst(results: &RunResults, is_meant: impl Fn(&str) -> bool) -> Option<&CheckerResult> {
    let meant = results.checkers.0.iter().rev().filter(|(name, _)| is_meant(name));
    meant.map(|(_, result)| result).max_by_key(|result| result.verdict)
}

fn consistent(results: &RunResults, plan: &StoredPlan) -> Claim {
    let is_meant = |name: &str| !OF_TESTING.contains(&name) && ![LIMITS, crashes::NAME].contains(&name);
    let claim = |status, evidence: &str| Claim::new("consistent", status, evidence);
    match worst(results, is_meant) {
        Some(result) if result.verdict == Verdict::Invalid => claim(Status::Broken, &result.reason),
        Some(result) if result.verdict == Verdict::Unknown => claim(Status::NotShown, &result.reason),
        _ if plan.workload == NO_WORKLOAD => claim(Status::NotClaimed, "the run had no workload"),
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
    Claim::new(limit.to_string(), status, evidence)
}

fn of_fault(fault: &FaultCoverage) -> Claim {
    let claim = format!("under {} faults", fault.class);
    match fault.installed {
        0 => Claim::new(
            claim,
            Status::NotShown,
            fault.reasons.first().map_or("none took effect", String::as_str),
        ),
        count => Claim::new(claim, Status::Shown, &format!("{} took effect", number(count))),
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
