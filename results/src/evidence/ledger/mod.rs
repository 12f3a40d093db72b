//! Counts the answers of each part before the faults and since the last healing.
//!
//! A run folds its events as they happen, to decide what to ask next. A check folds the stored ones again.
//!
//! | module | contents |
//! |---|---|
//! | `entries` | **start here**: each request with its answer. Outages and latencies are read from these too |
//! | `cell` | the answers of one operation at one address |
//! | `parts` | the sums of those cells: the whole service, each operation, each address, and its reads and changes |
//! | `silent_shards`, `new_connections`, `own_connections` | the parts for which the others would cover in a sum |
//! | `exhaustion` | whether the errors say that the load has used up a rate limit, or the space for its data |
//! | `assertions` | whether the plain assertions have stopped failing |

mod assertions;
mod cell;
pub(crate) mod entries;
mod exhaustion;
mod new_connections;
mod own_connections;
mod parts;
mod silent_shards;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use checkers::{Event, EventType, Extra, History, Name};

use super::answers::Class;
use super::measure::{ProgressMeasure, ProgressRules};
use super::thresholds::ledger::{MISSED_MATCHES, PAUSE, RECENT, START};
use super::thresholds::{DELAYED, SECOND};
use super::wording::{self, Wording, is_from_server};
use crate::record::longer_wait::LongerWaitEvent;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::{
    Action, BrokenRuleEvent, FaultEvent, FromValue, Payload, PhaseEvent, phase,
};
use crate::record::recovery_wait::{ClientLayout, Counts, Exhausted, Sighting};
use crate::record::topology::{self, ConnectionsEvent, ShardsEvent};
use crate::text::shorten;
use assertions::Assertions;
use cell::{Answer, Cell, Side};
use entries::{Entries, Entry, Seen};
use exhaustion::Exhaustion;
use new_connections::NewConnections;
use silent_shards::SilentShards;

const MAX_CELLS: usize = 1024;
const MAX_WORDINGS: usize = 1024;
const MAX_ERROR_CHARS: usize = 300;

/// Gets every event of a run in order.
pub struct Ledger {
    rules: ProgressRules,
    layout: ClientLayout,
    entries: Entries,
    cells: BTreeMap<(Name, Side), Cell>,
    shards: SilentShards,
    new_connections: NewConnections,
    /// From this time on, each request has a connection of its own.
    connects_anew_since: Option<u64>,
    /// The unmarked errors from before the first fault.
    usual: HashSet<Wording>,
    /// The errors of certain failures.
    of_failures: HashSet<Wording>,
    assertions: Assertions,
    exhaustion: Exhaustion,
    /// The latest `cas` requests that have not matched.
    mismatches: u64,
    /// The ids of the faults that are not healed.
    in_force: BTreeSet<i64>,
    is_counting: bool,
    is_setting_up: bool,
    has_had_fault: bool,
    healed_at: u64,
    /// Unlike `healed_at`, this stays when a step is skipped.
    fault_ended_at: Option<u64>,
    first_served_at: Option<u64>,
    /// For each address, its first success since a healing.
    served_again_at: BTreeMap<usize, u64>,
    /// When the load last went on after a pause, in which no part was asked.
    resumed_at: u64,
    last_operation_at: u64,
    /// From the last request of the load until the recovery phase.
    end_of_load: Range<u64>,
    /// When each node last served a change.
    changed_at: BTreeMap<Name, u64>,
}

impl Ledger {
    /// Returns the ledger before the first event.
    pub fn new(rules: ProgressRules, layout: ClientLayout) -> Self {
        Ledger {
            rules,
            layout,
            entries: Entries::default(),
            cells: BTreeMap::new(),
            shards: SilentShards::default(),
            new_connections: NewConnections::default(),
            connects_anew_since: None,
            usual: HashSet::new(),
            of_failures: HashSet::new(),
            assertions: Assertions::default(),
            exhaustion: Exhaustion::default(),
            mismatches: 0,
            in_force: BTreeSet::new(),
            is_counting: false,
            is_setting_up: false,
            has_had_fault: false,
            healed_at: 0,
            fault_ended_at: None,
            first_served_at: None,
            served_again_at: BTreeMap::new(),
            resumed_at: 0,
            last_operation_at: 0,
            end_of_load: 0..0,
            changed_at: BTreeMap::new(),
        }
    }

