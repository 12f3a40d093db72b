//! Why a run ended before its last phase.

use serde::{Deserialize, Serialize};

use crate::check_results::{CheckerResults, HARNESS};
use crate::compat::failures as old;
use crate::nemesis::Heal;
use crate::nemesis::events::Payload;
use crate::start_failure::{NotStarted, StartFailure};

/// The key of a cause, in an event and in the details of the result `harness`.
pub const CAUSE: &str = "cause";

/// A released event, which cannot gain a field, with its cause.
#[derive(Serialize)]
#[allow(missing_docs)]
pub struct WithCause<E, C> {
    #[serde(flatten)]
    pub event: E,
    pub cause: C,
}

impl<E: Payload, C: Serialize> Payload for WithCause<E, C> {
    const NAME: &'static str = E::NAME;
}

/// What failed in a run with exit code 255, or after its violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EarlyEnd {
    /// The system did not start.
    NotStarted(NotStarted),
    /// The user's generator program failed.
    GeneratorProgram,
    /// A workload file could not produce all its operations.
    Workload,
    /// A simulated program broke the step protocol.
    SimulatedProgram,
    /// The harness itself failed.
    Harness,
}

impl EarlyEnd {
    /// Reads the cause of the failure that has this `reason`.
    pub(crate) fn of(checkers: &CheckerResults, reason: &str) -> Self {
        let entry = checkers.0.iter().find(|(name, _)| name == HARNESS);
        let stored = entry.and_then(|(_, result)| Self::deserialize(result.details.get(CAUSE)?).ok());
        stored.unwrap_or_else(|| old::early_end(reason))
    }
}

impl Heal {
    /// Returns the first server that did not restart.
    pub(crate) fn not_started(&self) -> Option<StartFailure> {
        let stored =
            self.evidence.as_ref().and_then(|it| NotStarted::deserialize(it.get(NotStarted::KEY)?).ok());
        stored.or_else(|| old::not_started(self.reason.as_ref()?)).map(|failure| failure.describe())
    }
}
