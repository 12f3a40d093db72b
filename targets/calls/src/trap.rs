//! One trap, from its setting until it has a call.

use std::collections::BTreeSet;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::counts::Ends;
use crate::gate::Gate;
use crate::point::{CallPoint, Stage};
use crate::protocols::Family;
use crate::protocols::call::{Call, Due};
use crate::protocols::reading::verb_of;
use crate::trace::Caught;

/// The call that a step waits for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trap {
    /// The call, and the moment in it.
    pub point: CallPoint,
    /// The connections on which it counts.
    pub links: BTreeSet<Ends>,
    /// Whether only the calls of HTTP/1 count.
    pub needs_http: bool,
    /// Whether it also takes the answer of a blocking command that is older than itself.
    pub takes_waiting: bool,
    /// Whether a held answer arrives once its caller has given up, and made another call on the same connection.
    pub yields: bool,
}

impl Trap {
    /// Returns a trap for the next calls of any protocol.
    pub fn new(point: CallPoint, links: BTreeSet<Ends>) -> Self {
        Trap { point, links, needs_http: false, takes_waiting: false, yields: false }
    }
}

/// A call, with what its tap knows about it.
pub(crate) struct Offer<'a> {
    pub(crate) ends: &'a Ends,
    pub(crate) call: &'a Call,
    pub(crate) family: Option<Family>,
    pub(crate) origin: Origin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Made,
    /// An exchange of a protocol that also has names.
    Exchange,
    /// A blocking command whose answer has now come.
    Waiting,
}

pub(crate) struct Armed {
    pub(crate) trap: Trap,
    /// The number of the first connection that is newer than the trap.
    pub(crate) first_new: u64,
    matches: u32,
    /// The first word of a call that must be sent again, perhaps under another name.
    repeated: Option<String>,
    pub(crate) resets: u64,
    pub(crate) caught: Option<Caught>,
    /// While the held answer is incomplete, the time at which the fault strikes anyway.
    pub(crate) awaits_end_until: Option<Instant>,
    pub(crate) gate: Gate,
}

/// A script is sent again by its digest or whole.
fn verb(name: &str) -> &str {
    if name.starts_with("EVAL") { "EVAL" } else { verb_of(name) }
}

impl Armed {
    pub(crate) fn new(trap: Trap, first_new: u64) -> Self {
        let gate = Gate::default();
        Armed {
            trap,
            first_new,
            matches: 0,
            repeated: None,
            resets: 0,
            caught: None,
            awaits_end_until: None,
            gate,
        }
    }

    pub(crate) fn waits_on(&self, ends: &Ends) -> bool {
        self.caught.is_none() && self.trap.links.contains(ends)
    }

    pub(crate) fn expect_again(&mut self, name: &str) {
        self.repeated = Some(verb(name).to_owned());
    }

    /// Counts the call if the point means it. Later occurrences are wanted too, since one may get no answer.
    pub(crate) fn wants(&mut self, &Offer { ends, call, family, origin }: &Offer<'_>) -> bool {
        let Trap { point, needs_http, takes_waiting, .. } = &self.trap;
        let suits_origin = match origin {
            Origin::Made => family != Some(Family::Later) || !point.counts_exchanges(),
            Origin::Exchange => point.counts_exchanges(),
            Origin::Waiting => {
                *takes_waiting
                    && point.stage != Stage::Before
                    && !point.name.is_empty()
                    && !point.is_counted()
            }
        };
        if !self.waits_on(ends) || !suits_origin || *needs_http && family != Some(Family::Http) {
            return false;
        }
        if !point.means(call) && self.repeated.as_deref() != Some(verb(&call.name)) {
            return false;
        }
        self.matches = self.matches.saturating_add(1);
        self.matches >= point.occurrence && (point.stage == Stage::Before || call.due != Due::Nothing)
    }

    /// Returns the call once the fault may strike.
    pub(crate) fn ripe(&mut self) -> Option<Caught> {
        let caught = self.caught.as_mut()?;
        caught.is_uncertain |= self.awaits_end_until.take_if(|limit| Instant::now() >= *limit).is_some();
        self.awaits_end_until.is_none().then(|| caught.clone())
    }
}
