//! The wall clock of one process, set apart from the machine's.
//!
//! Programs read the time without entering the kernel: it gives each process a small library, the
//! vDSO, whose functions compute it. A [`ProcessClock`] puts a few instructions of ours before those
//! functions. They ask the original and shift its answer by what a page says that the process
//! shares with us, so that the clock can go wrong and be mended as often as one likes without
//! stopping the process again.
//!
//! | shifted | not shifted |
//! |---|---|
//! | `clock_gettime` of the wall clocks and TAI, `gettimeofday`, `time`, and so all that languages make of them | monotonic clocks |
//! | the process, its threads, and children that it forks | a program that the process, or a child of it, executes later |
//! | | what the kernel itself does with the wall clock: times of files, and waits until a moment of the wall clock (`pthread_cond_timedwait`, `sem_timedwait`, absolute `timerfd`) |
//! | | system calls made past the C library |
//!
//! Start at [`ProcessClock`]; how it is done is in `x86_64`, the one architecture that is known.

mod compat;
mod error;
mod fault;
mod reading;
#[cfg(not(target_arch = "x86_64"))]
mod unsupported;
#[cfg(target_arch = "x86_64")]
mod x86_64;

pub use error::ClockError;
pub use fault::ClockFault;
pub use reading::Reading;
#[cfg(not(target_arch = "x86_64"))]
pub use unsupported::{ProcessClock, check, probe};
#[cfg(target_arch = "x86_64")]
pub use x86_64::{ProcessClock, check, probe};

#[doc(hidden)]
pub use compat::*;
