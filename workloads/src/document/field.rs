//! A value that knows its location. Each conversion fails if the value has another type.
//!
//! A method that ends in `_of` reads a field of this table, which may be absent.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use checkers::Value;
use checkers::internal::cold;

use super::location::{FileError, Location, Parsed};

/// A value in a file.
#[derive(Clone, Debug)]
pub struct Field {
    /// Where it stands.
    pub at: Location,
    /// What it holds.
    pub data: Data,
    /// The offset of its key in the text, or its own in a list.
    pub offset: usize,
    pub(super) spelling: Spelling,
}

/// The content of a field.
#[derive(Clone, Debug)]
pub enum Data {
    /// A string, a number or a boolean. A date is a string, and a number that is out of range is nil.
    Scalar(Value),
    /// The items of a list.
    List(Vec<Field>),
    /// The entries of a table. They are sorted by key, so that their order in the file changes no random draw.
    Table(Vec<(String, Field)>),
}

/// What [`Data`] does not say about the way a value was written.
#[derive(Clone, Debug)]
pub(super) enum Spelling {
    Plain,
    /// The version `1.10` is not the version `1.1`.
    Number {
        digits: Box<str>,
        radix: u32,
    },
    /// A string that begins below its opening quotes.
    OnNextLine,
}

/// A string that is validated or rendered later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text {
    /// The string.
    pub text: String,
    /// The location of its first line.
    pub location: Location,
}

/// Tables.
impl Field {
    /// Returns whether this is a table.
    pub fn is_table(&self) -> bool {
        matches!(self.data, Data::Table(_))
    }

    /// Returns the entries of a table, sorted by key.
    pub fn entries(&self) -> Parsed<&[(String, Field)]> {
        match &self.data {
            Data::Table(entries) => Ok(entries),
            _ => Err(self.expected("a table")),
        }
    }

    /// Returns the entries of a table in the order of the file.
    pub fn entries_as_written(&self) -> Parsed<Vec<&(String, Field)>> {
        let mut entries = Vec::from_iter(self.entries()?);
        cold::sort_by_key(&mut entries, |(_, field)| field.offset);
        Ok(entries)
    }

    /// Checks that this is a table whose keys are all `known`, and returns it.
    pub fn table(&self, known: &[&str]) -> Parsed<&Self> {
        match self.unknown_entry(known)? {
            Some((key, field)) => Err(field.at.unknown("field", key, known)),
            None => Ok(self),
        }
    }

    pub(crate) fn unknown_entry(&self, known: &[&str]) -> Parsed<Option<&(String, Field)>> {
        let unknown = self.entries()?.iter().filter(|(key, _)| !known.contains(&key.as_str()));
        Ok(unknown.min_by_key(|(_, field)| field.offset))
    }

    /// Returns a field, if this is a table that has it.
    pub fn get(&self, name: &str) -> Option<&Field> {
        let Data::Table(entries) = &self.data else { return None };
        entries.iter().find(|(key, _)| key == name).map(|(_, field)| field)
    }

    /// Returns a field that must exist. The error ends with `remedy`.
    pub fn required(&self, name: &str, remedy: &str) -> Parsed<&Field> {
        self.get(name).ok_or_else(|| self.at.error(format!("`{name}` is missing; {remedy}")))
    }

    /// Like [`required`](Self::required), with an example of the value as the remedy.
    pub fn required_like(&self, name: &str, example: &str) -> Parsed<&Field> {
        self.required(name, &format!("add, for example, `{name} = {example}`"))
    }

    /// Applies `read` to a field, if it exists.
    pub fn optional<'a, T>(
        &'a self,
        name: &str,
        read: impl FnOnce(&'a Field) -> Parsed<T>,
    ) -> Parsed<Option<T>> {
        self.get(name).map(read).transpose()
    }

    /// Applies `read` to each entry of the table `name`, in the order of the file.
    pub fn each_of<T>(&self, name: &str, read: impl Fn(&str, &Field) -> Parsed<T>) -> Parsed<Vec<T>> {
        let entries = self.optional(name, Field::entries_as_written)?.unwrap_or_default();
        entries.into_iter().map(|(key, field)| read(key, field)).collect()
    }

    /// Applies `read` to each item of the list `name`.
    pub fn list_of<'a, T>(&'a self, name: &str, read: impl Fn(&'a Field) -> Parsed<T>) -> Parsed<Vec<T>> {
        self.optional(name, Field::list)?.unwrap_or_default().iter().map(read).collect()
    }

    /// Reads the string `name`.
    pub fn text_of(&self, name: &str) -> Parsed<Option<Text>> {
        self.optional(name, Field::text)
    }

    /// Reads the list of strings `name`.
    pub fn texts_of(&self, name: &str) -> Parsed<Option<Vec<Text>>> {
        self.optional(name, Field::texts)
    }

    /// Reads the duration `name`.
    pub fn duration_of(&self, name: &str, range: RangeInclusive<Duration>) -> Parsed<Option<Duration>> {
        self.optional(name, |field| field.duration(range))
    }

    /// Reads the boolean `name`.
    pub fn flag_or(&self, name: &str, default: bool) -> Parsed<bool> {
        self.get(name).map_or(Ok(default), Field::flag)
    }
}

