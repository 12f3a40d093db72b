//! Tells suite files from target files, so that a command that gets the wrong one can name the right command.

use std::path::Path;

use targets::user_file::{self, CONFIG_MIB};
use workloads::internal::Field;

const SUITE_TABLES: [&str; 3] = ["case", "bugs", "matrix"];
const TARGET_TABLES: [&str; 5] = ["node", "role", "client", "simulation", "compose"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileKind {
    Suite,
    Target,
}

impl FileKind {
    /// Returns `None` for a file with the tables of both kinds, whose unknown field is the better error.
    pub(crate) fn of(top: &Field) -> Option<Self> {
        let has_any = |tables: &[&str]| tables.iter().any(|name| top.get(name).is_some());
        // In a target file, `hunt` is a table.
        let is_hunt = top.get("hunt").and_then(Field::as_text).is_some();
        match (is_hunt || has_any(&SUITE_TABLES), has_any(&TARGET_TABLES)) {
            (true, false) => Some(FileKind::Suite),
            (false, true) => Some(FileKind::Target),
            _ => None,
        }
    }

    pub(crate) fn of_file(file: &Path) -> Option<Self> {
        // A pipe cannot be read a second time.
        if !file.is_file() {
            return None;
        }
        let text = user_file::read_text(file, CONFIG_MIB).ok()?;
        Self::of(&Field::from_toml(file, &text).ok()?)
    }

    /// Says which command takes the file.
    pub(crate) fn advice(self, file: &Path) -> String {
        let (kind, command) = match self {
            FileKind::Suite => ("suite", "suite"),
            FileKind::Target => ("target", "run"),
        };
        let name = file.to_string_lossy();
        let word = shlex::try_quote(&name).unwrap_or_default();
        format!("this is a {kind} file; use `stormglass {command} {word}`")
    }
}
