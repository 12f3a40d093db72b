//! The trials of one scenario, and what its serial ones have shown.

use std::collections::BTreeMap;

use super::masks::Masks;
use super::outline::{Scenario, Sending};
use super::point::Call;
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
    pub(super) at_once: u64,
    pub(super) in_turn: u64,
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
    /// The numbers of the serial trials that count, by their actions.
    pub(super) serial: BTreeMap<Vec<Sending>, Vec<u64>>,
    pub(super) masks: Masks,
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

    /// Adds a completed operation.
    pub fn add(&mut self, f: &str, step: &Step, exchange: Exchange) {
        if f == SETUP && exchange.fate != Fate::Accepted {
            self.obstacle = Some(format!("step {} of its setup failed: {}", step.name, exchange.complaint()));
        } else if f == LOOK && !exchange.is_answered() {
            self.obstacle = Some(format!("the look `{}` failed: {}", step.name, exchange.complaint()));
        }
        let trial = self.trials.entry(step.trial).or_insert_with(|| Trial {
            id: step.trial,
            kind: step.kind,
            is_control: step.is_control,
            fresh: step.fresh.clone(),
            began: exchange.began,
            ..Trial::default()
        });
        trial.add(&self.scenario, f, step, exchange);
        if f == DO && trial.kind == TrialKind::Race && trial.acts.len() == 2 && trial.point.is_none() {
            let sent = self.sent.entry(trial.subject()).or_default();
            sent.in_turn += u64::from(trial.is_control);
            sent.at_once += u64::from(!trial.is_control);
        }
        if trial.kind == TrialKind::Serial && !trial.is_spoiled() {
            let known = self.serial.entry(trial.order()).or_default();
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
        let mut groups = BTreeMap::<_, Vec<&Trial>>::new();
        for trial in self.all_samples() {
            groups.entry((trial.order(), trial.fates())).or_default().push(trial);
        }
        self.masks = Masks::learn(&Vec::from_iter(groups.into_values()));
        let masks = self.masks.with_unsteady_shown();
        let has_changed = |trial: &Trial| {
            let first = trial.outcomes().first().map(|round| round.state()).unwrap_or_default();
            let last = trial.last_state();
            first != last && masks.apply(&first, "", trial) != masks.apply(&last, "", trial)
        };
        let is_late = self.all_samples().any(has_changed);
        self.is_late = is_late;
    }

    /// Returns the serial trials that count.
    pub fn all_samples(&self) -> impl Iterator<Item = &Trial> {
        self.serial.values().flatten().filter_map(|id| self.trials.get(id))
    }

    /// Returns those with these actions, the oldest first.
    pub fn samples(&self, order: &[Sending]) -> Vec<&Trial> {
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
        masks.apply(&earlier, "", trial) != masks.apply(&last, "", trial)
    }

    /// Returns the calls that a request makes in each serial trial of this order. The others are background work.
    pub fn calls(&self, order: &[Sending], request: &str) -> Vec<Call> {
        let samples = self.best_samples(order);
        let [first, second, ..] = &samples[..] else { return Vec::new() };
        let mut calls = second.calls_of(request).to_vec();
        calls.retain(|call| first.calls_of(request).contains(call));
        calls
    }

    /// Returns how long an action takes alone, in ns, if it succeeds.
    pub fn duration(&self, action: &str) -> Option<u64> {
        let samples = self.samples(&[Sending::of(action)]);
        let acts = samples.iter().flat_map(|trial| &trial.acts).filter(|act| act.fate == Fate::Accepted);
        acts.map(|act| act.ended.saturating_sub(act.began)).min()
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
