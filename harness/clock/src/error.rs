//! Why a clock could not be had.

use nix::errno::Errno;
use thiserror::Error;

/// What stands between us and the clock of a process.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClockError {
    /// The machine is not of the kind whose vDSO we know.
    #[error(
        "the clock of one process can be set apart on x86_64 only, and this machine is {architecture}; \
         leave out the clock faults, or run on x86_64"
    )]
    Architecture {
        /// Which it is.
        architecture: &'static str,
    },
    /// The process has ended.
    #[error("process {pid} has ended, and its clock with it")]
    Gone {
        /// Which.
        pid: i32,
    },
    /// The process has executed another program since.
    #[error(
        "process {pid} has executed another program since its clock was taken hold of, and shows that one \
         the machine's time; take hold of it again (and start the program itself rather than a script)"
    )]
    Replaced {
        /// Which.
        pid: i32,
    },
    /// Somebody else has taken hold of the clock since.
    #[error("the clock of process {pid} was taken over by somebody who attached later; use theirs")]
    TakenOver {
        /// Which.
        pid: i32,
    },
    /// A debugger, or another controller at the same moment.
    #[error("process {pid} is traced by process {tracer}; end that debugger (or `strace`) first")]
    Traced {
        /// Which.
        pid: i32,
        /// Who does it.
        tracer: i32,
    },
    /// The machine does not let us trace it.
    #[error("may not trace process {pid} ({source}); {remedy}")]
    NotAllowed {
        /// Which.
        pid: i32,
        /// The operating system's word.
        source: Errno,
        /// What helps.
        remedy: &'static str,
    },
    /// The process was to stop at its exec for us, and did not.
    #[error(
        "process {pid} does not wait at its exec for this thread; it must have been spawned by the same \
         thread, after `Clock::stop_at_exec`"
    )]
    NotAtExec {
        /// Which.
        pid: i32,
    },
    /// Its threads do not stop, or not where we need them.
    #[error(
        "process {pid} could not be stopped in a good place within {seconds} s: its threads sit in \
         uninterruptible waits (a hanging disk, a frozen cgroup); try again when they are through"
    )]
    Unresponsive {
        /// Which.
        pid: i32,
        /// How long we tried, s.
        seconds: u64,
    },
    /// A filter of its own may kill it for what we would do in its place.
    #[error(
        "process {pid} runs behind a seccomp filter of its own, which might kill it for the system calls that \
         we make in its place, and only root may suspend the filter; run as root outside of containers, or \
         start the server without its filter"
    )]
    Filtered {
        /// Which.
        pid: i32,
    },
    /// Its vDSO is missing, or not as we know it.
    #[error("the vDSO of process {pid} cannot be used: {reason}")]
    Vdso {
        /// Which.
        pid: i32,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// The kernel refused a system call that we made in the place of the process.
    #[error(
        "process {pid} may not {action} ({source}); a seccomp filter, a security module or a limit on its \
         memory or descriptors forbids it"
    )]
    Refused {
        /// Which.
        pid: i32,
        /// What it was to do.
        action: &'static str,
        /// The operating system's word.
        source: Errno,
    },
    /// The fault makes no sense.
    #[error("a clock cannot go wrong like that: {reason}")]
    Fault {
        /// Why not.
        reason: &'static str,
    },
    /// The clock is wrong in a way that nobody can see.
    #[error(
        "after {after_ms} ms a clock that goes wrong like that could not be told from a right one; choose more"
    )]
    Unnoticeable {
        /// How long we looked, ms.
        after_ms: u128,
    },
    /// We ourselves could not do something.
    #[error("could not {action}: {source}")]
    System {
        /// What.
        action: &'static str,
        /// The operating system's word.
        source: Errno,
    },
    /// The clock shows something else than it should.
    #[error(
        "a clock that was to be {expected_ns} ns ahead was read {offset_ns} ns ahead; please report this"
    )]
    NoEffect {
        /// How it was to be.
        expected_ns: i64,
        /// How it was.
        offset_ns: i64,
    },
}

impl ClockError {
    /// Whether nothing was done because it cannot be done, or not like that.
    pub fn is_refusal(&self) -> bool {
        use ClockError::{Architecture, Fault, Filtered, NotAllowed, Unnoticeable, Vdso};
        matches!(
            self,
            Architecture { .. }
                | Fault { .. }
                | Filtered { .. }
                | NotAllowed { .. }
                | Unnoticeable { .. }
                | Vdso { .. }
        )
    }
}

#[cfg(target_arch = "x86_64")]
impl ClockError {
    /// For `map_err`: we could not do this.
    pub(super) fn system(action: &'static str) -> impl Fn(Errno) -> ClockError {
        move |source| ClockError::System { action, source }
    }
}
