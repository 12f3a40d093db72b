//! Seeded bugs: how a server can be told to be wrong.
//!
//! Every bug is off unless `--bug` names it. The rule that a bug breaks is broken at the place
//! where the rule lives, under a comment `BUG <name>`; a server's catalogue only names and describes.

use std::fmt::Debug;
use std::marker::PhantomData;

/// What there is to know about a bug.
#[derive(Debug, Clone, Copy)]
pub struct BugInfo<B> {
    /// The bug.
    pub bug: B,
    /// Its switch, as in `--bug raft.vote-not-persisted`.
    pub name: &'static str,
    /// What the server does wrong, in one sentence.
    pub summary: &'static str,
    /// Where this was seen for real, or which text warns of it.
    pub precedent: &'static str,
    /// The workload whose checker sees it.
    pub workload: &'static str,
    /// The faults that bring it out, in the nemesis' notation; `none` if it needs none.
    pub faults: &'static str,
    /// Options of a run that brings it out, beside `--bug` and `--seed`.
    pub run: &'static str,
    /// What the checker should report.
    pub anomaly: &'static str,
}

/// A server's seeded bugs.
pub trait Bug: Copy + Debug + PartialEq + Send + 'static {
    /// All of them.
    const CATALOGUE: &'static [BugInfo<Self>];

    /// The bug of this name.
    ///
    /// # Errors
    /// There is none; the text has the names that there are.
    fn named(name: &str) -> Result<Self, String> {
        let found = Self::CATALOGUE.iter().find(|info| info.name == name);
        found.map(|info| info.bug).ok_or_else(|| {
            let names: Vec<&str> = Self::CATALOGUE.iter().map(|info| info.name).collect();
            format!("no bug {name:?}: there are {}", names.join(", "))
        })
    }
}

/// The bugs that are switched on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bugs<B> {
    /// A bit for each, in the order of the catalogue.
    bits: u64,
    of: PhantomData<B>,
}

impl<B: Bug> Bugs<B> {
    /// Whether `bug` is on.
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
        let large = Mistake::named("test.large").expect("there is one");
        let bugs = Bugs::from_iter([large]);
        assert!(bugs.has(Mistake::Large) && !bugs.has(Mistake::Small));
        assert!(!Bugs::default().has(Mistake::Large));
        let unknown = Mistake::named("test.larg").expect_err("there is none");
        assert!(unknown.contains("test.small, test.large"), "{unknown}");
    }
}
