//! Which operations show that a system works. A replica may answer reads while the system accepts no change.

use std::borrow::Borrow;

use checkers::{History, Value};

/// What counts as progress in a workload. Values are passed as closures because few operations need theirs decoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProgressMeasure {
    /// Operations that change the state.
    #[default]
    Changes,
    /// Acquires and renewals. A `write` goes to the guarded resource, and a `release` can succeed without a server.
    Grants,
    /// Answers that name a leader. A node answers even when it is alone.
    Leaders,
}

impl ProgressMeasure {
    /// The measure after an operation `f` has shown what kind of workload this is.
    #[must_use]
    pub fn after(self, f: &str) -> Self {
        match f {
            "acquire" => ProgressMeasure::Grants,
            "leader" => ProgressMeasure::Leaders,
            _ => self,
        }
    }

    pub(super) fn of(history: &History) -> Self {
        history.operations().fold(ProgressMeasure::default(), |measure, operation| {
            measure.after(operation.invocation.f.as_str())
        })
    }

    /// Whether an `ok` with this answer is progress.
    pub fn is_progress<V: Borrow<Value>>(self, f: &str, answer: impl Fn() -> V) -> bool {
        match f {
            "dequeue" => !answer().borrow().is_nil(),
            "leader" => answer().borrow().get("leader").is_some_and(|leader| !leader.is_nil()),
            _ => self.is_attempt(f, answer),
        }
    }

    /// Whether this request can make progress.
    pub(super) fn is_attempt<V: Borrow<Value>>(self, f: &str, request: impl Fn() -> V) -> bool {
        let writes = |step: &Value| step.as_list().and_then(|step| step.first()?.as_str()) != Some("r");
        match (self, f) {
            (ProgressMeasure::Grants, _) => matches!(f, "acquire" | "renew"),
            (_, "read" | "final-read" | "watch") => false,
            (_, "txn") => request().borrow().as_list().is_some_and(|steps| steps.iter().any(writes)),
            _ => true,
        }
    }
}
