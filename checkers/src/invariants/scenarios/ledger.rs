//! The trials of one scenario, and what its serial ones have shown.

use std::collections::{BTreeMap, BTreeSet};

use super::masks::Masks;
use super::outline::{Scenario, Sending};
use super::point::Call;
use super::refusals::Refusals;
use super::state::State;
use super::step::{DO, LOOK, SETUP, Step, TrialKind};
use super::trial::{Exchange, Fate, Round, Trial};

/// In ns. Two trials must be this far apart, or times in whole seconds look constant.
pub const SPACING: u64 = 1_100_000_000;
/// Further serial trials of one order are not used.
pub const MAX_SAMPLES: usize = 16;

/// How often a pair was sent.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sent {
    pub(super) concurrently: u64,
    pub(super) serially: u64,
}

/// What is known about the jobs behind a 202.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The numbers of the trials that have waited, by their actions.
    pub(super) waited: BTreeMap<Vec<Sending>, Vec<u64>>,
    /// The orders whose jobs race unless the second action waits.
    pub(super) raced: BTreeSet<Vec<Sending>>,
    /// For each action, the ns after its answer by which its effect has shown.
    pub(super) durations: BTreeMap<String, u64>,
    /// A clause about a difference that may be intended.
    pub(super) question: Option<String>,
}

/// The record of one scenario. The workload keeps one too, to know which serial trials the check will need.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Its requests.
    pub scenario: Scenario,
    /// By their numbers.
    pub trials: BTreeMap<u64, Trial>,
    /// Whether a state has changed after the first look at it.
    pub is_late: bool,
    /// Whether an action has answered that its effect is still to come.
    pub defers_work: bool,
    /// The looks that stay as they were after a serial read and write.
    pub cached: BTreeSet<String>,
    pub(super) refusals: Refusals,
    /// When a server has exited by itself. Only the check knows that.
    pub(super) exits: Vec<u64>,
    /// The numbers of the serial trials that count, by their actions.
    pub(super) serial: BTreeMap<Vec<Sending>, Vec<u64>>,
    pub(super) masks: Masks,
    pub(super) jobs: Jobs,
    /// The last setup or look that has kept a trial from its end.
    pub(super) obstacle: Option<String>,
    /// By the name of the pair.
    pub(super) sent: BTreeMap<String, Sent>,
    has_news: bool,
}

impl Ledger {
    /// Creates an empty record.
    pub fn new(scenario: Scenario) -> Self {
        Ledger { scenario, ..Ledger::default() }
    }

    /// Adds a completed operation, and returns its fate as far as the serial trials have shown.
    pub fn add(&mut self, f: &str, step: &Step, mut exchange: Exchange) -> Fate {
        let mut have_fates_changed = false;
        if f == DO {
            self.refusals.label(&mut exchange);
            // No look follows a probe, so only its body can say that it was refused.
            if self.trials.get(&step.trial).is_some_and(Trial::has_all_acts) && self.reports_error(&exchange)
            {
                exchange.fate = Fate::Refused;
            }
            self.defers_work |= exchange.defers_work();
        } else {
            have_fates_changed = self.refusals.note_other(&exchange);
        }
        let fate = exchange.fate;
        if f == SETUP && exchange.fate != Fate::Accepted {
            self.obstacle = Some(format!("step {} of its setup failed: {}", step.name, exchange.complaint()));
        } else if f == LOOK && !exchange.is_answered() {
            self.obstacle = Some(format!("the look `{}` failed: {}", step.name, exchange.complaint()));
        }
        let trial = self.trials.entry(step.trial).or_insert_with(|| Trial {
            id: step.trial,
            kind: step.kind,
            is_control: step.is_control,
            waits_for_job: step.waits_for_job,
            fresh: step.fresh.clone(),
            began: exchange.began,
            ..Trial::default()
        });
        trial.add(&self.scenario, f, step, exchange);
        let completes_pair = f == DO && trial.acts.len() == 2 && trial.probes.is_empty();
        if completes_pair && trial.kind == TrialKind::Race && trial.point.is_none() {
            let sent = self.sent.entry(trial.subject()).or_default();
            sent.serially += u64::from(trial.is_control);
            sent.concurrently += u64::from(!trial.is_control);
        }
        if f == LOOK && fate == Fate::Accepted && trial.kind == TrialKind::Serial && !trial.is_disturbed {
            have_fates_changed |= self.refusals.note_serial(trial);
        }
        if have_fates_changed {
            self.label_again();
        }
        self.enter_sample(step.trial);
        fate
    }

