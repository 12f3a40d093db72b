//! The contents of a workload file as a tree whose nodes know their location.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use checkers::Value;
use serde_json::Value as Json;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::nearest::did_you_mean;

/// The fields at the top of a workload.
pub(super) const FIELDS: [&str; 12] = [
    "summary",
    "check",
    "setup",
    "load",
    "final",
    "values",
    "options",
    "read_only",
    "idempotent",
    "extends",
    "generator",
    "requires",
];

/// The size limit of a workload file.
pub const MAX_MIB: u64 = 1;
pub(super) const MAX_DEPTH: usize = 32;
const MAX_KEY_BYTES: usize = 256;
const MAX_NAME_BYTES: usize = 64;

/// A mistake in a workload file, displayed as `bank.toml:7: load[0].weight: cause; remedy`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(String);

pub(super) type Parsed<T> = Result<T, FileError>;

#[derive(Clone, Debug)]
pub(super) struct Location {
    file: Arc<str>,
    /// Starts at 1, or is 0 if unknown.
    line: usize,
    path: String,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if self.line > 0 {
            write!(f, ":{}", self.line)?;
        }
        if self.path.is_empty() { Ok(()) } else { write!(f, ": {}", self.path) }
    }
}

impl Location {
    pub(super) fn of_file(file: &str) -> Self {
        Location { file: file.into(), line: 0, path: String::new() }
    }

    pub(super) fn error(&self, reason: impl fmt::Display) -> FileError {
        // The message quotes the file, which must not control the terminal.
        FileError(format!("{self}: {reason}").replace(char::is_control, "\u{fffd}"))
    }

    pub(super) fn unknown(&self, what: &str, given: &str, known: &[&str]) -> FileError {
        let given: String = given.chars().take(MAX_NAME_BYTES).collect();
        let hint = did_you_mean(&given, known);
        match known {
            [] => self.error(format!("unknown {what} `{given}`; there are none")),
            _ => self.error(format!("unknown {what} `{given}`{hint}; expected one of: {}", known.join(", "))),
        }
    }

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

    fn key(&self, key: &str) -> Parsed<Self> {
        if key.len() > MAX_KEY_BYTES {
            return Err(self.error(format!("a key is longer than {MAX_KEY_BYTES} bytes; shorten it")));
        }
        let dot = if self.path.is_empty() { "" } else { "." };
        Ok(Location { path: format!("{}{dot}{key:.32}", self.path), ..self.clone() })
    }

    fn index(&self, index: usize) -> Self {
        Location { path: format!("{}[{index}]", self.path), ..self.clone() }
    }

    fn deeper(&self, depth: usize) -> Parsed<usize> {
        match depth {
            ..MAX_DEPTH => Ok(depth + 1),
            _ => Err(self.error(format!("nested more than {MAX_DEPTH} levels deep; use fewer levels"))),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) at: Location,
    pub(super) data: Data,
}

#[derive(Clone, Debug)]
pub(super) enum Data {
    Scalar(Value),
    List(Vec<Field>),
    Table(Vec<(String, Field)>),
}

/// The offsets of a text's line breaks.
struct Lines(Vec<usize>);

impl Lines {
    fn at(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }

    fn table(&self, table: &DeTable<'_>, at: &Location, depth: usize) -> Parsed<Data> {
        let mut entries = Vec::new();
        for (key, value) in table {
            let key = key.get_ref();
            entries.push((key.to_string(), self.field(value, at.key(key)?, depth)?));
        }
        Ok(Data::Table(entries))
    }

    fn field(&self, value: &Spanned<DeValue<'_>>, mut at: Location, depth: usize) -> Parsed<Field> {
        at.line = self.at(value.span().start);
        let depth = at.deeper(depth)?;
        let too_large = || at.error("the number is out of range; use a finite 64-bit number");
        let data = match value.get_ref() {
            DeValue::String(text) => Data::Scalar(Value::from(&**text)),
            DeValue::Boolean(flag) => Data::Scalar(Value::Bool(*flag)),
            DeValue::Integer(n) => {
                Data::Scalar(Value::Int(i64::from_str_radix(n.as_str(), n.radix()).map_err(|_| too_large())?))
            }
            DeValue::Float(n) => {
                let number = n.as_str().parse::<f64>().ok().filter(|n| n.is_finite());
                Data::Scalar(number.ok_or_else(too_large)?.into())
            }
            DeValue::Datetime(_) => return Err(at.error("dates are not supported; put it in quotes")),
            DeValue::Array(items) => {
                let items = items.iter().enumerate().map(|(n, item)| self.field(item, at.index(n), depth));
                Data::List(items.collect::<Parsed<_>>()?)
            }
            DeValue::Table(table) => self.table(table, &at, depth)?,
        };
        Ok(Field { at, data })
    }
}

/// Explains a TOML syntax error in a line, counted from 1, that was copied from a web page or from Markdown.
pub fn paste_hint(text: &str, line: usize) -> Option<&'static str> {
    match text.lines().nth(line.checked_sub(1)?)? {
        content if content.contains('\u{a0}') => Some("the line has a no-break space; use a plain space"),
        content if content.starts_with("```") => Some("this is a Markdown fence; remove the line"),
        _ => None,
    }
}

