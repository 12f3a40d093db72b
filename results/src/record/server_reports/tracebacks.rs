//! The lines that begin, join and end Python's tracebacks.

use crate::text::stack_trace::{in_group, without_process_name};

pub(super) const PYTHON: &str = "Traceback (most recent call last):";
/// Both texts that join the tracebacks of a chain have this.
pub(super) const CHAINED: &str = "above exception";

/// Removes the name of a process, and the margin of a Python `ExceptionGroup`.
pub(super) fn bare(line: &str) -> &str {
    let line = without_process_name(line);
    in_group(line).unwrap_or(line)
}

/// Recognizes the last line of a Python traceback, also among the lines of other threads.
pub(super) fn names_exception(line: &str) -> bool {
    let name = bare(line).split(':').next().unwrap_or_default();
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte));
    // A plain word may be the first line of a server whose traceback a kill has cut off.
    let has_both_cases = name.contains(char::is_lowercase) && name.contains(char::is_uppercase);
    is_name && (name.contains('.') || has_both_cases) && name.starts_with(char::is_alphabetic)
}
