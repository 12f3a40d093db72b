//! Renders a short summary of a run for a terminal or as Markdown.

mod overview;

use std::fmt::Write as _;

use checkers::Verdict;

use crate::compose::exit_code;
use crate::coverage::{CoverageVerdict, FaultCoverage};
use crate::overview::Overview;
use crate::run_results::{CheckerResult, HARNESS, RunResults};
use crate::service::Served;
use crate::text::{shorten, visible};

/// The line width if the output is not a terminal. Longer paths and command arguments are never split.
pub const WIDTH: usize = 100;
const MIN_WIDTH: usize = 40;
const MAX_WIDTH: usize = 160;
/// The offset of the second column.
const INDENT: usize = 13;
/// The maximum number of checkers, and of fault classes, to list.
const MAX_LISTED: usize = 5;
/// The maximum number of log lines to show from the reason.
const QUOTED_LINES: usize = 5;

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

/// A labeled row of the summary.
struct Row {
    label: &'static str,
    text: String,
    kind: RowKind,
}

enum RowKind {
    /// Wrapped, and truncated after this many lines of the default width.
    Prose(usize),
    /// Wrapped with shell line continuations.
    Command,
    /// Never wrapped or truncated.
    Path,
}

impl<'a> Summary<'a> {
    /// Adds the overview of the run.
    pub fn with(self, overview: &'a Overview) -> FullSummary<'a> {
        FullSummary { results: self.results, report: self.report, overview }
    }

    /// Renders at most 25 newline-terminated lines for a terminal.
    pub fn terminal(&self, color: Color) -> String {
        self.with(&Overview::default()).terminal(color, WIDTH)
    }

    /// Renders the summary as a Markdown section.
    pub fn markdown(&self) -> String {
        self.with(&Overview::default()).markdown()
    }
}

impl FullSummary<'_> {
    /// Renders newline-terminated lines for a terminal with this many columns.
    pub fn terminal(&self, color: Color, width: usize) -> String {
        let width = width.clamp(MIN_WIDTH, MAX_WIDTH);
        let results = self.results;
        let (icon, code) = match results.verdict {
            Verdict::Valid => ("✓", "32"),
            Verdict::Unknown => ("?", "33"),
            Verdict::Invalid => ("✕", "31"),
        };
        let head = format!("{icon} {}", results.verdict.as_str().to_uppercase());
        let head = if color == Color::On { format!("\x1b[1;{code}m{head}\x1b[0m") } else { head };
        let title = wrap(&results.title(), width - "? UNKNOWN    (exit code 255)".len(), 1).remove(0);
        let mut out = format!("{head}  {title}  (exit code {})\n", results.exit_code);
        for line in self.reason_lines(width) {
            let _ = writeln!(out, "  {line}");
        }
        out.push('\n');
        for row in self.rows() {
            row.write(&mut out, width);
        }
        out
    }

    /// Wraps the reason. If a harness failure quotes a log, keeps the last lines, which usually name the
    /// cause.
    fn reason_lines(&self, width: usize) -> Vec<String> {
        let reason = self.results.reason.as_str();
        let parts = reason.split_once('\n').filter(|_| self.results.exit_code == exit_code::HARNESS_FAILURE);
        let (sentence, log) = parts.unwrap_or((reason, ""));
        let log: Vec<&str> = log.lines().collect();
        let tail = &log[log.len().saturating_sub(QUOTED_LINES)..];
        let quoted: Vec<String> = tail.iter().flat_map(|line| wrap(line, width - 4, 3)).collect();
        let quoted =
            quoted[quoted.len().saturating_sub(QUOTED_LINES)..].iter().map(|line| format!("| {line}"));
        wrap(sentence, width - 2, scaled(4, width)).into_iter().chain(quoted).collect()
    }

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

