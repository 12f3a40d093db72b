//! The fields of an answer. A field has a path such as `orders[].buyer`, which all items of a list share.

use std::collections::BTreeMap;

use super::outline::Scenario;
use super::step::map;
use crate::basics::cold;
use crate::record::value::Value;

/// Stands for the variable `fresh`.
const FRESH: &str = "<fresh>";
const STATUS: &str = "<status ";
/// The last words of the fields that identify an object.
const ID_WORDS: [&str; 12] =
    ["id", "ids", "uid", "uuid", "guid", "pk", "key", "number", "no", "code", "slug", "serial"];
/// The last words of the fields that have a serial number.
const SERIAL_WORDS: [&str; 12] = [
    "number",
    "no",
    "nr",
    "num",
    "serial",
    "seq",
    "sequence",
    "ref",
    "reference",
    "invoice",
    "ticket",
    "receipt",
];
/// The first words of those that only show how far a sequence has come.
const MARK_WORDS: [&str; 6] = ["last", "latest", "max", "next", "current", "high"];
/// The words in the names of fields that change with every write. A fix with optimistic locking changes them too.
const VERSION_WORDS: [&str; 3] = ["version", "revision", "etag"];
/// The years 2017 to 2065, in seconds.
const RECENT: std::ops::Range<f64> = 1.5e9..3e9;
/// Ids of this length are never equal by chance.
const LONG_ID: usize = 12;

/// The values at each path, sorted. A list has its length, in a list, and an object is empty.
pub(super) type Fields = BTreeMap<String, Vec<Value>>;

pub(super) fn status_marker(status: u16) -> Value {
    format!("{STATUS}{status}>").into()
}

pub(super) fn child(path: &str, key: &Value) -> String {
    let dot = if path.is_empty() { "" } else { "." };
    [path, dot, key.as_str().unwrap_or_default()].concat()
}

pub(super) fn item(path: &str) -> String {
    [path, "[]"].concat()
}

/// Returns the name of a field without its parents.
pub(super) fn last_name(path: &str) -> &str {
    path.trim_end_matches("[]").rsplit('.').next().unwrap_or_default()
}

pub(super) fn is_within(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.starts_with(['.', '[']))
}

/// Returns the name of the request that shows a field.
pub(super) fn first_name(path: &str) -> &str {
    path.split(['.', '[']).next().unwrap_or_default()
}

pub(super) fn is_listed(path: &str, endings: &[String]) -> bool {
    let plain = |path: &str| format!(".{}", path.replace("[]", ""));
    endings.iter().any(|ending| plain(path).ends_with(&plain(ending)))
}

/// Removes what differs between trials by design. An object with ids as its keys becomes a list of its entries,
/// and an ordered list an object with the positions as its keys.
pub(super) fn prepared(value: &Value, path: &str, fresh: &str, scenario: &Scenario) -> Value {
    match value {
        Value::Str(text) if !fresh.is_empty() && text.len() >= fresh.len() => {
            text.replace(fresh, FRESH).replace(&fresh.to_ascii_uppercase(), FRESH).into()
        }
        Value::List(items) => {
            let items = items.iter().map(|it| prepared(it, &item(path), fresh, scenario));
            match is_listed(path, &scenario.ordered) {
                true => map(items.zip(1_u32..).map(|(item, at)| (at.to_string().into(), item)).collect()),
                false => items.collect(),
            }
        }
        Value::Map(entries) if entries.iter().any(|(key, _)| is_generated_key(key, fresh)) => {
            let entry = |(key, value): &(Value, Value)| {
                map(vec![("key".into(), key.clone()), ("value".into(), value.clone())])
            };
            prepared(&entries.iter().map(entry).collect(), path, fresh, scenario)
        }
        Value::Map(entries) => {
            let mut kept = Vec::new();
            for (key, value) in entries.iter() {
                let path = child(path, key);
                if !is_listed(&path, &scenario.ignore) {
                    kept.push((prepared(key, "", fresh, scenario), prepared(value, &path, fresh, scenario)));
                }
            }
            map(kept)
        }
        _ => value.clone(),
    }
}

fn is_generated_key(key: &Value, fresh: &str) -> bool {
    let key = key.as_str().unwrap_or_default();
    let digits = digits(key);
    digits > 0 && digits == key.len() || digits > 3 && !key.to_ascii_lowercase().contains(fresh)
}

pub(super) fn digits(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
}

pub(super) fn fields(value: &Value, path: &str) -> Fields {
    fn collect(value: &Value, path: String, all: &mut Fields) {
        let own = match value {
            Value::List(items) => {
                items.iter().for_each(|it| collect(it, item(&path), all));
                Value::list([items.len().into()])
            }
            Value::Map(entries) => {
                entries.iter().for_each(|(key, value)| collect(value, child(&path, key), all));
                map(Vec::new())
            }
            scalar => scalar.clone(),
        };
        all.entry(path).or_default().push(own);
    }
    let mut all = Fields::new();
    collect(value, path.to_owned(), &mut all);
    all.values_mut().for_each(|values| cold::sort(values));
    all
}

pub(super) fn at<'f>(fields: &'f Fields, path: &str) -> &'f [Value] {
    fields.get(path).map_or(&[], Vec::as_slice)
}

