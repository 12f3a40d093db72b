//! The work that earlier trials have left, by the time at which it is due.

use std::collections::BTreeMap;

use checkers::internal::scenarios::{Ledger, MAX_SAMPLES, Sending};

use super::holds::Hold;

/// An order is given up after this many serial trials that did not count.
const MAX_SPOILED: u32 = 3;

/// How well an order must be known.
#[derive(Clone, Copy)]
pub(super) enum Need {
    /// One serial trial is enough to explain another.
    Sample,
    /// An accusation needs several, and one after the trial with this number.
    ProofFor(u64),
}

/// A number is that of a trial.
#[derive(Clone)]
pub(super) enum Task {
    Learn(Vec<Sending>, Need),
    /// Sends two actions serially, with a wait for the job of the first.
    Wait(Vec<Sending>),
    Look(u64),
    LastLook(u64),
    /// Sends an interrupted request again, and looks.
    Retry(u64),
    /// Compares a trial with the serial ones.
    Review(u64),
    /// Goes on with a trial after its pause.
    Resume(u64),
    /// Sends the requests of a race serially.
    Control(Vec<Sending>),
    Hold(Hold),
    /// Takes the next step in the search for the place of a race.
    Locate([Sending; 2]),
}

#[derive(Default)]
pub(super) struct Tasks {
    /// By time and by the order of their arrival. Each has the position of its scenario.
    due: BTreeMap<(u64, u64), (usize, Task)>,
    count: u64,
    spoiled: BTreeMap<(usize, Vec<Sending>), u32>,
}

impl Tasks {
    pub(super) fn add(&mut self, time: u64, scenario: usize, task: Task) {
        self.count += 1;
        self.due.insert((time, self.count), (scenario, task));
    }

    pub(super) fn next_time(&self) -> Option<u64> {
        self.due.first_key_value().map(|((time, _), _)| *time)
    }

    pub(super) fn take_due(&mut self, now: u64) -> Option<(usize, Task)> {
        self.due.first_entry().filter(|entry| entry.key().0 <= now).map(|entry| entry.remove())
    }

    pub(super) fn note_spoiled(&mut self, scenario: usize, order: &[Sending]) {
        *self.spoiled.entry((scenario, order.to_vec())).or_default() += 1;
    }

    /// Gives each order new attempts, because an outage may have spoiled the earlier ones.
    pub(super) fn forgive(&mut self) {
        self.spoiled.clear();
    }

    /// Returns whether a further serial trial of an order is needed, and worth a try.
    pub(super) fn wants(&self, scenario: usize, ledger: &Ledger, order: &[Sending], need: Need) -> bool {
        let samples = ledger.samples(order).len();
        let is_known = match need {
            Need::Sample => samples > 0,
            Need::ProofFor(trial) => ledger.knows(order, trial),
        };
        let is_hopeless = self.spoiled.get(&(scenario, order.to_vec())) >= Some(&MAX_SPOILED);
        !is_known && !is_hopeless && samples < MAX_SAMPLES
    }
}
