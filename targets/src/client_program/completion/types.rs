//! Finds values of a type that the workload never stored.
//!
//! A client that a user wrote can return an error text, bytes in base64 or a driver's wrapper in place of
//! a value. The history cannot tell that from corrupted data, so it must not count against the system.

use std::sync::atomic::{AtomicU8, Ordering::SeqCst};

use checkers::Value;

use crate::clients::store::{Request, Step};

const INTEGER: u8 = 1;
const ANY: u8 = u8::MAX;

/// Returns one bit for each type in `value`.
fn types(value: &Value) -> u8 {
    match value {
        Value::Int(_) => INTEGER,
        // Such a string is usually a number that the client did not convert.
        Value::Str(text) if text.parse::<i64>().is_ok() => 1 << 1,
        Value::Str(_) => 1 << 2,
        Value::Nil => 1 << 3,
        Value::Bool(_) => 1 << 4,
        Value::Float(_) => 1 << 5,
        Value::List(items) => items.iter().fold(1 << 6, |all, item| all | types(item)),
        Value::Map(fields) => fields.iter().fold(1 << 7, |all, (_, item)| all | types(item)),
    }
}

/// The types of the values that the system may hold, which always include integers.
pub(super) struct StoredTypes(AtomicU8);

impl StoredTypes {
    pub(super) fn integers() -> Self {
        StoredTypes(INTEGER.into())
    }

    pub(super) fn any() -> Self {
        StoredTypes(ANY.into())
    }

    pub(super) fn add(&self, value: &Value) {
        self.0.fetch_or(types(value), SeqCst);
    }

    pub(super) fn add_any(&self) {
        self.0.store(ANY, SeqCst);
    }

    /// Adds what `request` may store. Call it before the request is sent.
    pub(super) fn add_request(&self, request: Request<'_>) {
        match request {
            Request::Write { value, .. }
            | Request::CompareAndSet { to: value, .. }
            | Request::Add { element: value }
            | Request::Enqueue { element: value }
            | Request::Publish { value } => self.add(value),
            Request::Transact { steps } => {
                for step in steps.iter().filter_map(Step::of) {
                    if let Step::Append { element, .. } = step {
                        self.add(element);
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns a value of another type from the well-shaped `answer` to `request`.
    pub(super) fn foreign<'a>(&self, request: Request<'_>, answer: &'a Value) -> Option<&'a Value> {
        let stored = self.0.load(SeqCst);
        let is_foreign = |value: &&Value| types(value) & !stored != 0;
        let unless_absent = |value: &'a Value| Some(value).filter(|value| !value.is_nil());
        let items = |list: &'a Value| list.as_list().unwrap_or_default().iter();
        match request {
            Request::Read { .. } => unless_absent(answer.as_pair()?.1).filter(is_foreign),
            Request::Dequeue => unless_absent(answer).filter(is_foreign),
            Request::Elements => items(answer).find(is_foreign),
            Request::Transact { .. } => {
                let reads = items(answer).filter_map(Value::as_triple).filter(|(f, ..)| **f == "r");
                reads.flat_map(|(.., list)| items(list)).find(is_foreign)
            }
            Request::Watch { .. } => items(super::watched_events(answer))
                .filter_map(|event| unless_absent(event.as_pair()?.1))
                .find(is_foreign),
            _ => None,
        }
    }

    /// Describes the values that an answer may have.
    pub(super) fn expected(&self) -> &'static str {
        if self.0.load(SeqCst) == INTEGER { "an integer" } else { "a type that the workload has written" }
    }
}
