//! The rules, one to a file. The first line of each file states its rule.
//!
//! | rules | decide |
//! |---|---|
//! | `replicas`, `availability`, `timeouts`, `stranded_jobs`, `limits`, `invariants`, `assertions`, `broken_rules`, `user_tests`, `witness_keys`, `diverged_members` | violations beside those of the checkers |
//! | `crashes`, `log_errors`, `corrupt_answers`, `unreadable_lines`, `recovery`, `early_end` | the other failures |
//! | `fault_exit`, `lost_dependency`, `restart_policy`, `outages` | what is excused |
//! | `lost_node`, `unfinished`, `late_data`, `interference`, `old_data`, `capped_list`, `unobserved_sync` | which violations are not proven |
//! | `coverage`, `conflict`, `progress`, `incomplete`, `replaced_clients`, `unsettled`, `final_reads`, `fault_effect`, `room` | whether the run tested enough |
//! | `unfit_answers` | a warning, where a correct system may do the same |
//! | `gaps` | whether an `unknown` is harmless |
//!
//! Missing data is not called lost while it still arrives, a process is down or a queue has stopped delivering. A
//! loss that an unobserved sync could explain is `unknown`.
//!
//! # How to add
//!
//! - **Kind of failure.** `results/src/judgement/kind.rs`, a rule here that attaches it to its result, and its call
//!   in `judge.rs`. A test requires a row in `harness/tests/cli/judgement/table.txt`.
//! - **Excuse.** `ExcuseRule` in `results/src/judgement/observation.rs`, a file in `rules/` beside it, and a row in
//!   `results/FORMATS.md`.
//! - **Limit on availability.** `targets/src/types/availability.rs`, `harness/src/engine/{flags,plan}/limits.rs`,
//!   `results/src/record/limits.rs`, a file in `limits/`, and an anomaly.

pub(crate) mod assertions;
pub(crate) mod availability;
pub(crate) mod broken_rules;
pub(crate) mod capped_list;
pub(crate) mod conflict;
pub(crate) mod corrupt_answers;
pub(crate) mod coverage;
pub(crate) mod crashes;
pub(crate) mod diverged_members;
pub(crate) mod early_end;
pub(crate) mod fault_effect;
pub(crate) mod fault_exit;
pub(crate) mod final_reads;
pub(crate) mod gaps;
pub(crate) mod incomplete;
pub(crate) mod interference;
pub(crate) mod invariants;
pub(crate) mod late_data;
pub(crate) mod limits;
pub(crate) mod log_errors;
pub(crate) mod lost_dependency;
pub(crate) mod lost_node;
pub(crate) mod old_data;
pub(crate) mod outages;
pub(crate) mod progress;
pub(crate) mod recovery;
pub(crate) mod replaced_clients;
pub(crate) mod replicas;
pub(crate) mod restart_policy;
pub(crate) mod room;
pub(crate) mod stranded_jobs;
pub(crate) mod timeouts;
pub(crate) mod unfinished;
pub(crate) mod unfit_answers;
pub(crate) mod unobserved_sync;
pub(crate) mod unreadable_lines;
pub(crate) mod unsettled;
pub(crate) mod user_tests;
pub(crate) mod witness_keys;

use std::collections::BTreeSet;

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence, History};

use super::failure::Failure;
use super::kind::FailureKind;

/// Returns the result for a violation that has no operations as evidence.
fn violation(failure: &Failure) -> CheckResult {
    let finding = Finding::new(&History::default(), failure.kind.name(), failure.sentence.clone(), &[]);
    CheckResult::invalid("none", vec![Evidence::Finding(finding)])
}

/// Keeps the first failure of each fingerprint.
pub(super) fn distinct_failures(mut failures: Vec<Failure>) -> Vec<Failure> {
    let mut seen = BTreeSet::new();
    failures.retain(|failure| seen.insert(failure.fingerprint.clone()));
    failures
}

/// Marks an `unknown` that more patience might have avoided. `detail` becomes part of the fingerprint.
fn after_wait(detail: &str, result: CheckResult) -> CheckResult {
    let mut failure = Failure::new(FailureKind::NotJudged, detail, result.reason.clone());
    failure.rests_on_wait = true;
    Failure::attach(&[failure], result)
}

/// Returns the result `run` for a run that did not test what it should.
fn unknown(reason: impl Into<String>) -> CheckResult {
    CheckResult::unknown("phases", reason.into())
}

fn unknown_after_wait(detail: &str, reason: String) -> CheckResult {
    after_wait(detail, unknown(reason))
}
