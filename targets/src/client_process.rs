//! Clients that are processes of their own, which faults can pause and kill.

use std::io;

use checkers::Process;

/// What a fault does to a client process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientSignal {
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
    /// SIGKILL. It does not count as a crash of the program.
    Kill,
}

/// The running program of one workload client.
pub trait ClientProcess: Send + Sync {
    /// Returns the client's process in the history.
    fn process(&self) -> Process;

    /// Returns the pid, or `None` once the program has been reaped.
    fn pid(&self) -> Option<i32>;

    /// Sends a signal to the program's process group.
    ///
    /// # Errors
    /// Fails if the program has ended.
    fn signal(&self, signal: ClientSignal) -> io::Result<()>;

    /// Returns the name of the operation that the program has received and not yet answered.
    fn operation(&self) -> Option<String>;

    /// Returns whether the client has acquired a lock and not yet released it.
    fn holds_lock(&self) -> bool {
        false
    }
}
