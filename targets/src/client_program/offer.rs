//! What a program says about itself in its answer to `hello`.

use checkers::Value;

use super::answer::{Answer, Kind};

/// The value of a successful answer to `hello`.
pub(super) struct Offer {
    value: Value,
    /// The operations that the program implements, if it lists them.
    pub(super) operations: Option<Vec<String>>,
    /// The number of clients that one process can serve at once.
    pub(super) concurrency: usize,
    /// Whether its library reconnects by itself, if it says so.
    pub(super) reconnects: Option<bool>,
}

impl Offer {
    pub(super) fn of(answer: &Answer) -> Result<Self, String> {
        if answer.kind != Kind::Ok {
            return Err(format!("the client is not ready: {}", answer.error.clone().unwrap_or_default()));
        }
        let value = answer.value.clone().unwrap_or_default();
        let concurrency = match &value["concurrency"] {
            Value::Nil => Some(1),
            given => given.as_int().and_then(|count| usize::try_from(count).ok()).filter(|count| *count > 0),
        };
        let reconnects = match value["reconnects"] {
            Value::Nil => None,
            Value::Bool(declared) => Some(declared),
            _ => return Err("`reconnects` in the answer to `hello` must be true or false".to_owned()),
        };
        Ok(Offer {
            reconnects,
            concurrency: concurrency
                .ok_or("`concurrency` in the answer to `hello` must be a positive integer")?,
            operations: strings(&value, "operations")?,
            value,
        })
    }

    /// Returns the keys that the program uses on existing servers.
    pub(super) fn keys(&self) -> Result<Vec<String>, String> {
        strings(&self.value, "keys").map(Option::unwrap_or_default)
    }
}

fn strings(value: &Value, field: &str) -> Result<Option<Vec<String>>, String> {
    let Some(list) = value.get(field).filter(|list| !list.is_nil()) else { return Ok(None) };
    let names: Option<Vec<String>> =
        list.as_list().and_then(|list| list.iter().map(|name| name.as_str().map(str::to_owned)).collect());
    names.map(Some).ok_or_else(|| format!("`{field}` in the answer to `hello` must be a list of strings"))
}
