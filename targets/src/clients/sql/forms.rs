//! The ways to write one logical operation in SQL, and the seeded choice among them.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::clients::driver::{SEED, Settings};

/// The field of `[client]` that names the forms.
pub(in crate::clients) const FIELD: &str = "sql";
const PLAIN: &str = "plain";
const ALL: &str = "varied";
/// It makes every scan slow, so [`ALL`] leaves it out.
const OLD_ROWS: &str = "old-rows";

/// How a statement finds its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Search {
    PrimaryKey,
    SecondaryIndex,
    Predicate,
    Join,
}

/// How a row gets a new value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Write {
    Upsert,
    Update,
    DeleteInsert,
}

/// The type of the columns that identify a row. Each has a table of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyType {
    Text,
    Number,
    Uuid,
}

const SEARCHES: &[(&str, Search)] = &[
    ("primary-key", Search::PrimaryKey),
    ("secondary-index", Search::SecondaryIndex),
    ("predicate", Search::Predicate),
    ("join", Search::Join),
];
const WRITES: &[(&str, Write)] =
    &[("upsert", Write::Upsert), ("update", Write::Update), ("delete-insert", Write::DeleteInsert)];
pub(super) const KEY_TYPES: &[(&str, KeyType)] =
    &[("text-key", KeyType::Text), ("number-key", KeyType::Number), ("uuid-key", KeyType::Uuid)];

/// The forms that a run uses. No list is empty.
#[derive(Clone, Debug)]
pub(in crate::clients) struct Forms {
    searches: Vec<Search>,
    writes: Vec<Write>,
    pub(super) key_types: Vec<KeyType>,
    /// Whether the tables begin with rows that no client uses.
    pub(super) has_old_rows: bool,
    seed: String,
    /// Whether a connection has incremented a key, so that the keys are counters.
    pub(super) is_counting: Arc<AtomicBool>,
}

fn names<T>(all: &'static [(&'static str, T)]) -> impl Iterator<Item = &'static str> {
    all.iter().map(|(name, _)| *name)
}

/// Validates the value of [`FIELD`].
pub(super) fn check(value: &str) -> Result<(), String> {
    let known: Vec<_> = [ALL]
        .into_iter()
        .chain(names(SEARCHES))
        .chain(names(WRITES))
        .chain(names(KEY_TYPES))
        .chain([OLD_ROWS])
        .collect();
    let unknown = value.split('+').find(|name| !known.contains(name)).filter(|_| value != PLAIN);
    unknown.map_or(Ok(()), |name| {
        Err(format!(
            "`{name}` is no form of SQL; write {PLAIN}, or some of these with `+`: {}",
            known.join(", ")
        ))
    })
}

/// Returns the forms of one kind that `value` names, or else the first.
fn chosen<T: Copy>(value: &str, all: &[(&str, T)]) -> Vec<T> {
    let is_named = |name: &str| value.split('+').any(|it| it == name || it == ALL);
    let named: Vec<T> = all.iter().filter(|(name, _)| is_named(name)).map(|(_, form)| *form).collect();
    if named.is_empty() { vec![all[0].1] } else { named }
}

pub(super) fn hash(what: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}

impl Forms {
    /// Returns `None` for the plain statements.
    pub(in crate::clients) fn of(settings: &Settings) -> Option<Self> {
        let value = settings.get(FIELD).filter(|value| value != PLAIN)?;
        let mut writes = chosen(&value, WRITES);
        // Such a reader may see the moment between the two statements, in which the row is missing.
        if settings.get("isolation").as_deref() == Some("read-uncommitted") {
            writes.iter_mut().filter(|it| **it == Write::DeleteInsert).for_each(|it| *it = Write::Update);
        }
        let seed = settings.get(SEED).unwrap_or_default();
        let has_old_rows = value.split('+').any(|name| name == OLD_ROWS);
        let (searches, key_types) = (chosen(&value, SEARCHES), chosen(&value, KEY_TYPES));
        Some(Forms { searches, writes, key_types, has_old_rows, seed, is_counting: Arc::default() })
    }

    fn pick<T: Copy>(&self, all: &[T], occasion: impl Hash) -> T {
        all[(hash((&self.seed, occasion)) % all.len() as u64) as usize]
    }

    pub(super) fn search(&self, occasion: impl Hash) -> Search {
        self.pick(&self.searches, ("search", occasion))
    }

    pub(super) fn write(&self, occasion: impl Hash) -> Write {
        self.pick(&self.writes, ("write", occasion))
    }

    /// All clients must agree on it, so it depends on nothing but the key.
    pub(super) fn key_type(&self, key: &str) -> KeyType {
        self.pick(&self.key_types, key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forms(value: &str, isolation: &str) -> Option<Forms> {
        let fields = [(FIELD, value.to_owned()), ("isolation", isolation.to_owned())].into();
        Forms::of(&Settings { fields, reads: "any" })
    }

    #[test]
    fn a_list_limits_only_the_kinds_that_it_names() {
        assert!(forms("plain", "serializable").is_none());
        let some = forms("join+predicate+uuid-key", "serializable").unwrap();
        assert_eq!(some.searches, [Search::Predicate, Search::Join]);
        assert_eq!((some.writes, some.key_types), (vec![Write::Upsert], vec![KeyType::Uuid]));
        assert!(check("join+").is_err() && check("plain+join").is_err() && check("varied+old-rows").is_ok());
    }

    #[test]
    fn every_form_occurs_unless_the_level_exposes_it() {
        for (isolation, deletes) in [("serializable", true), ("read-uncommitted", false)] {
            let all = forms("varied", isolation).unwrap();
            assert!(SEARCHES.iter().all(|(_, form)| (0..99).any(|turn| all.search(turn) == *form)));
            assert_eq!((0..99).any(|turn| all.write(turn) == Write::DeleteInsert), deletes);
        }
    }
}
