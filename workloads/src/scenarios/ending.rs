//! The wait at the end of a run. Late is not lost: a suspect counts only once nothing has changed for a while.

use std::collections::{BTreeMap, BTreeSet};

use checkers::internal::scenarios::{
    Assessment, Fate, Ledger, MAX_SENDINGS, SPACING, Sending, Trial, TrialKind,
};

use super::tasks::{Need, Task, Tasks};

/// In ns: the time between the looks of a long wait.
const PASS_INTERVAL: u64 = 3_000_000_000;
/// Of the suspects that are alike, one pass looks at this many.
const MAX_ALIKE: u32 = 3;
/// The first control that differs makes the others needless, so they come in batches.
const BATCH: u64 = 200;
const MAX_BATCHES: u32 = 100;
/// An order gets trials that wait for a job this often. They can fail, or the job can turn out to be slower.
const MAX_WAITING_PASSES: u32 = 5;

/// In ns.
#[derive(Clone, Copy, Default)]
pub(super) struct Waits {
    /// For a service that has always finished its work before it answered.
    pub(super) short: u64,
    /// For any other, and after a fault or a timeout.
    pub(super) long: u64,
}

/// The wait of one scenario.
#[derive(Default)]
pub(super) struct Ending {
    /// When a state last changed, or a serial trial began.
    quiet_since: u64,
    /// The trials of the previous pass.
    watched: BTreeSet<u64>,
    has_begun: bool,
    /// The number of serial trials at the previous pass.
    samples: usize,
    /// The number of times that it has planned controls.
    batches: u32,
    /// Whether that pass followed the whole wait.
    was_last: bool,
    /// Whether the trials without a doubt have had their look for late effects.
    has_looked_at_all: bool,
    /// For each order, the number of times that it has planned trials that wait for a job.
    waiting_passes: BTreeMap<Vec<Sending>, u32>,
}

/// Returns whether an interrupted request has not succeeded yet, and may be sent again.
pub(super) fn awaits_retry(ledger: &Ledger, trial: &Trial) -> bool {
    let sent = trial.acts.iter().filter(|act| act.fate != Fate::Unsent).count();
    let is_open = trial.acts.last().is_some_and(|act| !matches!(act.fate, Fate::Accepted | Fate::Unsent));
    let was_early = trial.acts.last().is_some_and(|act| act.began < ledger.deadline(trial));
    trial.kind == TrialKind::Interrupted && is_open && (sent < MAX_SENDINGS || was_early)
}

fn suspects(ledger: &Ledger) -> Vec<&Trial> {
    let mut alike = BTreeMap::<_, u32>::new();
    let mut is_suspect = |trial: &&Trial| match ledger.assess(trial) {
        Assessment::Needs(_) => true,
        Assessment::Suspect(suspicion) => {
            let count = alike.entry((trial.subject(), trial.is_control, suspicion)).or_default();
            *count += 1;
            *count <= MAX_ALIKE || ledger.is_late
        }
        Assessment::Void | Assessment::Unseen | Assessment::Explained(_) | Assessment::Traced(_) => false,
    };
    ledger.trials.values().filter(|trial| trial.kind != TrialKind::Read).filter(&mut is_suspect).collect()
}

fn controls(ledger: &Ledger) -> Vec<Task> {
    let mut by_pair = BTreeMap::<String, Vec<&Trial>>::new();
    for trial in ledger.trials.values().filter(|trial| matches!(ledger.assess(trial), Assessment::Suspect(_)))
    {
        by_pair.entry(trial.subject()).or_default().push(trial);
    }
    let open = by_pair.values().filter(|suspects| suspects.iter().all(|trial| !trial.is_control));
    let batch = |suspects: &Vec<&Trial>| {
        vec![Task::Control(suspects[0].order()); ledger.missing_controls(suspects).min(BATCH) as usize]
    };
    open.flat_map(batch).collect()
}

/// Returns what the load has left: the places of races, and further looks.
fn first_tasks(ledger: &Ledger) -> Vec<Task> {
    let races = suspects(ledger).into_iter().filter(|trial| trial.kind == TrialKind::Race);
    let pairs = BTreeMap::from_iter(races.map(|trial| (trial.subject(), trial.order())));
    let mut tasks =
        Vec::from_iter(pairs.into_values().filter_map(|order| order.try_into().ok()).map(Task::Locate));
    for pair in
        BTreeSet::from_iter(ledger.trials.values().filter(|it| ledger.has_drop(it)).map(Trial::subject))
    {
        let drops = ledger.proven_drops(&pair);
        tasks.extend((0..ledger.missing_drop_controls(&drops)).map(|_| Task::Control(drops[0].order())));
    }
    // A worker may be slower than the second look of a serial trial.
    let mut orders = BTreeSet::new();
    let oldest = ledger.all_samples().filter(|trial| trial.acts.len() <= 1 && orders.insert(trial.order()));
    let unseen = ledger
        .trials
        .values()
        .filter(|trial| ledger.assess(trial) == Assessment::Unseen && ledger.blockage(trial).is_none());
    tasks.extend(oldest.chain(unseen).map(|trial| Task::Look(trial.id)));
    tasks
}

