//! Renders suite results as Markdown for a CI job summary.

use std::fmt::Write as _;

use super::{CaseResult, RunOutcome, Skipped, SuiteResults, SuiteRun};
use crate::text::{shorten, visible};

const MAX_REASON_CHARS: usize = 160;
/// The maximum number of notes below the table.
const MAX_NOTES: usize = 100;

impl SuiteResults {
    /// Renders a table of the cases, followed by a list of unexpected results.
    pub fn markdown(&self) -> String {
        let mut out = format!("# {}\n\n{}\n\n", cell(&self.title), self.summary_line());
        out.push_str(
            "| | case | as expected | median s to detection | found | control |\n|---|---|---|---|---|---|\n",
        );
        for case in &self.cases {
            let _ = writeln!(out, "{}", case.row());
        }
        let notes = self.cases.iter().flat_map(CaseResult::notes).collect::<Vec<_>>();
        if !notes.is_empty() {
            let _ = write!(out, "\n{}\n", notes[..notes.len().min(MAX_NOTES)].join("\n"));
        }
        if notes.len() > MAX_NOTES {
            let _ = writeln!(out, "- and {} more, in results.json", notes.len() - MAX_NOTES);
        }
        out
    }

    /// Returns a one-line summary such as `not as expected (3 runs): 2 as expected, 1 found a
    /// violation`.
    pub fn summary_line(&self) -> String {
        let runs: usize = self.cases.iter().map(|case| case.runs.len()).sum();
        let counts = [
            (RunOutcome::Expected, "as expected"),
            (RunOutcome::Known, "known"),
            (RunOutcome::Violation, "found a violation"),
            (RunOutcome::Absent, "missed the expected failure"),
            (RunOutcome::NotRecovered, "did not recover"),
            (RunOutcome::Unknown, "unknown"),
            (RunOutcome::Harness, "harness failures"),
        ];
        let counts = counts.map(|(outcome, label)| (self.count(outcome), label));
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        let mut parts: Vec<String> = counts.map(|(count, label)| format!("{count} {label}")).collect();
        let skipped = self.cases.iter().filter(|case| case.skipped.is_some()).count();
        parts.extend((skipped > 0).then(|| counted(skipped, "case") + " skipped or cut short"));
        parts.extend((self.retried() > 0).then(|| counted(self.retried(), "harness failure") + " retried"));
        if !self.missing_shards.is_empty() {
            let missing: Vec<String> = self.missing_shards.iter().map(usize::to_string).collect();
            parts.push(format!("shards missing: {}", missing.join(", ")));
        }
        format!("{} ({}): {}", self.verdict(), counted(runs, "run"), parts.join(", "))
    }
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl CaseResult {
    fn row(&self) -> String {
        let name = code(&self.name);
        if let (Some(skipped), true) = (&self.skipped, self.runs.is_empty()) {
            return format!("| – | `{name}` | skipped: {} | | | |", cell(skipped.reason()));
        }
        let sign = match self.exit_code() {
            0 => "✓",
            2 => "?",
            _ => "✕",
        };
        let seconds = self.median_seconds().map_or("–".to_owned(), |seconds| format!("{seconds:.1}"));
        let control = match self.controls.len() {
            0 if self.planned_controls > 0 => "not run".to_owned(),
            0 => "–".to_owned(),
            all => format!("valid {} of {all}", self.valid_controls()),
        };
        let cut = if self.runs.len() < self.planned && self.skipped.is_some() {
            format!(" ({} planned)", self.planned)
        } else {
            String::new()
        };
        format!(
            "| {sign} | `{name}` | {} of {}{cut} | {seconds} | {} | {control} |",
            self.met(),
            self.runs.len(),
            cell(&self.found()),
        )
    }

    /// Returns a note for each unexpected run and each known issue that expired or no longer occurs.
    fn notes(&self) -> Vec<String> {
        let unexpected = self.runs.iter().filter(|run| !run.meets(&self.expected)).map(|run| ("", run));
        let controls = self.controls.iter().filter(|run| run.exit_code != 0).map(|run| ("control, ", run));
        let note = |(what, run): (&str, &SuiteRun)| {
            let known = match self.outcome(run) {
                RunOutcome::Known if what.is_empty() => " (known)",
                _ => "",
            };
            let SuiteRun { exit_code, reason, .. } = run;
            format!(
                "- `{}`, {what}{}: exit code {exit_code}{known}, {}",
                code(&self.name),
                run.name(),
                cell(reason)
            )
        };
        let mut notes: Vec<String> = unexpected.chain(controls).map(note).collect();
        let about = |known: &super::KnownIssue, text: &str| {
            format!(
                "- `{}`, known issue {}: {text} ({})",
                code(&self.name),
                cell(&known.anomaly),
                cell(&known.link)
            )
        };
        notes.extend(
            self.missing_known_issues()
                .map(|known| about(known, "no longer occurs; if it is fixed, remove it from the suite")),
        );
        let expired = self.known.iter().filter(|known| known.expired);
        notes.extend(expired.map(|known| about(known, &format!("expired after {}", known.until))));
        notes
    }
}

impl Skipped {
    /// Returns the reason as text.
    pub fn reason(&self) -> &str {
        match self {
            Skipped::Missing(what) => what,
            Skipped::Budget => "the time budget ran out",
            Skipped::CutOff => "the suite was interrupted",
        }
    }
}

/// Shortens and escapes text for a table cell.
fn cell(text: &str) -> String {
    let text = visible(&shorten(text, MAX_REASON_CHARS)).replace('|', "\\|");
    text.replace('<', "&lt;")
}

/// Like [`cell`], for text between backticks.
fn code(text: &str) -> String {
    cell(text).replace('`', "'")
}
