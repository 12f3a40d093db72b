//! Why the process of a server ended.

mod old_status;

use std::fmt;

use serde::{Deserialize, Serialize};

/// The signals 1 to 15 of Linux.
const SIGNALS: [&str; 15] = [
    "SIGHUP", "SIGINT", "SIGQUIT", "SIGILL", "SIGTRAP", "SIGABRT", "SIGBUS", "SIGFPE", "SIGKILL", "SIGUSR1",
    "SIGSEGV", "SIGUSR2", "SIGPIPE", "SIGALRM", "SIGTERM",
];

/// The cause of a crash, as the backend saw it. It displays as the `status` of the crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum CrashCause {
    /// A real process exited.
    Exit { code: i32 },
    /// A signal, such as `SIGSEGV`, ended the process.
    Signal { name: String },
    /// A simulated server panicked, or failed an assertion.
    Panic { reason: String },
    /// A simulated server gave up, for example after an error of its disk.
    Abort { code: i32, reason: String },
    /// The harness stopped a program that broke Maelstrom's protocol.
    Mistake(ProtocolMistake),
}

/// How a program broke the protocol. It displays as the rest of the sentence "the program …".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolMistake {
    /// What the program did, in words that are the same in every run.
    pub what: String,
    /// The same with the details of this run, such as the line that the program wrote.
    pub text: String,
    /// What to change.
    pub remedy: String,
}

impl CrashCause {
    /// The exit code of a Rust program that panics.
    pub const PANIC_CODE: i32 = 101;

    /// Returns the cause for the signal of this name.
    pub fn signal(name: &str) -> Self {
        CrashCause::Signal { name: name.to_owned() }
    }

    /// Returns the cause of a real process's end.
    #[cfg(unix)]
    pub fn of_status(status: std::process::ExitStatus) -> Self {
        let Some(number) = std::os::unix::process::ExitStatusExt::signal(&status) else {
            return CrashCause::Exit { code: status.code().unwrap_or_default() };
        };
        let name = usize::try_from(number - 1).ok().and_then(|index| SIGNALS.get(index));
        CrashCause::Signal {
            name: name.map_or_else(|| format!("signal {number}"), |name| (*name).to_owned()),
        }
    }

    /// Returns the signal that ended the process. A shell, a JVM or a container turns it into an exit code.
    pub fn signal_name(&self) -> Option<&str> {
        match self {
            CrashCause::Signal { name } => Some(name),
            CrashCause::Exit { code } => SIGNALS.get(usize::try_from(code.checked_sub(129)?).ok()?).copied(),
            _ => None,
        }
    }

    /// Returns whether a signal ended it with which an operator or a platform ends processes.
    pub fn is_stop_signal(&self) -> bool {
        let stops = ["SIGKILL", "SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2"];
        self.signal_name().is_some_and(|name| stops.contains(&name))
    }

    /// Returns the reason that a simulated server gave. A real one has it only in its log.
    pub fn reason(&self) -> Option<&str> {
        match self {
            CrashCause::Panic { reason } | CrashCause::Abort { reason, .. } => Some(reason),
            _ => None,
        }
    }

    /// Describes the end without the reason, as in `exit code 1`.
    pub fn ending(&self) -> String {
        match self {
            CrashCause::Exit { code } | CrashCause::Abort { code, .. } => format!("exit code {code}"),
            CrashCause::Panic { .. } => format!("exit code {}", Self::PANIC_CODE),
            CrashCause::Signal { name } => format!("killed by {name}"),
            CrashCause::Mistake(mistake) => format!("protocol error: it {mistake}"),
        }
    }
}

impl fmt::Display for CrashCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.ending())?;
        self.reason().map_or(Ok(()), |reason| write!(f, ", {reason}"))
    }
}

impl fmt::Display for ProtocolMistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.text, self.remedy)
    }
}
