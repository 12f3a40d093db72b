//! Where the clock of one process cannot be set apart: every way to a [`Clock`] says so.

use std::convert::Infallible;

use super::{ClockError, ClockFault, Reading};

const REFUSED: ClockError = ClockError::Architecture { architecture: std::env::consts::ARCH };

/// The clock of one process. There is none on this architecture.
pub struct Clock(Infallible);

impl Clock {
    /// Refuses.
    ///
    /// # Errors
    /// Always [`ClockError::Architecture`].
    pub fn attach(_pid: i32) -> Result<Clock, ClockError> {
        Err(REFUSED)
    }

    /// Leaves the command as it is.
    pub fn stop_at_exec(_command: &mut std::process::Command) {}

    /// Refuses.
    ///
    /// # Errors
    /// Always [`ClockError::Architecture`].
    pub fn attach_at_exec(_pid: i32) -> Result<Clock, ClockError> {
        Err(REFUSED)
    }

    /// Cannot be called.
    ///
    /// # Errors
    /// None.
    pub fn go_wrong(&self, _fault: ClockFault) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Cannot be called.
    ///
    /// # Errors
    /// None.
    pub fn mend(&self) -> Result<(), ClockError> {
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
    pub fn follow(&self, _other: &Clock) -> Result<(), ClockError> {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn is_held(&self) -> bool {
        match self.0 {}
    }

    /// Cannot be called.
    pub fn is_shown_to(&self, _pid: i32) -> bool {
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
    Err(REFUSED)
}
