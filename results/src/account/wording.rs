//! Reads the values of operations, and words them without JSON.

use checkers::{Value, ValueRef};

use crate::text::words::{name, value};

/// Returns a string without the colon of an EDN keyword.
pub(crate) fn word(value: ValueRef<'_>) -> Option<&str> {
    Some(value.as_str()?.trim_start_matches(':'))
}

pub(crate) fn field<'h>(map: ValueRef<'h>, name: &str) -> Option<ValueRef<'h>> {
    map.as_map()?.find(|(key, _)| word(*key) == Some(name)).map(|(_, value)| value)
}

/// Words a map as `leader n1, term 3`, and a list of maps likewise. Returns `None` for other values.
pub(crate) fn fields(of: &Value) -> Option<String> {
    if let Some(write) = with_token(of) {
        return Some(write);
    }
    if let Some(items) = of.as_list().filter(|items| !items.is_empty()) {
        return Some(items.iter().map(fields).collect::<Option<Vec<_>>>()?.join("; "));
    }
    let entry = |(key, it): &(Value, Value)| match fields(it) {
        Some(inner) => format!("{} ({inner})", name(key)),
        None if it.is_nil() => format!("{} none", name(key)),
        None => format!("{} {}", name(key), name(it)),
    };
    Some(of.as_map().filter(|all| !all.is_empty())?.iter().map(entry).collect::<Vec<_>>().join(", "))
}

/// Words the argument of a write under a lock as `33 with token 19`. Returns `None` for other values.
pub(crate) fn with_token(write: &Value) -> Option<String> {
    let token = write.get("token")?;
    let written = write.get("value")?;
    let is_unchecked = write.get("fenced").is_some_and(|fenced| *fenced == false);
    let remark = if is_unchecked { " (fencing is off)" } else { "" };
    let has_other_fields = write.as_map()?.len() > 2 + usize::from(is_unchecked);
    (!has_other_fields).then(|| format!("{} with token {}{remark}", value(written), value(token)))
}

/// Words the steps of a transaction as `r x [… 8,9]; append y 3`.
pub(crate) fn steps(transaction: &Value) -> Option<String> {
    let step = |step: &Value| {
        let (f, key, result) = step.as_triple()?;
        // Only the end of a list shows which appends a read saw.
        let result = match result.as_list() {
            Some([_, _, .., before, last]) => format!("[… {},{}]", value(before), value(last)),
            _ => value(result),
        };
        Some(format!("{} {} {result}", f.as_str()?, name(key)))
    };
    Some(transaction.as_list()?.iter().map(step).collect::<Option<Vec<_>>>()?.join("; "))
}
