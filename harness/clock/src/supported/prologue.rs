//! Encodes the jump to a hook, and relocates the prologue that it overwrites into a trampoline.
//!
//! The trampoline executes a copy of the function's first instructions and then continues in the original.
//! This is only arithmetic, so the tests of both architectures run on either.

#[cfg(any(test, target_arch = "aarch64"))]
#[cfg_attr(not(target_arch = "aarch64"), allow(dead_code))]
mod aarch64;
#[cfg(any(test, target_arch = "x86_64"))]
#[cfg_attr(not(target_arch = "x86_64"), allow(dead_code))]
mod x86_64;

#[cfg(target_arch = "aarch64")]
use aarch64 as native;
pub use native::{
    ALIGNMENT, MAX_DIVERSION, REACH, SYSTEM_CALL, clock_gettime_trampoline, destination, diversion,
    diversion_size,
};
#[cfg(target_arch = "x86_64")]
use x86_64 as native;
