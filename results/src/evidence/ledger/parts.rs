//! Sums the cells of the ledger to parts. `claims/parts.rs` says what their counts show.

use std::collections::BTreeSet;

use checkers::Name;
use checkers::internal::cold;

use super::Ledger;
use super::cell::{Answer, Cell, Side};
use crate::evidence::measure::ProgressMeasure;
use crate::evidence::sample::Sample;
use crate::evidence::thresholds::SECOND;
use crate::evidence::thresholds::ledger::{INTERVALS, RECENT};
use crate::evidence::thresholds::outages::REFUSALS_OF_STANDBY;
use crate::evidence::thresholds::shares::{MIN_FAILURES, MOSTLY, PROOF_OF_SHARE, STREAK_OF_SUSPECT};
use crate::record::recovery_wait::{Counts, PartSeen};

/// An internal error, and the errors of a gateway.
const STATUSES_OF_DEFECTS: [u16; 3] = [500, 502, 504];

impl Ledger {
    /// Returns the reads at the address of this client.
    pub(crate) fn reads_of(&self, client: u32) -> PartSeen {
        self.see_side((client as usize % self.layout.addresses.len().max(1), false))
    }

    /// Returns whether an address has lately answered the load's reads, or its changes if it has had too few reads.
    /// Returns `None` if it has had no request since healing.
    pub fn serves_reads(&self, address: usize) -> Option<bool> {
        let reads = self.see_side((address, false)).lately;
        let changes = self.see_side((address, true)).lately;
        let serves = reads.answers() > 0 || reads.total() < MIN_FAILURES && changes.answers() > 0;
        (reads.total() + changes.total() > 0).then_some(serves)
    }

    /// Returns the reads at each address that must serve them.
    pub(crate) fn reads_by_address(&self, exempt: &[String]) -> impl Iterator<Item = PartSeen> {
        let sides = self.sides_in_service(exempt).into_iter();
        sides.filter(|(_, is_change)| !is_change).map(|side| self.see_side(side))
    }

    fn see_side(&self, side: Side) -> PartSeen {
        let cells = self.cells.iter().filter(|((_, it), _)| *it == side);
        self.see(&Vec::from_iter(cells.map(|(_, cell)| cell)), 0)
    }

    /// Returns what each part has shown by `now`, the widest first. The clients of the `exempt` nodes do not count.
    pub fn parts(&self, exempt: &[String], now: u64) -> Vec<PartSeen> {
        // Clients of a lock wait for each other, and those of an election need no majority.
        if self.rules.measure != ProgressMeasure::Changes {
            return self.shards.part().into_iter().chain(self.see_new_connections()).collect();
        }
        let sides = self.sides_in_service(exempt);
        let see = |is_part: &dyn Fn(&Name, Side) -> bool| {
            let cells = self.cells.iter().filter(|((f, side), _)| sides.contains(side) && is_part(f, *side));
            self.see(&Vec::from_iter(cells.map(|(_, cell)| cell)), now)
        };
        let mut parts = vec![see(&|_, _| true)];
        for name in self.cells.keys().map(|(f, _)| f).collect::<BTreeSet<_>>() {
            parts.push(PartSeen { operation: Some(name.to_string()), ..see(&|f, _| f == name) });
        }
        for side @ (address, is_change) in sides.iter().copied() {
            let address =
                self.layout.addresses.get(address).filter(|_| self.layout.addresses.len() > 1).cloned();
            parts.push(PartSeen { address, changes: Some(is_change), ..see(&|_, other| other == side) });
        }
        for ((f, side), cell) in self.cells.iter().filter(|_| self.layout.addresses.len() > 1) {
            // There are many of these, and each is rare. So a run waits only for one that has failed last, or since healing.
            let mut latest = cell.since(self.healed_at).chain(cell.recent.back().copied());
            if sides.contains(side) && latest.any(|answer| answer.sighting.is_failure()) {
                let (operation, address) = (Some(f.to_string()), self.layout.addresses.get(side.0).cloned());
                parts.push(PartSeen { operation, address, ..self.see(&[cell], now) });
            }
        }
        // A whole address is named only if its narrower parts have too few requests.
        for (index, name) in
            self.layout.addresses.iter().enumerate().filter(|_| self.layout.addresses.len() > 1)
        {
            if sides.contains(&(index, false)) && sides.contains(&(index, true)) {
                parts.push(PartSeen { address: Some(name.clone()), ..see(&|_, (other, _)| other == index) });
            }
        }
        parts.extend(self.shards.part());
        let PartSeen { before_faults: service_before_faults, since_healing, .. } = parts[0];
        for part in &mut parts {
            part.service_before_faults = service_before_faults;
            part.others_since_healing = since_healing.without(part.since_healing);
        }
        parts.extend(self.see_new_connections());
        parts
    }

