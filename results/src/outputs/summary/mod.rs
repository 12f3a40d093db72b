//! Renders a short summary of a run for a terminal or as Markdown.

mod lead;
pub(crate) mod markdown;
mod overview;
mod terminal;

use std::fmt::Write as _;

use crate::account::overview::Overview;
use crate::evidence::thresholds::NOTICEABLE;
use crate::judgement::claims;
use crate::record::exit_code;
use crate::record::limits::Limit;
use crate::record::measurements::{LimitStatus, Measurement};
use crate::record::run_results::RunResults;
use crate::text::{shorten, visible};

/// The line width if the output is not a terminal. Longer paths and command arguments are never split.
pub const WIDTH: usize = model::text::WIDTH;
/// The maximum number of items in a list.
const MAX_LISTED: usize = 5;
const MAX_TABLE_ROWS: usize = 30;

/// The input of a summary.
#[derive(Clone, Copy, Debug)]
pub struct Summary<'a> {
    /// The verdict, check results and statistics.
    pub results: &'a RunResults,
    /// The path of the report as it should be displayed.
    pub report: Option<&'a str>,
}

/// A [`Summary`] that also shows servers, outages and warnings.
#[derive(Clone, Copy, Debug)]
pub struct FullSummary<'a> {
    results: &'a RunResults,
    report: Option<&'a str>,
    overview: &'a Overview,
}

/// Whether to color terminal output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    /// Use ANSI escape sequences.
    On,
    /// Write plain text.
    Off,
}

impl<'a> Summary<'a> {
    /// Adds the overview of the run.
    pub fn with(self, overview: &'a Overview) -> FullSummary<'a> {
        FullSummary { results: self.results, report: self.report, overview }
    }

    /// Renders about 25 newline-terminated lines for a terminal.
    pub fn terminal(&self, color: Color) -> String {
        self.with(&Overview::default()).terminal(color, WIDTH)
    }

    /// Renders the summary as a Markdown section.
    pub fn markdown(&self) -> String {
        self.with(&Overview::default()).markdown()
    }
}

impl FullSummary<'_> {
    /// Returns the most frequent error if it may explain an `unknown` verdict or a failed recovery.
    fn error_line(&self) -> Option<String> {
        let operations = &self.results.stats.operations;
        // In a run, the overview has the errors, except those that look like contention.
        let never_succeeded = |f| operations.by_f.get(f).is_some_and(|outcomes| outcomes.ok.count == 0);
        let group =
            operations.errors.iter().find(|group| !self.overview.is_run || never_succeeded(&group.f))?;
        matches!(self.results.exit_code, exit_code::UNKNOWN | exit_code::NOT_RECOVERED)
            .then(|| format!("{}× {}: {}", group.count, group.f, group.error))
    }

    fn operations_line(&self) -> String {
        let stats = &self.results.stats;
        let all = &stats.operations.all;
        let share = |part: usize| 100.0 * part as f64 / all.count.max(1) as f64;
        let refused = self.overview.refused.min(all.fail.count);
        let others =
            [(refused, "declined"), (all.fail.count - refused, "failed"), (all.info.count, "unknown")];
        let others = others.into_iter().filter(|(count, _)| *count > 0);
        let others = String::from_iter(others.map(|(count, what)| format!(", {:.1} % {what}", share(count))));
        let mut line = format!(
            "{}: {:.1} % ok{others} in {:.1} s",
            all.count,
            share(all.ok.count),
            (stats.operations.duration_ms / 1e3 - self.results.load_span().map_or(0.0, |[from, _]| from))
                .max(0.0)
        );
        if let Some((f, latency)) = stats.busiest() {
            let f = shorten(&visible(f), 20);
            let _ = write!(line, "; {f} p50 {:.1} ms, p99 {:.1} ms", latency.p50_ms, latency.p99_ms);
            if let Some(due_ms) = self.due_p99_ms_beside(latency.p99_ms) {
                let _ = write!(line, "; p99 with the wait before sending: {due_ms:.0} ms");
            }
        }
        line
    }

    /// Returns the latency that users would have met, if that of the successes hides it and no limit shows it.
    fn due_p99_ms_beside(&self, of_successes_ms: f64) -> Option<f64> {
        let is_on_latency = |it: &Measurement| matches!(it.limit, Limit::MaxLatency { .. });
        let has_limit = Measurement::all(self.results).iter().any(is_on_latency);
        let hidden_above_ms = 2.0 * of_successes_ms + NOTICEABLE as f64 / 1e6;
        self.overview.due_p99_ms.filter(|due_ms| !has_limit && *due_ms > hidden_above_ms)
    }

    /// Returns what the run measured for each of its limits.
    fn limit_lines(&self) -> Vec<String> {
        let line = |Measurement { status, text, .. }| match status {
            LimitStatus::Kept => format!("✓ {text}"),
            LimitStatus::Broken => format!("✕ {text}"),
            LimitStatus::Stalled | LimitStatus::Unproven | LimitStatus::Untested => format!("? {text}"),
        };
        Measurement::all(self.results).into_iter().map(line).collect()
    }

    fn recovery_line(&self) -> Option<String> {
        let recovery = &self.results.recovery;
        let had_faults = self.results.coverage.faults.iter().any(|it| it.installed + it.indeterminate > 0);
        if !had_faults && recovery.recovered? || claims::doubts_recovery(&self.overview.claims) {
            return None;
        }
        let time = recovery.seconds.map(|seconds| format!("{seconds:.1} s")).unwrap_or_default();
        let line = match (recovery.recovered?, time.as_str()) {
            (true, "") => "recovered".to_owned(),
            (true, time) => format!("recovered after {time}"),
            (false, "") => "did not recover".to_owned(),
            (false, time) => format!("did not recover within {time}"),
        };
        Some(if recovery.reason.is_empty() { line } else { format!("{line}: {}", recovery.reason) })
    }
}

#[cfg(test)]
mod tests;
