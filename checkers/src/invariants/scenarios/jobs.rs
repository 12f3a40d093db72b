//! Finds the jobs behind a 202 that race in serial trials too, because the second action does not wait for the first job.
//!
//! A few further trials wait. A correct service can have another outcome in them, if it cancels or merges pending
//! jobs. They therefore become the model of an order only if its other trials have more effect than any of them.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::{Fields, at, fields, is_listed, is_word, names_version};
use super::gaps::named;
use super::ledger::{Ledger, SPACING};
use super::masks::Masks;
use super::outline::Sending;
use super::state::State;
use super::trial::{Exchange, Fate, Trial};
use crate::record::value::Value;

/// One trial would not show which of its fields are ids and times.
const WAITING_TRIALS: usize = 2;

/// What it means that a trial differs from those that have waited.
enum Overlap {
    Intended,
    Doubtful,
    Race,
}

/// How a state differs from all in which no two jobs have overlapped.
#[derive(Default)]
struct Signs {
    /// The service has a word of its own for it, such as `cancelled`.
    has_new_word: bool,
    /// A number or a length that the actions change is beyond those of all other states.
    is_excessive: bool,
    /// It is also the only one below zero.
    is_overdrawn: bool,
}

/// Returns the sum of the numbers and the lengths in a field, if it has only those.
fn amount(values: &[Value]) -> Option<f64> {
    let number = |value: &Value| match value {
        Value::Int(number) => Some(*number as f64),
        Value::Float(number) => Some(number.0),
        Value::List(length) => Some(length[0].as_int()? as f64),
        _ => None,
    };
    values.iter().map(number).sum()
}

fn reversed(order: &[Sending]) -> Vec<Sending> {
    order.iter().rev().cloned().collect()
}

/// Returns whether its second action has followed a 202.
fn follows_job(trial: &Trial) -> bool {
    matches!(&trial.acts[..], [first, _] if first.defers_work()) && !trial.has_read()
}

impl Ledger {
    /// In ns.
    fn job_limit(&self) -> u64 {
        self.scenario.terms.map_or(0, |terms| terms.limit_ms.saturating_mul(1_000_000))
    }

    /// Returns for how many ns a trial must wait after this action.
    pub fn job_time(&self, action: &str) -> u64 {
        let seen = self.jobs.durations.get(action).copied().unwrap_or(0);
        seen.min(self.job_limit()).max(SPACING)
    }

    /// Returns whether a further look at a serial trial can show how long its only job takes.
    pub fn may_show_job_time(&self, trial: &Trial) -> bool {
        let [act] = &trial.acts[..] else { return false };
        let looked = trial.rounds.last().map_or(0, |round| round.time);
        act.defers_work() && looked.saturating_sub(act.ended) < self.job_limit()
    }

    /// Returns the trials that have waited for a job, even if too briefly.
    pub fn waiting_trials(&self) -> impl Iterator<Item = &Trial> {
        self.jobs.waited.values().flatten().filter_map(|id| self.trials.get(id))
    }

    /// Returns those with these actions that have waited long enough.
    pub(super) fn waiting_samples(&self, order: &[Sending]) -> Vec<&Trial> {
        let mut samples = Vec::new();
        for trial in self.jobs.waited.get(order).into_iter().flatten().filter_map(|id| self.trials.get(id)) {
            let [first, second] = &trial.acts[..] else { continue };
            if second.began.saturating_sub(first.ended) >= self.job_time(&first.sending.action) {
                samples.push(trial);
            }
        }
        samples
    }

    /// Returns whether only trials that wait can be the model of this order.
    pub fn has_racing_jobs(&self, order: &[Sending]) -> bool {
        self.jobs.raced.contains(order)
    }

    /// Returns the serial trials whose second action has not waited for the job of the first.
    fn hasty_trials(&self) -> Vec<&Trial> {
        let all = self.serial.values().flatten().filter_map(|id| self.trials.get(id));
        all.filter(|trial| follows_job(trial)).collect()
    }

    /// Returns the orders that need further trials that wait, each with their number.
    pub fn missing_waits(&self) -> BTreeMap<Vec<Sending>, usize> {
        let mut missing = BTreeMap::new();
        if !self.scenario.has_edition(1) {
            return missing;
        }
        for trial in self.hasty_trials() {
            // The second action may take effect before the job of the first.
            for order in [trial.order(), reversed(&trial.order())] {
                let count = self.waiting_samples(&order).len();
                if count < WAITING_TRIALS {
                    missing.insert(order, WAITING_TRIALS - count);
                }
            }
        }
        missing
    }

    /// Returns how long after its answer an action has last changed the state.
    fn time_of_effect(&self, trial: &Trial, act: &Exchange, masks: &Masks) -> u64 {
        let mut latest = 0;
        for pair in trial.outcomes().windows(2) {
            // A later change has another cause, such as an expiry.
            if pair[0].time.saturating_sub(act.ended) >= self.job_limit() {
                break;
            }
            let earlier = State::of(&pair[0].state(), trial, masks);
            let later = State::of(&pair[1].state(), trial, masks);
            if !earlier.has_values_of(&later) {
                latest = pair[1].time.saturating_sub(act.ended);
            }
        }
        latest
    }

    fn job_durations(&self) -> BTreeMap<String, u64> {
        let masks = self.masks.with_unsteady_shown();
        let mut durations = BTreeMap::new();
        for action in &self.scenario.actions {
            // The oldest trial has had the most looks.
            let Some(&trial) = self.samples(&[Sending::of(&action.name)]).first() else { continue };
            if let Some(act) = trial.acts.first().filter(|act| act.defers_work()) {
                durations.insert(action.name.clone(), self.time_of_effect(trial, act, &masks));
            }
        }
        durations
    }