impl Ending {
    /// Plans the next pass over the doubtful trials of a scenario, if one is needed.
    pub(super) fn plan(
        &mut self,
        scenario: usize,
        ledger: &Ledger,
        tasks: &mut Tasks,
        waits: Waits,
        now: u64,
    ) {
        let mut watched = self.watched.iter().filter_map(|id| ledger.trials.get(id));
        let samples = ledger.all_samples().chain(ledger.waiting_trials()).count();
        let has_new_sample = std::mem::replace(&mut self.samples, samples) != samples;
        if !self.has_begun || has_new_sample || watched.any(|trial| ledger.is_changing(trial)) {
            self.renew(now);
        }
        if !std::mem::replace(&mut self.has_begun, true) {
            return first_tasks(ledger).into_iter().for_each(|task| tasks.add(now, scenario, task));
        }
        if self.plan_waits(scenario, ledger, tasks, now) {
            return self.renew(now);
        }
        let suspects = suspects(ledger);
        let mut orders = BTreeMap::new();
        for trial in &suspects {
            orders.extend(trial.orders().into_iter().map(|order| (order, Need::ProofFor(trial.id))));
        }
        let mut doubtful = BTreeSet::from_iter(suspects.iter().map(|trial| trial.id));
        doubtful.extend(orders.keys().flat_map(|order| ledger.samples(order)).map(|sample| sample.id));
        let is_in_doubt = !doubtful.is_empty() || may_be_behind(ledger);
        if may_be_behind(ledger) || ledger.may_be_late() {
            doubtful.extend(ledger.all_samples().filter(|sample| !sample.has_read()).map(|sample| sample.id));
            doubtful.extend(ledger.waiting_trials().map(|trial| trial.id));
        }
        orders.retain(|order, need| tasks.wants(scenario, ledger, order, *need));
        let mut work = Vec::from_iter(orders.into_iter().map(|(order, need)| Task::Learn(order, need)));
        if self.was_last {
            // A lock or an idempotency key of the first attempt has had time to expire.
            work.extend(
                suspects
                    .iter()
                    .filter(|trial| awaits_retry(ledger, trial))
                    .map(|trial| Task::Retry(trial.id)),
            );
        }
        if work.is_empty() && (self.was_last || !ledger.is_late) && self.batches < MAX_BATCHES {
            work = controls(ledger);
            self.batches += u32::from(!work.is_empty());
        }
        if !work.is_empty() {
            self.renew(now);
            return work.into_iter().for_each(|task| tasks.add(now, scenario, task));
        }
        if self.was_last {
            doubtful.retain(|id| !self.watched.contains(id));
        } else {
            self.watched.clear();
        }
        let is_slow = ledger.defers_work || ledger.is_late && is_in_doubt;
        let usual = self.quiet_since + if is_slow { waits.long } else { waits.short };
        let end = suspects.iter().map(|trial| self.end_of(ledger, trial, waits)).fold(usual, u64::max);
        let time = end.clamp(now, now + PASS_INTERVAL);
        self.was_last = time >= end;
        if self.was_last && ledger.may_be_late() && !std::mem::replace(&mut self.has_looked_at_all, true) {
            let is_explained = |trial: &&Trial| matches!(ledger.assess(trial), Assessment::Explained(_));
            for trial in ledger.trials.values().filter(|it| it.kind != TrialKind::Read).filter(is_explained) {
                tasks.add(time, scenario, Task::LastLook(trial.id));
            }
        }
        for id in doubtful {
            tasks.add(time, scenario, if self.was_last { Task::LastLook(id) } else { Task::Look(id) });
            self.watched.insert(id);
        }
    }

    /// Plans the missing trials that wait for a job, and returns whether there are any. They come only now, since
    /// the load has shown how long a job takes, and no fault can lose one during the wait.
    fn plan_waits(&mut self, scenario: usize, ledger: &Ledger, tasks: &mut Tasks, now: u64) -> bool {
        let mut has_planned = false;
        for (order, count) in ledger.missing_waits() {
            let passes = self.waiting_passes.entry(order.clone()).or_default();
            if *passes >= MAX_WAITING_PASSES {
                continue;
            }
            *passes += 1;
            has_planned = true;
            // Their distance shows which fields are times, even if the first starts late.
            for earlier in 0..count as u64 {
                tasks.add(now + earlier * SPACING * 3 / 2, scenario, Task::Wait(order.clone()));
            }
        }
        has_planned
    }

    fn renew(&mut self, now: u64) {
        self.quiet_since = now;
        self.was_last = false;
        self.watched.clear();
    }

    /// Returns until when a suspect can still be repaired.
    fn end_of(&self, ledger: &Ledger, trial: &Trial, waits: Waits) -> u64 {
        let is_open = trial.is_disturbed || trial.acts.iter().any(|act| act.fate == Fate::Unanswered);
        match trial.kind {
            TrialKind::Interrupted => ledger.deadline(trial),
            _ if is_open => self.quiet_since + waits.long,
            // A cache may expire.
            _ if trial.has_read() => ledger.deadline(trial),
            _ => 0,
        }
    }
}

/// Returns whether the scenario has a gap that a slow worker would explain.
fn may_be_behind(ledger: &Ledger) -> bool {
    let mut actions = ledger.scenario.actions.iter().map(|action| &action.name);
    !ledger.unsteady_fields().is_empty() || actions.any(|it| ledger.can_succeed(it) && !ledger.has_effect(it))
}
