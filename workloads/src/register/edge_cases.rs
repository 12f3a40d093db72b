//! Short scripts, each on a key of its own, for the requests that the main load never makes.
//!
//! That load writes unique values from 1, which keeps its check fast. It therefore has no 0, no value that
//! returns, and no `cas` before the first write.

use checkers::{Event, EventType, Value};

use crate::client::Op;
use Step::{Cas, Read, Write};

#[derive(Clone, Copy)]
enum Step {
    Read,
    Write(i64),
    Cas(i64, i64),
}

const SCRIPTS: [&[Step]; 3] = [
    // A missing key is not 0, and 0 is not a missing key.
    &[Cas(0, 1), Read, Write(0), Read, Cas(0, 2), Read],
    // A `cas` that has 0 on either side is an ordinary one.
    &[Cas(3, 4), Write(1), Cas(0, 2), Cas(1, 0), Read, Cas(1, 3), Read],
    // A request that equals an earlier one is not its duplicate, and a `cas` that changes nothing still compares.
    &[Write(1), Cas(1, 2), Write(1), Read, Cas(2, 2), Cas(1, 1), Cas(1, 2), Read, Write(0), Read],
];
/// The operations of the main load between two steps. There are few at first, so that a short run has every script.
const FIRST_GAP: u32 = 2;
const LATER_GAP: u32 = 9;

#[derive(Default)]
pub(super) struct EdgeCases {
    scripts_begun: usize,
    key: Value,
    steps: &'static [Step],
    is_in_flight: bool,
    gap: u32,
}

impl EdgeCases {
    /// Returns the next step if it is due. `new_key` names an unused key.
    pub(super) fn next(&mut self, new_key: impl FnOnce() -> Value) -> Option<Op> {
        if self.is_in_flight || self.gap > 0 {
            self.gap = self.gap.saturating_sub(1);
            return None;
        }
        if self.steps.is_empty() {
            self.key = new_key();
            self.steps = SCRIPTS[self.scripts_begun % SCRIPTS.len()];
            self.scripts_begun += 1;
        }
        self.gap = if self.scripts_begun <= SCRIPTS.len() { FIRST_GAP } else { LATER_GAP };
        self.is_in_flight = true;
        let (f, argument) = match *self.steps.split_off_first()? {
            Read => ("read", Value::Nil),
            Write(value) => ("write", value.into()),
            Cas(from, to) => ("cas", Value::pair(from, to)),
        };
        Some(Op::new(f, Value::pair(self.key.clone(), argument)))
    }

    pub(super) fn update(&mut self, event: &Event) {
        let is_step = event.value.as_pair().is_some_and(|(key, _)| *key == self.key);
        if is_step && event.event_type != EventType::Invoke {
            self.is_in_flight = false;
        }
    }
}