    /// Returns the ledger that a run had at this time.
    pub(crate) fn at(time: u64, history: &History, log: &NemesisLog, layout: ClientLayout) -> Self {
        let mut ledger = Ledger::new(ProgressRules::new(log.first().unwrap_or_default()), layout);
        history.events().take_while(|event| event.time <= time).for_each(|event| ledger.fold(&event.into()));
        ledger
    }

    /// Counts the next event of the history.
    pub fn note(&mut self, event: &Event) {
        self.fold(&event.into());
    }

    fn fold(&mut self, event: &Seen<'_>) {
        if event.process.is_nemesis() {
            return self.note_nemesis(event);
        }
        let is_invoke = event.event_type == EventType::Invoke;
        if is_invoke {
            self.rules.observe(event.f.as_str());
        }
        let entry = self.entries.enter(&self.rules, event);
        // A rare read may have worked only in the set-up. Failures there belong to the start of the system.
        let has_worked_in_setup =
            self.is_setting_up && *event.f == *"read" && event.event_type == EventType::Ok;
        if !self.is_counting && !has_worked_in_setup {
            return;
        }
        let previous = std::mem::replace(&mut self.last_operation_at, event.time);
        if is_invoke && event.time > previous.saturating_add(PAUSE) {
            self.resumed_at = event.time;
        }
        if is_invoke && !self.shards.is_recovering {
            self.end_of_load = event.time..event.time;
        }
        if let Some(entry) = entry {
            self.count(entry, event);
        }
    }

    pub(crate) fn layout(&self) -> &ClientLayout {
        &self.layout
    }

    /// Returns when the last fault was healed, or else when the load began.
    pub fn healed_at(&self) -> u64 {
        self.healed_at
    }

    /// Returns when the last fault was healed, or without faults when the recovery phase began.
    pub fn last_healing(&self) -> u64 {
        self.fault_ended_at.unwrap_or(self.end_of_load.end)
    }

    /// Returns when the last fault was healed, if one was.
    pub fn fault_ended_at(&self) -> Option<u64> {
        self.fault_ended_at
    }

    /// Returns from when on every address that serves has been asked since then. The time in which the load only
    /// waited for its last answers does not count.
    pub(crate) fn asked_again_at(&self) -> u64 {
        let served = self.served_again_at.values().copied().fold(self.healed_at, u64::max);
        served + self.end_of_load.end.saturating_sub(self.end_of_load.start.max(served))
    }

    /// Returns whether this node has served a change since healing, which a standby has not.
    pub fn takes_changes(&self, node: &str) -> bool {
        self.changed_at.iter().any(|(name, time)| name.as_str() == node && *time > self.healed_at)
    }

    /// Returns what the load has used up, if the errors since healing say so.
    pub fn exhausted(&self) -> Option<Exhausted> {
        self.exhaustion.since(self.healed_at)
    }