    pub(super) fn cells_in_service(&self, exempt: &[String]) -> Vec<&Cell> {
        let sides = self.sides_in_service(exempt);
        Vec::from_iter(self.cells.iter().filter(|((_, side), _)| sides.contains(side)).map(|(_, cell)| cell))
    }

    /// Returns the address of this client, if it declines every request as a standby does, while another one serves.
    /// Either it did so before the faults too, or an address that did has taken over.
    pub fn standby_of(&self, client: u32) -> Option<&str> {
        let address = client as usize % self.layout.addresses.len().max(1);
        let sides = self.sides_in_service(&[]);
        let serves = |side: &Side| side.1 && self.see_side(*side).lately.served > 0;
        let is_relieved = sides.iter().any(serves) && sides.iter().all(|(other, _)| *other != address);
        let was_standby = |address: usize| {
            let before: Counts = self.cells_at(address).map(Cell::before_faults).sum();
            before.served == 0 && before.total() >= REFUSALS_OF_STANDBY as u64
        };
        let declines = |cell: &Cell| cell.last_status.is_some_and(|it| !STATUSES_OF_DEFECTS.contains(&it));
        let mut asked = self.cells_at(address).filter(|it| it.since(self.healed_at).next().is_some());
        let is_standby =
            is_relieved && asked.all(declines) && (0..self.layout.addresses.len()).any(was_standby);
        self.layout.addresses.get(address).map(String::as_str).filter(|_| is_standby)
    }

    fn cells_at(&self, address: usize) -> impl Iterator<Item = &Cell> {
        self.cells.iter().filter(move |((_, side), _)| side.0 == address).map(|(_, cell)| cell)
    }

    fn see_new_connections(&self) -> Option<PartSeen> {
        let periods = self.new_connections.troubled(self.healed_at, &self.layout)?;
        let earlier = Counts { served: self.new_connections.flawless, ..Counts::default() };
        let cell = Cell {
            all: [earlier, periods.iter().map(|it| it.sighting).collect()].into_iter().sum(),
            before_faults: Some(earlier),
            recent: periods
                .iter()
                .map(|it| Answer { from: it.from, to: it.from, sighting: it.sighting })
                .collect(),
            last_error: self.new_connections.last_error.clone(),
            ..Cell::default()
        };
        Some(PartSeen { is_new_connections: true, service_before_faults: earlier, ..self.see(&[&cell], 0) })
    }

