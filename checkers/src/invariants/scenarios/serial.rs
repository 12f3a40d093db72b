//! The serial outcomes of a finding's requests, in a form that stays the same from run to run. A fix must keep them.

use std::collections::{BTreeMap, BTreeSet};

use super::case::Case;
use super::fields::{at, can_vary, is_id, is_time, last_name, looks_generated, names_version};
use super::ledger::Ledger;
use super::outline::Sending;
use super::times::{Clock, Moment, seconds};
use super::trial::{Exchange, Trial};
use crate::basics::cold;
use crate::record::value::Value;

/// For each order, such as `order, order`, its `answers` and the values of some fields.
pub type SerialOutcomes = BTreeMap<String, BTreeMap<String, String>>;

const ANSWERS: &str = "answers";
const MAX_FIELDS: usize = 12;

fn name(order: &[Sending]) -> String {
    let word =
        |it: &Sending| if it.who > 1 { format!("{} {}", it.action, it.who) } else { it.action.clone() };
    if order.is_empty() { "no action".to_owned() } else { Vec::from_iter(order.iter().map(word)).join(", ") }
}

fn answers(trial: &Trial) -> String {
    Vec::from_iter(trial.acts.iter().map(Exchange::outcome)).join(", ")
}

impl Ledger {
    /// Returns the outcomes that belong to a case of this scenario.
    pub fn outcomes_of(&self, case: &Case) -> SerialOutcomes {
        let subject = case.subject.split_once(':').map_or("", |(_, subject)| subject);
        let is_own = |it: &Sending| subject.split('+').any(|name| name == it.action);
        let belongs = |order: &&Vec<Sending>| match &order[..] {
            _ if order.iter().any(|it| self.scenario.is_look(&it.action)) => false,
            [] => true,
            [only] => only.who == 1 && (is_own(only) || self.scenario.is_look(subject)),
            [one, other] if one == other => one.who == 1 && is_own(one),
            [one, other] => case.pair.contains(one) && case.pair.contains(other),
            _ => false,
        };
        let samples = self.longest_watched(self.serial.keys().filter(belongs).collect());
        let mut paths = Vec::from_iter(case.fields.iter().cloned());
        // The wrong field of half a request is one half, and a fix must keep the other too.
        if case.pair.is_empty() || paths.is_empty() {
            paths.extend(self.changed_fields(&samples));
        }
        paths.truncate(MAX_FIELDS);
        self.outcomes(&samples, &cold::set(&paths))
    }

    /// Returns the outcomes of the same orders and fields as in `earlier`. An order without a trial is left out.
    pub fn outcomes_like(&self, earlier: &SerialOutcomes) -> SerialOutcomes {
        let orders = self.serial.keys().filter(|order| earlier.contains_key(&name(order)));
        let mut samples = self.longest_watched(orders.collect());
        // The outcomes of jobs that have raced are those of trials that have waited.
        for sample in &mut samples {
            let order = sample.order();
            let expected = earlier.get(&name(&order)).and_then(|outcome| outcome.get(ANSWERS));
            let fits = |trial: &&Trial| Some(&answers(trial)) == expected;
            if !fits(sample)
                && let Some(waiting) = self.waiting_samples(&order).into_iter().find(fits)
            {
                *sample = waiting;
            }
        }
        self.outcomes(&samples, &cold::set(earlier.values().flat_map(BTreeMap::keys)))
    }

    /// Returns for each order the trial that is likeliest to show its late effects.
    fn longest_watched(&self, orders: Vec<&Vec<Sending>>) -> Vec<&Trial> {
        let watched = |it: &&Trial| it.rounds.last().map(|round| round.time.saturating_sub(it.began));
        orders
            .into_iter()
            .filter_map(|order| self.best_samples(order).into_iter().max_by_key(watched))
            .collect()
    }

    fn changed_fields(&self, samples: &[&Trial]) -> BTreeSet<String> {
        let states = Vec::from_iter(samples.iter().map(|sample| self.last_state(sample)));
        let mut changed = cold::set(states.iter().flat_map(|state| state.differences(&states[0])));
        changed.retain(|path| !names_version(path));
        changed
    }

    fn outcomes(&self, samples: &[&Trial], paths: &BTreeSet<&String>) -> SerialOutcomes {
        let shown = Vec::from_iter(samples.iter().map(|it| (it.last_fields(), it.span_of(&it.last_state()))));
        let mut outcomes = SerialOutcomes::new();
        for (sample, (fields, span)) in samples.iter().zip(&shown) {
            let outcome = outcomes.entry(name(&sample.order())).or_default();
            for path in paths.iter().filter(|path| **path != ANSWERS || self.scenario.is_look(path)) {
                let mut times = Vec::new();
                for (fields, span) in &shown {
                    times.extend(
                        at(fields, path)
                            .iter()
                            .filter_map(seconds)
                            .map(|value| Moment { value, span: *span }),
                    );
                }
                let mut words =
                    Vec::from_iter(at(fields, path).iter().map(|it| self.word(path, it, *span, &times)));
                cold::sort(&mut words);
                let text = if words.is_empty() { "absent".to_owned() } else { words.join(", ") };
                outcome.insert((*path).clone(), text);
            }
            if !sample.acts.is_empty() {
                outcome.insert(ANSWERS.to_owned(), answers(sample));
            }
        }
        outcomes
    }

    /// A time gets its rank among the `times` of all orders, because the length of a month depends on the day.
    fn word(&self, path: &str, value: &Value, span: [i64; 2], times: &[Moment]) -> String {
        if let Some(value) = seconds(value) {
            let clock = self.masks.clock(path).unwrap_or(Clock::UNLEARNED);
            let earlier =
                times.iter().filter(|it| it.value < value && !clock.agrees(**it, Moment { value, span }));
            return format!("time {}", earlier.count() + 1);
        }
        match value {
            Value::List(length) => format!("list of {}", length[0]),
            Value::Map(_) => "object".to_owned(),
            Value::Nil => "null".to_owned(),
            _ if can_vary(value) && (self.masks.varies(path) || self.masks.hides(path)) => "any".to_owned(),
            Value::Str(text) if can_vary(value) && text.contains(' ') => "text".to_owned(),
            Value::Str(_) if is_time(value) || can_vary(value) && looks_generated(value) => "any".to_owned(),
            _ if is_id(path, value) && last_name(path).to_ascii_lowercase().ends_with("id") => {
                "any".to_owned()
            }
            Value::Str(text) => format!("{text:.60}"),
            other => other.to_string(),
        }
    }
}
