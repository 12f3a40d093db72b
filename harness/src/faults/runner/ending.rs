//! Tells a server that was stopped from one that failed.

use nix::sys::signal::Signal;
use results::internal::CrashCause;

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
    pub(super) fn of(cause: &CrashCause, log_tail: &str) -> Self {
        let has_code = |code: i32| *cause == CrashCause::Exit { code };
        // A shell or a JVM turns the signal into an exit code.
        let is_by =
            |signal: Signal| *cause == CrashCause::signal(signal.as_str()) || has_code(128 + signal as i32);
        let is_frame = |line: &str| FRAMES.iter().any(|frame| line.contains(frame));
        let ends_in_trace = log_tail.lines().rev().take(LAST_LINES).any(is_frame);
        if has_code(CrashCause::PANIC_CODE) || (has_code(1) && ends_in_trace) {
            return Ending::Panic;
        }
        // Nomad and Consul end an orderly shutdown with 1.
        if has_code(0) || has_code(1) || STOP_SIGNALS.into_iter().any(is_by) {
            return Ending::Stopped;
        }
        Ending::Abnormal
    }
}