    fn note_nemesis(&mut self, event: &Seen<'_>) {
        let value = &*event.value();
        if *event.f == *PhaseEvent::NAME {
            let name = PhaseEvent::read(value).phase.unwrap_or_default();
            self.is_counting = [phase::LOAD, phase::HEAL, phase::RECOVERY].contains(&name.as_str());
            self.is_setting_up = name == phase::SETUP;
            match name.as_str() {
                phase::LOAD => self.begin_load(event.time),
                phase::RECOVERY => {
                    self.end_baseline(event.time);
                    self.in_force.clear();
                    self.end_of_load.end = event.time;
                    self.shards.is_recovering = true;
                    self.new_connections.recovery_began.get_or_insert(event.time);
                }
                _ => {}
            }
        } else if *event.f == *ShardsEvent::NAME {
            self.shards.layout = topology::read(value);
        } else if *event.f == *ConnectionsEvent::NAME {
            let connections = topology::read(value).filter(|it: &ConnectionsEvent| it.renewing_reach_all);
            self.new_connections.clients = connections.unwrap_or_default().renewing;
        } else if *event.f == *LongerWaitEvent::NAME {
            self.resumed_at = event.time;
        } else if *event.f == *BrokenRuleEvent::NAME {
            if self.has_had_fault && BrokenRuleEvent::read(value).is_some_and(|it| it.is_assertion) {
                self.assertions.note_failure(event.time, self.in_force.is_empty().then_some(self.healed_at));
            }
        } else if self.is_counting {
            let FaultEvent { action, began, id, .. } = FaultEvent::read(value);
            if action == Some(Action::Install) {
                let began = began.unwrap_or(event.time);
                if !self.has_had_fault {
                    self.assume_reads_of_peers();
                }
                self.note_suspects(began);
                self.end_baseline(began);
                self.has_had_fault = true;
                self.exhaustion.note_fault(event.f.as_str());
                let outcome = event.fields.and_then(|extra| extra.outcome.as_ref());
                self.in_force.extend(id.filter(|_| outcome.is_none_or(|it| it.as_str() != "skipped")));
            } else if action == Some(Action::Heal) {
                self.in_force.retain(|other| Some(*other) != id);
                self.fault_ended_at = id.map(|_| event.time).or(self.fault_ended_at);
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

    fn count(&mut self, Entry { process, from, is_change, class, .. }: Entry, event: &Seen<'_>) {
        let client = (process % self.layout.clients.max(1)) as usize;
        let f = event.f.as_str();
        // Its timeout may only show that no other client came.
        if self.rules.is_blocking(f)
            && event.event_type != EventType::Ok
            && event.time.saturating_sub(from) >= DELAYED
        {
            return self.shards.note(event, Sighting::Failed);
        }
        let fields = event.fields;
        let Some(class) = class else { return };
        let sighting = match class {
            _ if self.misses_every_match(f, class) => Sighting::Failed,
            // A server that refuses every change can still say that its queue is empty.
            Class::Served if is_change && !self.rules.is_progress(f, || event.value()) => Sighting::Refused,
            Class::Served => Sighting::Served,
            Class::Refused => Sighting::Refused,
            Class::Throttled => Sighting::Usual,
            Class::Unmarked => self.guess(fields),
            Class::Failed => self.remember_failure(event.event_type, fields),
        };
        let address = client % self.layout.addresses.len().max(1);
        if class == Class::Served {
            self.note_success(event, address, is_change);
        }
        if is_change {
            self.shards.note(event, sighting);
        }
        // The steady client keeps its connections.
        if is_change && !model::steady::is_steady(process) {
            let error =
                (sighting == Sighting::Failed).then(|| shorten(&wording::text(fields), MAX_ERROR_CHARS));
            self.new_connections.note(client as u32, from, error);
        }
        let answer = Answer { from, to: event.time.max(from), sighting };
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
        cell.recent.push_back(answer);
        if !sighting.is_answer() {
            cell.last_error = Some(shorten(&wording::text(fields), MAX_ERROR_CHARS));
            cell.last_status = fields.and_then(model::answer::code).and_then(model::error_code::as_status);
            self.exhaustion.note_error(from, is_change, fields);
        }
    }

    fn note_success(&mut self, event: &Seen<'_>, address: usize, is_change: bool) {
        self.first_served_at.get_or_insert(event.time);
        let served_again_at = self.served_again_at.entry(address).or_insert(event.time);
        if *served_again_at < self.healed_at {
            *served_again_at = event.time;
        }
        if let Some(node) = event.node.filter(|_| is_change) {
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
    pub(crate) fn assertions_stop_at(&self) -> u64 {
        self.assertions.stopped_at(self.healed_at)
    }

    /// Returns how many requests there are to compare with after a fault, or `None` if no later one will count.
    pub fn baseline(&self) -> Option<u64> {
        let is_growing = !self.has_had_fault && self.rules.measure == ProgressMeasure::Changes;
        is_growing.then(|| self.cells.values().map(|cell| cell.all.total()).sum())
    }
}
