//! Assigns processes to the rows of a table of operations.

use std::collections::{HashMap, HashSet};

use super::Row;
use crate::event::Process;
use crate::formats::events::Who;
use crate::hash::FastHash;

/// Who is in the middle of an operation, walking through time.
pub(super) struct Processes {
    /// The row that each is at.
    busy: HashMap<Process, usize, FastHash>,
    named: HashSet<Process, FastHash>,
    /// The next one that is made up, counted down.
    made_up: u32,
}

impl Processes {
    pub(super) fn of(rows: &[Row]) -> Self {
        let named = |row: &Row| match row.who {
            Who::Known(process) => Some(process),
            Who::Unsaid => None,
        };
        Processes {
            busy: HashMap::default(),
            named: rows.iter().filter_map(named).collect(),
            made_up: Process::MAX_CLIENT / 2,
        }
    }

    /// The row begins, or ends. A process that is at an operation without an end, or at one that begins or
    /// ends at this very time, is not asked to wait: the row is a process of its own, of which nothing
    /// is claimed but its times.
    pub(super) fn place(&mut self, rows: &mut [Row], at: usize, ends: bool) {
        let Who::Known(mut process) = rows[at].who else { return };
        if ends {
            self.busy.remove(&process);
            return;
        }
        let before = self.busy.get(&process).map(|before| &rows[*before]);
        let start = rows[at].start;
        if before.is_some_and(|before| before.end.is_none_or(|end| end == start) || before.start == start) {
            let fresh = |number: u32| Process::client(number.into()).filter(|new| !self.named.contains(new));
            let found = (0..self.made_up).rev().find_map(fresh);
            process = found.unwrap_or(process);
            self.made_up = process.number().unwrap_or(0);
            rows[at].who = Who::Known(process);
        }
        self.busy.insert(process, at);
    }
}
