//! Exit codes. 0, 1, 2, 254 and 255 have the same meaning as in Jepsen, so existing scripts keep
//! working.

use std::process::ExitCode;

use model::exit_code;

/// The outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// All checkers returned `valid` with sufficient coverage, or a command without a verdict succeeded.
    Valid,
    /// A checker found a violation.
    Invalid,
    /// The budget ran out, coverage was insufficient, or there was nothing to check.
    Unknown,
    /// No violation was found, but the system did not recover in time.
    NotRecovered,
    /// The arguments, the configuration or an input file are invalid.
    BadInput,
    /// The harness failed to deploy, control a node or store the run. There is no verdict.
    HarnessFailure,
    /// The user interrupted the run. The recorded history is kept.
    Interrupted,
}

impl Exit {
    /// Returns the process exit code.
    pub const fn code(self) -> u8 {
        match self {
            Exit::Valid => exit_code::VALID,
            Exit::Invalid => exit_code::INVALID,
            Exit::Unknown => exit_code::UNKNOWN,
            Exit::NotRecovered => exit_code::NOT_RECOVERED,
            Exit::BadInput => exit_code::BAD_INPUT,
            Exit::HarnessFailure => exit_code::HARNESS_FAILURE,
            Exit::Interrupted => exit_code::INTERRUPTED,
        }
    }
}

/// Returns the outcome that has this exit code. A code that no command returns means that the harness failed.
pub const fn with_code(code: u8) -> Exit {
    match code {
        exit_code::VALID => Exit::Valid,
        exit_code::INVALID => Exit::Invalid,
        exit_code::UNKNOWN => Exit::Unknown,
        exit_code::NOT_RECOVERED => Exit::NotRecovered,
        exit_code::BAD_INPUT => Exit::BadInput,
        exit_code::INTERRUPTED => Exit::Interrupted,
        _ => Exit::HarnessFailure,
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit.code())
    }
}
