//! Counts the answers of each part before the faults and since the last healing, while a run goes on.
//!
//! The parts are the whole service, each operation, each address that clients are given, and its reads, changes and
//! operations. `rules/recovery/parts.rs` says what the counts show.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use checkers::internal::cold;
use checkers::{Event, EventType, Extra, Name};

use super::answers::{Class, Classifier};
use super::assertions::{Assertions, INTERVALS};
use super::measure::{ProgressMeasure, ProgressRules};
use super::new_connections::NewConnections;
use super::silent_shards::SilentShards;
use super::wording::{self, Wording, is_from_server};
use super::{DELAYED, SECOND};
use crate::record::longer_wait::LongerWaitEvent;
use crate::record::nemesis::events::{
    Action, BrokenRuleEvent, FaultEvent, FromValue, Payload, PhaseEvent, phase,
};
use crate::record::recovery_wait::{Counts, PartSeen, Sighting};
use crate::record::topology::{self, ConnectionsEvent, ShardsEvent};
use crate::text::shorten;

/// So many of the latest answers are kept for each operation at each address.
const RECENT: usize = 512;
const MAX_CELLS: usize = 1024;
const MAX_WORDINGS: usize = 1024;
const MAX_ERROR_CHARS: usize = 300;
/// The load has paused if no client has sent anything for this long.
const PAUSE: u64 = 2 * SECOND;
/// The start of the load is a baseline for a part that breaks without a fault. It outlasts the burst of a rate limit.
const START: u64 = 2 * SECOND;
/// A built-in workload picks its `cas` so that many match. So many expected matches cannot all be missed by chance.
const MISSED_MATCHES: u64 = 30;

/// An answer, with the times of its request in ns.
#[derive(Clone, Copy)]
struct Answer {
    from: u64,
    to: u64,
    sighting: Sighting,
}

/// The index of an address, and whether the requests are changes.
type Side = (usize, bool);

/// The requests of one operation and kind at one address.
#[derive(Default)]
struct Cell {
    all: Counts,
    at_first: Counts,
    /// `None` until the first fault.
    before_faults: Option<Counts>,
    recent: VecDeque<Answer>,
    first_sent: u64,
    last_error: Option<String>,
    streak_before_relapse: Option<u64>,
    /// When the last request was sent that failed although its address was serving again.
    relapsed_at: u64,
}

impl Cell {
    fn served_once(time: u64) -> Self {
        let answer = Answer { from: time.saturating_sub(1), to: time, sighting: Sighting::Served };
        Cell {
            all: Counts::from_iter([answer.sighting]),
            recent: [answer].into(),
            first_sent: time,
            ..Cell::default()
        }
    }

    fn since(&self, time: u64) -> impl Iterator<Item = Answer> {
        self.recent.iter().copied().filter(move |answer| answer.from >= time)
    }

    fn before_faults(&self) -> Counts {
        self.before_faults.unwrap_or(self.all)
    }

    /// Returns the streak that it must outlast, if a failure cannot have been the tail of an outage.
    fn streak_to_outlast(&self, healed_at: u64) -> Option<u64> {
        self.streak_before_relapse.or((self.relapsed_at > healed_at).then_some(0))
    }
}

/// Gets every event of a run in order.
pub struct Shares {
    rules: ProgressRules,
    /// Client `c` is given the address `c % addresses.len()`.
    addresses: Vec<String>,
    /// For each process, when it sent its open request and whether that is a change.
    open: BTreeMap<u32, (u64, bool)>,
    clients: u32,
    /// The longest time for which an operation can wait, in ns.
    op_timeout: u64,
    cells: BTreeMap<(Name, Side), Cell>,
    shards: SilentShards,
    new_connections: NewConnections,
    classifier: Classifier,
    /// The unmarked errors from before the first fault.
    usual: HashSet<Wording>,
    /// The errors of certain failures.
    of_failures: HashSet<Wording>,
    assertions: Assertions,
    /// The latest `cas` requests that have not matched.
    mismatches: u64,
    /// The ids of the faults that are not healed.
    in_force: BTreeSet<i64>,
    is_counting: bool,
    is_setting_up: bool,
    has_had_fault: bool,
    healed_at: u64,
    first_served_at: Option<u64>,
    /// For each address, its first success since a healing.
    served_again_at: BTreeMap<usize, u64>,
    /// When the load last went on after a pause, in which no part was asked.
    resumed_at: u64,
    last_operation_at: u64,
    /// When each node last served a change.
    changed_at: BTreeMap<Name, u64>,
}

