//! Skips fault tests on systems for which the program does not exist.

use std::env;
use std::io::{self, Write};

/// Says whether a fault test must return at once, as on macOS and Windows, and prints the reason.
///
/// Rust's test harness cannot skip a test that has begun, so it lists the test as passed. If `STORMGLASS` names a
/// program, no test is skipped.
///
/// ```no_run
/// if stormglass_test::should_skip() {
///     return;
/// }
/// let storm = stormglass_test::Storm::start("redis");
/// ```
///
/// # Panics
/// Panics instead of returning `true` if `CI` is set, so that a pipeline cannot pass without its fault tests.
#[must_use = "return from the test if this is true"]
#[track_caller]
pub fn should_skip() -> bool {
    let system = env::consts::OS;
    if system == "linux" || is_set("STORMGLASS") {
        return false;
    }
    let reason =
        format!("Stormglass needs Linux, and this is {system}; run fault tests in a Linux container");
    assert!(!is_set("CI"), "{reason} (not skipped, because CI is set)");
    // The harness would hide the output of `eprintln!`.
    let _ = writeln!(io::stderr(), "skipped: {reason}");
    true
}

/// What to do if the program does not start.
pub(crate) fn remedy() -> &'static str {
    match env::consts::OS {
        "linux" => "install Stormglass, or set STORMGLASS to its path",
        _ => "Stormglass needs Linux, so return from the test if `stormglass_test::should_skip()`",
    }
}

fn is_set(variable: &str) -> bool {
    env::var_os(variable).is_some_and(|value| !value.is_empty())
}
