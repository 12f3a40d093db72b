//! Follows one connection, and says which of its bytes to hold.

use std::collections::BTreeSet;

use crate::counts::{Ends, MAX_NAMES};
use crate::gate::{Fate, Gate};
use crate::point::Stage;
use crate::protocols::{Call, Opening, Reader};
use crate::watch::{Caught, Wanted, Watch};

/// The end that has sent some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The bytes are requests.
    Caller,
    /// The bytes are answers.
    Callee,
}

/// What happens to the bytes that a tap has seen.
pub enum Verdict {
    /// They pass, unless earlier ones of their side are held.
    Pass,
    /// Some of them wait, with all that their side sends later.
    Hold {
        /// The number of bytes that pass, such as the earlier commands of a pipeline.
        from: usize,
        /// What the others wait for.
        gate: Gate,
    },
}

/// A call whose answer a trap wants.
struct Awaited {
    step: u64,
    stage: Stage,
    call: String,
    answers_ahead: usize,
}

/// The part of a [`Watch`] that belongs to one connection.
pub struct Tap {
    watch: Watch,
    ends: Ends,
    number: u64,
    reader: Reader,
    names: BTreeSet<String>,
    awaited: Option<Awaited>,
    /// A connection has one held call at a time.
    gate: Option<Gate>,
}

impl Tap {
    /// Begins to follow a connection.
    pub fn new(watch: &Watch, ends: Ends, opening: Opening) -> Self {
        let mut state = watch.state();
        let number = state.connections;
        state.connections += 1;
        Tap {
            watch: watch.clone(),
            ends,
            number,
            reader: Reader::new(opening),
            names: BTreeSet::new(),
            awaited: None,
            gate: None,
        }
    }

    /// Notes that bytes have passed unseen.
    pub fn lose_track(&mut self) {
        self.reader = Reader::new(Opening::Missed);
        self.awaited = None;
    }

    /// Reads the next bytes of one side. The tap must see each byte once, and in order.
    pub fn inspect(&mut self, side: Side, bytes: &[u8]) -> Verdict {
        self.gate.take_if(|gate| gate.fate() == Some(Fate::Pass));
        if self.gate.is_none() && self.watch.state().takes_reset(self.number, &self.ends) {
            return self.hold(0, Gate::decided(Fate::Reset));
        }
        let held = match side {
            Side::Caller => self.inspect_requests(bytes),
            Side::Callee => self.inspect_answers(bytes),
        };
        held.map_or(Verdict::Pass, |(from, gate)| self.hold(from, gate))
    }

    fn hold(&mut self, from: usize, gate: Gate) -> Verdict {
        self.gate = Some(gate.clone());
        self.awaited = None;
        Verdict::Hold { from, gate }
    }

    fn inspect_requests(&mut self, bytes: &[u8]) -> Option<(usize, Gate)> {
        let calls = self.reader.requests(bytes);
        let mut state = self.watch.state();
        self.awaited.take_if(|awaited| !state.is_waiting(awaited.step));
        let mut held = None;
        for Call { name, start, answers_ahead } in calls {
            let is_first = self.names.len() < MAX_NAMES && self.names.insert(name.clone());
            state.counts.add(&self.ends, &name, is_first);
            if held.is_some() || self.gate.is_some() {
                continue;
            }
            match state.offer(&self.ends, &name) {
                Some(Wanted { step, stage: Stage::Before }) => {
                    let gate = state.catch(step, Caught { ends: self.ends.clone(), call: name });
                    held = gate.map(|gate| (start, gate));
                }
                Some(Wanted { step, stage }) => {
                    self.awaited.get_or_insert(Awaited { step, stage, call: name, answers_ahead });
                }
                None => {}
            }
        }
        held
    }

    fn inspect_answers(&mut self, bytes: &[u8]) -> Option<(usize, Gate)> {
        let ends = self.reader.answers(bytes);
        let awaited = self.awaited.as_mut()?;
        let earlier = &ends[..ends.len().min(awaited.answers_ahead)];
        awaited.answers_ahead -= earlier.len();
        let mut from = earlier.last().copied().unwrap_or(0);
        if awaited.stage == Stage::During {
            let end = if self.reader.knows_protocol() { *ends.get(earlier.len())? } else { bytes.len() };
            from = end - (end - from).div_ceil(2).min(self.reader.longest_tail());
        }
        let Awaited { step, call, .. } =
            self.awaited.take_if(|it| it.answers_ahead == 0 && from < bytes.len())?;
        let gate = self.watch.state().catch(step, Caught { ends: self.ends.clone(), call })?;
        Some((from, gate))
    }
}