impl Shares {
    /// `op_timeout` is in ns.
    pub fn new(rules: ProgressRules, addresses: Vec<String>, clients: u32, op_timeout: u64) -> Self {
        Shares {
            rules,
            addresses,
            open: BTreeMap::new(),
            clients: clients.max(1),
            op_timeout,
            cells: BTreeMap::new(),
            shards: SilentShards::default(),
            new_connections: NewConnections::default(),
            classifier: Classifier::default(),
            usual: HashSet::new(),
            of_failures: HashSet::new(),
            assertions: Assertions::default(),
            mismatches: 0,
            in_force: BTreeSet::new(),
            is_counting: false,
            is_setting_up: false,
            has_had_fault: false,
            healed_at: 0,
            first_served_at: None,
            served_again_at: BTreeMap::new(),
            resumed_at: 0,
            last_operation_at: 0,
            changed_at: BTreeMap::new(),
        }
    }

    /// Counts the next event of the history.
    pub fn note(&mut self, event: &Event) {
        // A rare read may have worked only in the set-up. Failures there belong to the start of the system.
        let has_worked_in_setup = || {
            self.is_setting_up
                && event.f == *"read"
                && matches!(event.event_type, EventType::Invoke | EventType::Ok)
        };
        match event.process.number() {
            Some(process) if self.is_counting || has_worked_in_setup() => self.note_operation(process, event),
            Some(_) => {}
            None => self.note_nemesis(event),
        }
    }

    /// Returns when the last fault was healed, or else when the load began.
    pub fn healed_at(&self) -> u64 {
        self.healed_at
    }

    /// Returns when the system first served after that.
    pub fn served_again_at(&self) -> u64 {
        let since_healing = self.served_again_at.values().filter(|time| **time >= self.healed_at);
        since_healing.min().copied().unwrap_or(self.healed_at)
    }

    /// Returns whether this node has served a change since healing, which a standby has not.
    pub fn takes_changes(&self, node: &str) -> bool {
        self.changed_at.iter().any(|(name, time)| name.as_str() == node && *time > self.healed_at)
    }

    fn note_nemesis(&mut self, event: &Event) {
        if event.f == *PhaseEvent::NAME {
            let name = PhaseEvent::read(&event.value).phase.unwrap_or_default();
            self.is_counting = [phase::LOAD, phase::HEAL, phase::RECOVERY].contains(&name.as_str());
            self.is_setting_up = name == phase::SETUP;
            match name.as_str() {
                phase::LOAD => self.begin_load(event.time),
                phase::RECOVERY => {
                    self.end_baseline(event.time);
                    self.in_force.clear();
                    self.shards.is_recovering = true;
                    self.new_connections.recovery_began.get_or_insert(event.time);
                }
                _ => {}
            }
        } else if event.f == *ShardsEvent::NAME {
            self.shards.layout = topology::read(&event.value);
        } else if event.f == *ConnectionsEvent::NAME {
            let connections =
                topology::read(&event.value).filter(|it: &ConnectionsEvent| it.renewing_reach_all);
            self.new_connections.clients = connections.unwrap_or_default().renewing;
        } else if event.f == *LongerWaitEvent::NAME {
            self.resumed_at = event.time;
        } else if event.f == *BrokenRuleEvent::NAME {
            if self.has_had_fault && BrokenRuleEvent::read(&event.value).is_some_and(|it| it.is_assertion) {
                self.assertions.note_failure(event.time, self.in_force.is_empty().then_some(self.healed_at));
            }
        } else if self.is_counting {
            let FaultEvent { action, began, id, .. } = FaultEvent::read(&event.value);
            if action == Some(Action::Install) {
                let began = began.unwrap_or(event.time);
                if !self.has_had_fault {
                    self.assume_reads_of_peers();
                }
                self.note_suspects(began);
                self.end_baseline(began);
                self.has_had_fault = true;
                let outcome = event.extra.as_ref().and_then(|extra| extra.outcome.as_ref());
                self.in_force.extend(id.filter(|_| outcome.is_none_or(|it| it.as_str() != "skipped")));
            } else if action == Some(Action::Heal) {
                self.in_force.retain(|other| Some(*other) != id);
            }
            // The final healing has no id, and is recorded also if nothing was left to heal.
            if action.is_some() && id.is_some() {
                self.healed_at = event.time;
            }
        }
    }

