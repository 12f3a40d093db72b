//! Variations of the faults on one call, which only the trials of `each_call` ask for.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use calls::{Caught, Fate, Order};

use super::FaultRunner;

/// Sets the orders that follow a step's own fault apart from that fault.
const SEQUEL: u64 = 1 << 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variation {
    /// Before its connection closes, the caller gets an error of its protocol.
    ErrorAnswer,
    /// After the reset, every call of that caller fails until the step ends.
    Outage,
    /// After the reset, a new connection is reset too, once this many of its requests have passed.
    Reconnection { passing: u64 },
    /// The late answer also arrives when its caller has given up, and makes another call on that connection.
    Yielding,
}

impl FaultRunner {
    fn variations(&self) -> MutexGuard<'_, BTreeMap<u64, Variation>> {
        self.call_points.variations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Call it before the step begins. It ends with the step.
    pub(crate) fn vary(&self, step: u64, variation: Variation) {
        self.variations().insert(step, variation);
    }

    pub(super) fn variation(&self, step: u64) -> Option<Variation> {
        self.variations().get(&step).copied()
    }

    /// The call is still held, so its caller cannot get a further one through before this.
    pub(super) async fn begin_sequel(&self, step: u64, caught: &Caught) {
        let order = match self.variation(step) {
            Some(Variation::Outage) => {
                Order::Reset(step | SEQUEL, self.call_links().of_caller(&caught.ends.caller), 1.0)
            }
            Some(Variation::Reconnection { passing }) => {
                Order::ResetNew(step | SEQUEL, [caught.ends.clone()].into(), passing)
            }
            Some(Variation::ErrorAnswer | Variation::Yielding) | None => return,
        };
        self.order(order).await;
    }

    /// Returns how many further connections the step has reset, if it had a variation.
    pub(super) async fn end_variation(&self, step: u64) -> Option<u64> {
        self.variations().remove(&step)?;
        Some(self.order(Order::Resolve(step | SEQUEL, Fate::Pass)).await.resets)
    }
}