    fn rows(&self) -> Vec<Row> {
        let results = self.results;
        let mut rows = Vec::new();
        let mut add = |label, text: String, kind| rows.push(Row { label, text, kind });
        if let Some(evidence) = self.other_evidence() {
            add("evidence", evidence, RowKind::Prose(2));
        }
        if let Some(line) = self.violation_line() {
            add("when", line, RowKind::Prose(2));
        }
        for warning in limited(self.overview.warnings.clone()) {
            add("warning", warning, RowKind::Prose(6));
        }
        for (n, line) in limited(self.server_lines()).into_iter().enumerate() {
            add(if n == 0 { "servers" } else { "" }, line, RowKind::Prose(3));
        }
        // Without a violation, the reason already states the failure.
        if let Some(failure) = results.checker(HARNESS).filter(|_| results.verdict == Verdict::Invalid) {
            add("harness", format!("failed: {}", failure.reason), RowKind::Prose(2));
        }
        let checkers: Vec<_> = results.checkers.0.iter().filter(|(name, _)| name != HARNESS).collect();
        for (n, (name, result)) in checkers.iter().take(MAX_LISTED).enumerate() {
            add(if n == 0 { "checkers" } else { "" }, checker_line(name, result), RowKind::Prose(1));
        }
        if checkers.len() > MAX_LISTED {
            add("", format!("… and {} more", checkers.len() - MAX_LISTED), RowKind::Prose(1));
        }
        let mut notes = checkers.iter().filter_map(|(_, result)| result.details.get("note")?.as_str());
        if let Some(note) = notes.find(|note| !results.reason.contains(note)) {
            add("note", note.to_owned(), RowKind::Prose(2));
        }
        let coverage = &results.coverage;
        let insufficient = coverage.verdict == CoverageVerdict::Thin;
        add(
            "coverage",
            if insufficient { format!("insufficient: {}", coverage.reason) } else { "sufficient".to_owned() },
            RowKind::Prose(if insufficient { 2 } else { 1 }),
        );
        for fault in coverage.faults.iter().take(MAX_LISTED) {
            let line =
                fault_line(&self.fault_name(&fault.class), fault, Served::under(&fault.class, results));
            add("", line, RowKind::Prose(if self.overview.is_run { 3 } else { 1 }));
        }
        if coverage.faults.len() > MAX_LISTED {
            add("", format!("… and {} more", coverage.faults.len() - MAX_LISTED), RowKind::Prose(1));
        }
        add("operations", self.operations_line(), RowKind::Prose(1));
        if let Some(effort) = results.stats.effort {
            let share = 100.0 * effort.share();
            add("", format!("the harness used {share:.0} % of {} cores", effort.cores), RowKind::Prose(1));
        }
        for (label, lines) in [("outages", self.outage_lines()), ("errors", self.error_lines())] {
            for (n, line) in lines.into_iter().enumerate() {
                add(if n == 0 { label } else { "" }, line, RowKind::Prose(3));
            }
        }
        if let Some(line) = self.recovery_line() {
            add("recovery", line, RowKind::Prose(2));
        }
        if let Some(report) = self.report {
            add("report", visible(report).into_owned(), RowKind::Path);
        }
        if let Some(command) = results.rerun() {
            add("run again", visible(command).into_owned(), RowKind::Command);
        }
        rows
    }

    /// Returns the sentence of the first evidence item, unless the reason already contains it.
    fn other_evidence(&self) -> Option<String> {
        let sentence = self.results.evidence().next()?.1.sentence();
        (!sentence.is_empty() && !self.results.reason.contains(sentence.trim_end_matches('.')))
            .then(|| sentence.to_owned())
    }

    fn operations_line(&self) -> String {
        let stats = &self.results.stats;
        let all = &stats.operations.all;
        let share = |part: usize| 100.0 * part as f64 / all.count.max(1) as f64;
        let mut line = format!(
            "{}: {:.1} % ok, {:.1} % fail, {:.1} % info in {:.1} s",
            all.count,
            share(all.ok.count),
            share(all.fail.count),
            share(all.info.count),
            stats.operations.duration_ms / 1e3
        );
        if let Some((f, latency)) = stats.busiest() {
            let f = shorten(&visible(f), 20);
            let _ = write!(line, "; {f} p50 {:.1} ms, p99 {:.1} ms", latency.p50_ms, latency.p99_ms);
        }
        line
    }