    /// The set-up shows that a read has worked, but not how often it fails.
    fn begin_load(&mut self, time: u64) {
        self.healed_at = time;
        self.first_served_at = None;
        self.open.clear();
        for cell in self.cells.values_mut() {
            *cell = Cell::served_once(time);
        }
    }

    /// Reads can be too rare to reach every address before the faults. One that takes changes reads like its peers.
    fn assume_reads_of_peers(&mut self) {
        let working = || self.cells.iter().filter(|(_, cell)| cell.all.served > 0).map(|(key, _)| key);
        let Some(read) = working().map(|(f, _)| f).find(|f| f.as_str() == "read").cloned() else { return };
        for address in Vec::from_iter(working().map(|(_, (address, _))| *address)) {
            self.cells
                .entry((read.clone(), (address, false)))
                .or_insert_with(|| Cell::served_once(self.healed_at));
        }
    }

    /// One success after the last fault does not clear what has kept failing after an earlier one.
    fn note_suspects(&mut self, next_fault: u64) {
        if !self.has_had_fault || !self.in_force.is_empty() {
            return;
        }
        for cell in self.cells.values_mut() {
            let calm = Vec::from_iter(cell.since(self.healed_at).filter(|it| it.to < next_fault));
            let is_late_failure =
                |it: &Answer| it.sighting.is_failure() && it.from >= self.healed_at + SECOND;
            let streaks = calm.split_inclusive(|it| it.sighting.is_failure());
            let ended = streaks.filter(|streak| streak.last().is_some_and(is_late_failure));
            // No longer streak could be seen to outlast it.
            let longest = ended.map(|streak| (streak.len() - 1).min(RECENT / 4) as u64).max();
            cell.streak_before_relapse = cell.streak_before_relapse.max(longest);
        }
    }

    /// A fault is recorded when it is in force, so its first failures are already counted.
    fn end_baseline(&mut self, time: u64) {
        for cell in self.cells.values_mut().filter(|cell| cell.before_faults.is_none()) {
            let later = cell.recent.iter().filter(|answer| answer.to >= time);
            cell.before_faults = Some(cell.all.without(later.map(|answer| answer.sighting).collect()));
        }
    }

    fn note_operation(&mut self, process: u32, event: &Event) {
        let client = (process % self.clients) as usize;
        let f = event.f.as_str();
        let previous = std::mem::replace(&mut self.last_operation_at, event.time);
        if event.is_invoke() {
            if event.time > previous + PAUSE {
                self.resumed_at = event.time;
            }
            self.rules.observe(f);
            self.open.insert(process, (event.time, self.rules.is_attempt(f, || &event.value)));
            return;
        }
        let Some((from, is_change)) = self.open.remove(&process).filter(|_| f != "crash") else { return };
        // Its timeout may only show that no other client came.
        if self.rules.is_blocking(f) && event.event_type != EventType::Ok && event.time - from >= DELAYED {
            return self.shards.note(event, Sighting::Failed);
        }
        let fields = event.extra.as_deref();
        let Some(class) = self.classifier.class(&self.rules, f, is_change, event.event_type, fields) else {
            return;
        };
        let sighting = match class {
            _ if self.misses_every_match(f, class) => Sighting::Failed,
            // A server that refuses every change can still say that its queue is empty.
            Class::Served if is_change && !self.rules.is_progress(f, || &event.value) => Sighting::Refused,
            Class::Served => Sighting::Served,
            Class::Refused => Sighting::Refused,
            Class::Throttled => Sighting::Usual,
            Class::Unmarked => self.guess(fields),
            Class::Failed => self.remember_failure(event.event_type, fields),
        };
        let address = client % self.addresses.len().max(1);
        if class == Class::Served {
            self.note_success(event, address, is_change);
        }
        if is_change {
            self.shards.note(event, sighting);
            let error =
                (sighting == Sighting::Failed).then(|| shorten(&wording::text(fields), MAX_ERROR_CHARS));
            self.new_connections.note(client as u32, from, error);
        }
        let key = (event.f.clone(), (address, is_change));
        if self.cells.len() >= MAX_CELLS && !self.cells.contains_key(&key) {
            return;
        }
        let before_faults = self.has_had_fault.then(Counts::default);
        let cell = self.cells.entry(key).or_insert_with(|| Cell {
            before_faults,
            first_sent: from,
            ..Cell::default()
        });
        cell.all.add(sighting);
        let was_serving =
            self.served_again_at.get(&address).is_some_and(|it| (self.healed_at..from).contains(it));
        if self.has_had_fault && was_serving && sighting.is_failure() {
            cell.relapsed_at = from;
        }
        if !self.has_had_fault && self.first_served_at.is_some_and(|first| from < first + START) {
            cell.at_first.add(sighting);
        }
        if cell.recent.len() == RECENT {
            cell.recent.pop_front();
        }
        cell.recent.push_back(Answer { from, to: event.time, sighting });
        if !sighting.is_answer() {
            cell.last_error = Some(shorten(&wording::text(fields), MAX_ERROR_CHARS));
        }
    }

