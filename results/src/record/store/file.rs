//! The file names in a run directory.

/// The validated plan, versions, kernel information and rerun command.
pub const PLAN: &str = "plan.json";
/// The planned faults with their start times and durations.
pub const SCHEDULE: &str = "schedule.json";
/// The history, one event per line.
pub const HISTORY: &str = "history.jsonl";
/// The machine-readable results.
pub const RESULTS: &str = "results.json";
/// The HTML report.
pub const REPORT: &str = "report.html";
/// The Markdown summary.
pub const SUMMARY: &str = "summary.md";
/// The log of the harness.
pub const LOG: &str = "stormglass.log";
/// The minimized counterexample as a standalone history.
pub const COUNTEREXAMPLE: &str = "counterexample.jsonl";
/// Timestamped samples of the length of each server log.
pub const LOG_TIMES: &str = "log-times.jsonl";
/// The latest counters of the run, from which `stormglass serve` builds its metrics.
pub const METRICS: &str = "metrics.json";
/// A directory with one subdirectory per node.
pub const NODES: &str = model::names::NODES;
/// A directory with one subdirectory per later check.
pub const CHECKS: &str = "checks";
/// The symlink to the newest run.
pub const LATEST: &str = "latest";