    fn recovery_line(&self) -> Option<String> {
        let recovery = &self.results.recovery;
        let had_faults = self.results.coverage.faults.iter().any(|it| it.installed + it.indeterminate > 0);
        if !had_faults && recovery.recovered? {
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

    /// Renders the summary as a Markdown section.
    pub fn markdown(&self) -> String {
        let results = self.results;
        let icon = match results.verdict {
            Verdict::Valid => "✅",
            Verdict::Unknown => "❔",
            Verdict::Invalid => "❌",
        };
        let mut out = format!(
            "## {icon} {}: {}\n\n{}\n\n",
            results.verdict.as_str(),
            markdown(&results.title(), 100),
            markdown(&results.reason, 1000)
        );
        if let Some(evidence) = self.other_evidence() {
            let _ = writeln!(out, "> {}\n", markdown(&evidence, 1000));
        }
        for warning in &self.overview.warnings {
            let _ = writeln!(out, "**Warning:** {}\n", markdown(warning, 1000));
        }
        if !results.checkers.0.is_empty() {
            out.push_str("| checker | verdict | algorithm | time |\n|---|---|---|---:|\n");
            for (name, result) in &results.checkers.0 {
                let _ = writeln!(
                    out,
                    "| {} | {} | {} | {} ms |",
                    markdown(name, 80),
                    result.verdict,
                    markdown(&result.algorithm, 80),
                    result.millis
                );
            }
            out.push('\n');
        }
        let coverage = &results.coverage;
        let _ = writeln!(out, "Coverage: {}\n", markdown(&coverage.reason, 1000));
        if !coverage.faults.is_empty() {
            out.push_str(
                "| fault | requested | installed | skipped | indeterminate | healed | ok while active \
                 | changes while active |\n",
            );
            out.push_str("|---|---|---:|---:|---:|---:|---:|---:|\n");
            for fault in &coverage.faults {
                let served = Served::under(&fault.class, results)
                    .map_or("– | –".to_owned(), |Served { ok, changes }| format!("{ok} | {changes}"));
                let _ = writeln!(
                    out,
                    "| {} | {} | {} | {} | {} | {} | {served} |",
                    markdown(&self.fault_name(&fault.class), 200),
                    if fault.requested { "yes" } else { "no" },
                    fault.installed,
                    fault.skipped,
                    fault.indeterminate,
                    fault.healed
                );
            }
            out.push('\n');
        }
        self.write_outage_table(&mut out);
        if let Some(start) = self.overview.clock.start() {
            let _ = writeln!(out, "- Started: {start}");
        }
        if let Some(line) = self.violation_line() {
            let _ = writeln!(out, "- Violation: {}", markdown(&line, 400));
        }
        for line in self.server_lines() {
            let _ = writeln!(out, "- Servers: {}", markdown(&line, 1000));
        }
        let _ = writeln!(out, "- Operations: {}", markdown(&self.operations_line(), 300));
        if let Some(line) = self.recovery_line() {
            let _ = writeln!(out, "- Recovery: {}", markdown(&line, 500));
        }
        for line in self.error_lines() {
            let _ = writeln!(out, "- Error: {}", markdown(&line, 500));
        }
        let _ = writeln!(out, "- Exit code: {}", results.exit_code);
        if let Some(seed) = results.seed {
            let _ = writeln!(out, "- Seed: {seed}");
        }
        if let Some(report) = self.report {
            let _ = writeln!(out, "- Report: {}", markdown(report, 4000));
        }
        if let Some(command) = results.rerun() {
            let _ = write!(out, "\nRun it again:\n\n{}", fenced(&visible(command)));
        }
        out
    }
}

impl Row {
    fn write(&self, out: &mut String, width: usize) {
        let lines = match self.kind {
            RowKind::Prose(max_lines) => {
                let indent = if self.text.starts_with("  ") { "  " } else { "" };
                let lines = wrap(&self.text, width - INDENT - indent.len(), scaled(max_lines, width));
                lines.iter().map(|line| format!("{indent}{line}")).collect()
            }
            RowKind::Command => wrap_command(&self.text, width - INDENT),
            RowKind::Path => vec![self.text.clone()],
        };
        for (n, line) in lines.iter().enumerate() {
            let label = if n == 0 { self.label } else { "" };
            let width = INDENT - 2;
            let _ = writeln!(out, "  {label:<width$}{line}");
        }
    }
}

/// Returns how many lines of `width` hold as much text as `lines` lines of the default width.
fn scaled(lines: usize, width: usize) -> usize {
    if width < WIDTH { (lines * (WIDTH - INDENT)).div_ceil(width - INDENT) + 1 } else { lines }
}

fn limited(mut lines: Vec<String>) -> Vec<String> {
    let others = lines.split_off(lines.len().min(MAX_LISTED)).len();
    lines.extend((others > 0).then(|| format!("… and {others} more in the report")));
    lines
}

fn checker_line(name: &str, result: &CheckerResult) -> String {
    let icon = match result.verdict {
        Verdict::Valid => "✓",
        Verdict::Unknown => "?",
        Verdict::Invalid => "✕",
    };
    let took = result.millis as f64 / 1e3;
    format!("{icon} {name}: {} ({}, {took:.1} s)", result.verdict, result.algorithm)
}

fn fault_line(name: &str, fault: &FaultCoverage, served: Option<Served>) -> String {
    let mut line = format!("{name}: {} installed, {} healed", fault.installed, fault.healed);
    for (count, what) in [(fault.skipped, "skipped"), (fault.indeterminate, "indeterminate")] {
        if count > 0 {
            let _ = write!(line, ", {count} {what}");
        }
    }
    if let Some(Served { ok, changes }) = served {
        let _ = write!(line, ", {ok} ok while active ({changes} changes)");
    }
    // The restarts of a rolling fault have the class `terminate`.
    if !fault.requested && !name.contains("(rolling-") {
        line.push_str(", not requested");
    }
    if let Some(reason) = fault.reasons.first() {
        let _ = write!(line, " ({reason})");
    }
    line
}

/// Wraps text to at most `max_lines` lines of `width` characters. An ellipsis marks truncation.
fn wrap(text: &str, width: usize, max_lines: usize) -> Vec<String> {
    // Avoid wrapping text that will be truncated anyway.
    let head: String = text.chars().take(width * (max_lines + 1)).collect();
    let text = visible(&head);
    let mut lines = vec![String::new()];
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        let mut word: Vec<char> = word.chars().collect();
        while let Some(line) = lines.last_mut() {
            let used = line.chars().count();
            let gap = usize::from(used > 0);
            if used + gap + word.len() <= width {
                line.extend(" ".chars().take(gap));
                line.extend(word.iter());
                break;
            }
            if used > 0 {
                lines.push(String::new());
            } else {
                line.extend(word.drain(..width));
                lines.push(String::new());
            }
        }
    }
    if lines.len() > max_lines {
        lines.truncate(max_lines);
        if let Some(last) = lines.last_mut() {
            *last = last.chars().take(width - 2).collect::<String>() + " …";
        }
    }
    lines
}

/// Wraps a command using shell line continuations.
fn wrap_command(command: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    if command.chars().count() <= width {
        return vec![command.to_owned()];
    }
    // A line break inside quotes would change the command.
    let (mut quote, mut is_escaped) = (None, false);
    let ends_word = |c: char| {
        match (quote, c) {
            _ if is_escaped => is_escaped = false,
            (None, ' ') => return true,
            (None | Some('"'), '\\') => is_escaped = true,
            (None, '\'' | '"') => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => {}
        }
        false
    };
    for word in command.split(ends_word) {
        let Some(line) = lines.last_mut() else { break };
        if !line.is_empty() && line.chars().count() + word.chars().count() + 3 > width {
            line.push_str(" \\");
            lines.push(format!("  {word}"));
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

/// Shortens untrusted text and escapes it to a single line without Markdown markup.
fn markdown(text: &str, length: usize) -> String {
    let mut out = String::new();
    for c in visible(&shorten(text, length)).chars() {
        match c {
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '&' => out.push_str("&amp;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '#' | '@' | '!' | '$' => {
                out.push('\\');
                out.push(c);
            }
            c => out.push(c),
        }
    }
    out
}

/// Returns a code block whose fence is longer than any run of backticks in `code`.
fn fenced(code: &str) -> String {
    let longest = code.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}sh\n{code}\n{fence}\n")
}

#[cfg(test)]
mod tests;
