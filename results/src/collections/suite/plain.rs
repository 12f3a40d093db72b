//! Renders suite results for a terminal or a log. The failures and the verdict come last, where they stay in view.

use std::path::Path;

use super::campaign::CampaignResults;
use super::defects::{Defect, defects, wanted_entries};
use super::view::{CaseView, damage, listed, ranked_cases};
use crate::judgement::known::wanted::{TO_ACCEPT, as_toml};
use crate::text::words::plain_count;
use crate::text::{columns, visible, visible_command, wrap, wrap_command};

const MAX_CASES: usize = 200;
const MAX_DEFECTS: usize = 10;
const MAX_NOTES: usize = 20;
/// The maximum number of lines for one sentence.
const MAX_LINES: usize = 12;
const MIN_WIDTH: usize = 30;

struct Text {
    lines: Vec<String>,
    width: usize,
}

impl CampaignResults {
    /// Renders the cases, the failures and the verdict in `width` columns. `dir` holds the results.
    pub fn terminal(&self, dir: &Path, width: usize) -> String {
        let views = self.views();
        let cases = ranked_cases(&views);
        let mut text = Text { lines: Vec::new(), width: width.max(MIN_WIDTH) };
        damage(&views).iter().for_each(|line| text.add("", line));
        text.add("", &self.suite.title);
        let facts: Vec<_> =
            self.circumstances().iter().map(|(name, value)| format!("{name} {value}")).collect();
        text.add("", &facts.join(" · "));
        text.table(&cases[..cases.len().min(MAX_CASES)]);
        text.omitted(cases.len(), MAX_CASES, "more case");
        let defects = defects(&views);
        let shown = &defects[..defects.len().min(MAX_DEFECTS)];
        for defect in shown {
            text.defect(defect, dir);
        }
        text.gap();
        text.omitted(defects.len(), MAX_DEFECTS, "more result");
        text.wanted_entries(shown);
        let mut notes = [self.problems.clone(), self.notes.clone()].concat();
        for (label, names) in self.changes(&views) {
            notes.push(format!("{label}: {}", listed(&names, |name| (*name).to_owned())));
        }
        // One missing prerequisite often explains many cases.
        let mut shared: Vec<(String, Vec<&str>)> = Vec::new();
        let mut positions = std::collections::HashMap::new();
        for (row, view) in cases.into_iter().enumerate() {
            let mut of_case = view.notes();
            if let Some(reason) = view.reason_in_row().filter(|_| row < MAX_CASES) {
                let missing = view.missing();
                let has_one_cause = missing.len() == 1;
                of_case.retain(|note| note != reason && !(has_one_cause && missing.contains(note)));
            }
            for note in of_case {
                let at = *positions.entry(note.clone()).or_insert(shared.len());
                shared.extend((at == shared.len()).then(|| (note, Vec::new())));
                shared[at].1.push(&view.case.name);
            }
        }
        notes.extend(
            shared
                .iter()
                .map(|(note, names)| format!("{}: {note}", listed(names, |name| (*name).to_owned()))),
        );
        notes.iter().take(MAX_NOTES).for_each(|note| text.add("- ", note));
        text.omitted(notes.len(), MAX_NOTES, "more note");
        text.gap();
        text.add("", &self.heading(&views).line());
        text.lines.join("\n")
    }
}

impl Text {
    fn add(&mut self, prefix: &str, text: &str) {
        let indent = columns(prefix);
        for (number, line) in wrap(text, self.width - indent, MAX_LINES).iter().enumerate() {
            self.lines.push(format!("{:indent$}{line}", if number == 0 { prefix } else { "" }));
        }
    }

    fn gap(&mut self) {
        if self.lines.last().is_some_and(|line| !line.is_empty()) {
            self.lines.push(String::new());
        }
    }

    fn omitted(&mut self, count: usize, limit: usize, noun: &str) {
        if count > limit {
            self.add("", &format!("and {}, in index.html", plain_count(count - limit, noun)));
        }
    }

