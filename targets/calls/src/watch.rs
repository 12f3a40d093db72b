//! The traps and the counts that all connections share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use crate::counts::{CallCount, Counts, Ends};
use crate::gate::{Fate, Gate};
use crate::point::{CallPoint, Prelude, Stage};

/// Further calls of one request are not listed.
const MAX_TRACE: usize = 600;

/// The call that a step waits for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trap {
    /// The call, and the moment in it.
    pub point: CallPoint,
    /// The connections on which it counts.
    pub links: BTreeSet<Ends>,
}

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
}

/// A call that is held.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Caught {
    /// Who made it, and to whom.
    pub ends: Ends,
    /// Its name.
    pub call: String,
}

/// Watches the calls of many connections. Its clones are the same watch.
#[derive(Clone, Default)]
pub struct Watch(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    traps: BTreeMap<u64, Armed>,
    resetting: BTreeMap<u64, Resetting>,
    pub(crate) counts: Counts,
    /// `None` until it is first asked for.
    trace: Option<Vec<Caught>>,
    /// The number of the next connection.
    pub(crate) connections: u64,
}

struct Armed {
    trap: Trap,
    /// The number of the first connection that is newer than the trap.
    first_new: u64,
    matches: u32,
    resets: u64,
    caught: Option<Caught>,
    gate: Gate,
}

struct Resetting {
    links: BTreeSet<Ends>,
    share: f64,
    messages: u64,
    resets: u64,
}

impl Resetting {
    /// Picks the first message, and then as many as keep the share.
    fn picks(&mut self) -> bool {
        let is_due = self.resets as f64 <= self.messages as f64 * self.share;
        self.messages += 1;
        self.resets += u64::from(is_due);
        is_due
    }
}

impl Armed {
    fn waits_on(&self, ends: &Ends) -> bool {
        self.caught.is_none() && self.trap.links.contains(ends)
    }

    fn report(&self) -> Report {
        Report { caught: self.caught.clone(), resets: self.resets, ..Report::default() }
    }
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
            Order::Keep(step, ends) => match state.traps.get(step) {
                Some(armed) if armed.caught.as_ref().is_some_and(|it| it.ends == *ends) => armed.report(),
                _ => state.resolve(*step, Fate::Pass),
            },
            Order::Resolve(step, fate) => state.resolve(*step, *fate),
            Order::Reset(step, links, share) => {
                let new = || Resetting { links: links.clone(), share: *share, messages: 0, resets: 0 };
                Report {
                    resets: state.resetting.entry(*step).or_insert_with(new).resets,
                    ..Report::default()
                }
            }
            Order::TakeTrace => {
                Report { trace: state.trace.replace(Vec::new()).unwrap_or_default(), ..Report::default() }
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
        let new = || Armed {
            trap: trap.clone(),
            first_new: self.connections,
            matches: 0,
            resets: 0,
            caught: None,
            gate: Gate::default(),
        };
        self.traps.entry(step).or_insert_with(new).report()
    }

    fn resolve(&mut self, step: u64, fate: Fate) -> Report {
        if let Some(Resetting { resets, .. }) = self.resetting.remove(&step) {
            return Report { resets, ..Report::default() };
        }
        let Some(armed) = self.traps.remove(&step) else { return Report::default() };
        armed.gate.decide(fate);
        armed.report()
    }

    /// Returns whether a trap needs this connection to be opened again, and counts the reset if so.
    pub(crate) fn takes_reset(&mut self, connection: u64, ends: &Ends) -> bool {
        if self.resetting.values_mut().any(|fault| fault.links.contains(ends) && fault.picks()) {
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

    /// Counts a call for each trap that names it. Later occurrences are wanted too, since one may get no answer.
    pub(crate) fn offer(&mut self, ends: &Ends, call: &str) -> Option<Wanted> {
        if let Some(trace) = self.trace.as_mut().filter(|trace| trace.len() < MAX_TRACE) {
            trace.push(Caught { ends: ends.clone(), call: call.to_owned() });
        }
        let mut wanted = None;
        for (step, armed) in &mut self.traps {
            let point = &armed.trap.point;
            if !armed.waits_on(ends) || !point.names(call) {
                continue;
            }
            armed.matches = armed.matches.saturating_add(1);
            if armed.matches >= point.occurrence {
                wanted.get_or_insert(Wanted { step: *step, stage: point.stage });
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
