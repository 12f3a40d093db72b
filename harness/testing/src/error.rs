//! Why a run has no verdict, or why a fault did not happen.

use std::fmt::{self, Display};
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;

/// Why a run has no verdict, or why its results cannot be read.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The program did not start.
    #[error("cannot start {0:?}: {1}; {remedy}", remedy = crate::platform::remedy())]
    Start(PathBuf, #[source] io::Error),
    /// The input was bad, the harness failed or the run was interrupted. Has the program's standard error.
    #[error("stormglass gave no verdict ({0}):\n{1}")]
    NoVerdict(ExitStatus, String),
    /// The program printed a result that this crate cannot read.
    #[error("cannot read the result: {0}; use the same version of stormglass and stormglass-test")]
    Format(String),
    /// The history file is missing or damaged.
    #[error("cannot read {0:?}: {1}")]
    History(PathBuf, String),
}

// `unwrap`, and `?` in a test, print this form.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// Says that a fault did not happen.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
#[non_exhaustive]
pub struct Complaint {
    /// The reason, with the remedy.
    pub reason: String,
}
