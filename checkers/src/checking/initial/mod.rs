//! Histories of systems that did not start empty.
//!
//! Every checker assumes an empty system. [`Initial::prepare`] makes an equivalent history that does start empty, so
//! that all algorithms apply unchanged:
//!
//! - Objects get *setup operations* that end before the first event (`setup.rs`). Checkers that ignore real time
//!   recognise them and apply them first.
//! - Transactions have the initial state taken out of their reads (`reads.rs`), because most isolation levels would
//!   allow a setup transaction to take effect late.
//!
//! [`Prepared::restore`] translates a check result back to the recorded history.
//!
//! ```
//! use checkers::initial::Initial;
//! use checkers::{Budget, Event, EventType, History, Process, Value, Verdict, registry};
//!
//! let client = Process::client(0).unwrap();
//! let history = History::new([
//!     Event::new(1, client, EventType::Invoke, "read", Value::Nil),
//!     Event::new(2, client, EventType::Ok, "read", Value::Int(7)),
//!     Event::new(3, client, EventType::Invoke, "write", Value::Int(8)),
//!     Event::new(4, client, EventType::Ok, "write", Value::Int(8)),
//!     Event::new(5, client, EventType::Invoke, "read", Value::Nil),
//!     Event::new(6, client, EventType::Ok, "read", Value::Int(8)),
//! ])?;
//! let checker = registry::linearizable_by_name("register").unwrap();
//! let result = Initial::of(7).check(checker.as_ref(), &history, &Budget::default());
//! assert_eq!(result.verdict, Verdict::Valid);
//! # Ok::<(), checkers::HistoryError>(())
//! ```

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::basics::cold;
use crate::checking::checker::{Budget, Checker};
use crate::record::encoding::ValueRef;
use crate::record::history::History;
use crate::record::value::Value;
use crate::verdicts::verdict::CheckResult;

mod prepared;
mod reads;
mod setup;

pub use crate::basics::state::State;
pub use prepared::Prepared;

/// A hint to append to messages about a value that no operation wrote.
pub(crate) const HINT: &str = "; if it was there at the start, say so with --initial";
pub(crate) const COUNTER_HINT: &str = "; if the counter started at another value, say so with --initial";

/// The state of a system before the first event. The default is empty. [`State`] defines how each
/// checker interprets a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Initial {
    #[serde(default, skip_serializing_if = "Value::is_nil")]
    value: Value,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    keys: BTreeMap<String, Value>,
}

/// The error for an initial state that does not fit a checker or a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialError(String);

impl fmt::Display for InitialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for InitialError {}

impl Initial {
    /// Creates a state in which the object holds `value`. In a keyed history every key holds it, unless
    /// `value` is a map from keys to values.
    pub fn of(value: impl Into<Value>) -> Self {
        Initial { value: value.into(), keys: BTreeMap::new() }
    }

    /// Overrides the value of `key`. Write keys that are not strings as JSON: `3`, `[1,2]`.
    #[must_use]
    pub fn with_key(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.keys.insert(key.to_owned(), value.into());
        self
    }

    /// Returns whether no initial value is set.
    pub fn is_empty(&self) -> bool {
        self.value.is_nil() && self.keys.is_empty()
    }

    /// Validates the values against a kind of state, independently of any history.
    ///
    /// # Errors
    /// Fails if a value has the wrong type, or if keys are given for a single object.
    pub fn fits(&self, state: &State) -> Result<(), InitialError> {
        setup::operations(state, self, &[]).map(|_| ())
    }

    /// Converts `history` into one that starts empty. It is unchanged if the checker has no
    /// [state](Checker::state).
    ///
    /// # Errors
    /// Fails if the values do not fit the checker or the history.
    pub fn prepare<'a>(
        &self,
        checker: &'a dyn Checker,
        history: &'a History,
    ) -> Result<Prepared<'a>, InitialError> {
        Prepared::new(self, checker, history)
    }

    /// Checks a history that began in this state. The verdict is `unknown` if the state does not fit.
    pub fn check(&self, checker: &dyn Checker, history: &History, budget: &Budget<'_>) -> CheckResult {
        match self.prepare(checker, history) {
            Ok(prepared) => prepared.restore(prepared.check(budget)),
            Err(error) => CheckResult::unknown("none", error.0),
        }
    }

    /// Returns the keys that have an initial value but no operations. They are probably misspelled.
    pub fn unused_keys(&self, state: &State, history: &History) -> Vec<String> {
        let exchanges = setup::exchanges(history);
        let Some(used) = setup::keys(state, &exchanges) else { return Vec::new() };
        let mut given = self.by_key().keys;
        for key in used {
            given.remove(&name(key));
        }
        given.into_keys().collect()
    }

    /// Expands a map value into per-key values.
    fn by_key(&self) -> Initial {
        let Value::Map(entries) = &self.value else { return self.clone() };
        let text = |key: &Value| key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        let named = entries.iter().map(|(key, value)| (text(key), value.clone()));
        Initial { value: Value::Nil, keys: cold::map(named.chain(self.keys.clone())) }
    }

    fn of_key(&self, key: ValueRef<'_>) -> &Value {
        if self.keys.is_empty() { &self.value } else { self.keys.get(&name(key)).unwrap_or(&self.value) }
    }

    fn values(&self) -> impl Iterator<Item = &Value> {
        self.keys.values().chain([&self.value]).filter(|value| !value.is_nil())
    }
}

fn name(key: ValueRef<'_>) -> String {
    key.as_str().map_or_else(|| key.to_string(), str::to_owned)
}
