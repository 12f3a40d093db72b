//! The outcomes of injecting and healing a fault.

use machines::nodes::{Answer, NodeError};
use results::internal::NotStarted;
use results::nemesis::events::{EventOutcome, FailureEvidence, StrictString};
use serde_json::{Value as Json, json};

const NO_TRAFFIC: &str =
    "it affected no client traffic; select servers that clients use, or raise --rate or --fault-interval";

/// How a step has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepEnd {
    TookEffect,
    MetNoTraffic,
    /// It had no effect, but may have one at another time.
    Skipped,
    WithoutEffect,
    /// The scenarios have no further point for it.
    OutOfPoints,
}

/// The outcome of an injection: installed with evidence, skipped with a reason, or indeterminate with
/// both.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Injection {
    Installed(Json),
    Skipped(String),
    /// Like `Skipped`, but another attempt would not help.
    Refused(String),
    /// Like `Skipped`, for a fault on connections that had nothing to act on.
    MetNoTraffic,
    Indeterminate(String, Json),
}

impl Injection {
    pub(super) fn is_skipped(&self) -> bool {
        matches!(self, Injection::Skipped(_) | Injection::Refused(_) | Injection::MetNoTraffic)
    }

    /// Returns how the step ends if there is nothing to hold and heal.
    pub(super) fn early_end(&self) -> Option<StepEnd> {
        match self {
            Injection::Installed(_) | Injection::Indeterminate(..) => None,
            Injection::Skipped(_) => Some(StepEnd::Skipped),
            Injection::Refused(_) => Some(StepEnd::WithoutEffect),
            Injection::MetNoTraffic => Some(StepEnd::MetNoTraffic),
        }
    }

    /// Returns the outcome and the evidence to record.
    pub(super) fn into_record(self) -> (EventOutcome, Json) {
        match self {
            Injection::Installed(evidence) => (EventOutcome::Installed, evidence),
            Injection::Skipped(reason) | Injection::Refused(reason) => {
                (EventOutcome::Skipped, failure(reason, None))
            }
            Injection::MetNoTraffic => (EventOutcome::Skipped, failure(NO_TRAFFIC.to_owned(), None)),
            Injection::Indeterminate(reason, found) => {
                (EventOutcome::Indeterminate, failure(reason, Some(found)))
            }
        }
    }
}

/// Returns the evidence for a skipped or indeterminate outcome.
pub(super) fn failure(reason: String, found: Option<Json>) -> Json {
    json!(FailureEvidence { reason: Some(StrictString(reason)), found })
}

/// The outcome of healing a fault.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Healing {
    /// The reason why the fault may still be active, if there is one.
    pub(super) error: Option<String>,
    pub(super) evidence: Json,
    /// The first server that did not restart.
    pub(super) not_started: Option<Box<NotStarted>>,
}

impl Healing {
    /// Returns the outcome and the evidence to record.
    pub(super) fn into_record(self) -> (EventOutcome, Json) {
        let Some(error) = self.error else { return (EventOutcome::Healed, self.evidence) };
        let mut evidence = failure(error, Some(self.evidence));
        if let Some(failure) = self.not_started {
            evidence[NotStarted::KEY] = json!(failure);
        }
        (EventOutcome::Indeterminate, evidence)
    }

    pub(super) fn done(evidence: Json) -> Self {
        Healing { error: None, evidence, not_started: None }
    }
    pub(super) fn indeterminate(error: &str, evidence: Json) -> Self {
        Healing { error: Some(error.to_owned()), evidence, not_started: None }
    }
}

/// The answers of several nodes to the same task.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// The evidence from nodes that performed the task.
    pub(super) evidence: Vec<Json>,
    /// The reasons from nodes that had nothing to do.
    pub(super) nothing: Vec<String>,
    /// The reasons from nodes that do not support the task.
    pub(super) cannot: Vec<String>,
    pub(super) errors: Vec<String>,
    /// The nodes that returned an error. Their state is unknown.
    pub(super) failed_nodes: Vec<String>,
}

impl Extend<Result<Answer, NodeError>> for Answers {
    fn extend<I: IntoIterator<Item = Result<Answer, NodeError>>>(&mut self, answers: I) {
        for answer in answers {
            match answer {
                Ok(Answer::Done(seen)) => self.evidence.push(seen),
                Ok(Answer::Nothing(reason)) => self.nothing.push(reason),
                Ok(Answer::Cannot(reason)) => self.cannot.push(reason),
                Err(error) => {
                    self.errors.push(error.to_string());
                    self.failed_nodes.push(error.node);
                }
            }
        }
    }
}

impl FromIterator<Result<Answer, NodeError>> for Answers {
    fn from_iter<I: IntoIterator<Item = Result<Answer, NodeError>>>(answers: I) -> Self {
        let mut all = Answers::default();
        all.extend(answers);
        all
    }
}

impl Answers {
    /// Returns `Indeterminate` if any node failed, or else `Installed` if any performed the task.
    /// `otherwise` is the default reason for `Skipped`.
    pub(super) fn injection(self, otherwise: &str) -> Injection {
        if !self.errors.is_empty() {
            return Injection::Indeterminate(self.errors.join("; "), json!({"nodes": self.evidence}));
        }
        if !self.evidence.is_empty() {
            return Injection::Installed(json!({"nodes": self.evidence}));
        }
        Injection::Skipped(self.cannot.into_iter().next().unwrap_or_else(|| otherwise.to_owned()))
    }

    /// Reports success unless a node failed. Having nothing to heal is not a failure.
    pub(super) fn healing(self) -> Healing {
        let evidence = json!({"nodes": self.evidence});
        if self.errors.is_empty() {
            Healing::done(evidence)
        } else {
            Healing::indeterminate(&self.errors.join("; "), evidence)
        }
    }
}