/// Lists and single values.
impl Field {
    /// Returns the error for a value that is not `what`.
    pub fn expected(&self, what: &str) -> FileError {
        let found = match (&self.data, &self.spelling) {
            (_, Spelling::Number { digits, radix: 10 }) => digits.to_string(),
            (Data::Scalar(value), _) => value.to_string(),
            // They may hold a password.
            (Data::List(_), _) => "this list".to_owned(),
            (Data::Table(_), _) => "this table".to_owned(),
        };
        self.at.error(format!("expected {what}, not {found:.60}"))
    }

    /// Returns the items of a list.
    pub fn list(&self) -> Parsed<&[Field]> {
        match &self.data {
            Data::List(items) => Ok(items),
            _ => Err(self.expected("a list in square brackets")),
        }
    }

    /// Returns the items of a list. Anything else counts as a list of one.
    pub fn items(&self) -> &[Field] {
        match &self.data {
            Data::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns the value, unless this is a list or a table.
    pub fn as_scalar(&self) -> Option<&Value> {
        match &self.data {
            Data::Scalar(value) => Some(value),
            _ => None,
        }
    }

    /// Returns the value if it is a string.
    pub fn as_text(&self) -> Option<&str> {
        self.as_scalar()?.as_str()
    }

    /// Returns whether this is a number that is infinite or needs more than 64 bits.
    pub fn is_out_of_range(&self) -> bool {
        matches!((&self.data, &self.spelling), (Data::Scalar(Value::Nil), Spelling::Number { .. }))
    }

    /// Reads a string, a number or a boolean.
    pub fn scalar(&self) -> Parsed<&Value> {
        self.as_scalar().ok_or_else(|| self.expected("a string, a number, true or false"))
    }

    /// Reads a string.
    pub fn string(&self) -> Parsed<&str> {
        self.as_text().ok_or_else(|| self.expected("a string in quotes"))
    }

    /// Reads a string with its location.
    pub fn text(&self) -> Parsed<Text> {
        let mut location = self.at.clone();
        if matches!(self.spelling, Spelling::OnNextLine) {
            location.line += 1;
        }
        Ok(Text { text: self.string()?.to_owned(), location })
    }

    /// Reads a list of strings.
    pub fn texts(&self) -> Parsed<Vec<Text>> {
        self.list()?.iter().map(Field::text).collect()
    }

    /// Reads a string, or a boolean or a decimal number as it was written.
    pub fn word(&self) -> Parsed<String> {
        match (&self.data, &self.spelling) {
            (_, Spelling::Number { digits, radix: 10 }) => Ok(digits.to_string()),
            (Data::Scalar(Value::Bool(flag)), _) => Ok(flag.to_string()),
            _ => self.string().map(str::to_owned),
        }
    }

    /// Reads a list of such words.
    pub fn words(&self) -> Parsed<Vec<String>> {
        self.list()?.iter().map(Field::word).collect()
    }

    /// Reads a boolean.
    pub fn flag(&self) -> Parsed<bool> {
        self.as_scalar().and_then(Value::as_bool).ok_or_else(|| self.expected("true or false"))
    }

    /// Reads an integer, also if it is in quotes or ends with `.0`.
    pub fn integer<T: TryFrom<i128>>(&self) -> Parsed<T> {
        self.as_integer().ok_or_else(|| self.expected("an integer"))
    }

    /// Reads such an integer in `range`.
    pub fn within<T: TryFrom<i128> + PartialOrd + Display>(&self, range: RangeInclusive<T>) -> Parsed<T> {
        let number = self.as_integer::<T>().filter(|number| range.contains(number));
        number.ok_or_else(|| self.expected(&format!("an integer from {} to {}", range.start(), range.end())))
    }

    fn as_integer<T: TryFrom<i128>>(&self) -> Option<T> {
        let number = match (self.as_scalar()?, &self.spelling) {
            (Value::Int(number), _) => i128::from(*number),
            // A seed may need all 64 bits.
            (_, Spelling::Number { digits, radix }) => i128::from_str_radix(digits, *radix).ok()?,
            (value, _) => value.as_str()?.trim().trim_end_matches(".0").parse().ok()?,
        };
        T::try_from(number).ok()
    }

    /// Reads a duration in `range`. A number without a unit is seconds.
    pub fn duration(&self, range: RangeInclusive<Duration>) -> Parsed<Duration> {
        let value = self.as_scalar().filter(|_| !self.is_out_of_range());
        let value = value.ok_or_else(|| self.expected("a duration such as \"30s\""))?;
        durations::parse_or_seconds(&plain(value), range).map_err(|error| self.at.error(error.to_string()))
    }

    /// Looks the value up among the names of `choices`.
    pub fn choice<T: Copy>(&self, choices: &[(&str, T)]) -> Parsed<T> {
        let given = plain(self.scalar()?);
        let found = choices.iter().find(|(name, _)| *name == given).map(|(_, choice)| *choice);
        found.ok_or_else(|| self.at.unknown("choice", &given, &Vec::from_iter(choices.iter().map(|it| it.0))))
    }
}

/// Formats a value, without quotes if it is a string.
pub fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
