//! The rows of the registry's tables.

/// The name and summary of a registry entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The name used on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
}

/// A named checker or model, with its constructor.
pub(super) struct Entry<T> {
    listed: Listed,
    build: Option<fn() -> T>,
    keyed: bool,
}

impl<T> Entry<T> {
    pub(super) const fn new(name: &'static str, summary: &'static str, build: fn() -> T) -> Self {
        Entry { build: Some(build), ..Self::name_only(name, summary) }
    }

    /// Creates an entry without a constructor, for something that needs a parameter.
    pub(super) const fn name_only(name: &'static str, summary: &'static str) -> Self {
        Entry { listed: Listed { name, summary }, build: None, keyed: false }
    }

    /// Creates an entry that takes `[key, value]` operations without the `per-key-` prefix.
    pub(super) const fn keyed(name: &'static str, summary: &'static str, build: fn() -> T) -> Self {
        Entry { keyed: true, ..Self::new(name, summary, build) }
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

pub(super) fn build<T>(table: &[Entry<T>], name: &str) -> Option<T> {
    table.iter().find(|entry| entry.listed.name == name)?.build.map(|build| build())
}

pub(super) fn is_keyed<T>(table: &[Entry<T>], name: &str) -> bool {
    table.iter().any(|entry| entry.keyed && entry.listed.name == name)
}
