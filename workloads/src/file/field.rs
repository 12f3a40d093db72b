//! What the fields of a workload have beyond those of other files: limits, names and misplaced keys.

use std::time::Duration;

use serde_json::Value as Json;

pub(super) use crate::document::{Data, Field, FileError, Location, Parsed, plain};

/// The fields at the top of a workload.
pub(super) const FIELDS: [&str; 13] = [
    "summary",
    "check",
    "setup",
    "load",
    "final",
    "values",
    "options",
    "read_only",
    "idempotent",
    "blocking",
    "extends",
    "generator",
    "requires",
];
/// The fields that name operations with a property.
pub(super) const LISTS_OF_OPERATIONS: [&str; 3] = ["read_only", "idempotent", "blocking"];

/// The size limit of a workload file.
pub const MAX_MIB: u64 = 1;
pub(super) const MAX_DEPTH: usize = 32;
const MAX_KEY_BYTES: usize = 256;
const MAX_NAME_BYTES: usize = 64;

pub(super) fn parse(file: &str, text: &str) -> Parsed<Field> {
    if text.len() as u64 > MAX_MIB << 20 {
        let reason = format!("the file is larger than {MAX_MIB} MiB; use a generator program");
        return Err(Location::of_file(file.as_ref()).error(reason));
    }
    Field::from_toml(file.as_ref(), text)
}

impl Location {
    /// Accepts only names that are safe in paths, on command lines and after a `$`.
    pub(super) fn require_name(&self, name: &str) -> Parsed<()> {
        let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if is_plain && name.len() <= MAX_NAME_BYTES && name.starts_with(char::is_alphanumeric) {
            return Ok(());
        }
        Err(self.error(format!(
            "`{name:.80}` is not a valid name; use up to {MAX_NAME_BYTES} letters, digits, `-`, `_` and `.`, \
             starting with a letter or digit"
        )))
    }
}

impl Field {
    /// Any field may become a part of an operation's value, so the limits apply to all.
    pub(super) fn check_limits(&self, depth: usize) -> Parsed<()> {
        let problem = match &self.data {
            _ if depth >= MAX_DEPTH => format!("nested more than {MAX_DEPTH} levels deep; use fewer levels"),
            _ if self.is_out_of_range() => {
                "the number is out of range; use a finite 64-bit number".to_owned()
            }
            Data::Table(entries) if entries.iter().any(|(key, _)| key.len() > MAX_KEY_BYTES) => {
                format!("a key is longer than {MAX_KEY_BYTES} bytes; shorten it")
            }
            Data::Table(entries) => return entries.iter().try_for_each(|(_, it)| it.check_limits(depth + 1)),
            Data::List(items) => return items.iter().try_for_each(|it| it.check_limits(depth + 1)),
            Data::Scalar(_) => return Ok(()),
        };
        Err(self.at.error(problem))
    }

    pub(super) fn to_json(&self) -> Json {
        match &self.data {
            Data::Scalar(value) => serde_json::to_value(value).unwrap_or_default(),
            Data::List(items) => items.iter().map(Self::to_json).collect(),
            Data::Table(entries) => entries.iter().map(|(key, item)| (key.clone(), item.to_json())).collect(),
        }
    }

    /// Like [`table`](Self::table), and explains a field of the workload that TOML has put into this table.
    pub(super) fn allow(&self, known: &[&str]) -> Parsed<()> {
        let Some((key, field)) = self.unknown_entry(known)? else { return Ok(()) };
        let reason = if LISTS_OF_OPERATIONS.contains(&key.as_str()) {
            format!("write `{key} = [\"NAME\"]` at the top of the workload, before any table")
        } else if FIELDS.contains(&key.as_str()) && key != "values" {
            format!("`{key}` does not belong to this table; move it above the first table")
        } else {
            return Err(field.at.unknown("field", key, known));
        };
        Err(field.at.error(reason))
    }

    /// Returns the only one of the keys `kinds` that the table has.
    pub(super) fn kind(&self, kinds: &[&'static str]) -> Parsed<(&'static str, &Field)> {
        let mut found = kinds.iter().filter_map(|kind| Some((*kind, self.get(kind)?)));
        match (found.next(), found.next()) {
            (Some(only), None) => Ok(only),
            (Some((one, _)), Some((other, field))) => Err(field
                .at
                .error(format!("`{one}` and `{other}` exclude each other; give each its own table"))),
            (None, _) => Err(self.expected(&format!("a table with one of `{}`", kinds.join("`, `")))),
        }
    }

    pub(super) fn entries_of(&self, name: &str) -> Parsed<&[(String, Field)]> {
        Ok(self.optional(name, Field::entries)?.unwrap_or_default())
    }

    pub(super) fn items_of(&self, name: &str) -> &[Field] {
        self.get(name).map_or(&[], Field::items)
    }

    pub(super) fn strings_of(&self, name: &str) -> Parsed<Vec<String>> {
        self.items_of(name).iter().map(|item| item.string().map(str::to_owned)).collect()
    }

    pub(super) fn count(&self) -> Parsed<u32> {
        self.within(1..=1_000_000_000)
    }

    pub(super) fn weight(&self) -> Parsed<u32> {
        self.within(0..=1_000_000)
    }

    pub(super) fn time(&self) -> Parsed<Duration> {
        self.duration(Duration::ZERO..=durations::DAY)
    }

    /// Reads a duration that a checker tolerates. It needs its unit, because `500` that was meant as
    /// milliseconds would hide violations.
    pub(super) fn tolerance(&self) -> Parsed<Duration> {
        let parsed = durations::parse(&plain(self.scalar()?), Duration::ZERO..=durations::DAY);
        parsed.map_err(|error| self.at.error(error.to_string()))
    }
}
