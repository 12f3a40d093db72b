//! The pairs and the points of a run. Each is tried once before any is tried again.

use std::collections::BTreeMap;

use checkers::internal::cold;
use checkers::internal::scenarios::{Call, Ledger, Point, Sending, pair_name};
use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::nemesis::Wish;

/// A subject with this many suspects has shown its defect, and then gets one turn in as many.
const ENOUGH_SUSPECTS: u32 = 4;
/// A request without calls gets this many faults at random moments in each round.
const TIMED_POINTS: usize = 4;

#[derive(Clone)]
pub(super) enum Test {
    Race([Sending; 2]),
    /// A fault inside the subject, after these actions.
    Fault(Vec<Sending>, Point),
}

#[derive(Clone)]
pub(super) struct Item {
    pub(super) scenario: usize,
    pub(super) subject: String,
    pub(super) test: Test,
}

#[derive(Default)]
struct Rounds {
    items: Vec<Item>,
    /// The number of turns so far.
    turns: usize,
}

#[derive(Default)]
pub(super) struct Agenda {
    /// The points of each fault, and the pairs under `None`.
    rounds: BTreeMap<Option<Wish>, Rounds>,
    suspects: BTreeMap<(usize, String), u32>,
}

impl Agenda {
    /// Returns the next pair, or the next point for a fault, unless each has had its `tries`.
    pub(super) fn next(
        &mut self,
        wish: Option<Wish>,
        ledgers: &[Ledger],
        tries: Option<u32>,
        random: &mut ChaCha8Rng,
    ) -> Option<Item> {
        let new = |wish: &Option<Wish>| Rounds { items: items(wish.as_ref(), ledgers, random), turns: 0 };
        let rounds = self.rounds.entry(wish).or_insert_with_key(new);
        loop {
            let round = rounds.turns.checked_div(rounds.items.len())? as u32;
            if tries.is_some_and(|tries| round >= tries) {
                return None;
            }
            let item = &rounds.items[rounds.turns % rounds.items.len()];
            rounds.turns += 1;
            let suspects = self.suspects.get(&(item.scenario, item.subject.clone()));
            if suspects < Some(&ENOUGH_SUSPECTS) || round.is_multiple_of(ENOUGH_SUSPECTS) {
                return Some(item.clone());
            }
        }
    }

    pub(super) fn note_suspect(&mut self, scenario: usize, subject: String) {
        *self.suspects.entry((scenario, subject)).or_default() += 1;
    }
}

fn items(wish: Option<&Wish>, ledgers: &[Ledger], random: &mut ChaCha8Rng) -> Vec<Item> {
    let mut items = Vec::new();
    for (scenario, ledger) in ledgers.iter().enumerate().filter(|(_, ledger)| ledger.works()) {
        let tests = wish.map_or_else(|| races(ledger), |wish| faults(ledger, wish));
        items.extend(tests.into_iter().map(|(subject, test)| Item { scenario, subject, test }));
    }
    items.shuffle(random);
    // A fault before the first write of an action rarely does harm, and one after a read rarely does more.
    let comes_late = |item: &Item| {
        let Test::Fault(_, Point { call: Some(call), is_after, .. }) = &item.test else {
            return (false, false);
        };
        let is_action = ledgers[item.scenario].scenario.actions.iter().any(|it| it.name == item.subject);
        (!call.may_write && *is_after, !call.may_write && is_action)
    };
    cold::sort_by_key(&mut items, comes_late);
    items
}

fn races(ledger: &Ledger) -> Vec<(String, Test)> {
    let mut pairs = ledger.scenario.pairs();
    pairs.retain(|pair| pair.iter().all(|sending| ledger.can_succeed(&sending.action)));
    pairs.into_iter().map(|pair| (pair_name(&pair[0].action, &pair[1].action), Test::Race(pair))).collect()
}

fn faults(ledger: &Ledger, wish: &Wish) -> Vec<(String, Test)> {
    let mut tests = Vec::new();
    for (request, before, mut calls) in ledger.interruptible() {
        let is_action = ledger.duration(&request).is_some();
        calls.retain(|call| wish.roles.contains(&call.caller) || wish.roles.contains(&call.callee));
        calls.retain(|_| wish.needs_call || is_action);
        let mut points = Vec::from_iter(calls.iter().flat_map(Call::points));
        // A process takes long to come back, and its end before a call is like that after the previous one.
        points.retain(|it| {
            wish.needs_call || it.is_after || it.call.as_ref().is_some_and(|call| call.may_write)
        });
        if !calls.iter().any(|call| call.may_write) && is_action && !wish.needs_call {
            points.resize(points.len() + TIMED_POINTS, Point::default());
        }
        tests.extend(points.into_iter().map(|point| (request.clone(), Test::Fault(before.clone(), point))));
    }
    tests
}

/// Returns a moment within the usual time of an action, in ns.
pub(super) fn moment_in(ledger: &Ledger, action: &str, random: &mut ChaCha8Rng) -> u64 {
    random.random_range(0..=ledger.duration(action).unwrap_or(0))
}
