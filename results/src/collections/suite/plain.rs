//! Renders suite results for a terminal. The failures and the verdict come last, where they stay in view.

use std::path::Path;

use super::campaign::CampaignResults;
use super::view::{CaseView, RunView, damage, listed, notable_runs, ranked_cases};
use crate::judgement::known::wanted::{TO_ACCEPT, WantedEntry, as_toml};
use crate::text::words::plain_count;
use crate::text::{columns, visible, visible_command, wrap, wrap_command};

const MAX_CASES: usize = 200;
const MAX_RUNS: usize = 10;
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
        let runs = notable_runs(&views);
        runs.iter().take(MAX_RUNS).for_each(|run| text.run(run, dir));
        text.gap();
        text.omitted(runs.len(), MAX_RUNS, "more run");
        text.wanted_entries(&runs[..runs.len().min(MAX_RUNS)]);
        let mut notes = [self.problems.clone(), self.notes.clone()].concat();
        for (label, names) in self.changes(&views) {
            notes.push(format!("{label}: {}", listed(&names, |name| (*name).to_owned())));
        }
        // One missing prerequisite often explains many cases.
        let mut shared: Vec<(String, Vec<&str>)> = Vec::new();
        let mut positions = std::collections::HashMap::new();
        for view in cases {
            for note in view.notes() {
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
        let indent = prefix.chars().count();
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
        let mut rows = vec![(" ", head.clone())];
        for view in cases {
            let seconds =
                view.case.median_seconds().map_or("–".to_owned(), |seconds| format!("{seconds:.1} s"));
            let cells = [view.case.name.clone(), view.share(), seconds, view.found(), view.controls()];
            rows.push((view.sign(), cells.map(|cell| visible(&cell).into_owned())));
        }
        let used =
            (0..head.len()).filter(|at| *at == 0 || rows[1..].iter().any(|(_, cells)| cells[*at] != "–"));
        let width = |at: usize| rows.iter().map(|(_, cells)| columns(&cells[at])).max().unwrap_or(0);
        let mut widths: Vec<_> = used.map(|at| (at, width(at))).collect();
        let others: usize = widths[1..].iter().map(|(_, width)| width + 2).sum();
        widths[0].1 = widths[0].1.min(self.width.saturating_sub(others + 2));
        let fits = widths[0].1 >= head[0].len();
        for (mut sign, mut cells) in rows.into_iter().skip(usize::from(!fits)) {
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

    /// Many runs need the same tables. They are not wrapped, so that they can be pasted.
    fn wanted_entries(&mut self, runs: &[&RunView<'_>]) {
        let mut entries: Vec<&WantedEntry> = Vec::new();
        for entry in runs.iter().flat_map(|run| run.wanted()) {
            if !entries.contains(&entry) {
                entries.push(entry);
            }
        }
        let Some(tables) = as_toml(entries) else { return };
        self.gap();
        self.add("", TO_ACCEPT);
        self.gap();
        self.lines.extend(tables.lines().map(str::to_owned));
        self.gap();
    }

    fn run(&mut self, view: &RunView<'_>, dir: &Path) {
        let finding = view.finding();
        self.gap();
        self.add(&format!("{} ", view.sign()), &view.case.name);
        self.add("  ", &view.caption(&finding));
        self.add("  ", &finding.line());
        view.promise().into_iter().chain(finding.further()).for_each(|sentence| self.add("  ", sentence));
        view.other_results(str::to_owned).iter().for_each(|other| self.add("  ", other));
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
