//! Typed access to a TOML file. Each error names the line, the field and what was expected.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use serving::internal::CollectTree;
use thiserror::Error;
use toml::Spanned;
use toml::de::{DeTable, DeValue};
use workloads::internal::syntax_reason;

/// An error in a target file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{place}: {reason}")]
pub struct FileError {
    /// The location of the error.
    pub place: Location,
    /// The cause and, if known, the remedy.
    pub reason: String,
}

/// A location in a target file, displayed as `redis.toml:12: node.args`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The path as the user gave it.
    pub file: Arc<Path>,
    /// The 1-based line number, or 0 for the whole file.
    pub line: usize,
    /// The dotted path of the field, or empty for the whole file.
    pub field: String,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file.display())?;
        if self.line > 0 {
            write!(f, ":{}", self.line)?;
        }
        if !self.field.is_empty() {
            write!(f, ": {}", self.field)?;
        }
        Ok(())
    }
}

impl Location {
    /// Creates an error at this location.
    pub fn error(&self, reason: impl Into<String>) -> FileError {
        FileError { place: self.clone(), reason: reason.into() }
    }
}

/// A string from the file, usually a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text {
    pub text: String,
    /// The location of the string's first line.
    pub location: Location,
}

/// The path and contents of a target file.
pub struct Source<'s> {
    pub file: Arc<Path>,
    pub text: &'s str,
    /// The offsets of the newlines. Counting lines for each field would take quadratic time.
    line_ends: Vec<usize>,
}

impl<'s> Source<'s> {
    pub(super) fn new(file: Arc<Path>, text: &'s str) -> Self {
        Source { file, text, line_ends: text.match_indices('\n').map(|(at, _)| at).collect() }
    }

    /// Parses the file as TOML.
    pub fn parse(&self) -> Result<Spanned<DeTable<'s>>, FileError> {
        DeTable::parse(self.text).map_err(|error| {
            let line = error.span().map_or(0, |span| self.line(span.start));
            let location = Location { file: Arc::clone(&self.file), line, field: String::new() };
            location.error(syntax_reason(self.text, line, error.message()).replace('\n', "; "))
        })
    }

    fn line(&self, at: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < at)
    }

    fn location(&self, span: &Range<usize>, field: &str) -> Location {
        Location { file: Arc::clone(&self.file), line: self.line(span.start), field: field.to_owned() }
    }
}

/// A TOML table with its location.
pub struct Table<'d> {
    source: &'d Source<'d>,
    table: &'d DeTable<'d>,
    pub location: Location,
}

impl<'d> Table<'d> {
    /// Wraps the file's root table.
    pub fn whole(source: &'d Source<'d>, table: &'d DeTable<'d>) -> Self {
        let location = Location { file: Arc::clone(&source.file), line: 0, field: String::new() };
        Table { source, table, location }
    }

    /// Fails on the first field that is not in `known`.
    pub fn reject_unknown(&self, known: &[&str]) -> Result<(), FileError> {
        let unknown = self.fields().find(|(name, _)| !known.contains(name));
        unknown.map_or(Ok(()), |(_, field)| {
            let available_names = known.join(", ");
            Err(field.location.error(format!("unknown field; expected one of: {available_names}")))
        })
    }

    /// Returns an optional field.
    pub fn field(&self, name: &str) -> Option<Field<'d>> {
        self.fields().find(|(key, _)| *key == name).map(|(_, field)| field)
    }

    /// Applies `read` to each field of the subtable `name`. A missing subtable counts as empty.
    pub fn each<T>(
        &self,
        name: &str,
        read: impl Fn(&str, &Field<'d>) -> Result<T, FileError>,
    ) -> Result<Vec<T>, FileError> {
        let mut all = Vec::new();
        for (name, field) in self.subfields(name)? {
            all.push(read(name, &field)?);
        }
        Ok(all)
    }

    /// Like [`Table::each`], for a `read` that returns a key and a value.
    pub fn map_of<T>(
        &self,
        name: &str,
        read: impl Fn(&str, &Field<'d>) -> Result<(String, T), FileError>,
    ) -> Result<BTreeMap<String, T>, FileError> {
        Ok(self.each(name, read)?.into_iter().collect_map())
    }

    fn subfields(&self, name: &str) -> Result<Vec<(&'d str, Field<'d>)>, FileError> {
        let Some(field) = self.field(name) else { return Ok(Vec::new()) };
        Ok(field.table()?.fields().collect())
    }

    /// Returns an optional string field.
    pub fn text(&self, name: &str) -> Result<Option<Text>, FileError> {
        self.field(name).map(|field| field.text()).transpose()
    }

    /// Returns an optional list of strings.
    pub fn texts(&self, name: &str) -> Result<Option<Vec<Text>>, FileError> {
        self.field(name).map(|field| field.texts()).transpose()
    }

    /// Returns a boolean field that defaults to false.
    pub fn flag(&self, name: &str) -> Result<bool, FileError> {
        self.field(name).map_or(Ok(false), |field| field.flag())
    }

    /// Returns a required field. If it is missing, the error ends with the hint `what`.
    pub fn required(&self, name: &str, what: &str) -> Result<Field<'d>, FileError> {
        self.field(name).ok_or_else(|| self.location.error(format!("`{name}` is missing; {what}")))
    }

    /// Returns all fields with their names, in file order.
    pub fn fields(&self) -> impl Iterator<Item = (&'d str, Field<'d>)> + use<'d> {
        let (source, within) = (self.source, self.location.field.clone());
        let mut fields: Vec<_> = self.table.iter().collect();
        fields.sort_by_key(|(key, _)| key.span().start);
        fields.into_iter().map(move |(key, value)| {
            let name: &'d str = key.get_ref();
            let path = if within.is_empty() { name.to_owned() } else { format!("{within}.{name}") };
            let location = source.location(&key.span(), &path);
            (name, Field { source, value, location })
        })
    }
}

