//! Finds the `#[should_panic]` of a test. The test harness does not tell, so this reads the source.

use std::fs;
use std::panic::Location;

use crate::failure::find_source;

/// Whether the function around `start` accepts a panic without naming a part of `finding` in `expected`.
pub(crate) fn would_hide(start: &Location<'_>, finding: &str) -> bool {
    let source = fs::read_to_string(find_source(start.file())).unwrap_or_default();
    let lines: Vec<&str> = source.lines().take(start.line() as usize).map(str::trim).collect();
    let above_function = lines.iter().rev().skip_while(|line| !line.contains("fn ")).skip(1);
    let mut attributes = above_function.take_while(|line| line.starts_with(['#', '/']));
    let Some(attribute) = attributes.find(|line| line.starts_with("#[should_panic")) else { return false };
    !attribute.split('"').nth(1).is_some_and(|expected| finding.contains(expected))
}
