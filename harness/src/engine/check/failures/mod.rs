//! Finds the failures that are no anomalies of the history: what the servers did and said themselves.
//!
//! | module | contents |
//! |---|---|
//! | `invariants` | facts on which simulated servers disagreed |
//! | `assertions` | the output of the Antithesis SDKs |
//! | `logs` | panics and sanitizer reports in a server's log |
//! | `crashes` | servers that exited, and why |

pub(crate) mod assertions;
mod crashes;
mod invariants;
mod logs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence, History};
use machines::nodes::local::LOG;
use results::internal::{Failure, FailureKind, LogRules};
use results::nemesis::NemesisLog;
use results::run_results::{CheckerResult, RunResults};
use results::store::file::NODES;

use super::entry;
use assertions::Assertions;
use logs::LogError;

/// The names of the results, beside those of the workload's checkers.
const SERVERS: &str = "servers";
const INVARIANTS: &str = "server-invariants";
const ASSERTIONS: &str = "server-assertions";
const LOGS: &str = "server-logs";

/// What the servers of a run wrote outside its history.
#[derive(Default)]
pub(crate) struct ServerOutput {
    rules: LogRules,
    /// The errors in the log of each node.
    errors: BTreeMap<String, Vec<LogError>>,
    /// Failed assertions, and what an earlier check found.
    failures: Vec<Failure>,
}

impl ServerOutput {
    /// Reads the files of the run in `dir`.
    pub(crate) fn read(dir: &Path, rules: LogRules) -> Self {
        let mut errors = BTreeMap::new();
        for node in dir.join(NODES).read_dir().into_iter().flatten().flatten() {
            let path = node.path().join(LOG);
            // A node that never started has no log, and opening a FIFO would block.
            if path.is_file()
                && let Ok(file) = File::open(path)
            {
                errors.insert(node.file_name().to_string_lossy().into_owned(), logs::find(file, &rules));
            }
        }
        ServerOutput { rules, errors, failures: Assertions::read(dir).failed.into_values().collect() }
    }

    /// Takes the name and the log of each node of a run without files.
    pub(crate) fn of_logs(all: Vec<(String, String)>, rules: LogRules) -> Self {
        let errors = all.into_iter().map(|(node, log)| (node, logs::find(log.as_bytes(), &rules))).collect();
        ServerOutput { rules, errors, failures: Vec::new() }
    }

    /// Keeps what an earlier check has found, because a run is often passed on without its logs.
    pub(crate) fn remember(&mut self, earlier: &RunResults) {
        let of_files =
            earlier.checkers.0.iter().filter(|(name, _)| [ASSERTIONS, LOGS].contains(&name.as_str()));
        self.failures.extend(of_files.flat_map(|(_, result)| Failure::attached(result)));
    }

    /// Returns a result for each check that has found something.
    pub(super) fn check(&self, history: &History, log: &NemesisLog) -> Vec<(String, CheckerResult)> {
        let mut all = invariants::find(log);
        all.extend(self.log_errors(history, log));
        all.extend(self.failures.iter().cloned());
        let mut seen = BTreeSet::new();
        all.retain(|failure| seen.insert(failure.fingerprint.clone()));

        let mut results = Vec::new();
        for (name, kind) in [
            (INVARIANTS, FailureKind::BrokenInvariant),
            (ASSERTIONS, FailureKind::Assertion),
            (LOGS, FailureKind::LogError),
        ] {
            let failures: Vec<Failure> = all.iter().filter(|it| it.kind == kind).cloned().collect();
            let Some(first) = failures.first() else { continue };
            let result = if kind.is_violation() || self.rules.fail {
                let finding = Finding::new(&History::default(), kind.name(), first.sentence.clone(), &[]);
                CheckResult::invalid("none", vec![Evidence::Finding(finding)])
            } else {
                CheckResult::valid("none")
            };
            results.push(entry(name, Failure::attach(&failures, result)));
        }
        results
    }

    /// Returns `unknown` if a server crashed unexpectedly.
    pub(super) fn check_crashes(
        &self,
        history: &History,
        log: &NemesisLog,
    ) -> Option<(String, CheckerResult)> {
        crashes::check(history, log, self).map(|result| entry(SERVERS, result))
    }

    /// Adds the failures to results of version 0.3 or earlier, which have none. Their verdict stays.
    pub(crate) fn complete(&self, results: &mut RunResults, history: &History) {
        let log = &NemesisLog::of(history);
        let all = &mut results.checkers.0;
        for (name, result) in self.check(history, log).into_iter().chain(self.check_crashes(history, log)) {
            match all.iter_mut().find(|(known, _)| *known == name) {
                Some((_, stored)) if Failure::attached(stored).is_empty() => *stored = result,
                Some(_) => {}
                None => all.push((name, result)),
            }
        }
    }

    /// Returns the errors of the logs that no crash accounts for.
    fn log_errors(&self, history: &History, log: &NemesisLog) -> Vec<Failure> {
        let mut failures = Vec::new();
        for (node, errors) in &self.errors {
            let of_crashes = crashes::logged_causes(history, log, node, self);
            for error in
                errors.iter().filter(|it| !it.may_be_handled && !of_crashes.contains(&it.fingerprint))
            {
                let sentence = format!("the log of {node} says: {}", error.line);
                let mut failure = Failure::new(FailureKind::LogError, &error.fingerprint, sentence);
                failure.add_alias(FailureKind::LogError.name(), &error.alias);
                failure.nodes.push(node.clone());
                failure.excerpt.clone_from(&error.excerpt);
                failures.push(failure);
            }
        }
        failures
    }
}
