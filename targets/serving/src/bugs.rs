//! Seeded bugs: deliberate mistakes that `--bug` enables.
//!
//! Each bug is implemented next to the rule that it breaks, under a comment `BUG <name>`. A server's
//! catalogue only names and describes its bugs.

use std::fmt::Debug;
use std::marker::PhantomData;

/// The description of a seeded bug.
#[derive(Debug, Clone, Copy)]
pub struct BugInfo<B> {
    /// The bug that this entry describes.
    pub bug: B,
    /// The value for `--bug`, such as `raft.vote-not-persisted`.
    pub name: &'static str,
    /// What the server does wrong, in one sentence.
    pub summary: &'static str,
    /// A real incident with this bug, or a publication that warns of it.
    pub precedent: &'static str,
    /// The workload that detects the bug.
    pub workload: &'static str,
    /// The `--faults` value that triggers the bug, or `none`.
    pub faults: &'static str,
    /// The options of a run that triggers the bug, excluding `--bug` and `--seed`.
    pub run: &'static str,
    /// The expected anomalies and a description, as `name|name: description`.
    pub anomaly: &'static str,
}

/// An enum of a server's seeded bugs.
pub trait Bug: Copy + Debug + PartialEq + Send + 'static {
    /// One entry for each bug.
    const CATALOGUE: &'static [BugInfo<Self>];

    /// Looks up a bug by name.
    ///
    /// # Errors
    /// Returns a message that lists the valid names if `name` is unknown.
    fn named(name: &str) -> Result<Self, String> {
        let found = Self::CATALOGUE.iter().find(|info| info.name == name);
        found.map(|info| info.bug).ok_or_else(|| {
            let names: Vec<&str> = Self::CATALOGUE.iter().map(|info| info.name).collect();
            format!("unknown bug {name:?}; expected one of: {}", names.join(", "))
        })
    }
}

/// The set of enabled bugs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bugs<B> {
    /// One bit per bug, in catalogue order.
    bits: u64,
    of: PhantomData<B>,
}

impl<B: Bug> Bugs<B> {
    /// Returns whether `bug` is enabled.
    pub fn has(self, bug: B) -> bool {
        self.bits != 0 && self.bits & bit(bug) != 0
    }
}

fn bit<B: Bug>(bug: B) -> u64 {
    let position = B::CATALOGUE.iter().position(|info| info.bug == bug);
    position.map_or(0, |position| 1 << position)
}

impl<B> Default for Bugs<B> {
    fn default() -> Self {
        Bugs { bits: 0, of: PhantomData }
    }
}

impl<B: Bug> FromIterator<B> for Bugs<B> {
    fn from_iter<I: IntoIterator<Item = B>>(bugs: I) -> Self {
        Bugs { bits: bugs.into_iter().fold(0, |bits, bug| bits | bit(bug)), of: PhantomData }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Mistake {
        Small,
        Large,
    }

    const fn info(bug: Mistake, name: &'static str) -> BugInfo<Mistake> {
        let (summary, precedent, workload, faults, run, anomaly) = ("", "", "", "", "", "");
        BugInfo { bug, name, summary, precedent, workload, faults, run, anomaly }
    }

    impl Bug for Mistake {
        const CATALOGUE: &'static [BugInfo<Self>] =
            &[info(Mistake::Small, "test.small"), info(Mistake::Large, "test.large")];
    }

    #[test]
    fn only_named_bugs_are_enabled() {
        let large = Mistake::named("test.large").expect("the name is valid");
        let bugs = Bugs::from_iter([large]);
        assert!(bugs.has(Mistake::Large) && !bugs.has(Mistake::Small));
        assert!(!Bugs::default().has(Mistake::Large));
        let unknown = Mistake::named("test.larg").expect_err("the name is unknown");
        assert!(unknown.contains("test.small, test.large"), "{unknown}");
    }
}
