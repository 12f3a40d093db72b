//! Renders suite results as Markdown for a CI job summary.

use std::fmt::Write as _;

use super::Skipped;
use super::campaign::CampaignResults;
use super::defects::{Defect, defects, wanted_entries};
use super::view::{CaseView, address, damage, listed, ranked_cases, sign};
use crate::judgement::known::wanted::{TO_ACCEPT, as_toml};
use crate::outputs::summary::markdown::fenced;
use crate::record::exit_code;
use crate::text::words::plain_count;
use crate::text::{shorten, visible, visible_command};

const MAX_CELL_CHARS: usize = 200;
const MAX_REASON_CHARS: usize = 1000;
const MAX_COMMAND_CHARS: usize = 4000;
/// The maximum number of items in a list.
const MAX_NOTES: usize = 100;
/// Further failures follow the table of cases, so that they do not push it out of reach.
const MAX_LEADING: usize = 10;
/// The maximum size of each of the five lists and tables. GitHub drops a summary of more than 1 MiB.
const MAX_SECTION_BYTES: usize = 160_000;
/// The number of earlier campaigns in the table of the trend.
const MAX_EARLIER: usize = 7;

impl CampaignResults {
    /// Renders `summary.md`: the failures, the missing results, the cases and the trend, in less than 1 MiB.
    pub fn markdown(&self) -> String {
        self.summary(&|path| format!("[{}]({})", code(path), address(path)))
    }

    /// Renders the summary for the page of a CI job, from which a relative link reaches no file.
    pub fn job_summary(&self) -> String {
        let url = self.pipeline().and_then(|pipeline| pipeline.url);
        let place = url.map_or("the results".to_owned(), |url| format!("the [artifacts]({url}#artifacts)"));
        self.summary(&|path| format!("{} in {place}", code(path)))
    }

    fn summary(&self, link: &dyn Fn(&str) -> String) -> String {
        let views = self.views();
        let cases = ranked_cases(&views);
        let defects = defects(&views);
        let mut out = format!("# {}\n\n{}\n", cell(&self.suite.title), self.heading(&views).line());
        list(&mut out, &mut damage(&views).into_iter().map(|text| sentence(text)));
        let mut facts: Vec<_> =
            self.circumstances().iter().map(|(name, value)| format!("{name} {}", code(value))).collect();
        facts.extend(self.pipeline().and_then(|job| Some(format!("[{}]({})", code(&job.name), job.url?))));
        if !facts.is_empty() {
            let _ = writeln!(out, "\n{}", facts.join(" · "));
        }
        list(&mut out, &mut self.problems.iter().chain(&self.notes).map(|text| sentence(text)));
        let notes = fitting(&mut defects.iter().take(MAX_NOTES).map(|defect| defect_note(defect, link)));
        let failing = defects[..notes.len()].partition_point(|defect| defect.first.fails);
        let (failures, others) = notes.split_at(failing);
        let (leading, further) = failures.split_at(failures.len().min(MAX_LEADING));
        section(&mut out, "Failures", leading);
        self.write_cases(&mut out, &cases);
        section(&mut out, "More failures", further);
        section(&mut out, "Results that do not fail their case", others);
        if notes.len() < defects.len() {
            let _ = writeln!(out, "\nAnd {} more, in results.json.", defects.len() - notes.len());
        }
        self.write_trend(&mut out, &views);
        out
    }

