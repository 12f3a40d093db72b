//! Where a value stands in a file, and the errors that say so.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use crate::nearest::did_you_mean;

/// An error in a TOML file, displayed as `redis.toml:12: node.args[0]: cause; remedy`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {reason}")]
pub struct FileError {
    /// The location of the error.
    pub place: Location,
    /// The cause and, if known, the remedy.
    pub reason: String,
}

/// The result of reading a part of a file.
pub type Parsed<T> = Result<T, FileError>;

/// A location in a TOML file, displayed as `redis.toml:12: node.args[0]`.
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
        f.write_str(&printable(&self.file.to_string_lossy()))?;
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
        FileError { place: self.clone(), reason: printable(&reason.into()) }
    }

    /// Returns the location that stands for a whole file.
    #[doc(hidden)]
    pub fn of_file(file: &Path) -> Self {
        Location { file: file.into(), line: 0, field: String::new() }
    }

    pub(crate) fn unknown(&self, what: &str, given: &str, known: &[&str]) -> FileError {
        let given = format!("{given:.64}");
        let hint = did_you_mean(&given, known);
        match known {
            [] => self.error(format!("unknown {what} `{given}`; there are none")),
            _ => self.error(format!("unknown {what} `{given}`{hint}; expected one of: {}", known.join(", "))),
        }
    }

    pub(super) fn key(&self, key: &str) -> Self {
        let dot = if self.field.is_empty() { "" } else { "." };
        self.followed_by(format_args!("{dot}{}", printable(&format!("{key:.64}"))))
    }

    pub(super) fn index(&self, index: usize) -> Self {
        self.followed_by(format_args!("[{index}]"))
    }

    fn followed_by(&self, step: fmt::Arguments<'_>) -> Self {
        // Each value stores its path, so long paths would multiply the memory that a file needs.
        let field = format!("{:.200}{step}", self.field);
        Location { file: Arc::clone(&self.file), line: self.line, field }
    }
}

/// A message quotes the file, which must not control the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
