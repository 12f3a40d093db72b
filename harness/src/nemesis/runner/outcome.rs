//! What became of an injection, and of a healing.

use serde_json::{Value as Json, json};

use crate::nodes::{Answer, NodeError};

/// What became of an injection. DESIGN §4.3.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Injection {
    Installed(Json),
    Skipped(String),
    Indeterminate(String, Json),
}

impl Injection {
    /// The outcome in a word, as it is recorded, and what goes with it.
    pub(super) fn into_record(self) -> (&'static str, Json) {
        match self {
            Injection::Installed(evidence) => ("installed", evidence),
            Injection::Skipped(reason) => ("skipped", json!({"reason": reason})),
            Injection::Indeterminate(reason, found) => {
                ("indeterminate", json!({"reason": reason, "found": found}))
            }
        }
    }
}

/// What became of a healing.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Healing {
    /// Why it is in doubt, if it is.
    pub(super) error: Option<String>,
    pub(super) evidence: Json,
}

impl Healing {
    pub(super) fn done(evidence: Json) -> Self {
        Healing { error: None, evidence }
    }
    pub(super) fn indeterminate(error: &str, evidence: Json) -> Self {
        Healing { error: Some(error.to_owned()), evidence }
    }
}

/// What several nodes said to the same task.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// What was seen where it worked.
    pub(super) evidence: Vec<Json>,
    /// Why there was nothing to do.
    pub(super) nothing: Vec<String>,
    /// Why it cannot be done there.
    pub(super) cannot: Vec<String>,
    /// What went wrong, …
    pub(super) errors: Vec<String>,
    /// … and where: nobody knows how these nodes are.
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
    /// Installed if it took on at least one node, in doubt if it went wrong on any. `otherwise` says
    /// why it took nowhere, if the nodes do not.
    pub(super) fn injection(self, otherwise: &str) -> Injection {
        if !self.errors.is_empty() {
            return Injection::Indeterminate(self.errors.join("; "), json!({"nodes": self.evidence}));
        }
        if !self.evidence.is_empty() {
            return Injection::Installed(json!({"nodes": self.evidence}));
        }
        Injection::Skipped(self.cannot.into_iter().next().unwrap_or_else(|| otherwise.to_owned()))
    }

    /// Healed unless it went wrong somewhere; where nothing was to be done, nothing is wrong.
    pub(super) fn healing(self) -> Healing {
        let evidence = json!({"nodes": self.evidence});
        if self.errors.is_empty() {
            Healing::done(evidence)
        } else {
            Healing::indeterminate(&self.errors.join("; "), evidence)
        }
    }
}
