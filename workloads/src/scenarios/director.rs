//! Chooses the next visit. Its state lasts through the phases of a run, so a trial can begin in one and end in the next.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checkers::Event;
use checkers::internal::scenarios::{
    Assessment, Ledger, Outline, SPACING, Sending, Step, TrialKind, pair_name,
};
use rand::Rng;

use super::Scenarios;
use super::agenda::{self, Agenda, Item, Test};
use super::conditions::Conditions;
use super::ending::{Ending, Waits, awaits_retry};
use super::follow_ups::{Errand, FollowUps};
use super::holds::{self, Hold};
use super::lessons;
use super::nemesis::Wish;
use super::tasks::{Need, Task, Tasks};
use super::visit::{Meeting, RETRY_PAUSE, Visit};
use crate::generator::{Context, Generator, Next, Thread, nanoseconds};

/// The wait before an accusation, if the service has always finished its work before it answered.
const SHORT_WAIT: Duration = Duration::from_secs(3);
/// In ns: how long a look is repeated where no fault explains its failure.
const BRIEF_PATIENCE: u64 = 1_000_000_000;
/// In ns: the pause before a trial that only shows the fault runner that the service works.
const IDLE_PAUSE: u64 = 25_000_000;
/// In requests per second. Without a limit, the queue of a worker would grow for as long as the load lasts.
const RATE_WITH_WORKERS: f64 = 100.0;
/// A load with fewer requests does not count as a test.
const MIN_REQUESTS: u64 = 40;
/// Later serial trials can still make an explained trial a suspect, but hardly after this many trials.
const KEPT_TRIALS: usize = 1000;

/// The part of a run in which a [`Director`] is the generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It sends each action alone, and ends.
    Learning,
    /// It never ends.
    Load,
    /// It only shows that the service works, and never ends.
    Recovery,
    /// It follows up the suspects, and ends.
    Ending,
}

/// The generator of scenarios.
pub struct Director {
    conditions: Conditions,
    tries: Option<u32>,
    /// It is taken for the first operation.
    outline: Option<Outline>,
    phase: Phase,
    ledgers: Vec<Ledger>,
    endings: Vec<Ending>,
    agenda: Agenda,
    tasks: Tasks,
    follow_ups: FollowUps,
    /// Whether all states are settled, so that only the follow-ups are left.
    is_settled: bool,
    /// With the task that it performs.
    visit: Option<(Visit, Option<Task>)>,
    /// By the number of the trial.
    paused: BTreeMap<u64, (Visit, Option<Task>)>,
    /// The orders that have had a trial with pauses, each with the position of its scenario.
    slowed: BTreeSet<(usize, Vec<Sending>)>,
    trials: u64,
    /// The requests of this phase.
    requests: u64,
    visit_began: u64,
    visit_ended: u64,
    not_before: u64,
    /// When the search for the places of races gives way to their proofs.
    search_end: u64,
    declined: BTreeSet<Wish>,
}

impl Director {
    /// Begins with [`Phase::Learning`].
    pub fn new(workload: &Scenarios, conditions: Conditions) -> Self {
        let terms = conditions.terms();
        let mut scenarios = workload.selected();
        scenarios.iter_mut().for_each(|scenario| scenario.terms = Some(terms));
        let has_faults_inside = conditions.faults_inside > 0;
        Director {
            conditions,
            tries: workload.tries,
            phase: Phase::Learning,
            ledgers: scenarios.iter().cloned().map(Ledger::new).collect(),
            endings: scenarios.iter().map(|_| Ending::default()).collect(),
            outline: Some(Outline {
                scenarios,
                api_operations: workload.all.api_operations,
                has_faults_inside,
            }),
            agenda: Agenda::default(),
            tasks: Tasks::default(),
            follow_ups: FollowUps::default(),
            is_settled: false,
            visit: None,
            paused: BTreeMap::new(),
            slowed: BTreeSet::new(),
            trials: 0,
            requests: 0,
            visit_began: 0,
            visit_ended: 0,
            not_before: 0,
            search_end: 0,
            declined: BTreeSet::new(),
        }
    }

