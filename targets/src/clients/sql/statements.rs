//! Writes the statements of each form.
//!
//! A row has its key three times: as the primary key `id`, in the indexed column `alias`, and in `plain`.

use super::forms::{Forms, KeyType, Search, hash};

/// The words of a database for varied SQL. Lists follow the order of [`KeyType`].
pub(in crate::clients) struct Grammar {
    pub(in crate::clients) key_columns: [&'static str; 3],
    /// Turns a parameter, which is always text, into a key.
    pub(in crate::clients) keys: [&'static str; 3],
    /// Creates a table with the value `v` and an index on `alias`, given its name and the columns of the key.
    pub(in crate::clients) create_table: fn(&str, &str) -> String,
    /// Makes the server remove old versions of a row early, which is when a reader that needs them is overlooked.
    pub(in crate::clients) prune_early: Option<fn(&str) -> String>,
    /// What precedes the new value in an upsert.
    pub(in crate::clients) on_conflict: &'static str,
    /// The expression for an [`Edit`], from the stored value and the given one.
    pub(in crate::clients) edited: fn(Edit, &str, &str) -> String,
    pub(in crate::clients) numbers_parameters: bool,
    /// Settings of the session, without which the server would scan a small table although it has an index.
    pub(in crate::clients) session: &'static [&'static str],
    /// Finds an index by its name.
    pub(in crate::clients) find_index: &'static str,
    /// Settings of the session that changes it.
    pub(in crate::clients) before_change: &'static [&'static str],
    /// Adds or drops an index on `plain` while others write, given `true` to add, the index and the table.
    pub(in crate::clients) change_index: fn(bool, &str, &str) -> String,
}

/// What a write does to the value of an existing row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::clients) enum Edit {
    Replace,
    Keep,
    Add,
    Append,
}

pub(super) fn table(key_type: KeyType) -> &'static str {
    ["stormglass_by_text", "stormglass_by_number", "stormglass_by_uuid"][key_type as usize]
}

impl Grammar {
    pub(in crate::clients) fn tables(&self, forms: &Forms) -> String {
        let create = |key_type: &KeyType| {
            let table = table(*key_type);
            let key = self.key_columns[*key_type as usize];
            let columns = format!("id {key} PRIMARY KEY, alias {key} NOT NULL, plain {key} NOT NULL");
            (self.create_table)(table, &columns)
        };
        let mut statements = Vec::from_iter(forms.key_types.iter().map(create));
        for key_type in forms.key_types.iter().filter(|_| forms.has_old_rows) {
            statements.extend(self.prune_early.map(|statement| statement(table(*key_type))));
            statements.push(self.old_rows(*key_type));
        }
        statements.join("; ")
    }

    /// Adds 10,000 rows, so that a scan or the build of an index lasts for several writes.
    fn old_rows(&self, key_type: KeyType) -> String {
        let digit = Vec::from_iter((0..10).map(|digit| format!("SELECT {digit} AS n"))).join(" UNION ALL ");
        let places = ["a", "b", "c", "d"].map(|place| format!("({digit}) AS {place}")).join(", ");
        // A text of 32 digits is a valid key of every type.
        let numbers = format!("SELECT LPAD(CONCAT(a.n, b.n, c.n, d.n), 32, '0') AS digits FROM {places}");
        let key = self.keys[key_type as usize].replace('?', "digits");
        let rows = format!("SELECT {key}, {key}, {key}, '0' FROM ({numbers}) AS numbers");
        format!("INSERT INTO {} {rows} {} v = '0'", table(key_type), self.on_conflict)
    }
}

/// A statement, with `?` for each parameter.
pub(super) struct Statement {
    text: String,
    pub(super) parameters: Vec<String>,
}

impl Statement {
    fn filled(&self, fill: impl Fn(usize) -> String) -> String {
        let part = |(at, text): (usize, &str)| if at == 0 { text.to_owned() } else { fill(at - 1) + text };
        self.text.split('?').enumerate().map(part).collect()
    }

    pub(super) fn for_server(&self, grammar: &Grammar) -> String {
        self.filled(|at| if grammar.numbers_parameters { format!("${}", at + 1) } else { "?".to_owned() })
    }

    pub(super) fn for_reader(&self) -> String {
        self.filled(|at| format!("'{}'", self.parameters[at].replace('\'', "''")))
    }
}

/// The row of one register or list.
pub(super) struct Row {
    grammar: &'static Grammar,
    table: &'static str,
    /// The expression for its key, and the parameter of that expression.
    key: &'static str,
    id: String,
}

impl Row {
    pub(super) fn new(grammar: &'static Grammar, forms: &Forms, name: &str) -> Self {
        let key_type = forms.key_type(name);
        let id = match key_type {
            KeyType::Text => name.to_owned(),
            KeyType::Number => (hash(name) >> 1).to_string(),
            KeyType::Uuid => format!("{:016x}{:016x}", hash(name), hash((name, "low"))),
        };
        Row { grammar, table: table(key_type), key: grammar.keys[key_type as usize], id }
    }

    fn condition(&self, search: Search) -> String {
        let Row { table, key, .. } = self;
        match search {
            Search::PrimaryKey => format!("id = {key}"),
            Search::SecondaryIndex => format!("alias = {key}"),
            Search::Predicate => format!("plain = {key}"),
            // MySQL allows a subquery on the changed table only inside another one.
            Search::Join => {
                format!("id IN (SELECT id FROM (SELECT DISTINCT id FROM {table} WHERE alias = {key}) AS s)")
            }
        }
    }

    fn statement(text: String, parameters: &[&str]) -> Statement {
        Statement { text, parameters: parameters.iter().map(|it| (*it).to_owned()).collect() }
    }

    pub(super) fn select(&self, search: Search, ending: &str) -> Statement {
        let Row { table, key, id, .. } = self;
        let query = match search {
            Search::Join => {
                format!("SELECT b.v FROM {table} a JOIN {table} b ON b.id = a.plain WHERE a.alias = {key}")
            }
            _ => format!("SELECT v FROM {table} WHERE {}", self.condition(search)),
        };
        Row::statement(query + ending, &[id])
    }

    pub(super) fn update(&self, search: Search, edit: Edit, value: &str) -> Statement {
        let new = (self.grammar.edited)(edit, "v", "?");
        let condition = self.condition(search);
        Row::statement(format!("UPDATE {} SET v = {new} WHERE {condition}", self.table), &[value, &self.id])
    }

    pub(super) fn compare_and_set(&self, search: Search, from: &str, to: &str) -> Statement {
        let text = format!("UPDATE {} SET v = ? WHERE {} AND v = ?", self.table, self.condition(search));
        Row::statement(text, &[to, &self.id, from])
    }

    pub(super) fn delete(&self, search: Search) -> Statement {
        Row::statement(format!("DELETE FROM {} WHERE {}", self.table, self.condition(search)), &[&self.id])
    }

    pub(super) fn insert(&self, value: &str) -> Statement {
        let Row { table, key, id, .. } = self;
        Row::statement(format!("INSERT INTO {table} VALUES ({key}, {key}, {key}, ?)"), &[id, id, id, value])
    }

    pub(super) fn upsert(&self, edit: Edit, value: &str) -> Statement {
        let Statement { text, mut parameters } = self.insert(value);
        let new = (self.grammar.edited)(edit, &format!("{}.v", self.table), "?");
        parameters.extend((edit != Edit::Keep).then(|| value.to_owned()));
        Statement { text: format!("{text} {} v = {new}", self.grammar.on_conflict), parameters }
    }
}