/// Returns the paths whose values differ, each parent before its fields.
pub(super) fn unequal_paths<'f>(one: &'f Fields, other: &'f Fields) -> Vec<&'f String> {
    let paths = cold::set(one.keys().chain(other.keys()));
    paths.into_iter().filter(|path| at(one, path) != at(other, path)).collect()
}

/// Returns the values of `one` that `other` lacks. Both are sorted.
pub(super) fn surplus<'v>(one: &'v [Value], other: &[Value]) -> Vec<&'v Value> {
    let mut others = other.iter().peekable();
    let mut is_missing = |value: &Value| {
        while others.next_if(|other| *other < value).is_some() {}
        others.next_if(|other| *other == value).is_none()
    };
    one.iter().filter(|value| is_missing(value)).collect()
}

/// Returns whether a mask may replace the value. The others say that something is absent, or are no data.
pub(super) fn can_vary(value: &Value) -> bool {
    match value {
        Value::Str(text) => !text.is_empty() && !text.starts_with(STATUS),
        Value::Int(number) => *number != 0,
        Value::Float(_) => true,
        _ => false,
    }
}

/// Returns the number in `/Date(1835395200123+0100)/`, which is in UTC whatever zone follows it.
pub(super) fn unwrapped(text: &str) -> &str {
    text.strip_prefix("/Date(").and_then(|rest| rest.split(['+', '-', ')']).next()).unwrap_or(text)
}

/// Adds the separators to a time in the basic format of ISO 8601, such as `20280229T132522Z`.
pub(super) fn with_separators(text: &str) -> Option<String> {
    let (date, time) = text.split_once('T')?;
    let length = time.bytes().take_while(u8::is_ascii_digit).count();
    let (clock, rest) = time.split_at(length);
    let is_date = date.len() == 8 && digits(date) == 8 && date.starts_with('2');
    // An id may only begin with a time.
    let ends_in_zone = rest.chars().all(|c| c.is_ascii_digit() || ".,:+-Z".contains(c))
        && !rest.trim_end_matches('Z').contains('Z')
        && rest.find(['+', '-']).is_none_or(|at| matches!(digits(&rest[at..]), 2 | 4));
    if !is_date || !matches!(length, 4 | 6) || !ends_in_zone {
        return None;
    }
    Some(format!(
        "{}-{}-{}T{}:{}:{:0>2}{rest}",
        &date[..4],
        &date[4..6],
        &date[6..],
        &clock[..2],
        &clock[2..4],
        &clock[4..]
    ))
}

pub(super) fn is_time(value: &Value) -> bool {
    let is_recent = |number: f64| [1.0, 1e3, 1e6, 1e9].iter().any(|unit| RECENT.contains(&(number / unit)));
    match value {
        Value::Int(number) => is_recent(*number as f64),
        Value::Float(number) => is_recent(number.0),
        Value::Str(text) if text.len() < 64 => {
            let pattern = text.replace(|c: char| c.is_ascii_digit(), "0");
            let is_number = unwrapped(text).trim_matches('"').parse().is_ok_and(is_recent);
            let has_separators = pattern.contains("00:00") || pattern.contains("0000-00-00");
            is_number || has_separators || text.ends_with(" ago") || with_separators(text).is_some()
        }
        _ => false,
    }
}

/// Returns whether the value looks like a token, a link or a measurement, and not like a state or a count.
pub(super) fn looks_generated(value: &Value) -> bool {
    match value {
        Value::Str(text) => text.len() >= LONG_ID && digits(text) > 0,
        Value::Int(number) => number.unsigned_abs() >= 1_000_000,
        other => matches!(other, Value::Float(_)),
    }
}

pub(super) fn is_word(value: &Value) -> bool {
    value.as_str().is_some_and(|text| digits(text) <= 1 && !text.contains('/')) && !is_time(value)
}

fn last_word(path: &str) -> String {
    let name = last_name(path);
    let start = name.trim_end_matches(|c: char| c.is_ascii_lowercase()).trim_end_matches(char::is_uppercase);
    name[start.len()..].to_ascii_lowercase()
}

pub(super) fn names_id(path: &str) -> bool {
    ID_WORDS.contains(&last_word(path).as_str())
}

pub(super) fn names_version(path: &str) -> bool {
    let name = last_name(path).to_ascii_lowercase();
    VERSION_WORDS.iter().any(|word| name.contains(word))
}

/// Returns a name for the sequence from which a field takes its serial numbers, if it has any.
pub(super) fn sequence_of(path: &str, scenario: &Scenario) -> Option<String> {
    let word = last_word(path);
    let is_mark = MARK_WORDS.iter().any(|start| last_name(path).starts_with(start));
    let is_serial = SERIAL_WORDS.contains(&word.as_str()) && !is_mark;
    let look = scenario.looks.iter().find(|look| look.name == first_name(path))?;
    if is_listed(path, &scenario.compare) || is_serial && word.len() < last_name(path).len() {
        return Some(last_name(path).to_owned());
    }
    // An order and an invoice can each have a plain `number`.
    is_serial.then(|| format!("{} {}", look.route, &path[look.name.len()..]))
}

pub(super) fn is_long_id(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.len() >= LONG_ID)
}

/// Returns whether equal values in this field mean the same object. Equal times and digests do not.
pub(super) fn is_id(path: &str, value: &Value) -> bool {
    let is_uuid = |text: &str| text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    value.as_str().is_some_and(is_uuid) || names_id(path) && can_vary(value) && !is_time(value)
}
