//! The syntax of durations in files, flags and options: a number and a unit, as in `200ms` or `1.5m`.
//! `docs/reference/files.md` specifies it.
//!
//! This is a crate because the workloads and the built-in servers both need it, and share no other.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Each unit with its length in milliseconds. `ms` precedes `s`, with which it ends.
const UNITS: [(&str, u32); 4] = [("h", 3_600_000), ("m", 60_000), ("ms", 1), ("s", 1000)];

/// The longest duration of most settings.
pub const DAY: Duration = Duration::from_secs(86_400);
/// The range of a setting that has no limits of its own, and for which zero makes no sense.
pub const POSITIVE: RangeInclusive<Duration> = Duration::from_nanos(1)..=DAY;
/// The range of the timeouts of servers, probes and commands.
pub const TIMEOUT: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(3600);

/// Why a text is not an acceptable duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// The text is not a number with a unit.
    #[error(
        "`{0:.60}` is not a duration; write a number with one unit, such as `500ms`, `30s`, `1.5m` or `1h`"
    )]
    Malformed(String),
    /// The setting does not allow this duration.
    #[error("`{:.60}` is out of range; use a duration {}", .0, describe(.1))]
    OutOfRange(String, RangeInclusive<Duration>),
}

/// Parses a number with a unit.
///
/// # Errors
/// Fails if the text is malformed, or the duration is not in `range`.
pub fn parse(text: &str, range: RangeInclusive<Duration>) -> Result<Duration, DurationError> {
    within(text, milliseconds(text), range)
}

/// Like [`parse`], and reads a number without a unit as seconds.
///
/// # Errors
/// As for [`parse`].
pub fn parse_or_seconds(text: &str, range: RangeInclusive<Duration>) -> Result<Duration, DurationError> {
    let bare = number(text).map(|seconds| seconds * 1000.0);
    within(text, bare.or(milliseconds(text)), range)
}

/// Converts a number with a unit to milliseconds. It may be negative, as the offset of a clock is.
pub fn milliseconds(text: &str) -> Option<f64> {
    UNITS.iter().find_map(|(unit, length)| {
        let count = number(text.trim_end().strip_suffix(unit)?)?;
        Some(count * f64::from(*length))
    })
}

fn number(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number: &f64| number.is_finite())
}

fn within(text: &str, ms: Option<f64>, range: RangeInclusive<Duration>) -> Result<Duration, DurationError> {
    let ms = ms.ok_or_else(|| DurationError::Malformed(text.to_owned()))?;
    match Duration::try_from_secs_f64(ms / 1000.0) {
        Ok(duration) if range.contains(&duration) => Ok(duration),
        _ => Err(DurationError::OutOfRange(text.to_owned(), range)),
    }
}

fn describe(range: &RangeInclusive<Duration>) -> String {
    let longest = written(*range.end());
    match *range.start() {
        Duration::ZERO => format!("from 0 to {longest}"),
        shortest if shortest < Duration::from_millis(1) => format!("above 0 and up to {longest}"),
        shortest => format!("from {} to {longest}", written(shortest)),
    }
}

/// Writes whole milliseconds in the largest unit that divides them.
#[doc(hidden)]
pub fn written(duration: Duration) -> String {
    let ms = duration.as_millis();
    let dividing = UNITS.into_iter().filter(|(_, length)| ms.is_multiple_of(u128::from(*length)));
    let (unit, length) = dividing.max_by_key(|(_, length)| *length).unwrap_or(("ms", 1));
    format!("{}{unit}", ms / u128::from(length))
}

#[cfg(test)]
mod tests;
