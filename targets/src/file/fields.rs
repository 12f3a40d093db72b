//! A TOML file read field by field, so that what is wrong is told with its line, its name and what
//! would be right.

use std::fmt;
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use thiserror::Error;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// What is wrong with a target file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{place}: {reason}")]
pub struct FileError {
    /// Where.
    pub place: Location,
    /// What, and what would be right.
    pub reason: String,
}

/// A field of a file: `redis.toml:12: node.args`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The file, as it was named.
    pub file: Arc<Path>,
    /// The line, from 1; 0 for the file as a whole.
    pub line: usize,
    /// The field with the tables it is in; empty for the file as a whole.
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
    /// An error here.
    pub fn error(&self, reason: impl Into<String>) -> FileError {
        FileError { place: self.clone(), reason: reason.into() }
    }
}

/// Text with its place. A template, for the most part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text {
    /// What is written.
    pub text: String,
    /// Where its first line is.
    pub location: Location,
}

/// A file and what is in it.
pub struct Source<'s> {
    /// As it was named.
    pub file: Arc<Path>,
    /// All of it.
    pub text: &'s str,
    /// Counting lines anew for each field would take quadratic time.
    line_ends: Vec<usize>,
}

impl<'s> Source<'s> {
    pub(super) fn new(file: Arc<Path>, text: &'s str) -> Self {
        Source { file, text, line_ends: text.match_indices('\n').map(|(at, _)| at).collect() }
    }

    /// The table of the whole file.
    ///
    /// # Errors
    /// What is no TOML.
    pub fn parse(&self) -> Result<Spanned<DeTable<'s>>, FileError> {
        DeTable::parse(self.text).map_err(|error| {
            let line = error.span().map_or(0, |span| self.line(span.start));
            let location = Location { file: Arc::clone(&self.file), line, field: String::new() };
            location.error(error.message().replace('\n', "; "))
        })
    }

    fn line(&self, at: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < at)
    }

    fn location(&self, span: &Range<usize>, field: &str) -> Location {
        Location { file: Arc::clone(&self.file), line: self.line(span.start), field: field.to_owned() }
    }
}

/// A table of the file.
pub struct Table<'d> {
    source: &'d Source<'d>,
    table: &'d DeTable<'d>,
    /// Where the table itself is.
    pub location: Location,
}

impl<'d> Table<'d> {
    /// The table that the whole file is.
    pub fn whole(source: &'d Source<'d>, table: &'d DeTable<'d>) -> Self {
        let location = Location { file: Arc::clone(&source.file), line: 0, field: String::new() };
        Table { source, table, location }
    }

    /// Complains about a field that is none of these.
    ///
    /// # Errors
    /// The first such field, with those that there are.
    pub fn reject_unknown(&self, known: &[&str]) -> Result<(), FileError> {
        let unknown = self.fields().find(|(name, _)| !known.contains(name));
        unknown.map_or(Ok(()), |(_, field)| {
            let available_names = known.join(", ");
            Err(field.location.error(format!("there is no such field here; there are: {available_names}")))
        })
    }

    /// The field of this name, if it is there.
    pub fn field(&self, name: &str) -> Option<Field<'d>> {
        self.fields().find(|(key, _)| *key == name).map(|(_, field)| field)
    }

    /// What `read` makes of each field of the table of this name; nothing if it is not there.
    ///
    /// # Errors
    /// The first that `read` complains of.
    pub fn each<T, C: FromIterator<T>>(
        &self,
        name: &str,
        read: impl Fn(&str, &Field<'d>) -> Result<T, FileError>,
    ) -> Result<C, FileError> {
        let table = self.field(name).map(|field| field.table()).transpose()?;
        table.iter().flat_map(Table::fields).map(|(name, field)| read(name, &field)).collect()
    }

    /// The text in the field of this name, if it is there.
    ///
    /// # Errors
    /// When it is no text.
    pub fn text(&self, name: &str) -> Result<Option<Text>, FileError> {
        self.field(name).map(|field| field.text()).transpose()
    }

    /// The texts in the list of this name, if it is there.
    ///
    /// # Errors
    /// When it is no list of texts.
    pub fn texts(&self, name: &str) -> Result<Option<Vec<Text>>, FileError> {
        self.field(name).map(|field| field.texts()).transpose()
    }

    /// The truth value in the field of this name; false if it is not there.
    ///
    /// # Errors
    /// When it is none.
    pub fn flag(&self, name: &str) -> Result<bool, FileError> {
        self.field(name).map_or(Ok(false), |field| field.flag())
    }

    /// The field of this name, which must be there.
    ///
    /// # Errors
    /// When it is not: `what` it should say.
    pub fn required(&self, name: &str, what: &str) -> Result<Field<'d>, FileError> {
        self.field(name).ok_or_else(|| self.location.error(format!("`{name}` is missing: {what}")))
    }

    /// All fields with their names, in the order of the file; for tables whose names the user chooses.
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