    /// Compares the serial trials with those that have waited. No order may count as raced yet.
    pub(super) fn learn_jobs(&mut self) {
        self.jobs.durations = self.job_durations();
        self.jobs.question = None;
        if self.jobs.waited.is_empty() {
            return;
        }
        // Jobs that race only at times make their fields unsteady, so the usual masks would hide them.
        let mut settled = Vec::from_iter(self.all_samples().filter(|trial| trial.acts.len() < 2));
        settled.extend(self.jobs.waited.keys().flat_map(|order| self.waiting_samples(order)));
        let masks = self.masks_of(&settled);
        let missing = self.missing_waits();
        let mut raced = BTreeSet::new();
        let mut question = None;
        for trial in self.hasty_trials() {
            let order = trial.order();
            let is_known = !missing.contains_key(&order) && !missing.contains_key(&reversed(&order));
            // A service may refuse a request while a job is pending.
            if !is_known || trial.acts[1].fate != Fate::Accepted {
                continue;
            }
            let paths = self.fields_that_need_wait(trial, &masks);
            if paths.is_empty() {
                continue;
            }
            match self.overlap(trial, &paths, &masks) {
                Overlap::Intended => {}
                Overlap::Doubtful => question = Some(question_on_jobs(&order, &paths)),
                Overlap::Race => drop(raced.insert(order)),
            }
        }
        self.jobs.raced = raced;
        self.jobs.question = question;
    }

    /// Returns the trials that have waited between the actions of this one, in either order.
    fn waiting_twins(&self, trial: &Trial) -> Vec<&Trial> {
        let order = trial.order();
        [self.waiting_samples(&order), self.waiting_samples(&reversed(&order))].concat()
    }

    /// Returns the fields in which a trial differs from the nearest of those.
    fn fields_that_need_wait(&self, trial: &Trial, masks: &Masks) -> BTreeSet<String> {
        let state = |trial: &Trial| State::of(&trial.last_state(), trial, masks);
        let own = state(trial);
        let differences = self.waiting_twins(trial).into_iter().map(|twin| own.differences(&state(twin)));
        let mut paths = differences.min_by_key(BTreeSet::len).unwrap_or_default();
        // Jobs that start late can overlap despite the wait.
        paths.extend(masks.unsteady.iter().filter(|path| self.is_of_look(path)).cloned());
        paths.retain(|path| !is_listed(path, &self.scenario.traces));
        paths
    }

    fn overlap(&self, trial: &Trial, paths: &BTreeSet<String>, masks: &Masks) -> Overlap {
        let signs = self.signs(trial, masks);
        let is_declared = paths.iter().any(|path| is_listed(path, &self.scenario.compare));
        // A service may count the requests that it has accepted, so it is no excess if it accepts one more.
        let has_same_answers =
            self.waiting_samples(&trial.order()).iter().any(|it| it.fates() == trial.fates());
        let has_two_jobs = trial.acts.iter().all(Exchange::defers_work);
        let does_too_much = signs.is_excessive && has_same_answers;
        if is_declared || signs.is_overdrawn || does_too_much && has_two_jobs && !signs.has_new_word {
            return Overlap::Race;
        }
        let is_other_action = trial.acts[0].sending.action != trial.acts[1].sending.action;
        // A cancellation succeeds only while its job is pending.
        let needs_pending_job = is_other_action && !has_same_answers && !signs.is_excessive;
        if needs_pending_job || signs.has_new_word && !does_too_much {
            return Overlap::Intended;
        }
        Overlap::Doubtful
    }

    fn signs(&self, trial: &Trial, masks: &Masks) -> Signs {
        let shown = |trial: &Trial| fields(&masks.apply(&trial.last_state(), "", trial), "");
        let mut others = self.waiting_twins(trial);
        others.extend(self.samples(&[]));
        for act in &trial.acts {
            others.extend(self.samples(std::slice::from_ref(&act.sending)));
        }
        let others: Vec<Fields> = others.into_iter().map(shown).collect();
        let mut signs = Signs::default();
        for (path, values) in &shown(trial) {
            if is_listed(path, &self.scenario.traces) {
                continue;
            }
            let is_new = |value: &Value| others.iter().all(|other| !at(other, path).contains(value));
            let is_flag = |value: &Value| is_word(value) || *value == true || *value == false;
            signs.has_new_word |= values.iter().any(|value| is_flag(value) && is_new(value));
            // The sum of more items says nothing, whereas the length of their list does.
            let comparable =
                |other: &Fields| Some(at(other, path)).filter(|it| it.len() == values.len()).and_then(amount);
            let amounts: Option<Vec<f64>> = others.iter().map(comparable).collect();
            let Some((own, amounts)) = amount(values).zip(amounts) else { continue };
            let least = amounts.iter().copied().fold(f64::INFINITY, f64::min);
            let most = amounts.iter().copied().fold(f64::NEG_INFINITY, f64::max);
            if least < most && !names_version(path) {
                signs.is_excessive |= own < least || own > most;
                signs.is_overdrawn |= own < 0.0 && least >= 0.0;
            }
        }
        signs
    }
}

fn question_on_jobs(order: &[Sending], paths: &BTreeSet<String>) -> String {
    let list = Vec::from_iter(paths.iter().map(String::as_str));
    format!(
        "{} differs if `{}` does not wait for the job of `{}`, so the jobs may race; if the service merges or \
         cancels them on purpose, add `traces = {list:?}`, and otherwise `compare = {list:?}`",
        named(&list),
        order[1].action,
        order[0].action
    )
}
