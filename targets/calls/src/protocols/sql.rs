//! The SQL statements of one connection, as calls.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::call::{Call, Due, Text};
use super::{reading, statement};

/// The rest of a statement does not change its name.
pub(super) const KEPT_BYTES: usize = 16 << 10;
/// Twice the longest point, for white space and comments.
const TEXT_BYTES: usize = 2000;
/// Bounds the memory of a driver that never closes its statements.
const MAX_PREPARED: usize = 2000;
const MAX_ID_BYTES: usize = 64;

/// Drivers and pools send these by themselves. The lists are in lower case, and without values.
const PREPARING_VERBS: [&str; 12] = [
    "begin",
    "start",
    "rollback",
    "savepoint",
    "release",
    "reset",
    "show",
    "use",
    "discard",
    "deallocate",
    "close",
    "unlisten",
];
const PREPARING_QUERIES: [&str; 8] = [
    "?",
    "?+? as result",
    "version()",
    "pg_catalog.version()",
    "current_schema()",
    "database()",
    "pg_advisory_unlock_all()",
    "current_setting(?) as cur, set_config(?) as new",
];
const CATALOG_QUERIES: [&str; 3] = [" from pg_catalog.", " from pg_type", "select set_config(?)"];

#[derive(Clone)]
pub(super) struct Statement {
    shape: String,
    text: Arc<str>,
    is_preparation: bool,
    is_read: bool,
}

impl Statement {
    pub(super) fn new(text: &str) -> Self {
        let without_values = statement::without_values(text);
        Statement {
            shape: statement::shape(&without_values),
            text: text[..text.floor_char_boundary(TEXT_BYTES)].into(),
            is_preparation: without_values.split(';').all(only_prepares),
            is_read: reading::only_reads(text),
        }
    }

    pub(super) fn preparing(&self, start: usize, due: Due) -> Call {
        Call::preparation(format!("PREPARE {}", self.shape), start, due)
    }
}

fn only_prepares(statement: &str) -> bool {
    let text = Vec::from_iter(statement.split_whitespace()).join(" ").to_ascii_lowercase();
    match text.split_once(' ').unwrap_or((&text, "")) {
        ("", _) => true,
        // These can run any statement or function.
        ("set", rest)
            if rest.starts_with("statement ") || rest.starts_with('@') && !rest.starts_with("@@") =>
        {
            false
        }
        // Applications choose their tenant so.
        ("set", rest) => {
            !rest.starts_with("role ")
                && !rest.starts_with("local ")
                && (rest.starts_with('@') || !rest.contains('.'))
        }
        ("select", rest) => {
            PREPARING_QUERIES.contains(&rest)
                || CATALOG_QUERIES.iter().any(|it| text.contains(it))
                || reads_only_variables(rest)
        }
        // asyncpg asks so for the types that it does not know.
        ("with", rest) => rest.starts_with("recursive typeinfo_tree"),
        (verb, _) => PREPARING_VERBS.contains(&verb),
    }
}

/// MySQL's drivers ask for `@@version` and the like. PostgreSQL has `@@` as an operator, with a value on its left.
fn reads_only_variables(selected: &str) -> bool {
    let has_variable = selected.split(',').any(|column| column.trim_start().starts_with("@@"));
    has_variable && !selected.contains(" from ")
}

#[derive(Default)]
pub(super) struct Statements {
    prepared: BTreeMap<Vec<u8>, Statement>,
    /// The latest shape that ended no transaction.
    previous: String,
    /// Whether a statement since the last commit may have written.
    has_written: bool,
}

fn key(id: &[u8]) -> &[u8] {
    id.get(..MAX_ID_BYTES).unwrap_or(id)
}

impl Statements {
    pub(super) fn prepare(&mut self, id: &[u8], statement: Statement) {
        if self.prepared.len() >= MAX_PREPARED {
            self.prepared.pop_last();
        }
        self.prepared.insert(key(id).to_vec(), statement);
    }

    pub(super) fn close(&mut self, id: &[u8]) {
        self.prepared.remove(key(id));
    }

    pub(super) fn execute(&mut self, id: &[u8], start: usize, due: Due) -> Call {
        let statement = self.prepared.get(key(id)).cloned().unwrap_or_else(|| Statement::new("EXECUTE"));
        self.query(statement, start, due)
    }

    pub(super) fn query(&mut self, statement: Statement, start: usize, due: Due) -> Call {
        let Statement { shape, text, is_preparation, is_read } = statement;
        let is_commit = shape.eq_ignore_ascii_case("COMMIT");
        let is_empty_commit = is_commit && !self.has_written;
        self.has_written = !is_commit && (self.has_written || !is_read && !is_preparation);
        Call {
            name: self.in_context(shape),
            text: Text::Sql(text),
            start,
            due,
            is_preparation,
            is_read,
            is_empty_commit,
            script_name: None,
            error: None,
        }
    }

    /// Every transaction ends alike, so its last statement tells it from the others.
    fn in_context(&mut self, shape: String) -> String {
        if !shape.eq_ignore_ascii_case("COMMIT") {
            self.previous.clone_from(&shape);
        } else if !self.previous.is_empty() {
            return format!("{shape} after {}", std::mem::take(&mut self.previous));
        }
        shape
    }
}

#[cfg(test)]
mod tests {
    use super::Statement;

    #[test]
    fn only_a_query_of_variables_is_a_preparation() {
        for (text, is_preparation) in [
            ("SELECT @@version_comment LIMIT 1", true),
            ("SELECT VERSION(), @@sql_mode", true),
            ("SELECT title FROM articles WHERE to_tsvector(title) @@ plainto_tsquery($1)", false),
            ("SELECT doc @@ '$.a > 1' FROM docs", false),
            ("SELECT to_tsvector($1) @@ to_tsquery($2)", false),
            ("SELECT total, @@hostname FROM orders", false),
        ] {
            assert_eq!(Statement::new(text).is_preparation, is_preparation, "{text}");
        }
    }
}