    fn note_success(&mut self, event: &Event, address: usize, is_change: bool) {
        self.first_served_at.get_or_insert(event.time);
        let served_again_at = self.served_again_at.entry(address).or_insert(event.time);
        if *served_again_at < self.healed_at {
            *served_again_at = event.time;
        }
        if let Some(node) = event.node.as_ref().filter(|_| is_change) {
            self.changed_at.insert(node.clone(), event.time);
        }
    }

    fn guess(&mut self, fields: Option<&Extra>) -> Sighting {
        let wording = Wording::of(fields);
        if self.of_failures.contains(&wording) || is_from_server(&wording::text(fields)) {
            return Sighting::Failed;
        }
        if !self.has_had_fault && self.usual.len() < MAX_WORDINGS {
            self.usual.insert(wording);
            return Sighting::Usual;
        }
        if self.usual.contains(&wording) { Sighting::Usual } else { Sighting::Unmarked }
    }

    fn remember_failure(&mut self, status: EventType, fields: Option<&Extra>) -> Sighting {
        if status == EventType::Fail && self.of_failures.len() < MAX_WORDINGS {
            self.of_failures.insert(Wording::of(fields));
        }
        Sighting::Failed
    }

    /// Returns whether a built-in `cas` is refused so often in a row that this must stand for a failure.
    fn misses_every_match(&mut self, f: &str, class: Class) -> bool {
        if f != "cas" || self.rules.declared.custom || !class.is_served() {
            return false;
        }
        self.mismatches = if class == Class::Served { 0 } else { self.mismatches + 1 };
        if self.mismatches < MISSED_MATCHES {
            return false;
        }
        let cells = self.cells.iter().filter(|((name, _), _)| name.as_str() == f);
        let before: Counts = cells.map(|(_, cell)| cell.before_faults()).sum();
        self.mismatches * before.served > MISSED_MATCHES * before.answers()
    }

    /// Returns the time from which the plain assertions count as having stopped failing.
    pub fn assertions_stop_at(&self) -> u64 {
        self.assertions.stopped_at(self.healed_at)
    }

    /// Returns how many requests there are to compare with after a fault, or `None` if no later one will count.
    pub fn baseline(&self) -> Option<u64> {
        let is_growing = !self.has_had_fault && self.rules.measure == ProgressMeasure::Changes;
        is_growing.then(|| self.cells.values().map(|cell| cell.all.total()).sum())
    }

