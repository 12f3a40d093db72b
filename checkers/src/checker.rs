//! What every checker is, and what bounds it.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::answers::Mismatch;
use crate::encoding::ValueRef;
use crate::history::{History, Operation};
use crate::initial::State;
use crate::model::{DecodeError, Footprint};
use crate::verdict::CheckResult;

/// Judges one promise from a history alone.
pub trait Checker: Send + Sync {
    /// The name under which results are filed: `linearizable`, `set-full`.
    fn name(&self) -> &str;

    /// Whether the history is of a kind that this checker can judge. One that is not would be judged
    /// `unknown`; a command line had better refuse it.
    ///
    /// # Errors
    /// The first event that it does not understand.
    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        let _ = history;
        Ok(())
    }

    /// Whether `answer`, the value of an `ok`, can belong to an invocation of `f` with the value `request`. This does
    /// not ask whether the system was right to give it. See [`answers`](crate::answers).
    ///
    /// # Errors
    /// The answer is about another key, value or step, or has the wrong shape.
    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        let _ = (f, request, answer);
        Ok(())
    }

    /// The kind of state that it assumes to be empty at the start; `None` if no [initial state](crate::initial) can
    /// be given.
    fn state(&self) -> Option<State> {
        None
    }

    /// Whether what it finds wrong may yet come right, so that it can be judged only when all is over.
    fn needs_the_end(&self) -> bool {
        false
    }

    /// Whether the operation changes nothing, whatever was answered, so that a history without it says less and nothing
    /// else. Never to know is always right.
    fn changes_nothing(&self, _operation: &Operation<'_>) -> bool {
        false
    }

    /// The values that the operation found and wrote, by which a counterexample leaves out unrelated
    /// operations. `None` is always right.
    fn footprint(&self, _operation: &Operation<'_>) -> Option<Footprint> {
        None
    }

    /// Whether it matters which process an operation is of, beside the order in which things happened. To say yes is
    /// always right.
    fn knows_processes(&self) -> bool {
        true
    }

    /// The judgement. Must return within the budget, with `unknown` if it ends first.
    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult;
}

/// Runs a checker; a panic in it is `unknown`, never a verdict about the system under test.
pub fn check_guarded(checker: &dyn Checker, history: &History, budget: &Budget<'_>) -> CheckResult {
    catch_unwind(AssertUnwindSafe(|| checker.check(history, budget))).unwrap_or_else(|panic| {
        let message = panic
            .downcast_ref::<&str>()
            .map(|text| (*text).to_owned())
            .or_else(|| panic.downcast_ref::<String>().cloned())
            .unwrap_or_else(|| "no message".to_owned());
        CheckResult::unknown("none", format!("the checker `{}` itself failed: {message}", checker.name()))
    })
}

/// Bounds on a search. The library has no clock: whoever has one says when time is up, through
/// [`Budget::stop`].
#[derive(Clone, Copy)]
pub struct Budget<'a> {
    /// How many states a search may visit, over all keys. Evidence for a violation may take as many again.
    pub max_steps: u64,
    /// How many bytes the caches of a search may hold, over all keys.
    pub max_bytes: usize,
    /// How many threads may work at once; at least 1.
    pub threads: usize,
    /// Asked every few thousand steps: the reason to stop now (`time limit of 60 s`), if any.
    pub stop: Option<&'a (dyn Fn() -> Option<String> + Sync)>,
}

impl Default for Budget<'_> {
    /// One thread, a thousand million steps, 2 GiB, no stop.
    fn default() -> Self {
        Budget { max_steps: 1_000_000_000, max_bytes: 2 << 30, threads: 1, stop: None }
    }
}
