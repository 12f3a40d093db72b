//! The traps and the counts that all connections share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use crate::counts::{CallCount, Counts, Ends};
use crate::gate::{Fate, Gate};
use crate::point::{Prelude, Stage};
use crate::trace::{Caught, Trace};
use crate::trap::{Armed, Offer, Trap};

/// What the nemesis asks of a watch. A number is the id of a step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Sets a trap unless the step has one, and reports the call that it has caught.
    Arm(u64, Trap),
    /// Removes the trap unless it holds a call between these ends. Several watches may each have caught one.
    Keep(u64, Ends),
    /// Removes the trap, and reports the call that gets this fate.
    Resolve(u64, Fate),
    /// Resets the connections of these links at this share of their messages, until the step is resolved. Repeating
    /// it only asks for the count.
    Reset(u64, BTreeSet<Ends>, f64),
    /// Resets one of the connections that these links open from now on, after this many of their requests.
    ResetNew(u64, BTreeSet<Ends>, u64),
    /// Reports the counts, and begins new ones.
    TakeCounts,
    /// Reports the calls since the last such order.
    TakeTrace,
}

/// The answer to an [`Order`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The call in the step's trap.
    pub caught: Option<Caught>,
    /// The connections that `@reconnect` has reset for that trap.
    pub resets: u64,
    /// The calls since the last such report.
    pub counts: Vec<CallCount>,
    /// The same one by one, in their order.
    pub trace: Vec<Caught>,
    /// The number of calls that the trace had no room for.
    pub omitted: u64,
    /// The links that have had a new connection or any bytes during the trace.
    pub used: BTreeSet<Ends>,
}

/// Watches the calls of many connections. Its clones are the same watch.
#[derive(Clone, Default)]
pub struct Watch(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) traps: BTreeMap<u64, Armed>,
    resetting: BTreeMap<u64, Resetting>,
    pub(crate) counts: Counts,
    pub(crate) trace: Trace,
    /// The number of the next connection.
    pub(crate) connections: u64,
}

struct Resetting {
    links: BTreeSet<Ends>,
    choice: Choice,
    messages: u64,
    resets: u64,
}

enum Choice {
    /// The first message, and then as many as keep this share.
    Share(f64),
    /// One request on the connections from this number on, after so many have passed.
    OnNew { first: u64, passing: u64 },
}

impl Resetting {
    fn picks(&mut self, connection: u64, is_request: bool) -> bool {
        let is_due = match self.choice {
            Choice::Share(share) => self.resets as f64 <= self.messages as f64 * share,
            Choice::OnNew { first, .. } if connection < first || !is_request => return false,
            Choice::OnNew { passing, .. } => self.messages == passing,
        };
        self.messages += 1;
        self.resets += u64::from(is_due);
        is_due
    }
}

fn report(armed: &mut Armed) -> Report {
    Report { caught: armed.ripe(), resets: armed.resets, ..Report::default() }
}

impl Watch {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Carries out an order.
    pub fn perform(&self, order: &Order) -> Report {
        let mut state = self.state();
        match order {
            Order::Arm(step, trap) => state.arm(*step, trap),
            Order::Keep(step, ends) => match state.traps.get_mut(step) {
                Some(armed) if armed.caught.as_ref().is_some_and(|it| it.ends == *ends) => report(armed),
                _ => state.resolve(*step, Fate::Pass),
            },
            Order::Resolve(step, fate) => state.resolve(*step, *fate),
            Order::Reset(step, links, share) => state.reset(*step, links, Choice::Share(*share)),
            Order::ResetNew(step, links, passing) => {
                let choice = Choice::OnNew { first: state.connections, passing: *passing };
                state.reset(*step, links, choice)
            }
            Order::TakeTrace => {
                let Trace { calls, omitted, used, .. } = state.trace.take();
                Report { trace: calls, omitted, used, ..Report::default() }
            }
            Order::TakeCounts => {
                Report { counts: std::mem::take(&mut state.counts).listed(), ..Report::default() }
            }
        }
    }
}

/// A trap that wants a call.
pub(crate) struct Wanted {
    pub(crate) step: u64,
    pub(crate) stage: Stage,
}

impl State {
    fn arm(&mut self, step: u64, trap: &Trap) -> Report {
        report(self.traps.entry(step).or_insert_with(|| Armed::new(trap.clone(), self.connections)))
    }

    fn reset(&mut self, step: u64, links: &BTreeSet<Ends>, choice: Choice) -> Report {
        let new = || Resetting { links: links.clone(), choice, messages: 0, resets: 0 };
        Report { resets: self.resetting.entry(step).or_insert_with(new).resets, ..Report::default() }
    }

    fn resolve(&mut self, step: u64, fate: Fate) -> Report {
        if let Some(Resetting { resets, .. }) = self.resetting.remove(&step) {
            return Report { resets, ..Report::default() };
        }
        let Some(mut armed) = self.traps.remove(&step) else { return Report::default() };
        armed.gate.decide(fate);
        report(&mut armed)
    }

    /// Returns whether a trap needs this connection to be opened again, and counts the reset if so.
    pub(crate) fn takes_reset(&mut self, connection: u64, ends: &Ends, is_request: bool) -> bool {
        let mut faults = self.resetting.values_mut().filter(|fault| fault.links.contains(ends));
        if faults.any(|fault| fault.picks(connection, is_request)) {
            return true;
        }
        let is_too_old = |armed: &&mut Armed| {
            armed.trap.point.prelude == Prelude::Reconnect
                && connection < armed.first_new
                && armed.waits_on(ends)
        };
        let Some(armed) = self.traps.values_mut().find(is_too_old) else { return false };
        armed.resets += 1;
        true
    }

    /// Every trap counts the call, and the first that wants it gets it.
    pub(crate) fn offer(&mut self, offer: &Offer<'_>) -> Option<Wanted> {
        let mut wanted = None;
        for (step, armed) in &mut self.traps {
            if armed.wants(offer) {
                wanted.get_or_insert(Wanted { step: *step, stage: armed.trap.point.stage });
            }
        }
        wanted
    }

    pub(crate) fn is_waiting(&self, step: u64) -> bool {
        self.traps.get(&step).is_some_and(|armed| armed.caught.is_none())
    }

    /// Returns the gate of the step's trap, unless it is gone or has another call.
    pub(crate) fn catch(&mut self, step: u64, caught: Caught) -> Option<Gate> {
        let armed = self.traps.get_mut(&step).filter(|armed| armed.caught.is_none())?;
        armed.caught = Some(Caught { call: self.counts.name(&caught.ends, &caught.call), ..caught });
        Some(armed.gate.clone())
    }
}