    /// Returns the reads at the address of this client.
    pub(crate) fn reads_of(&self, client: u32) -> PartSeen {
        self.see_side((client as usize % self.addresses.len().max(1), false))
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
            let address = self.addresses.get(address).filter(|_| self.addresses.len() > 1).cloned();
            parts.push(PartSeen { address, changes: Some(is_change), ..see(&|_, other| other == side) });
        }
        for ((f, side), cell) in self.cells.iter().filter(|_| self.addresses.len() > 1) {
            // There are many of these, and each is rare. So a run waits only for one that has failed.
            if sides.contains(side) && cell.since(self.healed_at).any(|answer| answer.sighting.is_failure()) {
                let (operation, address) = (Some(f.to_string()), self.addresses.get(side.0).cloned());
                parts.push(PartSeen { operation, address, ..self.see(&[cell], now) });
            }
        }
        // A whole address is named only if its narrower parts have too few requests.
        for (index, name) in self.addresses.iter().enumerate().filter(|_| self.addresses.len() > 1) {
            if sides.contains(&(index, false)) && sides.contains(&(index, true)) {
                parts.push(PartSeen { address: Some(name.clone()), ..see(&|_, (other, _)| other == index) });
            }
        }
        parts.extend(self.shards.part());
        let service_before_faults = parts[0].before_faults;
        parts
            .into_iter()
            .map(|part| PartSeen { service_before_faults, ..part })
            .chain(self.see_new_connections())
            .collect()
    }

    fn see_new_connections(&self) -> Option<PartSeen> {
        let periods = self.new_connections.troubled(self.healed_at)?;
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
            |(address, _): &Side| self.addresses.get(*address).is_some_and(|it| exempt.contains(it));
        let sides: BTreeSet<Side> =
            self.cells.keys().map(|(_, side)| *side).filter(|it| !is_exempt(it)).collect();
        let mut in_service = BTreeSet::new();
        let mut stopped = Vec::new();
        let mut successors = [0_usize; 2];
        for side in sides {
            let seen = self.see_side(side);
            let is_serving = seen.lately.served > 0;
            let has_served = seen.before_faults.served > 0;
            let is_unknown = seen.before_faults.total() == 0 && seen.before_healing.served > 0;
            if is_serving {
                in_service.insert(side);
                // Reads can be too rare to have reached every address before the faults.
                let was_standby = !has_served && (side.1 || seen.before_faults.total() > 0);
                successors[usize::from(side.1)] += usize::from(was_standby);
            } else if has_served || is_unknown {
                stopped.push(side);
            }
        }
        for side in stopped {
            match &mut successors[usize::from(side.1)] {
                0 => _ = in_service.insert(side),
                count => *count -= 1,
            }
        }
        in_service
    }

    fn see(&self, cells: &[&Cell], now: u64) -> PartSeen {
        // A busy cell has forgotten its older answers, so those of the others do not count either.
        let full = cells.iter().filter(|cell| cell.recent.len() == RECENT);
        let since = full.map(|cell| cell.recent[0].from).fold(self.healed_at, u64::max);
        let mut answers = Vec::from_iter(cells.iter().flat_map(|cell| cell.since(since)));
        cold::sort_by_key(&mut answers, |answer| answer.from);
        let count = |answers: &[Answer]| answers.iter().map(|answer| answer.sighting).collect::<Counts>();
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
            since_healing: count(&answers),
            lately: count(&answers[answers.len() / 2..]),
            relapses: count(relapses),
            streak_between_relapses: streaks.map(|it| count(it).answers()).max().unwrap_or(0),
            streak_before_relapse: cells
                .iter()
                .filter_map(|cell| cell.streak_to_outlast(self.healed_at))
                .reduce(u64::saturating_add),
            streak: count(&answers[after_failures..]).answers(),
            is_slow: self.is_only_slow(&answers[answers.len() / 2..]),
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
        let are_timeouts = 4 * lasting(self.op_timeout / 2).failures() > 3 * failures;
        let slow_answers = lasting(self.op_timeout / 4).answers();
        are_timeouts && 3 * slow_answers >= failures && 5 * slow_answers >= lasting(0).answers()
    }

    /// Returns whether further requests can be expected. A generator may have used an operation up.
    fn is_asked(&self, cells: &[&Cell], count: u64, now: u64) -> bool {
        let Some(last) = cells.iter().filter_map(|cell| cell.recent.back()).max_by_key(|it| it.from) else {
            return false;
        };
        let first = cells.iter().map(|cell| cell.first_sent).fold(last.from, u64::min);
        let usual = (last.from - first) / count.saturating_sub(1).max(1);
        // A request that hangs is counted only at its timeout.
        let is_hanging = self.open.values().any(|(sent, _)| now.saturating_sub(*sent) > usual);
        let mut latest = cells.iter().flat_map(|cell| cell.recent.iter().rev().take(INTERVALS as usize));
        let hang = if is_hanging || latest.any(|answer| !answer.sighting.is_answer()) {
            2 * self.op_timeout
        } else {
            0
        };
        now < last.to.max(self.healed_at).max(self.resumed_at).saturating_add(INTERVALS * usual + hang)
    }
}
