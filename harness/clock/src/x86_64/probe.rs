//! Whether clocks can be made wrong on this machine, found out by doing it.

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork};

use super::super::{ClockError, ClockFault};
use super::ProcessClock;

const HOUR_MS: i64 = 3_600_000;
const MS: i64 = 1_000_000;

/// Whether this machine can do it at all: makes the clock of a child of ours wrong, and reads it.
///
/// # Errors
/// What is missing, and what helps.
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

/// A process that does nothing, for as long as this lives.
struct Child(Pid);

impl Child {
    fn start() -> Result<Child, ClockError> {
        // SAFETY: the child makes bare system calls only, which is allowed whatever other threads did
        // at the moment of the fork.
        match unsafe { fork() }.map_err(ClockError::system("start a process for the trial"))? {
            ForkResult::Parent { child } => Ok(Child(child)),
            ForkResult::Child => {
                let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
                // SAFETY: nothing of the child uses a descriptor; those it has are copies that would
                // keep pipes of ours open.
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
