//! Borrows the thread of a child process again and again, and checks that the child does not notice.

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};

use super::super::ProcessClock;
use super::*;

/// Only a child that never finishes reaches this.
const LIMIT: Duration = Duration::from_secs(60);
const SLEEP: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 200_000_000 };

/// Reads the clock of a child until it has finished `work`, which must return true. `work` runs after a fork,
/// so it must not allocate.
#[track_caller]
fn assert_undisturbed(work: fn() -> bool) {
    // SAFETY: the child makes only raw system calls.
    let child = match unsafe { fork() }.expect("a child") {
        ForkResult::Parent { child } => child,
        // SAFETY: `_exit` has no preconditions.
        ForkResult::Child => unsafe { libc::_exit(i32::from(!work())) },
    };
    let began = Instant::now();
    let disturbed = ProcessClock::attach(child.as_raw()).and_then(|clock| {
        while began.elapsed() < LIMIT {
            clock.read()?;
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    });
    // The child also finishes on a machine that forbids tracing.
    if !matches!(disturbed, Err(ClockError::Gone { .. } | ClockError::NotAllowed { .. })) {
        kill(child, Signal::SIGKILL).expect("a signal");
    }
    assert_eq!(waitpid(child, None), Ok(WaitStatus::Exited(child, 0)), "{disturbed:?}");
}

#[test]
fn sleep_keeps_its_remaining_time() {
    // SAFETY: the pointer for the remaining time may be null.
    assert_undisturbed(|| unsafe { libc::nanosleep(&SLEEP, std::ptr::null_mut()) } == 0);
}

#[test]
fn futex_wait_keeps_its_remaining_time() {
    assert_undisturbed(|| {
        let word = 0_u32;
        let wait = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
        // SAFETY: both pointers outlive the call.
        let answer = unsafe { libc::syscall(libc::SYS_futex, &raw const word, wait, 0, &SLEEP) };
        Errno::result(answer) == Err(Errno::ETIMEDOUT)
    });
}

#[test]
#[cfg(target_arch = "aarch64")]
fn scalable_vectors_keep_their_values() {
    if !std::arch::is_aarch64_feature_detected!("sve") {
        return;
    }
    assert_undisturbed(|| {
        let active_lanes: u64;
        // SAFETY: the processor has SVE, and the changed registers are declared.
        unsafe {
            std::arch::asm!(
                ".arch_extension sve",
                "ptrue p1.b",
                "2: subs x9, x9, 1",
                "b.ne 2b",
                "cntp x0, p1, p1.b",
                inout("x9") 300_000_000_u64 => _,
                out("x0") active_lanes,
                out("p1") _,
            );
        }
        active_lanes > 0
    });
}
