//! Tests whether this machine supports clock faults.

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork};

use super::super::{ClockError, ClockFault};
use super::ProcessClock;

const HOUR_MS: i64 = 3_600_000;
const MS: i64 = 1_000_000;

/// Tests for clock fault support by shifting and reading the clock of a child process.
///
/// # Errors
/// Returns the reason why clock faults are unavailable, with a remedy.
pub fn probe() -> Result<(), ClockError> {
    let child = Child::start()?;
    let clock = ProcessClock::attach(child.0.as_raw())?;
    clock.inject(ClockFault::Offset { offset_ms: HOUR_MS })?;
    let reading = clock.read()?;
    let expected_ns = HOUR_MS * MS;
    if reading.offset_ns.abs_diff(expected_ns) > (MS + reading.uncertainty_ns).unsigned_abs() {
        return Err(ClockError::NoEffect { expected_ns, offset_ns: reading.offset_ns });
    }
    Ok(())
}

/// An idle child process that is killed on drop.
struct Child(Pid);

impl Child {
    fn start() -> Result<Child, ClockError> {
        // SAFETY: the child makes only raw system calls, which is safe after forking a multithreaded
        // process.
        match unsafe { fork() }.map_err(ClockError::system("start a test process"))? {
            ForkResult::Parent { child } => Ok(Child(child)),
            ForkResult::Child => {
                let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
                // SAFETY: the child uses no descriptors. Its inherited copies would only keep the
                // parent's pipes open.
                unsafe { libc::syscall(libc::SYS_close_range, 0, u32::MAX, 0) };
                loop {
                    nix::unistd::pause();
                }
            }
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGKILL);
        let _ = waitpid(self.0, None);
    }
}