/// A TOML value with its location. Each accessor fails if the value has another type.
pub struct Field<'d> {
    source: &'d Source<'d>,
    value: &'d Spanned<DeValue<'d>>,
    pub location: Location,
}

impl<'d> Field<'d> {
    fn invalid(&self, expected: &str) -> FileError {
        let written = self.source.text.get(self.value.span()).unwrap_or_default();
        let written: String = written.lines().next().unwrap_or_default().chars().take(60).collect();
        self.location.error(format!("`{written}` is not a valid {expected}"))
    }

    /// Returns the value as a string.
    pub fn text(&self) -> Result<Text, FileError> {
        let text = self.value.get_ref().as_str().ok_or_else(|| self.invalid("string; put it in quotes"))?;
        let span = self.value.span();
        let written = self.source.text.get(span.clone()).unwrap_or_default();
        let mut location = self.source.location(&span, &self.location.field);
        // TOML drops a newline that directly follows the opening quotes.
        let opening = written.strip_prefix("\"\"\"").or_else(|| written.strip_prefix("'''"));
        if opening.is_some_and(|rest| rest.starts_with('\n') || rest.starts_with("\r\n")) {
            location.line += 1;
        }
        Ok(Text { text: text.to_owned(), location })
    }

    /// Returns a string, a decimal number or a boolean as text.
    pub fn word(&self) -> Result<Text, FileError> {
        let text = match self.value.get_ref() {
            DeValue::Integer(number) if number.radix() == 10 => number.as_str().to_owned(),
            DeValue::Float(number) => number.as_str().to_owned(),
            DeValue::Boolean(flag) => flag.to_string(),
            _ => return self.text(),
        };
        Ok(Text { text, location: self.location.clone() })
    }

    /// Returns a list of such values.
    pub fn words(&self) -> Result<Vec<String>, FileError> {
        self.list()?.iter().map(|item| Ok(item.word()?.text)).collect()
    }

    /// Looks the value up in `words`. The error lists the valid choices.
    pub fn one_of<T: Copy>(&self, words: &[(&str, T)]) -> Result<T, FileError> {
        let known = || words.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(", ");
        let found = words.iter().find(|(word, _)| self.value.get_ref().as_str() == Some(word));
        found
            .map(|(_, value)| *value)
            .ok_or_else(|| self.invalid(&format!("value; expected one of: {}", known())))
    }

    /// Returns the value as an integer within `range`, also if it is in quotes. `what` names it in the error.
    pub fn number(&self, range: RangeInclusive<i64>, what: &str) -> Result<i64, FileError> {
        let whole = |text: &str| text.trim().trim_end_matches(".0").parse().ok();
        let number = match self.value.get_ref() {
            DeValue::Integer(n) => i64::from_str_radix(n.as_str(), n.radix()).ok(),
            DeValue::Float(n) => whole(n.as_str()),
            other => other.as_str().and_then(whole),
        };
        number.filter(|number| range.contains(number)).ok_or_else(|| {
            self.invalid(&format!("{what}; expected a number from {} to {}", range.start(), range.end()))
        })
    }

    /// Returns the value as a boolean.
    pub fn flag(&self) -> Result<bool, FileError> {
        self.value.get_ref().as_bool().ok_or_else(|| self.invalid("value; expected true or false"))
    }

    /// Returns the items of a list.
    pub fn list(&self) -> Result<Vec<Field<'d>>, FileError> {
        let items =
            self.value.get_ref().as_array().ok_or_else(|| self.invalid("list; expected [\"…\", \"…\"]"))?;
        let item = |value: &'d Spanned<DeValue<'d>>| Field {
            source: self.source,
            value,
            location: self.source.location(&value.span(), &self.location.field),
        };
        Ok(items.iter().map(item).collect())
    }

    /// Returns the value as a list of strings.
    pub fn texts(&self) -> Result<Vec<Text>, FileError> {
        self.list()?.iter().map(Field::text).collect()
    }

    pub fn is_table(&self) -> bool {
        self.value.get_ref().is_table()
    }

    /// Returns the value as a table with arbitrary keys.
    pub fn table(&self) -> Result<Table<'d>, FileError> {
        let table =
            self.value.get_ref().as_table().ok_or_else(|| self.invalid("table; expected { name = … }"))?;
        Ok(Table { source: self.source, table, location: self.location.clone() })
    }

    /// Returns the value as a table that may only have the `known` keys.
    pub fn table_of(&self, known: &[&str]) -> Result<Table<'d>, FileError> {
        let table = self.table()?;
        table.reject_unknown(known)?;
        Ok(table)
    }
}