    /// Returns the record of each scenario.
    pub fn ledgers(&self) -> &[Ledger] {
        &self.ledgers
    }

    /// Goes on to a later phase.
    pub fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        self.requests = 0;
        self.tasks.forgive();
        self.search_end = self.visit_ended.saturating_add(self.waits().long);
        match phase {
            Phase::Load if self.conditions.faults_inside == 0 => {
                self.plan_holds();
                self.watch_jobs();
            }
            Phase::Recovery => self.visit.iter_mut().for_each(|(visit, _)| visit.make_way()),
            Phase::Ending => self.follow_ups.end_load(self.search_end),
            Phase::Learning | Phase::Load => {}
        }
    }

    /// A fix that only narrows a race does not pass these.
    fn plan_holds(&mut self) {
        for (scenario, ledger) in self.ledgers.iter().enumerate().filter(|it| !it.1.scenario.only.is_empty())
        {
            for hold in ledger
                .scenario
                .pairs()
                .iter()
                .chain(&ledger.read_pairs())
                .flat_map(|pair| holds::all(ledger, pair))
            {
                self.tasks.add(0, scenario, Task::Hold(hold));
            }
        }
    }

    /// Under faults, a look could take an error for the effect of a job.
    fn watch_jobs(&mut self) {
        for (scenario, ledger) in self.ledgers.iter().enumerate().filter(|_| !self.conditions.has_faults) {
            for trial in ledger.all_samples().filter(|trial| ledger.may_show_job_time(trial)) {
                self.tasks.add(0, scenario, Task::Look(trial.id));
            }
        }
    }

    fn waits(&self) -> Waits {
        let Conditions { recovery_limit, redelivers_within, .. } = self.conditions;
        let wait = |base: Duration| nanoseconds(base.saturating_add(redelivers_within));
        Waits { short: wait(SHORT_WAIT.min(recovery_limit)), long: wait(recovery_limit) }
    }

    /// Plans the first serial trials that are still missing.
    fn plan_learning(&mut self, now: u64) {
        for (scenario, ledger) in self.ledgers.iter().enumerate() {
            for (order, need) in lessons::orders(ledger) {
                if self.wants(scenario, &order, need) {
                    self.tasks.add(now, scenario, Task::Learn(order, need));
                }
            }
        }
    }

    fn wants(&self, scenario: usize, order: &[Sending], need: Need) -> bool {
        let ledger = &self.ledgers[scenario];
        let may_work = ledger.works() || self.tasks.wants(scenario, ledger, &[], Need::Sample);
        may_work && self.tasks.wants(scenario, ledger, order, need)
    }

    /// Returns whether a phase with an end has more to do.
    fn plan_more(&mut self, now: u64) -> bool {
        self.ledgers.iter_mut().for_each(Ledger::learn);
        if self.phase == Phase::Learning {
            self.plan_learning(now);
        } else {
            let waits = self.waits();
            for (scenario, (ending, ledger)) in self.endings.iter_mut().zip(&self.ledgers).enumerate() {
                ending.plan(scenario, ledger, &mut self.tasks, waits, now);
            }
            self.is_settled = self.tasks.next_time().is_none();
        }
        for (scenario, ledger) in self.ledgers.iter().enumerate().filter(|_| self.is_settled) {
            ledger.trials.values().for_each(|trial| self.follow_ups.consider(scenario, ledger, trial, true));
        }
        self.tasks.next_time().or(self.follow_ups.next_time()).is_some()
    }

    /// Returns the visit that an object needs now, because it does not work.
    fn follow_up(&mut self, now: u64) -> Option<Visit> {
        let (scenario, errand) = self.follow_ups.take_due(&self.ledgers, now, self.is_settled)?;
        let mut visit;
        match &errand {
            Errand::Learn(order) | Errand::Control(order) => {
                visit = self.new_trial(scenario, TrialKind::Serial);
                if matches!(errand, Errand::Control(_)) {
                    visit.make_control();
                }
                visit.act_serially(order, &self.ledgers[scenario]);
            }
            Errand::Ask { trial, action, is_last } => {
                let trial = self.ledgers[scenario].trials.get(trial)?;
                visit = Visit::again(scenario, &self.ledgers[scenario], trial, *is_last);
                action.iter().for_each(|sending| visit.act(sending, None));
                if action.is_some() && trial.has_all_acts() {
                    return Some(visit);
                }
            }
        }
        visit.look(&self.ledgers[scenario]);
        Some(visit)
    }

    fn is_held_back(&self, scenario: usize, [one, other]: &[Sending; 2]) -> bool {
        let subject = pair_name(&one.action, &other.action);
        self.follow_ups.is_condemned(scenario, &subject) || self.follow_ups.blocks(scenario, &subject)
    }

    fn new_trial(&mut self, scenario: usize, kind: TrialKind) -> Visit {
        self.trials += 1;
        let ledger = &self.ledgers[scenario];
        // No name is the beginning of another, so a search for one finds no other.
        let fresh = format!("sg{:06x}{:05}x", self.conditions.nonce & 0xff_ffff, self.trials);
        let common = Step {
            scenario: ledger.scenario.name.clone(),
            trial: self.trials,
            kind,
            fresh,
            ..Step::default()
        };
        let mut visit = Visit::new(scenario, common);
        visit.set_up(ledger);
        visit
    }

    fn held_trial(&mut self, scenario: usize, (pair, point): Hold) -> Visit {
        let mut visit = self.new_trial(scenario, TrialKind::Race);
        visit.race(&pair, Meeting::Held(point));
        visit
    }

    /// A job may take longer than it did alone, so the wait is twice as long, within the recovery limit.
    fn waiting_trial(&mut self, scenario: usize, order: &[Sending]) -> Visit {
        let mut visit = self.new_trial(scenario, TrialKind::Serial);
        let ledger = &self.ledgers[scenario];
        let needed = ledger.job_time(&order[0].action);
        visit.act_serially(order, ledger);
        visit.wait_for_job(needed.saturating_mul(2).min(self.waits().long).max(needed));
        visit
    }

    /// Returns the visit of a task, if it needs one now.
    fn perform(&mut self, scenario: usize, task: &Task, now: u64) -> Option<Visit> {
        let ledger = &self.ledgers[scenario];
        let mut visit = match task {
            Task::Review(trial) => {
                self.review(scenario, *trial, now);
                return None;
            }
            Task::Learn(order, need) if !self.wants(scenario, order, *need) => return None,
            Task::Learn(order, _) if ledger.next_sample_at(order) > now => {
                self.tasks.add(ledger.next_sample_at(order), scenario, task.clone());
                return None;
            }
            Task::Learn(order, _) if ledger.has_racing_jobs(order) => self.waiting_trial(scenario, order),
            Task::Wait(order) => self.waiting_trial(scenario, order),
            Task::Learn(order, _) => {
                let mut visit = self.new_trial(scenario, TrialKind::Serial);
                visit.common.lists_calls = self.phase == Phase::Learning && order.len() <= 1;
                visit.act_serially(order, &self.ledgers[scenario]);
                // A suspect may only have been slow, as a field such as `is_edited` shows.
                if self.phase == Phase::Ending && self.slowed.insert((scenario, order.clone())) {
                    visit.slow_down();
                }
                visit
            }
            Task::Resume(trial) => {
                self.visit = self.paused.remove(trial);
                return None;
            }
            Task::Control(order) => {
                let mut visit = self.new_trial(scenario, TrialKind::Race);
                visit.make_control();
                visit.act_serially(order, &self.ledgers[scenario]);
                visit
            }
            Task::Hold((pair, _)) | Task::Locate(pair) if self.is_held_back(scenario, pair) => return None,
            Task::Hold(hold) => self.held_trial(scenario, hold.clone()),
            Task::Locate(pair) => {
                let needed = holds::locate(ledger, pair).err()?;
                self.held_trial(scenario, *needed)
            }
            Task::Look(id) | Task::LastLook(id) | Task::Retry(id) => {
                let trial = ledger.trials.get(id).filter(|trial| trial.probes.is_empty())?;
                let mut visit = Visit::again(scenario, ledger, trial, matches!(task, Task::LastLook(_)));
                if matches!(task, Task::Retry(_)) {
                    visit.act(&trial.acts.first()?.sending, None);
                }
                visit
            }
        };
        visit.look(&self.ledgers[scenario]);
        Some(visit)
    }

    fn test(&mut self, Item { scenario, subject, test, round }: Item, ctx: &mut Context<'_>) -> Visit {
        let is_look = self.ledgers[scenario].scenario.is_look(&subject);
        let kind = match test {
            Test::Race(_) => TrialKind::Race,
            Test::Fault(..) if is_look => TrialKind::Read,
            Test::Fault(..) => TrialKind::Interrupted,
        };
        let mut visit = self.new_trial(scenario, kind);
        let ledger = &self.ledgers[scenario];
        match test {
            // A cache is wrong only in a narrow window, and a read rarely waits for a lock.
            Test::Race(pair)
                if round % 2 == 1
                    && ledger.scenario.is_look(&pair[0].action)
                    && let Some((pair, point)) = holds::at_writes(ledger, &pair).get(round as usize / 2) =>
            {
                visit.race(pair, Meeting::Held(point.clone()));
                visit.look(ledger);
            }
            Test::Race(mut pair) => {
                pair.rotate_left(ctx.rng.random_range(0..2));
                let offset = agenda::moment_in(ledger, &pair[0].action, ctx.rng);
                visit.race(&pair, Meeting::Offset(if ctx.rng.random() { 0 } else { offset }));
                visit.look(ledger);
            }
            Test::Fault(before, point) if is_look => {
                before.iter().for_each(|sending| visit.act(sending, None));
                visit.read_around(&subject, point);
            }
            Test::Fault(_, mut point) => {
                if point.call.is_none() {
                    point.delay_us = agenda::moment_in(ledger, &subject, ctx.rng) / 1000;
                }
                visit.act(&Sending::of(&subject), Some(point));
                // A look before the retry would fill the cache, which it does in no serial trial.
                if !ledger.cached.is_empty() {
                    visit.act(&Sending::of(&subject), None);
                }
                visit.look(ledger);
            }
        }
        visit
    }

    /// Returns the next pair or point, and ends the load after the last.
    fn next_item(&mut self, ctx: &mut Context<'_>) -> Option<Item> {
        let Conditions { nemesis, faults_inside, .. } = &self.conditions;
        let wish = nemesis.wish();
        if wish.is_some() || *faults_inside == 0 {
            if let Some(item) =
                self.agenda.next(wish.clone(), &self.ledgers, self.tries, &self.follow_ups, ctx.rng)
            {
                return Some(item);
            }
            if self.follow_ups.may_unblock() {
                return None;
            }
            nemesis.decline();
            self.declined.extend(wish);
        }
        if self.declined.len() >= *faults_inside && self.requests >= MIN_REQUESTS {
            nemesis.end_load();
        }
        None
    }

    /// Returns the least trial that changes something.
    fn idle(&mut self) -> Option<Visit> {
        let scenario = self.ledgers.iter().position(Ledger::works)?;
        let mut visit = self.new_trial(scenario, TrialKind::Idle);
        let ledger = &self.ledgers[scenario];
        if ledger.scenario.setup.is_empty() {
            let action =
                ledger.scenario.actions.iter().min_by_key(|it| ledger.duration(&it.name).is_none())?;
            visit.act(&Sending::of(&action.name), None);
        }
        Some(visit)
    }

    fn begin(&mut self, mut visit: Visit, task: Option<Task>, now: u64) {
        // A proxy accepts connections long before the application behind it answers.
        let is_first = self.outline.is_some();
        let trial = self.ledgers[visit.scenario].trials.get(&visit.common.trial);
        let has_failed_before = trial.is_some_and(|trial| trial.looks_since_acts() == 0);
        let is_brief = self.phase == Phase::Learning && !is_first
            || has_failed_before
            || self.follow_ups.follows(visit.common.trial);
        visit.patience_with_limits = self.waits().long;
        visit.patience = if is_brief { BRIEF_PATIENCE } else { self.waits().long };
        if let Some(step) = visit.first_step() {
            step.outline = self.outline.take();
        }
        self.visit_began = now;
        self.visit = Some((visit, task));
    }

    fn finish(&mut self, visit: &Visit, task: Option<Task>, now: u64) {
        let scenario = visit.scenario;
        let id = visit.common.trial;
        self.pace(visit, now);
        let ledger = &mut self.ledgers[scenario];
        let Some(trial) = ledger.trials.get(&id) else { return };
        let is_sample = ledger.samples(&trial.order()).iter().any(|sample| sample.id == id);
        if let Some(Task::Learn(order, need)) = task {
            if !is_sample && !trial.is_disturbed {
                self.tasks.note_spoiled(scenario, &order);
            }
            self.tasks.add(0, scenario, Task::Learn(order, need));
        } else if let Some(Task::Locate(pair)) = task.filter(|_| !visit.has_given_up && now < self.search_end)
        {
            self.tasks.add(
                if ledger.is_late { now + SPACING + 1 } else { now },
                scenario,
                Task::Locate(pair),
            );
        }
        let is_first_attempt = trial.acts.len() == 1 && awaits_retry(ledger, trial) && !visit.has_given_up;
        if !is_first_attempt {
            self.follow_ups.consider(scenario, ledger, trial, false);
        }
        // A third look without an action shows which fields count the time or the looks.
        let is_first_sample = ledger.samples(&[]).first().is_some_and(|first| first.id == id);
        let watches_jobs = self.phase == Phase::Load && !self.conditions.has_faults;
        match trial.kind {
            TrialKind::Idle => drop(ledger.trials.remove(&id)),
            _ if visit.has_given_up => {}
            TrialKind::Serial if trial.waits_for_job && trial.next_round() == 1 => {
                let longest = trial.acts.iter().map(|act| ledger.job_time(&act.sending.action)).max();
                self.tasks.add(now + longest.unwrap_or(SPACING), scenario, Task::Look(id));
            }
            TrialKind::Serial if is_sample && watches_jobs && ledger.may_show_job_time(trial) => {
                self.tasks.add(now + SPACING, scenario, Task::Look(id));
            }
            TrialKind::Serial if is_sample && trial.next_round() < 2 + u64::from(is_first_sample) => {
                self.tasks.add(now + SPACING, scenario, Task::Look(id));
            }
            TrialKind::Serial => {}
            _ if is_first_attempt => self.tasks.add(0, scenario, Task::Retry(id)),
            _ => self.review(scenario, id, now),
        }
    }

    /// The rate applies to whole visits, because it must not separate the requests of a pair.
    fn pace(&mut self, visit: &Visit, now: u64) {
        let rate = match self.conditions.rate {
            rate if rate > 0.0 => rate,
            _ if self.ledgers[visit.scenario].is_late || self.ledgers[visit.scenario].defers_work => {
                RATE_WITH_WORKERS
            }
            _ => f64::INFINITY,
        };
        let paced = visit.not_before.max(self.visit_began + (visit.sent as f64 / rate * 1e9) as u64);
        self.not_before = if visit.has_given_up { paced.max(now + RETRY_PAUSE) } else { paced };
        self.visit_ended = now;
        self.requests += visit.sent;
    }

    /// Plans what a trial needs before it is explained, or stays a suspect until the end.
    fn review(&mut self, scenario: usize, id: u64, now: u64) {
        let ledger = &mut self.ledgers[scenario];
        let assess = |ledger: &Ledger| ledger.trials.get(&id).map(|trial| ledger.assess(trial));
        let mut assessment = assess(ledger);
        if matches!(assessment, Some(Assessment::Suspect(_))) {
            ledger.learn();
            assessment = assess(ledger);
        }
        let Some((trial, assessment)) = ledger.trials.get(&id).zip(assessment) else { return };
        let has_one_look = trial.kind != TrialKind::Read && trial.looks_since_acts() == 1;
        let mut orders = trial.orders();
        match assessment {
            Assessment::Needs(order) if self.tasks.wants(scenario, ledger, &order, Need::Sample) => {
                self.tasks.add(now, scenario, Task::Learn(order, Need::Sample));
                self.tasks.add(now, scenario, Task::Review(id));
            }
            Assessment::Suspect(_) if has_one_look => self.tasks.add(now + SPACING, scenario, Task::Look(id)),
            Assessment::Explained(_) if has_one_look && ledger.is_late => {
                self.tasks.add(now + SPACING, scenario, Task::Look(id));
            }
            Assessment::Suspect(_) => {
                orders.retain(|order| self.tasks.wants(scenario, ledger, order, Need::ProofFor(0)));
                if let Some(order) = orders.pop() {
                    let time = ledger.next_sample_at(&order).max(now);
                    self.tasks.add(time, scenario, Task::Learn(order, Need::ProofFor(0)));
                    return self.tasks.add(time, scenario, Task::Review(id));
                }
                self.agenda.note_suspect(scenario, trial.subject());
            }
            _ if trial.kind == TrialKind::Race && trial.call().is_some() => {}
            _ if ledger.defers_work || self.follow_ups.follows(id) || ledger.has_drop(trial) => {}
            Assessment::Explained(_) | Assessment::Void if ledger.trials.len() > KEPT_TRIALS => {
                ledger.trials.remove(&id);
            }
            _ => {}
        }
    }
}

