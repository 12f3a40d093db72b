//! Tells a server that was stopped from one that failed.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use machines::nodes::UnexpectedExit;
use nix::sys::signal::Signal;

/// The signals with which an operator ends a process.
const STOP_SIGNALS: [Signal; 7] = [
    Signal::SIGKILL,
    Signal::SIGTERM,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGHUP,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
];
const RUST_PANIC: i32 = 101;
/// How a frame of a stack trace begins in Python, Java and Node.js. All exit with 1 after an uncaught exception.
const FRAMES: [&str; 3] = ["  File \"", "\tat ", "    at "];
/// The innermost frame of an uncaught exception is among this many last lines.
const LAST_LINES: usize = 5;

/// What the end of a process says about its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// It was killed, or has shut down.
    Stopped,
    /// A panic or an uncaught exception.
    Panic,
    /// Any other signal or exit code. `kill -ABRT` looks the same as a failed assertion.
    Abnormal,
}

impl Ending {
    pub(super) fn of(exit: &UnexpectedExit, log_tail: &str) -> Self {
        let has_code = |code: i32| exit.has_status(ExitStatus::from_raw(code << 8));
        // A shell or a JVM turns the signal into an exit code.
        let is_by = |signal: Signal| {
            exit.has_status(ExitStatus::from_raw(signal as i32)) || has_code(128 + signal as i32)
        };
        let is_frame = |line: &str| FRAMES.iter().any(|frame| line.contains(frame));
        let ends_in_trace = log_tail.lines().rev().take(LAST_LINES).any(is_frame);
        if has_code(RUST_PANIC) || (has_code(1) && ends_in_trace) {
            return Ending::Panic;
        }
        // Nomad and Consul end an orderly shutdown with 1.
        if has_code(0) || has_code(1) || STOP_SIGNALS.into_iter().any(is_by) {
            return Ending::Stopped;
        }
        Ending::Abnormal
    }
}