    /// Writes aligned columns, with a long name on its own line. In a narrow window, labels each value instead.
    fn table(&mut self, cases: &[&CaseView<'_>]) {
        if cases.is_empty() {
            return;
        }
        self.gap();
        let head = ["case", "as expected", "detected", "found", "control"].map(str::to_owned);
        let mut rows = vec![(" ", head.clone(), None)];
        for view in cases {
            let seconds =
                view.case.median_seconds().map_or("–".to_owned(), |seconds| format!("{seconds:.1} s"));
            let cells = [view.case.name.clone(), view.share(), seconds, view.found(), view.controls()];
            rows.push((view.sign(), cells.map(|cell| visible(&cell).into_owned()), view.reason_in_row()));
        }
        let used =
            (0..head.len()).filter(|at| *at == 0 || rows[1..].iter().any(|(_, cells, _)| cells[*at] != "–"));
        let width = |at: usize| rows.iter().map(|(_, cells, _)| columns(&cells[at])).max().unwrap_or(0);
        let mut widths: Vec<_> = used.map(|at| (at, width(at))).collect();
        let others: usize = widths[1..].iter().map(|(_, width)| width + 2).sum();
        widths[0].1 = widths[0].1.min(self.width.saturating_sub(others + 2));
        let fits = widths[0].1 >= head[0].len();
        for (mut sign, mut cells, skip_reason) in rows.into_iter().skip(usize::from(!fits)) {
            if let Some(reason) = skip_reason {
                self.skipped_row(sign, &cells[0], widths[0].1, reason);
                continue;
            }
            if !fits || columns(&cells[0]) > widths[0].1 {
                self.add(&format!("{sign} "), &std::mem::take(&mut cells[0]));
                sign = " ";
            }
            if fits {
                let cells: Vec<_> = widths
                    .iter()
                    .map(|&(at, width)| cells[at].clone() + &" ".repeat(width - columns(&cells[at])))
                    .collect();
                self.lines.push(format!("{sign} {}", cells.join("  ").trim_end()));
            } else {
                let facts = head.iter().zip(&cells).skip(1).filter(|(_, cell)| *cell != "–");
                self.add(
                    "    ",
                    &facts.map(|(name, cell)| format!("{name}: {cell}")).collect::<Vec<_>>().join("; "),
                );
            }
        }
    }

    /// The reason takes the place of all other columns, or the next line if the names leave it little room.
    fn skipped_row(&mut self, sign: &str, name: &str, name_width: usize, reason: &str) {
        let text = format!("skipped: {reason}");
        if columns(name) <= name_width && name_width <= self.width / 2 {
            let padding = " ".repeat(name_width - columns(name));
            self.add(&format!("{sign} {name}{padding}  "), &text);
        } else {
            self.add(&format!("{sign} "), name);
            self.add("    ", &text);
        }
    }

    /// The tables are not wrapped, so that they can be pasted.
    fn wanted_entries(&mut self, defects: &[Defect<'_, '_>]) {
        let Some(tables) = as_toml(wanted_entries(defects)) else { return };
        self.gap();
        self.add("", TO_ACCEPT);
        self.gap();
        self.lines.extend(tables.lines().map(str::to_owned));
        self.gap();
    }

    fn defect(&mut self, defect: &Defect<'_, '_>, dir: &Path) {
        let view = defect.first;
        let finding = view.finding();
        self.gap();
        self.add(&format!("{} ", view.sign()), &view.case.name);
        self.add("  ", &view.caption(&finding));
        self.add("  ", &finding.line());
        view.promise().into_iter().chain(finding.further()).for_each(|sentence| self.add("  ", sentence));
        defect.other_results(str::to_owned).iter().for_each(|other| self.add("  ", other));
        if let Some(extent) = defect.extent() {
            self.add("  seen in    ", &extent);
        }
        if let Some((label, path)) = view.files() {
            self.lines.push(format!("  {label:11}{}", visible(&dir.join(path).to_string_lossy())));
        }
        for (number, line) in
            wrap_command(&visible_command(&view.rerun()), self.width - 13).iter().enumerate()
        {
            self.lines.push(format!("  {:11}{line}", if number == 0 { "run again" } else { "" }));
        }
    }
}
