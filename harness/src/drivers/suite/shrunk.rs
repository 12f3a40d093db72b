//! The names of the schedules beside a suite file that `shrink` has written.

use std::path::Path;

pub(crate) const SCHEDULE: &str = "case-schedule.json";

pub(crate) const ORIGINAL_SCHEDULE: &str = "case-schedule-before-shrinking.json";

/// Returns whether a schedule has a name that `shrink` gives.
pub(crate) fn is_schedule(name: &Path) -> bool {
    name == Path::new(SCHEDULE) || name == Path::new(ORIGINAL_SCHEDULE)
}
