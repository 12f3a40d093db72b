//! Where the clock of one process cannot be set apart: every way to a [`ProcessClock`] says so.

use std::convert::Infallible;

use super::{ClockError, ClockFault, Reading};

const UNSUPPORTED: ClockError = ClockError::Architecture { architecture: std::env::consts::ARCH };

/// The clock of one process. There is none on this architecture.
pub struct ProcessClock(Infallible);

impl ProcessClock {
    /// Refuses.
    ///
    /// # Errors
    /// Always [`ClockError::Architecture`].
    pub fn attach(_pid: i32) -> Result<ProcessClock, ClockError> {
        Err(UNSUPPORTED)
    }

    /// Leaves the command as it is.
    pub fn stop_at_exec(_command: &mut std::process::Command) {}

    /// Refuses.
    ///
    /// # Errors
    /// Always [`ClockError::Architecture`].
    pub fn attach_at_exec(_pid: i32) -> Result<ProcessClock, ClockError> {
        Err(UNSUPPORTED)
    }

    /// Cannot be called.
    ///
    /// # Errors
    /// None.
    pub fn inject(&self, _fault: ClockFault) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Cannot be called.
    ///
    /// # Errors
    /// None.
    pub fn heal(&self) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Cannot be called.
    ///
    /// # Errors
    /// None.
    pub fn read(&self) -> Result<Reading, ClockError> {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn offset_ns(&self) -> i64 {
        match self.0 {}
    }

    /// Cannot be called.
    ///
    /// # Errors
    /// None.
    pub fn follow(&self, _other: &ProcessClock) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn is_attached(&self) -> bool {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn applies_to(&self, _pid: i32) -> bool {
        match self.0 {}
    }
}

/// Accepts everything: no clock will follow it.
///
/// # Errors
/// None.
pub fn check(_fault: ClockFault) -> Result<(), &'static str> {
    Ok(())
}

/// Whether this machine can do it at all.
///
/// # Errors
/// Always [`ClockError::Architecture`].
pub fn probe() -> Result<(), ClockError> {
    Err(UNSUPPORTED)
}
