//! The serial outcomes of a finding in scenarios. Each run learns its model anew, so only these show that a fix has
//! changed what the requests do.

use std::path::Path;

use checkers::History;
use checkers::internal::scenarios::{Case, SerialOutcomes, ledger_of};
use results::internal::scenario_cases;
use results::store::RunDir;
use workloads::internal::scenarios::ONLY;

use super::scenario::Scenario;

/// Returns the outcomes of a case in the history that has shown it.
pub(crate) fn of_case(history: &History, case: &Case) -> SerialOutcomes {
    ledger_of(history, &case.subject).map(|ledger| ledger.outcomes_of(case)).unwrap_or_default()
}

/// Returns whether a request is refused in one of the serial orders.
pub(crate) fn has_refusal(outcomes: &SerialOutcomes) -> bool {
    let lists = outcomes.values().filter_map(|outcome| outcome.get("answers"));
    let is_success = |answer: &str| answer == "ok" || answer.parse::<u16>().is_ok_and(|status| status < 400);
    lists.flat_map(|answers| answers.split(", ")).any(|answer| !is_success(answer))
}

/// What a fix must keep.
pub(crate) struct Baseline {
    subject: String,
    pub(crate) outcomes: SerialOutcomes,
}

/// How the serial outcomes have changed.
pub(crate) struct Change {
    /// A clause for each difference.
    pub(crate) differences: Vec<String>,
    pub(crate) now: SerialOutcomes,
}

fn history_of(run: &Path) -> Option<History> {
    Some(RunDir::open(run).ok()?.read_history().ok()??.0)
}

impl Baseline {
    /// Returns `None` unless the case tests certain requests of a scenario. One of version 0.5 lists no outcomes,
    /// and has those of its stored `run`.
    pub(crate) fn of(scenario: &Scenario, listed: &SerialOutcomes, run: &Path) -> Option<Self> {
        let subject =
            scenario.args.opt.iter().rev().find_map(|it| it.strip_prefix(ONLY)?.strip_prefix('='))?;
        let stored = || {
            let results = RunDir::open(run).ok()?.read_results().ok()??;
            let case = scenario_cases(&results).into_iter().find(|case| case.subject == subject)?;
            Some(of_case(&history_of(run)?, &case))
        };
        let outcomes = if listed.is_empty() { stored().unwrap_or_default() } else { listed.clone() };
        subject.contains(':').then(|| Baseline { subject: subject.to_owned(), outcomes })
    }

    /// Compares it with the serial trials of a new run.
    pub(crate) fn change_in(&self, run: &Path) -> Option<Change> {
        let now = ledger_of(&history_of(run)?, &self.subject)?.outcomes_like(&self.outcomes);
        let mut differences = Vec::new();
        for (order, earlier) in &self.outcomes {
            let Some(fields) = now.get(order) else {
                differences.push(format!("{order}: no serial trial was answered"));
                continue;
            };
            for (name, old) in earlier {
                let new = fields.get(name).filter(|new| *new != old);
                differences.extend(new.map(|new| format!("{order}: {name} changed from {old} to {new}")));
            }
        }
        (!differences.is_empty()).then_some(Change { differences, now })
    }
}
