//! Defines which operations count as progress. Reads do not: a replica may serve them while the system
//! accepts no writes.

use std::borrow::Borrow;

use checkers::{History, Value};
use model::key_group::content;

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::OperationsEvent;

/// The operations that count as progress in a workload. Methods take values as closures because few
/// values need to be decoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProgressMeasure {
    /// Operations that change the state.
    #[default]
    Changes,
    /// Acquires and renewals. A `write` goes to the guarded resource, and a `release` can succeed without a server.
    Grants,
    /// Responses that name a leader. Other responses prove nothing, because an isolated node also
    /// responds.
    Leaders,
}

impl ProgressMeasure {
    /// Returns the measure to use once an operation `f` has been seen, which may reveal the type of
    /// workload.
    #[must_use]
    pub fn after(self, f: &str) -> Self {
        match f {
            "acquire" => ProgressMeasure::Grants,
            "leader" => ProgressMeasure::Leaders,
            _ => self,
        }
    }

    /// Returns whether an `ok` with this result counts as progress.
    pub fn is_progress<V: Borrow<Value>>(self, f: &str, answer: impl Fn() -> V) -> bool {
        match f {
            "dequeue" => !content(answer().borrow()).is_nil(),
            "leader" => answer().borrow().get("leader").is_some_and(|leader| !leader.is_nil()),
            _ => self.is_attempt(f, answer),
        }
    }

    /// Returns whether this request would count as progress if it succeeded.
    fn is_attempt<V: Borrow<Value>>(self, f: &str, request: impl Fn() -> V) -> bool {
        let writes = |step: &Value| step.as_list().and_then(|step| step.first()?.as_str()) != Some("r");
        match (self, f) {
            (ProgressMeasure::Grants, _) => matches!(f, "acquire" | "renew"),
            (_, "read" | "final-read" | "watch") => false,
            (_, "txn") => content(request().borrow()).as_list().is_some_and(|steps| steps.iter().any(writes)),
            _ => true,
        }
    }
}

/// A [`ProgressMeasure`], together with what the workload declares about its operations.
#[derive(Clone, Debug, Default)]
pub struct ProgressRules {
    pub(crate) measure: ProgressMeasure,
    pub(crate) declared: OperationsEvent,
}

impl ProgressRules {
    /// Returns the rules before the first operation.
    pub fn new(declared: OperationsEvent) -> Self {
        ProgressRules { measure: ProgressMeasure::default(), declared }
    }

    pub(crate) fn of(history: &History, log: &NemesisLog) -> Self {
        let mut rules = Self::new(log.first::<OperationsEvent>().unwrap_or_default());
        history.operations().for_each(|operation| rules.observe(operation.invocation.f.as_str()));
        rules
    }

    /// Notes an invocation of `f`. A user's `acquire` or `leader` may mean anything.
    pub fn observe(&mut self, f: &str) {
        if !self.declared.custom {
            self.measure = self.measure.after(f);
        }
    }

    /// Returns whether an `ok` with this result counts as progress.
    pub fn is_progress<V: Borrow<Value>>(&self, f: &str, answer: impl Fn() -> V) -> bool {
        match f {
            "txn" => self.is_attempt(f, answer),
            _ => !self.is_declared_read(f) && self.measure.is_progress(f, answer),
        }
    }

    /// Returns whether this request would count as progress if it succeeded.
    pub fn is_attempt<V: Borrow<Value>>(&self, f: &str, request: impl Fn() -> V) -> bool {
        let is_own_txn = self.declared.custom && f == "txn" && request().borrow().as_list().is_none();
        !self.is_declared_read(f) && (is_own_txn || self.measure.is_attempt(f, request))
    }

    /// Returns whether the operation waits for other clients by design.
    pub(crate) fn is_blocking(&self, f: &str) -> bool {
        ["acquire", "watch", "leader"].contains(&f) || self.declared.blocking.iter().any(|name| name == f)
    }

    fn is_declared_read(&self, f: &str) -> bool {
        self.declared.read_only.iter().any(|name| name == f)
    }
}
