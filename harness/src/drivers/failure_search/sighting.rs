//! A failure from the engine's list, with its place in the run.

use std::cell::LazyCell;
use std::ops::Deref;

use checkers::History;
use results::internal::{Failure, FailureKind, is_built_in_anomaly};
use results::nemesis::NemesisLog;
use results::run_results::RunResults;

use super::moment::Moment;

#[derive(Clone, Debug)]
pub(crate) struct Sighting {
    pub(crate) failure: Failure,
    pub(crate) moment: Moment,
}

impl Deref for Sighting {
    type Target = Failure;

    fn deref(&self) -> &Failure {
        &self.failure
    }
}

impl Sighting {
    pub(super) fn all(
        failures: Vec<Failure>,
        results: &RunResults,
        history: &History,
        log: &NemesisLog,
    ) -> Vec<Self> {
        let end = LazyCell::new(|| Moment::at(history, log, None));
        let place = |(rank, failure): (usize, Failure)| {
            let moment = match &results.headline {
                Some(headline) if rank == 0 && failure.is_anomaly() => {
                    Moment::of_headline(history, log, headline)
                }
                _ if failure.time.is_some() => Moment::at(history, log, failure.time),
                _ => Moment::clone(&end),
            };
            Sighting { failure, moment }
        };
        failures.into_iter().enumerate().map(place).collect()
    }

    /// Returns what a smaller run must show. The clients' errors change with the faults, so they are left out.
    pub(crate) fn to_keep(&self) -> String {
        match self.kind {
            _ if self.is_of_scenario() => self.fingerprint.clone(),
            FailureKind::Anomaly | FailureKind::NotRecovered => self.name.clone(),
            _ => self.fingerprint.clone(),
        }
    }
}

/// Returns whether `--first` accepts this name.
pub(crate) fn is_failure_name(name: &str) -> bool {
    kind_names().contains(&name) || is_built_in_anomaly(name)
}

/// Returns the names of the failures that are no anomalies.
pub(crate) fn kind_names() -> Vec<&'static str> {
    FailureKind::ALL.iter().filter(|kind| **kind != FailureKind::Anomaly).map(|kind| kind.name()).collect()
}
