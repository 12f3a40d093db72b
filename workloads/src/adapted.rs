//! Fits a general checker to the operations and options of a workload.

use checkers::answers::Mismatch;
use checkers::history::{HistoryBuilder, Rules};
use checkers::initial::State;
use checkers::model::DecodeError;
use checkers::{Budget, CheckResult, Checker, Event, History, ValueRef};

/// Changes each client event, given its position. Positions stay, so evidence fits the original history.
pub(crate) type Editor<'a> = Box<dyn FnMut(usize, &mut Event) + 'a>;

/// A checker that prepares the history for an inner checker, or revises its result.
pub(crate) trait Adapter: Send + Sync {
    fn inner(&self) -> &dyn Checker;

    fn name(&self) -> &str {
        self.inner().name()
    }

    /// Returns how to change the events, or `None` to check the history as it is.
    fn editor<'a>(&'a self, _history: &'a History) -> Option<Editor<'a>> {
        None
    }

    /// Verifies the shapes that the editor and [`revise`](Self::revise) rely on.
    fn understands(&self, _history: &History) -> Result<(), DecodeError> {
        Ok(())
    }

    /// Runs the inner checker on the edited history.
    fn check(&self, edited: &History, budget: &Budget<'_>) -> CheckResult {
        self.inner().check(edited, budget)
    }

    fn revise(&self, history: &History, result: CheckResult) -> CheckResult;
}

pub(crate) struct Adapted {
    adapter: Box<dyn Adapter>,
    state: Option<State>,
}

impl Adapted {
    /// Returns a checker that assumes an empty system at the start.
    pub(crate) fn boxed(adapter: impl Adapter + 'static) -> Box<dyn Checker> {
        Box::new(Adapted { state: None, adapter: Box::new(adapter) })
    }

    /// Returns a checker that accepts an initial state.
    pub(crate) fn with_state(adapter: impl Adapter + 'static) -> Box<dyn Checker> {
        Box::new(Adapted { state: adapter.inner().state(), adapter: Box::new(adapter) })
    }

    fn edited(&self, history: &History) -> Result<Option<History>, DecodeError> {
        self.adapter.understands(history)?;
        let Some(mut edit) = self.adapter.editor(history) else { return Ok(None) };
        let refuse = |problem: String| DecodeError { position: 0, problem };
        // Another tool's history may follow only the lenient rules.
        let mut edited = HistoryBuilder::new(Rules::LENIENT);
        for (position, event) in history.events().enumerate() {
            let mut event = event.to_event();
            if !event.process.is_nemesis() {
                edit(position, &mut event);
            }
            edited.push_event(&event).map_err(|error| refuse(error.to_string()))?;
        }
        let has_initial = || refuse("this workload starts from an empty system; remove --initial".to_owned());
        edited.finish().in_place_of(history).map(Some).ok_or_else(has_initial)
    }
}

impl Checker for Adapted {
    fn name(&self) -> &str {
        self.adapter.name()
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        self.adapter.inner().understands(self.edited(history)?.as_ref().unwrap_or(history))
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        self.adapter.inner().compare_answer(f, request, answer)
    }

    fn state(&self) -> Option<State> {
        self.state.clone()
    }

    fn needs_the_end(&self) -> bool {
        self.adapter.inner().needs_the_end()
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        match self.edited(history) {
            Ok(edited) => {
                self.adapter.revise(history, self.adapter.check(edited.as_ref().unwrap_or(history), budget))
            }
            Err(error) => CheckResult::unknown("none", error.problem),
        }
    }
}
