//! Decides whether the calls on an object can test anything.

use super::{Call, Model};

/// The maximum number of states in which [`depends_on_state`] tries each result.
const SAMPLE_STATES: usize = 16;
/// The number of calls that it applies to collect those states.
const SAMPLE_CALLS: usize = 256;

/// Returns whether a checker must examine `calls`, which are in invocation order.
///
/// [`Model::observes`] is only a hint. The calls are skipped only if they also succeed in invocation
/// order. That order respects real time and process order, so it proves that there is no violation.
pub(crate) fn needs_check<M: Model>(model: &M, calls: &[Call<M::Input, M::Output>]) -> bool {
    let mut completed = calls.iter().filter(|call| call.ret.is_some());
    model.observes(calls)
        || completed.try_fold(model.initial(), |state, call| successor(model, &state, call)).is_none()
}

/// Returns whether some result is impossible in one of the first states that `calls` produce.
pub(super) fn depends_on_state<M: Model + ?Sized>(model: &M, calls: &[Call<M::Input, M::Output>]) -> bool {
    let rejects = |state: &M::State| {
        let mut with_result = calls.iter().filter(|call| call.output.is_some());
        with_result.any(|call| !model.accepts(state, &call.input, call.output.as_ref()))
    };
    let mut states = vec![model.initial()];
    for call in calls.iter().take(SAMPLE_CALLS) {
        let next = states.last().and_then(|state| successor(model, state, call));
        if let Some(next) = next.filter(|next| !states.contains(next)) {
            states.push(next);
        }
        if states.len() == SAMPLE_STATES {
            break;
        }
    }
    states.iter().any(rejects)
}

fn successor<M: Model + ?Sized>(
    model: &M,
    state: &M::State,
    call: &Call<M::Input, M::Output>,
) -> Option<M::State> {
    model.step(state, &call.input, call.output.as_ref()).into_iter().next()
}
