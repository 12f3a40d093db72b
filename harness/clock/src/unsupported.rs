//! A stub for unsupported architectures, on which creating a [`ProcessClock`] always fails.

use std::convert::Infallible;

use super::{ClockError, ClockFault, Reading};

const UNSUPPORTED: ClockError = ClockError::Architecture { architecture: std::env::consts::ARCH };

/// The wall clock of one process. It cannot be created on this architecture.
pub struct ProcessClock(Infallible);

impl ProcessClock {
    /// Not supported on this architecture.
    ///
    /// # Errors
    /// Always [`ClockError::Architecture`].
    pub fn attach(_pid: i32) -> Result<ProcessClock, ClockError> {
        Err(UNSUPPORTED)
    }

    /// Does nothing on this architecture.
    pub fn stop_at_exec(_command: &mut std::process::Command) {}

    /// Not supported on this architecture.
    ///
    /// # Errors
    /// Always [`ClockError::Architecture`].
    pub fn attach_at_exec(_pid: i32) -> Result<ProcessClock, ClockError> {
        Err(UNSUPPORTED)
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    ///
    /// # Errors
    /// Never fails.
    pub fn inject(&self, _fault: ClockFault) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    ///
    /// # Errors
    /// Never fails.
    pub fn heal(&self) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    ///
    /// # Errors
    /// Never fails.
    pub fn read(&self) -> Result<Reading, ClockError> {
        match self.0 {}
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    pub fn offset_ns(&self) -> i64 {
        match self.0 {}
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    ///
    /// # Errors
    /// Never fails.
    pub fn follow(&self, _other: &ProcessClock) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    pub fn is_attached(&self) -> bool {
        match self.0 {}
    }

    /// Unreachable, because the clock cannot be created on this architecture.
    pub fn applies_to(&self, _pid: i32) -> bool {
        match self.0 {}
    }
}

/// Accepts every fault, since none can be injected on this architecture.
///
/// # Errors
/// Never fails.
pub fn check(_fault: ClockFault) -> Result<(), &'static str> {
    Ok(())
}

/// Tests whether this machine supports clock faults.
///
/// # Errors
/// Always [`ClockError::Architecture`].
pub fn probe() -> Result<(), ClockError> {
    Err(UNSUPPORTED)
}
