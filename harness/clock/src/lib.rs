//! Clock faults that affect a single process rather than the whole host.
//!
//! Programs read the time through the vDSO, a small library that the kernel maps into every process. A
//! [`ProcessClock`] hooks its time functions. The hooks call the original and shift the result according
//! to a shared memory page, so faults can be injected and healed without stopping the process again.
//!
//! | shifted | not shifted |
//! |---|---|
//! | `clock_gettime` for the wall clocks and TAI, `gettimeofday`, `time`, and the language APIs built on them | monotonic clocks |
//! | the process, its threads, and children that it forks | programs that the process or its children execute later |
//! | | the kernel's own use of the wall clock: file timestamps and absolute timeouts (`pthread_cond_timedwait`, `sem_timedwait`, absolute `timerfd`) |
//! | | direct system calls that bypass the vDSO |
//!
//! Start with [`ProcessClock`]. The implementation for x86-64 and arm64 is in `supported`.

mod compat;
mod error;
mod fault;
mod own_filter;
mod reading;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
mod supported;
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
mod unsupported;

pub use error::ClockError;
pub use fault::ClockFault;
pub use reading::Reading;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
pub use supported::{ProcessClock, check, probe};
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub use unsupported::{ProcessClock, check, probe};

#[doc(hidden)]
pub use compat::*;

/// Items for the other crates of Stormglass. They can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::own_filter::trust_own_filter;
}
