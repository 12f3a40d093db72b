//! Learns from equal serial trials which fields vary, and replaces their values.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::{
    Fields, at, can_vary, child, fields, is_id, is_long_id, is_time, is_within, is_word, item,
    looks_generated, names_id, surplus, unequal_paths,
};
use super::step::map;
use super::trial::{Fate, Trial};
use crate::basics::cold;
use crate::record::value::Value;

const VARIES: &str = "<varies>";
/// A field that changes between each of this many looks without an action measures time or counts the looks.
pub(super) const RESTLESS_ROUNDS: usize = 3;

/// A field with ids, times or other values that the service chooses.
#[derive(Clone, Debug, Default)]
struct Varying {
    /// The words that other items of its list always have.
    constants: BTreeSet<Value>,
    /// The names of the kept values that it refers to, if it has no other values.
    references: Vec<Value>,
    /// Whether it has values of several kinds, of which only the times have differed.
    has_only_times: bool,
}

impl Varying {
    fn masks(&self, value: &Value) -> bool {
        can_vary(value) && !self.constants.contains(value) && (!self.has_only_times || is_time(value))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Masks {
    varying: BTreeMap<String, Varying>,
    /// The fields that change from look to look.
    restless: BTreeSet<String>,
    /// The fields in which equal serial trials differ by more than ids and times.
    pub(super) unsteady: BTreeSet<String>,
}

/// A serial trial, with the fields of its state and of its answers.
struct Sample<'t> {
    trial: &'t Trial,
    fields: Fields,
}

impl<'t> Sample<'t> {
    fn of(trial: &'t Trial) -> Self {
        let accepted = trial.acts.iter().filter(|act| act.fate == Fate::Accepted);
        let mut entries = trial.last_state().as_map().unwrap_or_default().to_vec();
        entries.extend(accepted.map(|act| (act.sending.action.as_str().into(), act.answer.body.clone())));
        Sample { trial, fields: fields(&map(entries), "") }
    }

    fn refers(&self, path: &str, name: &Value) -> bool {
        self.trial.kept.iter().any(|(known, value)| known == name && at(&self.fields, path).contains(value))
    }
}

impl Masks {
    /// Each group has serial trials with the same actions and fates.
    pub(super) fn learn(groups: &[Vec<&Trial>]) -> Self {
        let mut masks = Masks::default();
        for trial in groups.iter().flatten().filter(|trial| trial.acts.is_empty()) {
            masks.note_restless(trial);
        }
        let groups: Vec<Vec<Sample<'_>>> =
            groups.iter().map(|group| group.iter().map(|trial| Sample::of(trial)).collect()).collect();
        let pairs = Vec::from_iter(groups.iter().flat_map(|group| group.windows(2)));
        let paths = cold::set(pairs.iter().flat_map(|pair| unequal_paths(&pair[0].fields, &pair[1].fields)));
        for path in paths {
            let mut hidden = masks.unsteady.iter().chain(&masks.restless);
            if hidden.any(|parent| path == parent || is_within(path, parent)) {
                continue;
            }
            match varying(path, &groups, &pairs) {
                Some(varying) => drop(masks.varying.insert(path.clone(), varying)),
                None => drop(masks.unsteady.insert(path.clone())),
            }
        }
        masks
    }

    fn note_restless(&mut self, trial: &Trial) {
        let rounds = trial.outcomes();
        let Some(rounds) = rounds.first_chunk::<RESTLESS_ROUNDS>() else { return };
        let [first, second, third] = rounds.map(|round| fields(&round.state(), ""));
        for path in unequal_paths(&first, &second) {
            let is_scalar = matches!(at(&third, path).first(), Some(value) if can_vary(value));
            if is_scalar && at(&second, path) != at(&third, path) && at(&first, path) != at(&third, path) {
                self.restless.insert(path.clone());
            }
        }
    }

    /// Returns the fields whose values are not compared.
    pub(super) fn paths(&self) -> impl Iterator<Item = &String> {
        self.varying.keys().chain(&self.restless)
    }

    pub(super) fn varies(&self, path: &str) -> bool {
        self.varying.contains_key(path)
    }

