//! Whether a run has tested the system, for `confirm`, `hunt`, `explore` and `suite`.
//!
//! A valid run always has. A run without a verdict never has, nor one whose checkers did not decide, nor one in which
//! a kind of operation never succeeded. What remains is a run whose coverage was thin. It is worth as much as its
//! [`Purpose`] says.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::judgement::failures::Judgement;
use crate::judgement::kind::Gap;
use crate::record::exit_code;
use crate::record::nemesis::{NemesisLog, Outcome};
use crate::record::run_results::RunResults;

/// With fewer successes, a run adds nothing to a search.
const MIN_SUCCESSES: usize = 20;
/// A shuffled run is short on purpose.
const MIN_SHUFFLED_SUCCESSES: usize = 5;
/// Fewer failures can be bad luck. The checker `stats` has the same bound for one run.
const MIN_TRIES: u64 = 20;
/// This operation ends a client, and never succeeds.
const CRASH: &str = "crash";
const SHUFFLE: &str = "shuffle";

/// What a command concludes from a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// That these flags pass, as in `explore`. The coverage must be what they ask for.
    Verdict,
    /// That a failure is gone, as in `confirm`. A shrunk case has few operations, but needs each of its faults.
    Proof,
    /// That a search has covered something, as in a hunt. Other runs make up for a skipped fault.
    Search,
    /// That a case has tested anything, although its `at_least` accepts thin coverage.
    Tolerance,
}

/// What a run has tested. The default is a run that left no results.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tested {
    has_verdict: bool,
    /// Whether it is valid, or its faults and operations have shown a defect.
    is_conclusive: bool,
    shows_defect: bool,
    /// Whether it has no failure, and its checkers have decided.
    is_decided: bool,
    without_success: Option<String>,
    successes: usize,
    is_shuffled: bool,
    has_skipped_fault: bool,
    /// Its operations, to be added to those of other runs.
    pub operations: Operations,
}

impl Tested {
    /// Reads it from a checked run.
    pub fn of(results: &RunResults, log: &NemesisLog, judgement: &Judgement) -> Self {
        let mut checks = results.checkers.0.iter().map(|(_, result)| result);
        let idle = checks.find(|result| Gap::attached(result) == Some(Gap::OperationWithoutSuccess));
        let shows_defect = judgement.failures.iter().any(|failure| failure.kind.can_shrink());
        let stats = &results.stats.operations;
        let tries = stats.by_f.iter().map(|(f, outcomes)| {
            (f.clone(), Tries { all: outcomes.count as u64, ok: outcomes.ok.count as u64 })
        });
        Tested {
            has_verdict: results.exit_code <= exit_code::NOT_RECOVERED,
            is_conclusive: shows_defect || results.exit_code == exit_code::VALID,
            shows_defect,
            is_decided: judgement.failures.is_empty()
                && !judgement.gaps.contains(&Gap::Undecided)
                && !judgement.gaps.contains(&Gap::NoRoom),
            without_success: idle.map(|result| result.reason.clone()),
            successes: stats.all.ok.count,
            is_shuffled: log.attempts.iter().any(|it| it.class == SHUFFLE),
            has_skipped_fault: log.attempts.iter().any(|it| it.outcome == Outcome::Skipped),
            operations: Operations(tries.collect()),
        }
    }

    /// Returns whether the run counts as tested.
    pub fn counts_for(&self, purpose: Purpose) -> bool {
        let has_only_thin_coverage = self.has_verdict && self.is_decided && self.without_success.is_none();
        let is_enough = match purpose {
            Purpose::Verdict => false,
            Purpose::Proof => self.successes > 0 && !self.has_skipped_fault,
            Purpose::Tolerance => self.successes > 0,
            Purpose::Search if self.is_shuffled => self.successes >= MIN_SHUFFLED_SUCCESSES,
            Purpose::Search => self.successes >= MIN_SUCCESSES,
        };
        self.is_conclusive || has_only_thin_coverage && is_enough
    }

    /// Returns whether the run says anything about the system.
    pub fn has_verdict(&self) -> bool {
        self.has_verdict
    }

    /// Returns whether the system has served or failed, so that further runs are worth their time.
    pub fn has_reached_system(&self) -> bool {
        self.shows_defect || self.has_verdict && self.successes > 0
    }

