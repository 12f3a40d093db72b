//! Renders the summary as Markdown, for `summary.md` and the job summary of a pipeline.

use std::fmt::Write as _;

use super::lead::paragraph;
use super::{FullSummary, MAX_TABLE_ROWS};
use crate::account::room::damage_lines;
use crate::account::{promise, scenarios};
use crate::judgement::claims;
use crate::judgement::rules::coverage::installed;
use crate::judgement::rules::progress::Served;
use crate::record::context::{Context, SuiteCase};
use crate::text::{shorten, visible, visible_command, visible_lines};

impl FullSummary<'_> {
    /// Renders the summary as a Markdown section.
    pub fn markdown(&self) -> String {
        let (results, explanation, mark) = (self.results, self.explanation(), self.mark());
        let mut out = String::new();
        for damage in damage_lines(results) {
            let _ = writeln!(out, "**{}**\n", markdown(&damage, 1000));
        }
        let _ = write!(
            out,
            "## {} {}: {}\n\n**{}**\n\n{}\n\n",
            mark.emoji,
            mark.word,
            markdown(&results.title(), 100),
            markdown(explanation.title.trim(), 300),
            markdown(&paragraph(&explanation), 2000)
        );
        for note in promise::line(results).iter().chain(&explanation.notes) {
            let _ = writeln!(out, "{}\n", markdown(note, 1000));
        }
        if !explanation.log_tail.is_empty() {
            let log = fenced("text", &visible_lines(&explanation.log_tail.join("\n")));
            let _ = writeln!(out, "The end of the {}:\n\n{log}", explanation.log_name());
        }
        item(&mut out, "Claims", claims::lines(&self.overview.claims));
        item(&mut out, "Also found", explanation.other_kinds());
        item(&mut out, "Line", explanation.source.clone());
        item(&mut out, "Broken invariant", explanation.invariant.clone());
        item(&mut out, "When", self.when(&explanation));
        item(&mut out, "Fault", explanation.fault_sentence.clone());
        item(&mut out, "Observed", self.event_lines().into_iter().take(MAX_TABLE_ROWS));
        item(&mut out, "Next", explanation.next_step.clone());
        match self.report {
            Some(report @ crate::record::store::file::REPORT) => {
                out += &format!("- Report: [{report}]({report})\n")
            }
            report => item(&mut out, "Report", report.map(str::to_owned)),
        }
        out.push('\n');
        if let Some(command) = results.rerun() {
            let _ = writeln!(out, "Run it again:\n\n{}", fenced("sh", &visible_command(command)));
        }
        if let Some(sentence) = self.frequency() {
            let _ = writeln!(out, "{}\n", markdown(&sentence, 300));
        }
        for warning in &self.overview.warnings {
            let _ = writeln!(out, "**Warning:** {}\n", markdown(warning, 1000));
        }
        out.push_str("### Details\n\n");
        if !self.never_began() {
            self.write_tables(&mut out);
            item(&mut out, "Operations", [self.operations_line()]);
        }
        item(&mut out, "Scenarios", scenarios::lines_of_run(results));
        item(&mut out, "Limit", self.limit_lines());
        item(&mut out, "Recovery", self.recovery_line());
        item(&mut out, "No fault", self.unexplained_line());
        item(&mut out, "Error", self.error_lines());
        item(&mut out, "Data on", claims::tested_shards(&self.overview.claims));
        item(&mut out, "Servers", self.server_lines());
        item(&mut out, "State", self.state_lines().into_iter().take(MAX_TABLE_ROWS));
        let changed = promise::changed_settings(results)
            .map(|(setting, default)| format!("{setting} (default: {default})"));
        item(&mut out, "Changed setting", changed);
        self.write_context(&mut out);
        out
    }

    fn write_context(&self, out: &mut String) {
        let Context { commit, branch, host, pipeline, suite, .. } = Context::of(&self.results.plan);
        item(out, "Started", self.overview.clock.start());
        item(out, "Exit code", [self.results.exit_code.to_string()]);
        item(out, "Seed", self.results.seed.map(|seed| seed.to_string()));
        item(out, "Commit", commit);
        item(out, "Branch", branch);
        item(out, "Host", host);
        if let Some(pipeline) = pipeline {
            let name = markdown(&format!("{}, {}", pipeline.system, pipeline.name), 300);
            let _ = writeln!(
                out,
                "- Pipeline: {}",
                pipeline.url.map_or(name.clone(), |url| format!("[{name}]({url})"))
            );
        }
        if let Some(SuiteCase { name, case, campaign, expected, control }) = suite {
            item(out, "Suite", [name]);
            item(
                out,
                if control { "Control of case" } else { "Case" },
                [format!("{case}, expected {expected}")],
            );
            item(out, "Campaign", campaign);
        }
    }

    fn write_tables(&self, out: &mut String) {
        let results = self.results;
        if !results.checkers.0.is_empty() {
            out.push_str("| checker | verdict | algorithm | time |\n|---|---|---|---:|\n");
            for (name, result) in results.shown_checkers() {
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
        if results.stopped_at_proof() {
            item(out, "Injected", [installed(&coverage.faults)]);
            out.push('\n');
            return self.write_outage_table(out);
        }
        let sentences = [Some(coverage.reason.clone()), self.overview.reach.sentence()];
        let text = Vec::from_iter(sentences.into_iter().flatten()).join(" ");
        let _ = writeln!(out, "Coverage: {}\n", markdown(&text, 1500));
        if !coverage.faults.is_empty() {
            out.push_str(
                "| fault | requested | injected | skipped | indeterminate | healed | served meanwhile \
                 | changes among them |\n",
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
        self.write_outage_table(out);
    }
}

fn item(out: &mut String, label: &str, texts: impl IntoIterator<Item = String>) {
    for text in texts {
        let _ = writeln!(out, "- {label}: {}", markdown(&text, 4000));
    }
}

/// Shortens untrusted text and escapes it to a single line without Markdown markup.
pub(crate) fn markdown(text: &str, length: usize) -> String {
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
pub fn fenced(language: &str, code: &str) -> String {
    let longest = code.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}{language}\n{code}\n{fence}\n")
}
