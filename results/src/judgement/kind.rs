//! The kinds of failure, and the harmless gaps.

use serde::{Deserialize, Serialize};

use crate::record::exit_code;

/// Declares each kind with its name, so that `ALL` cannot lack one.
macro_rules! failure_kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// A way in which a run can fail. The most telling comes first.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FailureKind {
            $($(#[$doc])* #[serde(rename = $name)] $kind,)*
        }

        impl FailureKind {
            /// Every kind.
            pub const ALL: &[FailureKind] = &[$(FailureKind::$kind,)*];

            /// Returns the name in fingerprints, flags and files.
            pub const fn name(self) -> &'static str {
                match self {
                    $(FailureKind::$kind => $name,)*
                }
            }
        }
    };
}

failure_kinds! {
    /// A checker found a violation in the history.
    Anomaly = "anomaly",
    /// Simulated servers disagreed on a fact.
    BrokenInvariant = "broken-invariant",
    /// An assertion of an Antithesis SDK failed, or a client program or a worker found a rule broken.
    Assertion = "assertion",
    /// A server exited again when the run restarted it.
    NoRestart = "no-restart",
    /// A server exited, and no fault explains that.
    ServerCrash = "server-crash",
    /// A server or the cluster did not start.
    FailedStart = "failed-start",
    /// An answer did not fit its request.
    CorruptAnswer = "corrupt-answer",
    /// Several nodes still claimed to be primary after healing.
    SeveralPrimaries = "several-primaries",
    /// The system did not serve after healing.
    NotRecovered = "not-recovered",
    /// A running server logged a panic or a similar report.
    LogError = "log-error",
    /// The run has no verdict, and its reason is no [`Gap`].
    NotJudged = "not-judged",
    /// The harness failed.
    HarnessFailure = "harness-failure",
}

impl FailureKind {
    /// Returns the kind of a name or fingerprint. Checker programs can give anomalies any other name.
    pub fn of_name(name: &str) -> Self {
        let name = name.split(':').next().unwrap_or(name);
        Self::ALL.iter().copied().find(|kind| kind.name() == name).unwrap_or(Self::Anomaly)
    }

    /// Returns the exit code of a run with this failure, and of `explore` and `confirm`.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Anomaly | Self::BrokenInvariant | Self::Assertion => exit_code::INVALID,
            Self::NotRecovered => exit_code::NOT_RECOVERED,
            Self::FailedStart | Self::HarnessFailure => exit_code::HARNESS_FAILURE,
            Self::NoRestart
            | Self::ServerCrash
            | Self::CorruptAnswer
            | Self::SeveralPrimaries
            | Self::LogError
            | Self::NotJudged => exit_code::UNKNOWN,
        }
    }

    /// Returns whether it always makes a run `invalid`.
    pub const fn is_violation(self) -> bool {
        self.exit_code() == exit_code::INVALID
    }

    /// Returns whether faults and operations lead to it, so that fewer of them may do.
    pub const fn can_shrink(self) -> bool {
        self.blames_system() && !matches!(self, Self::FailedStart)
    }

    /// Returns whether it shows a defect of the system under test.
    pub const fn blames_system(self) -> bool {
        !matches!(self, Self::NotJudged | Self::HarnessFailure)
    }
}

/// A reason why a run is not valid that says nothing against the system. A search passes a run only for these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Gap {
    /// Too few operations succeeded, in all, under a fault or in conflict with each other.
    FewOperations,
    /// One kind of operation never succeeded.
    OperationWithoutSuccess,
    /// A requested fault never took effect.
    FaultWithoutEffect,
    /// A checker understood the history, but reached its limits or had too little evidence.
    Undecided,
    /// A signal ended the run.
    Interrupted,
    /// The user's own tests drove the run, and it had no operations to check.
    NoWorkload,
    /// A server with other users had too little memory or storage left.
    NoRoom,
}
