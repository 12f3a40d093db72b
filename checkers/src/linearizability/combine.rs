//! Combines the results for individual objects into one check result.

use std::borrow::Cow;

use super::explain::Refutation;
use super::report::{report, report_contradiction};
use super::solve::Answer;
use crate::evidence::Evidence;
use crate::history::History;
use crate::model::Model;
use crate::special::Contradiction;
use crate::value::Value;
use crate::verdict::CheckResult;

/// The maximum number of invalid objects, and of undecided objects, to report.
const MAX_REPORTED_OBJECTS: usize = 8;

/// An object's key, size and result.
pub(super) struct Outcome<M: Model> {
    pub(super) key: Option<Value>,
    pub(super) operations: usize,
    pub(super) answer: ObjectResult<M>,
}

pub(super) enum ObjectResult<M: Model> {
    Valid,
    /// Refuted by a special checker.
    Contradiction(Contradiction),
    /// Refuted by the search.
    Refutation(Box<Refutation<M>>),
    Unknown {
        reason: String,
        longest_prefix: usize,
    },
}

impl<M: Model> From<Answer<M>> for ObjectResult<M> {
    fn from(answer: Answer<M>) -> Self {
        match answer {
            Answer::Linearizable => ObjectResult::Valid,
            Answer::NotLinearizable(refutation) => ObjectResult::Refutation(refutation),
            Answer::Unknown { reason, longest_prefix, .. } => {
                ObjectResult::Unknown { reason, longest_prefix }
            }
        }
    }
}

pub(super) fn combine<M: Model>(
    model: &M,
    history: &History,
    algorithm: Cow<'static, str>,
    outcomes: &[Outcome<M>],
) -> CheckResult {
    let mut refuted: Vec<(usize, &Outcome<M>)> = Vec::new();
    let mut open = Vec::new();
    for outcome in outcomes {
        match &outcome.answer {
            ObjectResult::Valid => {}
            ObjectResult::Contradiction(contradiction) => {
                let last = contradiction.operations.last().map_or(0, |&call| call as usize);
                refuted.push((last, outcome));
            }
            ObjectResult::Refutation(refutation) => refuted.push((refutation.blocked, outcome)),
            ObjectResult::Unknown { reason, longest_prefix } => open.push((outcome, reason, *longest_prefix)),
        }
    }
    let done = outcomes.len() - open.len() - refuted.len();
    let still_open: Vec<Value> = open
        .iter()
        .take(MAX_REPORTED_OBJECTS)
        .map(|(outcome, _, longest_prefix)| {
            crate::object!({
                "key": outcome.key,
                "operations": outcome.operations,
                "longest_prefix": longest_prefix,
            })
        })
        .collect();
    let result = if !refuted.is_empty() {
        // Report the earliest violation first.
        refuted.sort_by_key(|(at, _)| *at);
        let reported = refuted.iter().take(MAX_REPORTED_OBJECTS);
        let evidence = reported.filter_map(|(_, outcome)| evidence(model, history, outcome)).collect();
        CheckResult::invalid(algorithm, evidence).with("objects_invalid", refuted.len())
    } else if let Some((outcome, reason, longest_prefix)) = open.first() {
        let after = match longest_prefix {
            0 => String::new(),
            n => format!(" after a linearizable prefix of {n} of {} operations", outcome.operations),
        };
        let which = outcome.key.as_ref().map(|key| format!("key {key}: ")).unwrap_or_default();
        CheckResult::unknown(
            algorithm,
            format!("{which}{reason}{after}; {done} of {} objects are linearizable", outcomes.len()),
        )
    } else {
        return CheckResult::valid(algorithm);
    };
    result.with("objects_linearizable", done).with("objects_open", open.len()).with("open", still_open)
}

fn evidence<M: Model>(model: &M, history: &History, outcome: &Outcome<M>) -> Option<Evidence> {
    let key = outcome.key.as_ref();
    match &outcome.answer {
        ObjectResult::Contradiction(found) => {
            Some(Evidence::Finding(report_contradiction(history, key, found)))
        }
        ObjectResult::Refutation(found) => {
            Some(Evidence::Linearizability(report(model, history, key, found)))
        }
        ObjectResult::Valid | ObjectResult::Unknown { .. } => None,
    }
}