impl Generator for Director {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let now = ctx.time;
        loop {
            if let Some((mut visit, task)) = self.visit.take() {
                if visit.take_pause() {
                    self.tasks.add(now + visit.pause, visit.scenario, Task::Resume(visit.common.trial));
                    self.paused.insert(visit.common.trial, (visit, task));
                    continue;
                }
                let next = visit.next(ctx, self.conditions.nemesis.as_ref(), self.conditions.nodes);
                if next != Next::Done {
                    self.visit = Some((visit, task));
                    return next;
                }
                self.finish(&visit, task, now);
            }
            if now < self.not_before {
                return Next::Pending(Some(self.not_before));
            }
            // Under a fault, a serial trial or a further look would not count.
            let is_calm = match self.phase {
                Phase::Learning | Phase::Ending => true,
                Phase::Load => self.conditions.nemesis.is_calm(),
                Phase::Recovery => false,
            };
            if is_calm && let Some(visit) = self.follow_up(now) {
                self.begin(visit, None, now);
            } else if is_calm && let Some((scenario, task)) = self.tasks.take_due(now) {
                if let Some(visit) = self.perform(scenario, &task, now) {
                    self.begin(visit, Some(task), now);
                }
            } else if matches!(self.phase, Phase::Learning | Phase::Ending) {
                let follow_up = self.follow_ups.next_time();
                let task = self.tasks.next_time().map(|time| time.min(follow_up.unwrap_or(time)));
                match task.or(follow_up.filter(|_| self.is_settled)) {
                    Some(time) => return Next::Pending(Some(time)),
                    None if self.plan_more(now) => {}
                    None => return Next::Done,
                }
            } else if self.phase == Phase::Load
                && let Some(item) = self.next_item(ctx)
            {
                let visit = self.test(item, ctx);
                self.begin(visit, None, now);
            } else if now < self.visit_ended + IDLE_PAUSE {
                return Next::Pending(Some(now + IDLE_PAUSE / 5));
            } else {
                let Some(visit) = self.idle() else { return Next::Done };
                self.begin(visit, None, now);
            }
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        if let Some((visit, _)) = &mut self.visit {
            visit.update(thread, event, &mut self.ledgers[visit.scenario]);
        }
    }
}
