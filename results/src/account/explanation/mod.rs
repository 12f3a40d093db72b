//! Explains the result of a run in plain words, which the report, the terminal and suites share.
//!
//! Start at [`Explanation::of`]. An explanation follows from the stored results and the history, and
//! never affects the verdict.

pub(crate) mod account;
mod blame;
mod case;
mod deployment;
mod faults;
mod groups;
mod leaders;
mod next_step;
mod onset;
mod outcomes;
mod parts;
mod record;
mod reported;
mod scenario;
mod sentences;
pub(crate) mod titles;
mod types;
mod user_tests;
mod violation;
mod waits;

use checkers::{History, Verdict};

pub use crate::collections::suite::brief::brief_of_suite;
use crate::judgement::exits::judged_log;
use crate::judgement::failure::Failure;
use crate::judgement::headline::strongest;
pub use crate::outputs::brief::BriefFormat;
use crate::record::nemesis::NemesisLog;
use crate::record::run_results::RunResults;
use crate::text::words::moment;
use record::Record;
pub use titles::anomaly_title;
pub use types::{
    Case, EvidenceRef, Explanation, FaultCount, Group, KeyOperation, Outcome, RelatedFault, Relation, Role,
};

impl Explanation {
    /// Explains the results of checking `history`.
    pub fn of(results: &RunResults, history: &History) -> Self {
        Self::with_log(results, history, &judged_log(history, &results.plan()))
    }

    /// Explains results whose history is not at hand, and therefore names no nodes.
    pub fn of_results(results: &RunResults) -> Self {
        Self::of(results, &History::default())
    }

    pub(crate) fn with_log(results: &RunResults, history: &History, log: &NemesisLog) -> Self {
        let record = Record::new(results, history, log);
        let invalid = results.checkers.0.iter().find(|(_, result)| result.verdict == Verdict::Invalid);
        let invalid = invalid.filter(|_| results.verdict == Verdict::Invalid);
        let by_servers = invalid.and_then(|(_, result)| Failure::attached(result).into_iter().next());
        let mut explanation = match (&by_servers, invalid) {
            (Some(failure), _) => reported::explain(&record, failure),
            (None, Some((checker, result))) => {
                violation::explain(&record, checker, result, strongest(result))
            }
            (None, None) => outcomes::explain(&record),
        };
        reported::add_others(&record, by_servers.as_ref(), &mut explanation);
        waits::amend(&record, &mut explanation);
        parts::lead_with_slow_recovery(&record, &mut explanation);
        explanation.notes.extend(outcomes::notes(&record, explanation.outcome));
        explanation.notes.extend(crate::account::room::revisions(log));
        user_tests::amend(&record, &mut explanation);
        explanation
    }

    /// Lists the kinds of violations besides that of the title, the gravest first.
    pub(crate) fn other_kinds(&self) -> Option<String> {
        let others = self.groups.iter().skip(1).map(|it| format!("{}: {}", it.title, it.amount));
        Some(Vec::from_iter(others).join("; ")).filter(|text| !text.is_empty())
    }

    /// Says when the harm began, if that was before `time`, which is the moment of the clearest case.
    pub(crate) fn onset(&self) -> Option<String> {
        if matches!(self.anomaly.as_deref(), Some("lost" | "lost-write")) {
            let missed = self.missed_at.map(|time| format!("already missing at {}", moment(time)));
            return missed.or(self.since.map(|since| format!("lost at some time after {}", moment(since))));
        }
        let first = moment(self.groups.first()?.first.filter(|first| Some(*first) < self.time)?);
        (first != moment(self.time?)).then(|| format!("already seen at {first}"))
    }

    /// Returns the title and the sentence on one line.
    pub fn line(&self) -> String {
        format!("{}. {}", self.title, self.sentence)
    }
}

#[cfg(test)]
mod tests;
