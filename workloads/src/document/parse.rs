//! Builds fields from TOML, or from the JSON in which a run stores a workload.

use std::path::Path;

use checkers::Value;
use serde_json::Value as Json;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::field::{Data, Field, Spelling};
use super::location::{Location, Parsed};

/// The parser allows 80 levels, but counts those of each dotted key anew.
const MAX_DEPTH: usize = 100;
const TOO_DEEP: &str = "tables and lists are nested too deeply; use fewer levels";

impl Field {
    /// Parses the text of `file`, and returns its root table.
    pub fn from_toml(file: &Path, text: &str) -> Parsed<Self> {
        let source = Source { text, line_ends: text.match_indices('\n').map(|(at, _)| at).collect() };
        let at = Location::of_file(file);
        let root = DeTable::parse(text).map_err(|error| {
            let line = error.span().map_or(0, |span| source.line(span.start));
            Location { line, ..at.clone() }.error(syntax_reason(text, line, &error))
        })?;
        let data = source.table(root.get_ref(), &at, 0)?;
        Ok(Field { at, data, offset: 0, spelling: Spelling::Plain })
    }

    pub(crate) fn from_json(json: &Json, at: Location) -> Self {
        let item = |(index, item): (usize, &Json)| Self::from_json(item, at.index(index));
        let entry = |(key, item): (&String, &Json)| (key.clone(), Self::from_json(item, at.key(key)));
        let data = match json {
            Json::Array(items) => Data::List(items.iter().enumerate().map(item).collect()),
            Json::Object(entries) => Data::Table(entries.iter().map(entry).collect()),
            Json::Null => Data::Scalar(Value::Nil),
            Json::Bool(flag) => Data::Scalar(Value::Bool(*flag)),
            Json::Number(n) => Data::Scalar(n.as_i64().map_or_else(|| n.as_f64().into(), Value::Int)),
            Json::String(text) => Data::Scalar(text.as_str().into()),
        };
        Field { at, data, offset: 0, spelling: Spelling::Plain }
    }
}

struct Source<'a> {
    text: &'a str,
    /// The offsets of the newlines. Counting lines for each field would take quadratic time.
    line_ends: Vec<usize>,
}

impl Source<'_> {
    fn line(&self, offset: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < offset)
    }

    fn table(&self, table: &DeTable<'_>, at: &Location, depth: usize) -> Parsed<Data> {
        let mut entries = Vec::new();
        for (key, value) in table {
            let name = key.get_ref();
            entries.push((name.to_string(), self.field(value, key.span().start, at.key(name), depth + 1)?));
        }
        Ok(Data::Table(entries))
    }

    fn field(
        &self,
        value: &Spanned<DeValue<'_>>,
        offset: usize,
        mut at: Location,
        depth: usize,
    ) -> Parsed<Field> {
        at.line = self.line(offset);
        if depth > MAX_DEPTH {
            return Err(at.error(TOO_DEEP));
        }
        let written = self.text.get(value.span()).unwrap_or_default();
        let mut spelling = Spelling::Plain;
        let data = match value.get_ref() {
            DeValue::String(text) => {
                // TOML drops a newline that directly follows the opening quotes.
                let content = written.strip_prefix("\"\"\"").or_else(|| written.strip_prefix("'''"));
                if content.is_some_and(|it| it.starts_with(['\n', '\r'])) {
                    spelling = Spelling::OnNextLine;
                }
                Data::Scalar(Value::from(&**text))
            }
            DeValue::Datetime(_) => Data::Scalar(written.into()),
            DeValue::Boolean(flag) => Data::Scalar(Value::Bool(*flag)),
            DeValue::Integer(number) => {
                spelling = Spelling::Number { digits: number.as_str().into(), radix: number.radix() };
                Data::Scalar(
                    i64::from_str_radix(number.as_str(), number.radix()).map_or(Value::Nil, Value::Int),
                )
            }
            DeValue::Float(number) => {
                spelling = Spelling::Number { digits: number.as_str().into(), radix: 10 };
                Data::Scalar(number.as_str().parse::<f64>().ok().filter(|it| it.is_finite()).into())
            }
            DeValue::Array(items) => {
                let mut fields = Vec::new();
                for (index, item) in items.iter().enumerate() {
                    fields.push(self.field(item, item.span().start, at.index(index), depth + 1)?);
                }
                Data::List(fields)
            }
            DeValue::Table(table) => self.table(table, &at, depth)?,
        };
        Ok(Field { at, data, offset, spelling })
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

/// The reason never quotes the text, which may hold a password.
fn syntax_reason(text: &str, line: usize, error: &toml::de::Error) -> String {
    let message = error.message();
    let written = error.span().and_then(|span| word_at(text, span.start)).unwrap_or_default();
    let reason = if message.starts_with("cannot recurse") || message.starts_with("recursion limit") {
        TOO_DEEP
    } else if matches!(written, "null" | "nil" | "None") {
        "TOML has no null; omit the field, or write \"$null\" for a value of a workload"
    } else if durations::milliseconds(written).is_some() {
        "a duration with a unit needs quotes; write it like \"30s\""
    } else {
        paste_hint(text, line).unwrap_or(message)
    };
    reason.replace('\n', "; ")
}

/// Returns the bare word around an offset, because the span of an error may be a part of it.
fn word_at(text: &str, offset: usize) -> Option<&str> {
    let is_in_word = |c: char| c.is_alphanumeric() || c == '.';
    let start = text.get(..offset)?.trim_end_matches(is_in_word).len();
    text[start..].split(|c| !is_in_word(c)).next()
}
