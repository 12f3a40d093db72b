//! The error type of this crate.

use nix::errno::Errno;
use thiserror::Error;

/// An error from attaching to a process or changing its clock.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClockError {
    /// The CPU architecture is not supported.
    #[error(
        "per-process clock faults require x86_64 or aarch64, but this machine is {architecture}; remove \
         the clock faults"
    )]
    Architecture {
        /// The architecture of this machine.
        architecture: &'static str,
    },
    /// The process has exited.
    #[error("process {pid} has exited")]
    Gone {
        /// The target process.
        pid: i32,
    },
    /// The process has called exec since the clock was attached.
    #[error(
        "process {pid} has executed another program, which sees the host's time; attach again, and \
         start the server directly rather than through a script"
    )]
    Replaced {
        /// The target process.
        pid: i32,
    },
    /// Another controller has attached to the process.
    #[error("another controller has taken over the clock of process {pid}; use that controller")]
    TakenOver {
        /// The target process.
        pid: i32,
    },
    /// A debugger or another controller is tracing the process.
    #[error("process {pid} is traced by process {tracer}; stop that debugger (or `strace`) first")]
    Traced {
        /// The target process.
        pid: i32,
        /// The process ID of the tracer.
        tracer: i32,
    },
    /// Tracing the process is not permitted.
    #[error("not permitted to trace process {pid} ({source}); {remedy}")]
    NotAllowed {
        /// The target process.
        pid: i32,
        /// The underlying error.
        source: Errno,
        /// How to obtain the permission.
        remedy: &'static str,
    },
    /// The process did not stop at exec as expected.
    #[error(
        "process {pid} is not stopped at exec for this thread; spawn it from the same thread, after \
         calling `ProcessClock::stop_at_exec`"
    )]
    NotAtExec {
        /// The target process.
        pid: i32,
    },
    /// The threads did not stop at a safe point in time.
    #[error(
        "cannot stop process {pid} safely within {seconds} s: its threads are in uninterruptible waits \
         (a hung disk or a frozen cgroup); try again when they resume"
    )]
    Unresponsive {
        /// The target process.
        pid: i32,
        /// The timeout that expired.
        seconds: u64,
    },
    /// The process has a seccomp filter that might kill it for an injected system call.
    #[error(
        "process {pid} has a seccomp filter that might kill it for the system calls that clock faults \
         inject, and only root can suspend the filter; run as root outside a container, or start the \
         server without its filter"
    )]
    Filtered {
        /// The target process.
        pid: i32,
    },
    /// The vDSO is missing or has an unsupported layout.
    #[error("the vDSO of process {pid} cannot be used: {reason}")]
    Vdso {
        /// The target process.
        pid: i32,
        /// Why the vDSO cannot be patched.
        reason: &'static str,
    },
    /// The kernel rejected a system call injected into the process.
    #[error(
        "process {pid} cannot {action} ({source}); a seccomp filter, a security module or a limit on \
         its memory or descriptors prevents it"
    )]
    Refused {
        /// The target process.
        pid: i32,
        /// The operation, as a verb phrase.
        action: &'static str,
        /// The underlying error.
        source: Errno,
    },
    /// The fault's parameters are invalid.
    #[error("invalid clock fault: {reason}")]
    Fault {
        /// The violated limit and a remedy.
        reason: &'static str,
    },
    /// The fault is too small to be measured.
    #[error("the clock fault had no measurable effect after {after_ms} ms; choose a larger amount")]
    Unnoticeable {
        /// How long the clock was observed.
        after_ms: u128,
    },
    /// A system call in the controller failed.
    #[error("could not {action}: {source}")]
    System {
        /// The operation, as a verb phrase.
        action: &'static str,
        /// The underlying error.
        source: Errno,
    },
    /// The measured offset differs from the injected one.
    #[error(
        "expected a clock offset of {expected_ns} ns but measured {offset_ns} ns; please report this bug"
    )]
    NoEffect {
        /// The injected offset.
        expected_ns: i64,
        /// The measured offset.
        offset_ns: i64,
    },
}

impl ClockError {
    /// Returns whether the fault was rejected as unsupported or invalid, so that nothing changed.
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

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
impl ClockError {
    /// Returns a `map_err` adapter that creates a [`ClockError::System`].
    pub(super) fn system(action: &'static str) -> impl Fn(Errno) -> ClockError {
        move |source| ClockError::System { action, source }
    }
}
