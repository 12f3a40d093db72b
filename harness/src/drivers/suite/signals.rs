//! Stops a suite in order on SIGTERM, and does the duties of process 1 in a container.

use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::sys::wait::{WaitPidFlag, waitpid};

/// The first signal that arrived, or 0.
static RECEIVED: AtomicI32 = AtomicI32::new(0);
static COUNT: AtomicUsize = AtomicUsize::new(0);

extern "C" fn receive(signal: i32) {
    // A closing terminal sends SIGHUP more than once.
    if RECEIVED.compare_exchange(0, signal, SeqCst, SeqCst).is_ok() || signal != libc::SIGHUP {
        COUNT.fetch_add(1, SeqCst);
    }
}

/// Returns whether this is process 1, for which the kernel discards signals that have no handler.
pub(crate) fn is_init() -> bool {
    std::process::id() == 1
}

/// Makes SIGTERM stop the suite. SIGINT and SIGHUP do so only where they cannot end the process.
pub(crate) fn listen() {
    catch(if is_init() { &[Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] } else { &[Signal::SIGTERM] });
}

/// Like [`listen`], for a command that must clean up after Ctrl-C too.
pub(crate) fn listen_to_all() {
    catch(&[Signal::SIGTERM, Signal::SIGINT]);
    if !machines::interrupt::ignores_hangup() {
        catch(&[Signal::SIGHUP]);
    }
}

/// Returns how often the command was asked to stop.
pub(crate) fn count() -> usize {
    COUNT.load(SeqCst)
}

/// Sleeps for `time` or until the next signal.
pub(crate) fn pause(time: Duration) {
    let (began, before) = (Instant::now(), count());
    while began.elapsed() < time && count() == before {
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn catch(signals: &[Signal]) {
    let action = SigAction::new(SigHandler::Handler(receive), SaFlags::SA_RESTART, SigSet::empty());
    for &signal in signals {
        // SAFETY: the handler only writes atomics.
        let _ = unsafe { sigaction(signal, &action) };
    }
}

/// Returns the exit code for the signal that has stopped the suite, if any.
pub(crate) fn stopped() -> Option<u8> {
    u8::try_from(RECEIVED.load(SeqCst)).ok().filter(|signal| *signal > 0).map(|signal| 128 + signal)
}

/// Returns the signal that ends a run early.
///
/// Engines often signal all processes of a job. A second SIGTERM would make the run exit without
/// healing and checking, but SIGHUP never counts as a second signal.
pub(crate) fn for_runs() -> Signal {
    if machines::interrupt::ignores_hangup() { Signal::SIGTERM } else { Signal::SIGHUP }
}

/// Reaps the exited orphans of process 1. The kernel gives them to the main thread, which must be the
/// caller. Runs are children of other threads, so their exit codes are left alone.
pub(super) fn reap_orphans() {
    let flags = WaitPidFlag::WNOHANG | WaitPidFlag::__WNOTHREAD;
    while is_init() && waitpid(None, Some(flags)).is_ok_and(|status| status.pid().is_some()) {}
}
