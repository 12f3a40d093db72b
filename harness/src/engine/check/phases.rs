//! Checks that a run went through all its phases, and that each tested what it should.

use checkers::{CheckResult, History};
use results::internal::{
    ENDED_AT_PROOF, Failure, FailureKind, Gap, SeveralPrimariesEvent, StoredPlan, Unproven, stable,
};
use results::nemesis::events::{FromValue, ProofEvent, SettleEvent, StrictString, phase};
use results::nemesis::{NemesisLog, Outcome};
use results::run_results::Recovery;

use super::final_reads::{failed_final_read, has_final_read};
use super::recovery;
use crate::faults::place::has_name;

/// The name of this check in the results.
pub(super) const NAME: &str = "run";

fn unknown(reason: impl Into<String>) -> CheckResult {
    CheckResult::unknown("phases", reason.into())
}

/// Marks an `unknown` that more patience might have avoided. `detail` becomes part of the fingerprint.
pub(super) fn after_wait(detail: &str, result: CheckResult) -> CheckResult {
    let mut failure = Failure::new(FailureKind::NotJudged, detail, result.reason.clone());
    failure.rests_on_wait = true;
    Failure::attach(&[failure], result)
}

fn unknown_after_wait(detail: &str, reason: String) -> CheckResult {
    after_wait(detail, unknown(reason))
}

/// Returns why the run is too incomplete to be `valid`, or `None` if it is complete.
pub(super) fn incomplete(log: &NemesisLog, plan: Option<&StoredPlan>) -> Option<CheckResult> {
    if plan.is_none() {
        return Some(unknown("there is no plan.json, so the requested faults are unknown"));
    }
    if let Some(ProofEvent { anomaly, .. }) = log.first() {
        let reason = format!("the run ended when {anomaly} was proven; --keep-going runs to the end");
        return Some(unknown(reason).with(ENDED_AT_PROOF, true));
    }
    if !log.phases.iter().any(|phase| phase.name == phase::DONE) {
        let last = log.phases.last().map_or("before its first phase", |phase| phase.name.as_str());
        return Some(unknown(format!("the run did not finish; it ended in the phase `{last}`")));
    }
    let Recovery { recovered, reason, .. } = recovery(log);
    recovered.is_none().then(|| {
        let what = "could not determine whether the system recovered";
        let reason = if reason.is_empty() { what.to_owned() } else { format!("{what}: {reason}") };
        match Unproven::of(log) {
            // A backlog says nothing against the system, but it must hide no other reason.
            Some(Unproven::StillProgressing) => {
                unsettled(log).unwrap_or_else(|| Gap::Undecided.attach(unknown(reason)))
            }
            _ => unknown_after_wait(what, reason),
        }
    })
}

/// Returns what a finished run failed to test. The harmless reason comes last, so that it hides no other.
pub(super) fn untested(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<CheckResult> {
    unsettled(log).or_else(|| unread(history, log, plan)).or_else(|| fault_without_effect(log, plan))
}

fn unsettled(log: &NemesisLog) -> Option<CheckResult> {
    let mut waits = log.marks_of::<SettleEvent>().filter_map(|mark| SettleEvent::from_value(&mark.value));
    let StrictString(missing) = waits.find_map(|settle| settle.missing)?;
    let reason = format!("the system did not settle, so the final reads may hide lost writes: {missing}");
    let Some(SeveralPrimariesEvent { nodes }) = log.first() else {
        return Some(unknown_after_wait(&format!("not settled, {}", stable(&missing)), reason));
    };
    let sentence = format!("all faults were healed, but {missing}");
    let failure = Failure { nodes, ..Failure::new(FailureKind::SeveralPrimaries, "after healing", sentence) };
    Some(Failure::attach(&[failure], unknown(reason)))
}

fn unread(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<CheckResult> {
    let what = if has_final_read(history, log)? {
        // Built-in workloads read a sample, each key once. A file's final reads are repeated, and all are needed.
        plan.workload_definition.as_ref()?;
        format!("the final {} failed at every attempt", failed_final_read(history, log)?)
    } else {
        "none of the final reads succeeded".to_owned()
    };
    Some(unknown_after_wait("final reads failed", format!("{what}, so lost writes cannot be ruled out")))
}

fn fault_without_effect(log: &NemesisLog, plan: &StoredPlan) -> Option<CheckResult> {
    let took_effect = |wanted: &str| {
        let mut installed = log.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Installed);
        installed.any(|it| has_name(&it.class, it.kind.as_deref().unwrap_or_default(), it.place(), wanted))
    };
    let kind = plan.fault_kinds.iter().find(|kind| !took_effect(kind))?;
    Some(
        Gap::FaultWithoutEffect
            .attach(unknown(format!("the fault `{kind}` was requested but never took effect"))),
    )
}