/// A field with its value.
pub struct Field<'d> {
    source: &'d Source<'d>,
    value: &'d Spanned<DeValue<'d>>,
    /// Where it is.
    pub location: Location,
}

impl<'d> Field<'d> {
    fn invalid(&self, expected: &str) -> FileError {
        let written = self.source.text.get(self.value.span()).unwrap_or_default();
        let written: String = written.lines().next().unwrap_or_default().chars().take(60).collect();
        self.location.error(format!("`{written}` is no {expected}"))
    }

    /// Text, which may be a template.
    ///
    /// # Errors
    /// Anything else.
    pub fn text(&self) -> Result<Text, FileError> {
        let text = self.value.get_ref().as_str().ok_or_else(|| self.invalid("text; write it in quotes"))?;
        let span = self.value.span();
        let written = self.source.text.get(span.clone()).unwrap_or_default();
        let mut location = self.source.location(&span, &self.location.field);
        // The line end after the opening quotes is no part of the text.
        let opening = written.strip_prefix("\"\"\"").or_else(|| written.strip_prefix("'''"));
        if opening.is_some_and(|rest| rest.starts_with('\n') || rest.starts_with("\r\n")) {
            location.line += 1;
        }
        Ok(Text { text: text.to_owned(), location })
    }

    /// One of these words, and what it stands for.
    ///
    /// # Errors
    /// Anything else, with the words there are.
    pub fn one_of<T: Copy>(&self, words: &[(&str, T)]) -> Result<T, FileError> {
        let known = || words.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(", ");
        let found = words.iter().find(|(word, _)| self.value.get_ref().as_str() == Some(word));
        found
            .map(|(_, value)| *value)
            .ok_or_else(|| self.invalid(&format!("choice here; there are: {}", known())))
    }

    /// A whole number from this range.
    ///
    /// # Errors
    /// Anything else; `what` it should have been.
    pub fn number(&self, range: RangeInclusive<i64>, what: &str) -> Result<i64, FileError> {
        let integer = self.value.get_ref().as_integer();
        let number = integer.and_then(|n| i64::from_str_radix(n.as_str(), n.radix()).ok());
        number.filter(|number| range.contains(number)).ok_or_else(|| {
            self.invalid(&format!("{what}; write a number from {} to {}", range.start(), range.end()))
        })
    }

    /// `true` or `false`.
    ///
    /// # Errors
    /// Anything else.
    pub fn flag(&self) -> Result<bool, FileError> {
        self.value.get_ref().as_bool().ok_or_else(|| self.invalid("choice here; write true or false"))
    }

    /// The items of a list.
    ///
    /// # Errors
    /// Anything else.
    pub fn list(&self) -> Result<Vec<Field<'d>>, FileError> {
        let items =
            self.value.get_ref().as_array().ok_or_else(|| self.invalid("list; write [\"…\", \"…\"]"))?;
        let item = |value: &'d Spanned<DeValue<'d>>| Field {
            source: self.source,
            value,
            location: self.source.location(&value.span(), &self.location.field),
        };
        Ok(items.iter().map(item).collect())
    }

    /// A list of texts, which may be templates.
    ///
    /// # Errors
    /// Anything else.
    pub fn texts(&self) -> Result<Vec<Text>, FileError> {
        self.list()?.iter().map(Field::text).collect()
    }

    /// Whether it is a table.
    pub fn is_table(&self) -> bool {
        self.value.get_ref().is_table()
    }

    /// A table whose names the user chooses.
    ///
    /// # Errors
    /// Anything else.
    pub fn table(&self) -> Result<Table<'d>, FileError> {
        let table =
            self.value.get_ref().as_table().ok_or_else(|| self.invalid("table; write { name = … }"))?;
        Ok(Table { source: self.source, table, location: self.location.clone() })
    }

    /// A table with these fields and no others.
    ///
    /// # Errors
    /// Anything else.
    pub fn table_of(&self, known: &[&str]) -> Result<Table<'d>, FileError> {
        let table = self.table()?;
        table.reject_unknown(known)?;
        Ok(table)
    }
}
