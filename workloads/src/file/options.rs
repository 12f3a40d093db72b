//! The `[options]` of a workload file, and their substitution into the other fields.

use checkers::Value;

use super::dollar::{PREDEFINED, Piece, pieces};
use super::field::{Data, Field, Parsed, plain};

const MAX_OPTIONS: usize = 100;
const MAX_VALUE_BYTES: usize = 256;

#[derive(Clone, Debug)]
pub(super) struct FileOption {
    pub(super) name: String,
    pub(super) value: Value,
    pub(super) summary: String,
    /// Empty if every value of the default's type is allowed.
    allowed: Vec<Value>,
}

fn listed(values: &[Value]) -> String {
    values.iter().map(plain).collect::<Vec<_>>().join(", ")
}

impl FileOption {
    fn read(name: &str, field: &Field) -> Parsed<Self> {
        field.at.require_name(name)?;
        if PREDEFINED.contains(&name) {
            return Err(field.at.error(format!("`${name}` is predefined; choose another name")));
        }
        let mut default = field;
        if field.is_table() {
            field.allow(&["default", "values", "summary"])?;
            default = field.required_like("default", "1")?;
        }
        let value = default.scalar()?.clone();
        let allowed: Vec<_> =
            field.items_of("values").iter().map(|it| it.scalar().cloned()).collect::<Parsed<_>>()?;
        let parts =
            [field.optional("summary", Field::string)?.unwrap_or_default(), &listed(&allowed)].join(": ");
        let summary = format!("{} (default: {})", parts.trim_matches([':', ' ']), plain(&value));
        let summary = summary.trim().replace(char::is_control, " ");
        let option = FileOption { name: name.to_owned(), value, summary, allowed };
        option.parse(&plain(&option.value)).map_err(|reason| default.at.error(reason))?;
        Ok(option)
    }

    /// Converts text to the type of the default.
    pub(super) fn parse(&self, text: &str) -> Result<Value, String> {
        if text.contains('$') || text.len() > MAX_VALUE_BYTES {
            return Err(format!("expected at most {MAX_VALUE_BYTES} bytes, without `$`"));
        }
        if !self.allowed.is_empty() {
            let found = self.allowed.iter().find(|value| plain(value) == text);
            return found.cloned().ok_or_else(|| format!("expected one of: {}", listed(&self.allowed)));
        }
        let (value, expected) = match self.value {
            Value::Bool(_) => (text.parse().ok().map(Value::Bool), "true or false"),
            Value::Int(_) => (text.parse().ok().map(Value::Int), "an integer"),
            Value::Float(_) => {
                (text.parse::<f64>().ok().filter(|n| n.is_finite()).map(Value::from), "a number")
            }
            _ => return Ok(text.into()),
        };
        value.ok_or_else(|| format!("expected {expected}"))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) own: Vec<FileOption>,
    /// The options given for the workload that the file extends.
    pub(super) inherited: Vec<(String, String)>,
}

impl Options {
    pub(super) fn read(root: &Field) -> Parsed<Self> {
        let entries = root.entries_of("options")?;
        if let Some((_, field)) = entries.get(MAX_OPTIONS) {
            return Err(field.at.error(format!("more than {MAX_OPTIONS} options; remove some")));
        }
        let own = entries.iter().map(|(name, field)| FileOption::read(name, field)).collect::<Parsed<_>>()?;
        Ok(Options { own, inherited: Vec::new() })
    }

    pub(super) fn get(&self, name: &str) -> Option<&FileOption> {
        self.own.iter().find(|option| option.name == name)
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.own.iter().map(|option| option.name.as_str()).collect()
    }

    /// Replaces the references to options, and leaves all other text as it is.
    pub(super) fn substitute(&self, field: &mut Field) {
        match &mut field.data {
            Data::List(items) => items.iter_mut().for_each(|item| self.substitute(item)),
            Data::Table(entries) => entries.iter_mut().for_each(|(_, item)| self.substitute(item)),
            Data::Scalar(value) => {
                let Some(text) = value.as_str() else { return };
                let piece = |piece| match piece {
                    Piece::Text(text) => text.to_owned(),
                    Piece::Dollar => "$$".to_owned(),
                    Piece::Name(name) => {
                        self.get(name).map_or_else(|| format!("${{{name}}}"), |it| plain(&it.value))
                    }
                };
                *value = match text.strip_prefix('$').and_then(|name| self.get(name)) {
                    Some(option) => option.value.clone(),
                    None => pieces(text).into_iter().map(piece).collect::<String>().into(),
                };
            }
        }
    }

    /// Returns whether the options satisfy the `when` of a step or check.
    pub(super) fn enable(&self, field: &Field) -> Parsed<bool> {
        let mut is_enabled = true;
        for (name, wanted) in field.entries_of("when")? {
            let option = self.get(name).ok_or_else(|| wanted.at.unknown("option", name, &self.names()))?;
            let mut matches = false;
            for item in wanted.items() {
                matches |= option.parse(&plain(item.scalar()?)).map_err(|reason| item.at.error(reason))?
                    == option.value;
            }
            is_enabled &= matches;
        }
        Ok(is_enabled)
    }
}