    fn write_cases(&self, out: &mut String, ranked: &[&CaseView<'_>]) {
        if ranked.is_empty() {
            return;
        }
        out.push_str("\n## Cases\n");
        let notes =
            ranked.iter().flat_map(|view| view.notes().into_iter().map(|note| (&view.case.name, note)));
        list(out, &mut notes.map(|(name, note)| format!("{}: {}", code(name), sentence(&note))));
        let (head, rule) = if self.trend.is_empty() { ("", "") } else { (" earlier |", "---|") };
        let _ = writeln!(out, "\n| | case | as expected | median s to detection | found | control |{head}");
        let _ = writeln!(out, "|---|---|---|---|---|---|{rule}");
        let rows = fitting(&mut ranked.iter().map(|view| match self.trend.is_empty() {
            true => row(view),
            false => format!("{} {} |", row(view), self.trend.signs(&view.case.name)),
        }));
        for row in &rows {
            let _ = writeln!(out, "{row}");
        }
        if let omitted @ [_, ..] = &ranked[rows.len()..] {
            let passed = omitted.iter().filter(|view| view.verdict.exit_code == exit_code::VALID).count();
            let omitted = plain_count(omitted.len(), "case");
            let _ = writeln!(out, "\nThe table omits {omitted}, of which {passed} passed; see index.html.");
        }
    }

    fn write_trend(&self, out: &mut String, views: &[CaseView<'_>]) {
        if self.trend.is_empty() {
            return;
        }
        out.push_str("\n## Trend\n");
        let mut changes = self
            .changes(views)
            .into_iter()
            .map(|(label, cases)| format!("{label}: {}", listed(&cases, |name| code(name))));
        list(out, &mut changes);
        out.push_str("\n| | earlier campaign | day | base seed | as expected |\n|---|---|---|---|---|\n");
        for earlier in self.trend.campaigns.iter().rev().take(MAX_EARLIER) {
            let seed = earlier.seed.map(|seed| seed.to_string());
            let [id, day, seed] =
                [&earlier.id, &earlier.day, &seed].map(|text| cell(text.as_deref().unwrap_or("–")));
            let sign = sign(earlier.exit_code);
            let _ = writeln!(out, "| {sign} | {id} | {day} | {seed} | {} of {} |", earlier.met, earlier.runs);
        }
    }
}

/// Returns the first lines that fit into a section.
fn fitting(lines: &mut dyn Iterator<Item = String>) -> Vec<String> {
    let mut bytes = 0;
    let fits = |line: &String| {
        bytes += line.len() + 1;
        bytes <= MAX_SECTION_BYTES
    };
    lines.take_while(fits).collect()
}

/// Writes the first items as a list and counts the rest.
fn list(out: &mut String, items: &mut dyn Iterator<Item = String>) {
    let first: Vec<String> = (&mut *items).take(MAX_NOTES).collect();
    let total = first.len() + items.count();
    let mut lines = fitting(&mut first.into_iter());
    if lines.len() < total {
        lines.push(format!("and {} more, in results.json", total - lines.len()));
    }
    if !lines.is_empty() {
        let _ = writeln!(out, "\n- {}", lines.join("\n- "));
    }
}

fn section(out: &mut String, title: &str, notes: &[String]) {
    if !notes.is_empty() {
        let _ = writeln!(out, "\n## {title}\n\n{}", notes.join("\n\n"));
    }
}

fn row(view: &CaseView<'_>) -> String {
    let case = view.case;
    let name = code(&case.name);
    if let Some(reason) = view.reason_in_row() {
        return format!("| – | {name} | skipped: {} | | | |", sentence(reason));
    }
    let seconds = case.median_seconds().map_or("–".to_owned(), |seconds| format!("{seconds:.1}"));
    let (sign, share, found, controls) = (view.sign(), view.share(), cell(&view.found()), view.controls());
    format!("| {sign} | {name} | {share} | {seconds} | {found} | {controls} |")
}

fn defect_note(defect: &Defect<'_, '_>, link: &dyn Fn(&str) -> String) -> String {
    let view = defect.first;
    let finding = view.finding();
    let mut note = format!("### {} {}\n\n", view.sign(), sentence(&finding.title));
    let _ = writeln!(note, "{} · {}\n", code(&view.case.name), cell(&view.caption(&finding)));
    // Any other character could open a block at the start of a line.
    if !finding.sentence.starts_with(char::is_alphabetic) {
        note.push_str("Reason: ");
    }
    let sentences: Vec<_> = [finding.sentence.as_str()]
        .into_iter()
        .chain(view.promise())
        .chain(finding.further())
        .map(sentence)
        .collect();
    let _ = writeln!(note, "{}", sentences.join(" "));
    let files = view.files().map(|(label, path)| format!("{label}: {}", link(&path)));
    let extent = defect.extent().map(|extent| format!("seen in {extent}"));
    list(&mut note, &mut extent.into_iter().chain(files).chain(defect.other_results(sentence)));
    note += &format!("\n{}", command(&view.rerun()));
    if let Some(entries) = as_toml(wanted_entries(std::slice::from_ref(defect))) {
        note += &format!("\n\n{TO_ACCEPT}\n\n{}", fenced("toml", &entries).trim_end());
    }
    note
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
    escape(&plain(&shorten(text, MAX_CELL_CHARS)))
}

/// Like [`cell`], with room for a cause and its remedy.
fn sentence(text: &str) -> String {
    escape(&plain(&shorten(text, MAX_REASON_CHARS)))
}

/// Keeps text from becoming emphasis or code. An underscore inside a word means nothing in Markdown.
fn plain(text: &str) -> String {
    let (mut out, text) = (String::with_capacity(text.len()), visible(text));
    for (at, c) in text.char_indices() {
        let is_in_word =
            || out.ends_with(char::is_alphanumeric) && text[at + 1..].starts_with(char::is_alphanumeric);
        if matches!(c, '\\' | '`' | '*' | '~') || (c == '_' && !is_in_word()) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

/// Keeps text from ending a cell or becoming HTML, an image or a link with a hidden address.
fn escape(text: &str) -> String {
    visible(text).replace('|', "\\|").replace('<', "&lt;").replace("](", "]\\(").replace("]:", "]\\:")
}

/// Formats a command so that it can be copied from the rendered summary.
fn command(text: &str) -> String {
    let text = visible_command(&shorten(text, MAX_COMMAND_CHARS));
    if !text.contains(['`', '<']) {
        return format!("```sh\n{text}\n```");
    }
    let escape = |c: char| match c {
        '<' => "&lt;".to_owned(),
        '\\' | '`' | '*' | '_' | '[' | '&' | '~' | '$' => format!("\\{c}"),
        _ => c.to_string(),
    };
    format!("run again: {}", text.chars().map(escape).collect::<String>())
}

/// Formats a name as code. One that could be a tag is escaped text, because an entity would show between backticks.
fn code(text: &str) -> String {
    if text.contains('<') {
        return crate::outputs::summary::markdown::markdown(text, MAX_CELL_CHARS);
    }
    format!("`{}`", visible(&shorten(text, MAX_CELL_CHARS)).replace('|', "\\|").replace('`', "'"))
}