    /// Returns the addresses that must serve each kind of request. A standby need not, and each standby that has
    /// taken over stands in for one address that has stopped.
    fn sides_in_service(&self, exempt: &[String]) -> BTreeSet<Side> {
        let is_exempt =
            |(address, _): &Side| self.layout.addresses.get(*address).is_some_and(|it| exempt.contains(it));
        let sides: BTreeSet<Side> =
            self.cells.keys().map(|(_, side)| *side).filter(|it| !is_exempt(it)).collect();
        let mut in_service = BTreeSet::new();
        let mut stopped = Vec::new();
        let mut unknown = Vec::new();
        let mut successors = [0_usize; 2];
        let mut has_standby = [false; 2];
        for side in sides {
            let seen = self.see_side(side);
            let is_serving = seen.lately.served > 0;
            let has_served = seen.before_faults.served > 0;
            let is_unknown = seen.before_faults.total() == 0 && seen.before_healing.served > 0;
            if is_serving {
                in_service.insert(side);
                // Reads can be too rare to have reached every address before the faults, or all meet a rate limit.
                let took_changes = || self.see_side((side.0, true)).before_faults.served > 0;
                let was_standby =
                    !has_served && (side.1 || seen.before_faults.total() > 0 && !took_changes());
                successors[usize::from(side.1)] += usize::from(was_standby);
                has_standby[usize::from(side.1)] |= was_standby;
            } else if has_served {
                stopped.push(side);
            } else if is_unknown {
                unknown.push(side);
            } else {
                has_standby[usize::from(side.1)] |= seen.before_faults.total() > 0;
            }
        }
        // In a service with standbys, one that served only between two faults may have been one of them.
        in_service.extend(unknown.into_iter().filter(|side| !has_standby[usize::from(side.1)]));
        for side in stopped {
            match &mut successors[usize::from(side.1)] {
                0 => _ = in_service.insert(side),
                count => *count -= 1,
            }
        }
        in_service
    }

    /// Returns the answers since `start`, in order, and the time from which they count.
    fn latest(&self, cells: &[&Cell], start: u64) -> (Vec<Answer>, u64) {
        // A busy cell has forgotten its older answers, so those of the others do not count either.
        let full = cells.iter().filter(|cell| cell.recent.len() == RECENT);
        let since = full.map(|cell| cell.recent[0].from).fold(start.max(self.healed_at), u64::max);
        let mut answers = Vec::from_iter(cells.iter().flat_map(|cell| cell.since(since)));
        cold::sort_by_key(&mut answers, |answer| answer.from);
        (answers, since)
    }

    /// Returns how many requests a second the clients have sent lately.
    pub(crate) fn pace(&self) -> f64 {
        let (answers, _) = self.latest(&Vec::from_iter(self.cells.values()), self.healed_at);
        pace_of(&answers[answers.len() / 2..])
    }

    fn see(&self, cells: &[&Cell], now: u64) -> PartSeen {
        self.see_since(cells, self.healed_at, now)
    }

    pub(super) fn see_since(&self, cells: &[&Cell], start: u64, now: u64) -> PartSeen {
        let (answers, since) = self.latest(cells, start);
        let outage = first_outage(&answers);
        let lately = &answers[outage.max(answers.len() / 2)..];
        let all: Counts = cells.iter().map(|cell| cell.all).sum();
        let first_answer = answers.iter().position(|it| it.sighting.is_answer()).unwrap_or(answers.len());
        let after_failures =
            answers.iter().rposition(|it| it.sighting.is_failure()).map_or(0, |last| last + 1);
        let failing = cells.iter().filter(|cell| cell.since(since).any(|it| !it.sighting.is_answer()));
        let last_failing =
            failing.max_by_key(|cell| cell.since(since).filter(|it| !it.sighting.is_answer()).count());
        let relapses = &answers[first_answer.min(after_failures)..after_failures];
        let streaks = relapses.split(|it| it.sighting.is_failure()).skip(1).filter(|_| self.has_had_fault);
        PartSeen {
            at_first: cells.iter().map(|cell| cell.at_first).sum(),
            before_faults: cells.iter().map(|cell| cell.before_faults()).sum(),
            before_healing: all.without(count(&answers)),
            since_healing: count(&answers[outage..]),
            lately: count(lately),
            relapses: count(relapses),
            streak_between_relapses: streaks.map(|it| count(it).answers()).max().unwrap_or(0),
            streak_before_relapse: cells
                .iter()
                .filter_map(|cell| cell.streak_to_outlast(self.healed_at))
                .reduce(u64::saturating_add),
            streak: count(&answers[after_failures..]).answers(),
            is_slow: self.is_only_slow(lately),
            is_asked: self.is_asked(cells, all.total(), now),
            error: last_failing.and_then(|cell| cell.last_error.clone()),
            ..PartSeen::default()
        }
    }