    pub(super) fn hides(&self, path: &str) -> bool {
        self.restless.contains(path) || self.unsteady.contains(path)
    }

    /// Returns masks that still show the progress of a worker, which makes its fields unsteady.
    pub(super) fn with_unsteady_shown(&self) -> Self {
        Masks { unsteady: BTreeSet::new(), ..self.clone() }
    }

    /// Returns the value with its masks applied, and with its lists sorted.
    pub(super) fn apply(&self, value: &Value, path: &str, trial: &Trial) -> Value {
        match value {
            _ if self.hides(path) => VARIES.into(),
            Value::List(items) => {
                let path = item(path);
                let mut items = Vec::from_iter(items.iter().map(|it| self.apply(it, &path, trial)));
                cold::sort(&mut items);
                items.into()
            }
            Value::Map(entries) => {
                let shown = entries.iter().filter_map(|(key, value)| {
                    let path = child(path, key);
                    (!self.hides(&path)).then(|| (key.clone(), self.apply(value, &path, trial)))
                });
                Value::Map(shown.collect())
            }
            _ => match self.varying.get(path).filter(|it| it.masks(value)) {
                Some(varying) => label(varying, path, value, trial),
                None => value.clone(),
            },
        }
    }
}

/// A kept id keeps its name, so that a reference to the wrong object shows.
fn label(varying: &Varying, path: &str, value: &Value, trial: &Trial) -> Value {
    let is_meant = |name| is_long_id(value) || varying.references.contains(name);
    let kept = trial.kept.iter().find(|(name, kept)| kept == value && is_meant(name) && is_id(path, value));
    kept.and_then(|(name, _)| name.as_str()).map_or_else(|| VARIES.into(), |name| format!("<{name}>").into())
}

/// Returns `None` if the values at `path` differ by more than ids and times.
fn varying(path: &str, groups: &[Vec<Sample<'_>>], pairs: &[&[Sample<'_>]]) -> Option<Varying> {
    let mut differing = BTreeSet::new();
    let mut constants = BTreeSet::new();
    for pair in pairs {
        let one = at(&pair[0].fields, path);
        let other = at(&pair[1].fields, path);
        if one.len() != other.len() {
            return None;
        }
        differing.extend(surplus(one, other).into_iter().chain(surplus(other, one)));
        constants.extend(one.iter().filter(|value| is_word(value) && !names_id(path)).cloned());
    }
    let mut trials_with = BTreeMap::<&Value, usize>::new();
    for value in groups.iter().flatten().flat_map(|sample| cold::set(at(&sample.fields, path))) {
        *trials_with.entry(value).or_default() += 1;
    }
    // A state or a count recurs in other trials.
    let is_chosen = |value: &Value| {
        is_time(value) || looks_generated(value) || names_id(path) || trials_with.get(value) == Some(&1)
    };
    if !differing.iter().all(|value| can_vary(value) && is_chosen(value)) {
        return None;
    }
    constants.retain(|value| !differing.contains(value));
    // The list has other data under the same name, as one of attributes has.
    let is_mixed = trials_with.keys().any(|value| can_vary(value) && !is_time(value));
    let has_only_times = is_mixed && differing.iter().all(|value| is_time(value));
    Some(Varying { constants, has_only_times, references: references(path, groups, pairs) })
}

/// The small ids of two tables are often equal by chance, so every serial trial must agree with a reference.
fn references(path: &str, groups: &[Vec<Sample<'_>>], pairs: &[&[Sample<'_>]]) -> Vec<Value> {
    let mut names = Vec::from_iter(pairs[0][0].trial.kept.iter().map(|(name, _)| name.clone()));
    names.retain(|name| {
        let agrees = |pair: &&[Sample<'_>]| pair[0].refers(path, name) == pair[1].refers(path, name);
        pairs.iter().all(agrees) && pairs.iter().any(|pair| pair[0].refers(path, name))
    });
    let has_only_those = |sample: &Sample<'_>| {
        let is_kept =
            |value| sample.trial.kept.iter().any(|(name, kept)| kept == value && names.contains(name));
        at(&sample.fields, path).iter().all(|value| !can_vary(value) || is_kept(value))
    };
    if groups.iter().flatten().all(has_only_those) { names } else { Vec::new() }
}