    fn label_again(&mut self) {
        for trial in self.trials.values_mut() {
            trial.acts.iter_mut().chain(&mut trial.probes).for_each(|act| self.refusals.label(act));
        }
        self.serial.clear();
        self.jobs.waited.clear();
        for id in Vec::from_iter(self.trials.keys().copied()) {
            self.enter_sample(id);
        }
    }

    fn enter_sample(&mut self, id: u64) {
        let trial = &self.trials[&id];
        if trial.kind == TrialKind::Serial && !trial.is_control && !trial.is_spoiled() {
            let orders = if trial.waits_for_job { &mut self.jobs.waited } else { &mut self.serial };
            let known = orders.entry(trial.order()).or_default();
            if !known.contains(&trial.id) && known.len() < MAX_SAMPLES {
                known.push(trial.id);
            }
            self.has_news = true;
        }
    }

    /// Learns from the serial trials that were added since the last call.
    pub fn learn(&mut self) {
        if !std::mem::take(&mut self.has_news) {
            return;
        }
        self.jobs.raced.clear();
        self.masks = self.masks_of(&Vec::from_iter(self.all_samples()));
        if self.defers_work {
            self.learn_jobs();
        }
        // Those orders now have other samples.
        if !self.jobs.raced.is_empty() {
            self.masks = self.masks_of(&Vec::from_iter(self.all_samples()));
        }
        let masks = self.masks.with_unsteady_shown();
        let has_changed = |trial: &Trial| {
            let first = trial.outcomes().first().map(|round| round.state()).unwrap_or_default();
            let last = trial.last_state();
            first != last && !State::of(&first, trial, &masks).has_values_of(&State::of(&last, trial, &masks))
        };
        let is_late = self.all_samples().filter(|trial| !trial.has_read()).any(has_changed);
        self.is_late = is_late;
        self.cached = self.cached_looks();
    }

    pub(super) fn masks_of(&self, samples: &[&Trial]) -> Masks {
        let mut groups = BTreeMap::<_, Vec<&Trial>>::new();
        // What a cache shows after a read depends on the moment.
        for &trial in samples.iter().filter(|trial| !trial.has_read()) {
            groups.entry((trial.order(), trial.fates())).or_default().push(trial);
        }
        Masks::learn(&Vec::from_iter(groups.into_values()), &self.scenario)
    }

    /// Returns whether a pass must wait for late effects. The fix of a named pair may only have deferred its damage.
    pub fn may_be_late(&self) -> bool {
        self.has_late_work() || self.scenario.terms.is_some() && !self.scenario.only.is_empty()
    }

    pub(super) fn has_late_work(&self) -> bool {
        self.scenario.terms.is_some_and(|terms| terms.has_delay || self.defers_work || self.is_late)
    }

    /// Returns the serial trials that count.
    pub fn all_samples(&self) -> impl Iterator<Item = &Trial> {
        self.serial.keys().flat_map(|order| self.samples(order))
    }

    /// Returns those with these actions, the oldest first.
    pub fn samples(&self, order: &[Sending]) -> Vec<&Trial> {
        if self.has_racing_jobs(order) {
            return self.waiting_samples(order);
        }
        self.serial.get(order).into_iter().flatten().filter_map(|id| self.trials.get(id)).collect()
    }

    /// Returns those of them in which the most actions succeeded. The others may have met a passing error.
    pub(super) fn best_samples(&self, order: &[Sending]) -> Vec<&Trial> {
        let mut samples = self.samples(order);
        let best = samples.iter().map(|trial| trial.fates()).min();
        samples.retain(|trial| Some(trial.fates()) == best);
        samples
    }