    /// On a busy machine, the slowest answers become timeouts. Beside requests that hang, the others stay quick.
    fn is_only_slow(&self, answers: &[Answer]) -> bool {
        let lasting = |least: u64| {
            Counts::from_iter(answers.iter().filter(|it| it.to - it.from >= least).map(|it| it.sighting))
        };
        let failures = lasting(0).failures();
        let are_timeouts = 4 * lasting(self.layout.op_timeout / 2).failures() > 3 * failures;
        are_timeouts && 3 * self.count_slow(answers) >= failures && self.are_many_slow(answers)
    }

    fn count_slow(&self, answers: &[Answer]) -> u64 {
        let is_slow = |it: &&Answer| it.sighting.is_answer() && it.to - it.from >= self.layout.op_timeout / 4;
        answers.iter().filter(is_slow).count() as u64
    }

    fn are_many_slow(&self, answers: &[Answer]) -> bool {
        5 * self.count_slow(answers) >= count(answers).answers()
    }

    /// Returns whether further requests can be expected. A generator may have used an operation up.
    fn is_asked(&self, cells: &[&Cell], count: u64, now: u64) -> bool {
        let Some(last) = cells.iter().filter_map(|cell| cell.recent.back()).max_by_key(|it| it.from) else {
            return false;
        };
        let first = cells.iter().map(|cell| cell.first_sent).fold(last.from, u64::min);
        let usual = (last.from - first) / count.saturating_sub(1).max(1);
        // A request that hangs is counted only at its timeout.
        let is_hanging = self.entries.waiting_since().is_some_and(|sent| now.saturating_sub(sent) > usual);
        let mut latest = cells.iter().flat_map(|cell| cell.recent.iter().rev().take(INTERVALS as usize));
        let hang = if is_hanging || latest.any(|answer| !answer.sighting.is_answer()) {
            2 * self.layout.op_timeout
        } else {
            0
        };
        now < last.to.max(self.healed_at).max(self.resumed_at).saturating_add(INTERVALS * usual + hang)
    }
}

fn count(answers: &[Answer]) -> Counts {
    answers.iter().map(|answer| answer.sighting).collect()
}

/// Returns how many of these requests were sent in a second.
fn pace_of(answers: &[Answer]) -> f64 {
    let span = answers.first().zip(answers.last()).map_or(0, |(first, last)| last.from - first.from);
    answers.len() as f64 * SECOND as f64 / span.max(1) as f64
}

/// Returns how many of the first requests fell into an outage that has ended. A part may come back late, so they say
/// nothing about how well it works since. A few answers do not end an outage: a circuit breaker lets some pass.
fn first_outage(answers: &[Answer]) -> usize {
    let sample = |it: Counts| Sample { good: it.answers() as f64, bad: (it.total() - it.answers()) as f64 };
    let all = count(answers);
    let evidence = |length: usize| {
        let first = count(&answers[..length]);
        let later = all.without(first);
        let has_ended = sample(later).share() < MOSTLY && sample(first).exceeds(sample(later));
        has_ended.then(|| (length, sample(first).evidence_against(sample(later))))
    };
    let ends = (0..answers.len()).filter(|index| answers[*index].sighting.is_answer());
    let best = ends.take(STREAK_OF_SUSPECT as usize).filter_map(evidence).max_by(|a, b| a.1.total_cmp(&b.1));
    best.filter(|(_, evidence)| *evidence >= PROOF_OF_SHARE).map_or(0, |(length, _)| length)
}
