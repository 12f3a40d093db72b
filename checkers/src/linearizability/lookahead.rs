//! What a search may know of what comes.
//!
//! A state that cannot come back is not left while an operation
//! that needs it has yet to be invoked. And when a write is placed, so are, just before it, all
//! writes in flight whose value nobody ever finds: in any execution that places such a write later,
//! what follows it is another write, so it can be moved. Where the model knows the one state from which
//! a call can go on, it is tried in no other, and where it knows that nothing goes
//! on from a state to the end, that state is not entered. That loses no execution of the *whole*
//! history, and often most of the work; but what such a search reaches before it ends is not all
//! that is possible there.

use std::collections::HashMap;

use super::problem::Problem;
use crate::hash::FastHash;
use crate::model::{DeadStates, Model, SearchHints, StateDependence};

/// What a search knows of what comes; nothing, for one that does not look ahead.
pub(super) struct Lookahead<M: Model> {
    /// Position before which a state must not be left.
    pub(super) last_needs: HashMap<M::State, usize, FastHash>,
    /// By call.
    pub(super) dependence: Vec<StateDependence>,
    /// The only state from which to try a call, by call.
    pub(super) only_from: Vec<Option<M::State>>,
    /// Which states not to enter.
    pub(super) dead_states: Option<DeadStates<M::State>>,
}

impl<M: Model> Lookahead<M> {
    pub(super) fn disabled() -> Self {
        Lookahead {
            last_needs: HashMap::default(),
            dependence: Vec::new(),
            only_from: Vec::new(),
            dead_states: None,
        }
    }

    /// `None` if there is nothing to be seen.
    pub(super) fn of(problem: &Problem<'_, M>) -> Option<Self> {
        let hints = problem.model.foresight(&problem.calls);
        let SearchHints { last_needs: needs, blindness: dependence, only_from, hopeless: dead_states } =
            hints;
        let nothing_known =
            dead_states.is_none() && needs.is_empty() && only_from.iter().all(Option::is_none);
        if nothing_known && !dependence.contains(&StateDependence::Idle) {
            return None;
        }
        Some(Lookahead { last_needs: needs.into_iter().collect(), dependence, only_from, dead_states })
    }

    /// Whether it is known of some call from which state alone it can be placed.
    pub(super) fn restricts_calls(&self) -> bool {
        !self.only_from.is_empty()
    }
}