    /// Returns whether an order has enough serial trials for an accusation, one of them after the trial `since`.
    pub fn knows(&self, order: &[Sending], since: u64) -> bool {
        let samples = self.best_samples(order);
        let [first, .., last] = &samples[..] else { return false };
        let needed = match first.fates().into_iter().max() {
            None | Some(Fate::Accepted) => 2,
            Some(Fate::Refused) => 3,
            Some(_) => 5,
        };
        samples.len() >= needed && last.id > since && last.began.saturating_sub(first.began) >= SPACING
    }

    /// Returns the time from which a further serial trial of this order shows which fields are times.
    pub fn next_sample_at(&self, order: &[Sending]) -> u64 {
        let first = self.best_samples(order).first().and_then(|trial| trial.rounds.first());
        first.map_or(0, |round| round.time + SPACING)
    }

    pub(super) fn state(&self, trial: &Trial, round: &Round) -> State {
        State::of(&round.state(), trial, &self.masks)
    }

    pub(super) fn last_state(&self, trial: &Trial) -> State {
        State::of(&trial.last_state(), trial, &self.masks)
    }

    /// Returns whether the last two rounds of a trial differ, so that the service is still at work.
    pub fn is_changing(&self, trial: &Trial) -> bool {
        let [.., earlier, last] = &trial.outcomes()[..] else { return false };
        let [earlier, last] = [earlier.state(), last.state()];
        if earlier == last {
            return false;
        }
        let masks = self.masks.with_unsteady_shown();
        !State::of(&earlier, trial, &masks).has_values_of(&State::of(&last, trial, &masks))
    }

    /// Returns the calls that a request makes in each serial trial of this order. The others are background work.
    pub fn calls(&self, order: &[Sending], request: &str) -> Vec<Call> {
        let samples = self.best_samples(order);
        let [first, second, ..] = &samples[..] else { return Vec::new() };
        let mut calls = second.calls_of(request).to_vec();
        calls.retain(|call| first.calls_of(request).contains(call));
        calls
    }

    /// Returns the calls of an action or a look on a new object.
    pub fn calls_alone(&self, request: &str) -> Vec<Call> {
        let order = Vec::from_iter((!self.scenario.is_look(request)).then(|| Sending::of(request)));
        self.calls(&order, request)
    }

    /// Returns how long an action or a look takes alone, in ns, if it succeeds.
    pub fn duration(&self, request: &str) -> Option<u64> {
        let acts = self.samples(&[Sending::of(request)]).into_iter().flat_map(|trial| &trial.acts);
        let looks =
            self.samples(&[]).into_iter().filter_map(|trial| trial.rounds.first()?.looks.get(request));
        acts.chain(looks)
            .filter(|act| act.fate == Fate::Accepted)
            .map(|act| act.ended.saturating_sub(act.began))
            .min()
    }

    /// Returns the requests to inject faults into, each with the actions before it and with its calls. A look
    /// follows the action after which it has most to read.
    pub fn interruptible(&self) -> Vec<(String, Vec<Sending>, Vec<Call>)> {
        let Scenario { actions, looks, .. } = &self.scenario;
        let mut all = Vec::new();
        let mut orders = vec![Vec::new()];
        for action in actions.iter().filter(|action| self.duration(&action.name).is_some()) {
            let alone = vec![Sending::of(&action.name)];
            if !action.may_be_partial {
                all.push((action.name.clone(), Vec::new(), self.calls(&alone, &action.name)));
            }
            orders.push(alone);
        }
        for look in looks {
            let size = |order: &&Vec<Sending>| {
                let shown = self.samples(order).first().map(|trial| trial.last_state()).unwrap_or_default();
                (self.calls(order, &look.name).len(), shown[look.name.as_str()].to_string().len())
            };
            let before = orders.iter().max_by_key(size).cloned().unwrap_or_default();
            let calls = self.calls(&before, &look.name);
            all.push((look.name.clone(), before, calls));
        }
        all.retain(|(name, ..)| self.scenario.includes(name));
        all
    }
}
