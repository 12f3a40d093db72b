//! The rows of the registry's tables.

use super::facts::Facts;

/// The name and summary of a registry entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The name used on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
}

/// A named checker or model, with what is known about it.
pub(super) struct Entry<T> {
    pub(super) listed: Listed,
    pub(super) facts: Facts,
    build: Option<fn() -> T>,
}

impl<T> Entry<T> {
    pub(super) const fn new(
        name: &'static str,
        summary: &'static str,
        facts: Facts,
        build: fn() -> T,
    ) -> Self {
        Entry { listed: Listed { name, summary }, facts, build: Some(build) }
    }

    /// Creates an entry without a constructor, such as one that needs a parameter.
    pub(super) const fn name_only(name: &'static str, summary: &'static str, facts: Facts) -> Self {
        Entry { listed: Listed { name, summary }, facts, build: None }
    }
}

/// Returns the names and summaries of a table with `N` entries.
pub(super) const fn listing<T, const N: usize>(table: &[Entry<T>]) -> [Listed; N] {
    let mut all = [Listed { name: "", summary: "" }; N];
    let mut index = 0;
    while index < N {
        all[index] = table[index].listed;
        index += 1;
    }
    all
}

pub(super) fn find<'t, T>(table: &'t [Entry<T>], name: &str) -> Option<&'t Entry<T>> {
    table.iter().find(|entry| entry.listed.name == name)
}

pub(super) fn build<T>(table: &[Entry<T>], name: &str) -> Option<T> {
    find(table, name)?.build.map(|build| build())
}
