//! Looks up workloads by name.

use std::sync::LazyLock;

use checkers::internal::cold;

use crate::WORKLOADS;
use crate::workload::{Capability, Workload};

/// A registered workload.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The name for `--workload`.
    pub name: &'static str,
    /// Creates an instance with default options, for one run.
    pub build: fn() -> Box<dyn Workload>,
}

/// Maelstrom's names for workloads, each with its name in Stormglass.
const ALIASES: [(&str, &str); 3] =
    [("lin-kv", "register"), ("txn-list-append", "append"), ("txn-rw-register", "rw-register")];

static ALL: LazyLock<Vec<Entry>> = LazyLock::new(|| {
    let mut all = WORKLOADS.to_vec();
    cold::sort_by_key(&mut all, |entry| entry.name);
    all
});

pub(crate) const fn entry<W: Workload + Default + 'static>(name: &'static str) -> Entry {
    Entry { name, build: build::<W> }
}

fn build<W: Workload + Default + 'static>() -> Box<dyn Workload> {
    Box::<W>::default()
}

/// Returns all workloads, sorted by name.
pub fn all() -> &'static [Entry] {
    &ALL
}

/// Returns the workload with this name, which may be Maelstrom's, such as `lin-kv` for `register`.
pub fn by_name(name: &str) -> Option<&'static Entry> {
    let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, own)| own);
    ALL.iter().find(|entry| entry.name == name)
}

/// Returns the names of the workloads that a system with these capabilities can run.
///
/// The names follow the order of `capabilities`, so the first capability selects the default workload.
pub fn supported_by(capabilities: &[Capability]) -> Vec<&'static str> {
    let rank = |workload: Box<dyn Workload>| {
        let position = |required| capabilities.iter().position(|capability| capability == required);
        let positions: Option<Vec<usize>> = workload.requires().iter().map(position).collect();
        Some((positions?.into_iter().max()?, workload.name()))
    };
    let mut ranked: Vec<_> = WORKLOADS.iter().filter_map(|entry| rank((entry.build)())).collect();
    cold::sort_by_key(&mut ranked, |(rank, _)| *rank);
    ranked.into_iter().map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_sorted() {
        assert!(all().is_sorted_by(|a, b| a.name < b.name));
        assert!(all().iter().all(|entry| by_name(entry.name).is_some()));
        assert!(all().iter().all(|entry| (entry.build)().name() == entry.name));
        assert!(by_name("regster").is_none());
    }

    #[test]
    fn an_alias_gives_the_workload_under_its_own_name() {
        for (alias, name) in ALIASES {
            assert_eq!(by_name(alias).map(|entry| entry.name), Some(name));
            assert!(all().iter().all(|entry| entry.name != alias));
        }
    }

    #[test]
    fn workload_needs_all_of_its_capabilities() {
        for entry in all() {
            let required = (entry.build)().requires();
            // No capability describes these, so a target must list them by name.
            if ["atomic-commit", "broadcast", "echo", "g-counter", "g-set", "pn-counter"]
                .contains(&entry.name)
            {
                assert!(required.is_empty() && !supported_by(required).contains(&entry.name));
                continue;
            }
            assert!(supported_by(required).contains(&entry.name), "{} requires nothing", entry.name);
            assert!(!supported_by(&required[1..]).contains(&entry.name), "{}", entry.name);
        }
    }
}