/// Returns the reason for a TOML syntax error in a line, for which the parser has `message`.
pub fn syntax_reason<'m>(text: &str, line: usize, message: &'m str) -> &'m str {
    match message.starts_with("cannot recurse") || message.starts_with("recursion limit") {
        true => "tables and lists are nested too deeply; use fewer levels",
        false => paste_hint(text, line).unwrap_or(message),
    }
}

impl Field {
    /// Parses a document, or only its top-level table `part`, which is empty if absent.
    pub(super) fn from_toml(file: &str, text: &str, part: Option<&str>) -> Parsed<Self> {
        let at = Location::of_file(file);
        if text.len() as u64 > MAX_MIB << 20 {
            return Err(at.error(format!("the file is larger than {MAX_MIB} MiB; use a generator program")));
        }
        let lines = Lines(text.match_indices('\n').map(|(offset, _)| offset).collect());
        let document = DeTable::parse(text).map_err(|error| {
            let span = error.span().unwrap_or_default();
            let line = lines.at(span.start);
            let reason = match text.get(span) {
                Some("null" | "nil" | "None") => "TOML has no null; write \"$null\"",
                _ => syntax_reason(text, line, error.message()),
            };
            Location { line, ..at.clone() }.error(reason)
        })?;
        let Some(part) = part else {
            return Ok(Field { data: lines.table(document.get_ref(), &at, 1)?, at });
        };
        match document.get_ref().get(part) {
            Some(value) => lines.field(value, at.key(part)?, 0),
            None => Ok(Field { at, data: Data::Table(Vec::new()) }),
        }
    }

    pub(super) fn from_json(json: &Json, at: Location, depth: usize) -> Parsed<Self> {
        let depth = at.deeper(depth)?;
        let data = match json {
            Json::Array(items) => {
                let items =
                    items.iter().enumerate().map(|(n, item)| Self::from_json(item, at.index(n), depth));
                Data::List(items.collect::<Parsed<_>>()?)
            }
            Json::Object(entries) => {
                let entries = entries
                    .iter()
                    .map(|(key, item)| Ok((key.clone(), Self::from_json(item, at.key(key)?, depth)?)));
                Data::Table(entries.collect::<Parsed<_>>()?)
            }
            Json::Null => Data::Scalar(Value::Nil),
            Json::Bool(flag) => Data::Scalar(Value::Bool(*flag)),
            Json::Number(n) => Data::Scalar(n.as_i64().map_or_else(|| n.as_f64().into(), Value::Int)),
            Json::String(text) => Data::Scalar(text.as_str().into()),
        };
        Ok(Field { at, data })
    }

    pub(super) fn to_json(&self) -> Json {
        match &self.data {
            Data::Scalar(value) => serde_json::to_value(value).unwrap_or_default(),
            Data::List(items) => items.iter().map(Self::to_json).collect(),
            Data::Table(entries) => entries.iter().map(|(key, item)| (key.clone(), item.to_json())).collect(),
        }
    }

    pub(super) fn line(&self) -> usize {
        self.at.line
    }

