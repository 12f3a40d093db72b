//! The exit codes of `stormglass`.

/// Every checker returned `valid`, and coverage was sufficient.
pub const VALID: u8 = 0;
/// A checker found a violation.
pub const INVALID: u8 = 1;
/// A checker exhausted its budget, coverage was insufficient, or there was nothing to check.
pub const UNKNOWN: u8 = 2;
/// No violation was found, but the system did not recover within the recovery window.
pub const NOT_RECOVERED: u8 = 3;
/// Bad arguments, configuration or input file.
pub const BAD_INPUT: u8 = 254;
/// The harness itself failed, or the system did not start.
pub const HARNESS_FAILURE: u8 = 255;
/// The run was interrupted. The recorded history is kept and checked; the verdict is `invalid` or
/// `unknown`.
pub const INTERRUPTED: u8 = 130;