    /// Names the kinds of operation that never succeeded.
    pub fn operations_without_success(&self) -> Option<&str> {
        self.without_success.as_deref()
    }

    /// Returns whether a fault of the run had no effect.
    pub fn has_skipped_fault(&self) -> bool {
        self.has_skipped_fault
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Tries {
    all: u64,
    ok: u64,
}

/// The operations of many runs, by kind. A short run is valid although its few `cas` failed, but many such runs
/// together have not tested `cas`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Operations(BTreeMap<String, Tries>);

impl Operations {
    /// Adds those of other runs.
    pub fn add(&mut self, other: &Operations) {
        for (f, tries) in &other.0 {
            let own = self.0.entry(f.clone()).or_default();
            own.all = own.all.saturating_add(tries.all);
            own.ok = own.ok.saturating_add(tries.ok);
        }
    }

    /// Returns the kinds that never succeeded. A suite keeps only these, because it holds all its runs in memory.
    pub(crate) fn unsuccessful(&self) -> Operations {
        let kinds = self.0.iter().filter(|(f, tries)| *f != CRASH && tries.ok == 0);
        Operations(kinds.map(|(f, tries)| (f.clone(), *tries)).collect())
    }

    /// Adds up the kinds that each of several runs has among its [`unsuccessful`](Self::unsuccessful) ones.
    pub(crate) fn common_to<'a>(mut runs: impl Iterator<Item = &'a Operations>) -> Operations {
        let mut sum = runs.next().cloned().unwrap_or_default();
        for run in runs {
            sum.0.retain(|f, tries| {
                let more = run.0.get(f);
                tries.all = tries.all.saturating_add(more.map_or(0, |more| more.all));
                more.is_some()
            });
        }
        sum
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Names a kind that was tried often, and never succeeded.
    pub fn without_success(&self) -> Option<String> {
        let (f, tries) = self.0.iter().find(|(f, it)| *f != CRASH && it.ok == 0 && it.all >= MIN_TRIES)?;
        Some(format!("none of the {} `{f}` operations of all runs completed with ok", tries.all))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_thin_coverage_depends_on_the_purpose() {
        let thin =
            || Tested { has_verdict: true, is_decided: true, successes: MIN_SUCCESSES, ..Tested::default() };
        let rows = [
            (Tested { is_conclusive: true, successes: 1, ..thin() }, [true, true, true]),
            (thin(), [false, true, true]),
            (Tested { has_skipped_fault: true, ..thin() }, [false, false, true]),
            (Tested { successes: MIN_SUCCESSES - 1, ..thin() }, [false, true, false]),
            (Tested { successes: MIN_SHUFFLED_SUCCESSES, is_shuffled: true, ..thin() }, [false, true, true]),
            (Tested { successes: 0, ..thin() }, [false; 3]),
            (Tested { without_success: Some("cas".to_owned()), ..thin() }, [false; 3]),
            (Tested { is_decided: false, ..thin() }, [false; 3]),
            (Tested { has_verdict: false, ..thin() }, [false; 3]),
        ];
        for (tested, expected) in rows {
            let counts = [Purpose::Verdict, Purpose::Proof, Purpose::Search].map(|it| tested.counts_for(it));
            assert_eq!(counts, expected, "{tested:?}");
        }
    }

    #[test]
    fn short_runs_together_must_have_a_success_of_each_kind() {
        let run = |f: &str, ok| Operations([(f.to_owned(), Tries { all: MIN_TRIES / 2, ok })].into());
        let mut all = run("cas", 0);
        (0..2).for_each(|_| all.add(&run(CRASH, 0)));
        assert_eq!(all.without_success(), None);
        all.add(&run("cas", 0));
        assert!(all.without_success().unwrap().contains("20 `cas`"));
        all.add(&run("cas", 1));
        assert_eq!(all.without_success(), None);

        let [failed, served] = [0, 1].map(|ok| run("cas", ok).unsuccessful());
        assert!(Operations::common_to([&failed, &failed].into_iter()).without_success().is_some());
        assert!(Operations::common_to([&failed, &served, &failed].into_iter()).is_empty());
    }
}