    pub(super) fn expected(&self, what: &str) -> FileError {
        self.at.error(format!("expected {what}, not {:.60}", self.to_json().to_string()))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Field> {
        let Data::Table(entries) = &self.data else { return None };
        entries.iter().find(|(key, _)| key == name).map(|(_, field)| field)
    }

    pub(super) fn optional<'a, T>(
        &'a self,
        name: &str,
        read: impl FnOnce(&'a Field) -> Parsed<T>,
    ) -> Parsed<Option<T>> {
        self.get(name).map(read).transpose()
    }

    pub(super) fn required(&self, name: &str, example: &str) -> Parsed<&Field> {
        self.get(name).ok_or_else(|| {
            self.at.error(format!("`{name}` is missing; add, for example, `{name} = {example}`"))
        })
    }

    pub(super) fn entries(&self) -> Parsed<&[(String, Field)]> {
        match &self.data {
            Data::Table(entries) => Ok(entries),
            _ => Err(self.expected("a table")),
        }
    }

    /// Returns the entries of the optional table `name`.
    pub(super) fn entries_of(&self, name: &str) -> Parsed<&[(String, Field)]> {
        Ok(self.optional(name, Field::entries)?.unwrap_or_default())
    }

    /// Rejects a table with a key that is not in `known`.
    pub(super) fn allow(&self, known: &[&str]) -> Parsed<()> {
        match self.entries()?.iter().find(|(key, _)| !known.contains(&key.as_str())) {
            None => Ok(()),
            Some((key, field)) if matches!(key.as_str(), "read_only" | "idempotent") => Err(field
                .at
                .error(format!("write `{key} = [\"NAME\"]` at the top of the workload, before any table"))),
            Some((key, field)) if FIELDS.contains(&key.as_str()) && key != "values" => Err(field
                .at
                .error(format!("`{key}` does not belong to this table; move it above the first table"))),
            Some((key, field)) => Err(field.at.unknown("field", key, known)),
        }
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

    /// Returns the items of a list. Anything else counts as a list of one.
    pub(super) fn items(&self) -> &[Field] {
        match &self.data {
            Data::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    pub(super) fn items_of(&self, name: &str) -> &[Field] {
        self.get(name).map_or(&[], Field::items)
    }

    pub(super) fn texts_of(&self, name: &str) -> Parsed<Vec<String>> {
        self.items_of(name).iter().map(|item| item.text().map(str::to_owned)).collect()
    }

    pub(super) fn as_scalar(&self) -> Option<&Value> {
        match &self.data {
            Data::Scalar(value) => Some(value),
            _ => None,
        }
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        self.as_scalar()?.as_str()
    }

    pub(super) fn scalar(&self) -> Parsed<&Value> {
        self.as_scalar().ok_or_else(|| self.expected("a string, a number, true or false"))
    }

    pub(super) fn text(&self) -> Parsed<&str> {
        self.as_text().ok_or_else(|| self.expected("a string"))
    }

    pub(super) fn flag(&self) -> Parsed<bool> {
        self.as_scalar().and_then(Value::as_bool).ok_or_else(|| self.expected("true or false"))
    }

    pub(super) fn flag_or(&self, name: &str, default: bool) -> Parsed<bool> {
        self.get(name).map_or(Ok(default), Field::flag)
    }

    /// Returns an integer, also if it is in quotes.
    fn as_integer(&self) -> Option<i64> {
        self.as_scalar()?.as_int().or_else(|| self.as_text()?.trim().parse().ok())
    }

    pub(super) fn integer(&self) -> Parsed<i64> {
        self.as_integer().ok_or_else(|| self.expected("an integer"))
    }

    pub(super) fn within(&self, range: RangeInclusive<u32>) -> Parsed<u32> {
        let number = self.as_integer().and_then(|number| u32::try_from(number).ok());
        number
            .filter(|number| range.contains(number))
            .ok_or_else(|| self.expected(&format!("an integer from {} to {}", range.start(), range.end())))
    }

    pub(super) fn count(&self) -> Parsed<u32> {
        self.within(1..=1_000_000_000)
    }

    pub(super) fn weight(&self) -> Parsed<u32> {
        self.within(0..=1_000_000)
    }

    pub(super) fn choice<T: Copy>(&self, choices: &[(&str, T)]) -> Parsed<T> {
        let given = plain(self.scalar()?);
        let found = choices.iter().find(|(name, _)| *name == given).map(|(_, choice)| *choice);
        found.ok_or_else(|| {
            self.at.unknown("choice", &given, &choices.iter().map(|it| it.0).collect::<Vec<_>>())
        })
    }

    pub(super) fn duration(&self) -> Parsed<Duration> {
        let seconds =
            [("ms", 0.001), ("s", 1.0), ("m", 60.0), ("h", 3600.0)].iter().find_map(|(unit, scale)| {
                Some(self.as_text()?.strip_suffix(unit)?.trim().parse::<f64>().ok()? * scale)
            });
        seconds
            .filter(|seconds| (0.0..=86_400.0).contains(seconds))
            .map(Duration::from_secs_f64)
            .ok_or_else(|| self.expected("a time with a unit, such as \"200ms\" or \"5s\", of at most 24h"))
    }
}

/// Formats a value, without quotes if it is a string.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
