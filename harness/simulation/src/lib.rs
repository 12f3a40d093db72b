//! Tests your own server with the workloads, faults and checkers of Stormglass, in one thread and virtual time.
//!
//! Implement [`Server`], a state machine without sockets, threads or a clock. Then call [`explore`] in a test, or
//! [`main`] in a program that has every command of `stormglass` and your server as a target. That target also runs as
//! real processes. Start at `examples/store.rs` and `docs/own/simulation.md`.

use std::fmt;
use std::process::ExitCode;

use serving::simple::System;
pub use serving::simple::{
    About, Caller, Io, Request, RequestId, Response, Routing, SeededBug, Server, Setting, Status,
};

/// Runs the command line of `stormglass`, with `S` as an additional target.
pub fn main<S: Server>() -> ExitCode {
    targets::add(System::of::<S>());
    harness::commands::main()
}

/// Simulates `S` as `stormglass explore` does with these flags, such as `--seeds 100 --faults partition`.
///
/// The first failure of each kind is stored with its report under `runs/`, or under `--out`.
pub fn explore<S: Server>(flags: &str) -> Exploration {
    targets::add(System::of::<S>());
    let (exit_code, summary) = match shlex::split(flags) {
        Some(words) => {
            harness::commands::explore::explore_quietly(&[vec![S::ABOUT.name.to_owned()], words].concat())
        }
        None => (harness::exit::Exit::BadInput.code(), format!("a quote is not closed in `{flags}`")),
    };
    Exploration { exit_code, summary }
}

/// The result of [`explore`]. It displays as the summary that the command prints.
#[derive(Clone, Debug)]
#[must_use = "call `assert_valid`, or a failure goes unnoticed"]
#[non_exhaustive]
pub struct Exploration {
    /// The exit code of the command: 0 if no seed failed, and 1 if one violated a guarantee.
    pub exit_code: u8,
    summary: String,
}

impl Exploration {
    /// Fails a test unless the exit code is 0.
    ///
    /// # Panics
    /// Panics with the summary, which names the seeds and the reports.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.exit_code == 0, "{self}");
    }
}

impl fmt::Display for Exploration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary)
    }
}
