//! Renders a hunt as `summary.md`, which is also the summary of a CI job.

use super::{Cell, Hunt};
use crate::judgement::known::wanted::{TO_ACCEPT, as_toml};
use crate::outputs::summary::markdown::{fenced, markdown};
use crate::text::visible_command;
use crate::text::words::{plain_count, upper_first};

const MAX_CHARS: usize = 2000;

impl Hunt {
    /// Renders the findings, the table of what was tested, and the gaps.
    pub fn markdown(&self) -> String {
        let text = |text: &str| markdown(text, MAX_CHARS);
        let mut blocks = vec![format!("## Hunt of {}: {}", text(&self.target), self.verdict())];
        blocks.extend(self.damage_lines().iter().map(|line| format!("**{}**", text(line))));
        blocks.push(format!("{}. Exit code {}.", self.effort(), self.exit_code));
        blocks.extend(self.doubt().map(|doubt| text(&doubt)));
        for (finding, related) in self.listed() {
            let related = Vec::from_iter(related.iter().map(|other| other.fingerprint.as_str()));
            let remark = finding.remark().map(|remark| format!(" ({remark})")).unwrap_or_default();
            blocks.push(format!("### {}", text(&(finding.fingerprint.clone() + &remark))));
            blocks.push(text(&finding.sentence));
            blocks.extend(finding.caveat().map(str::to_owned));
            let facts = [
                ("Seen in", Some(self.frequency(finding))),
                (
                    "Other symptoms, probably of the same defect",
                    Some(related.join("; ")).filter(|names| !names.is_empty()),
                ),
                ("Shrunk", finding.shrinking().map(str::to_owned)),
                ("Files", finding.folder.clone()),
            ];
            let fact = |(label, fact): (&str, Option<String>)| Some(format!("- {label}: {}\n", text(&fact?)));
            blocks.push(
                facts.into_iter().filter_map(fact).collect::<String>()
                    + "\n"
                    + &fenced("sh", &visible_command(&finding.rerun)),
            );
        }
        let (first, further) = self.split_entries();
        if let Some(entries) = as_toml(&first) {
            blocks.push(format!("### Known issues\n\n{TO_ACCEPT}\n\n{}", fenced("toml", &entries)));
        }
        if let Some(entries) = as_toml(&further) {
            let symptoms = plain_count(further.len(), "other symptom");
            blocks.push(format!("<details><summary>Also add the entries for {symptoms}</summary>"));
            blocks.push(fenced("toml", &entries));
            blocks.push("</details>".to_owned());
        }
        blocks.push("### What was tested\n\nEach cell has runs / faults / successful operations.".to_owned());
        let row = |first: &str, cell: &dyn Fn(&String) -> String| {
            self.workloads.iter().fold(format!("| {first} |"), |line, name| line + " " + &cell(name) + " |")
                + "\n"
        };
        let mut table = row("fault", &|name| text(name)) + &row("---", &|_| "---".to_owned());
        for variety in self.reached_varieties() {
            table += &row(&text(variety), &|workload| match self.cell(workload, variety) {
                Cell { runs: 0, .. } => "–".to_owned(),
                Cell { runs, faults, operations, .. } => format!("{runs} / {faults} / {operations}"),
            });
        }
        blocks.push(table);
        blocks.extend(self.remarks().iter().map(|line| text(line) + "."));
        blocks.extend(self.coverage().iter().map(|line| upper_first(line) + "."));
        let gap = |(label, names): (String, Vec<String>)| {
            format!("- {}: {}\n", text(&upper_first(&label)), text(&names.join(", ")))
        };
        blocks.push(self.gaps().into_iter().map(gap).collect());
        blocks.iter().map(|block| block.trim_end()).collect::<Vec<_>>().join("\n\n") + "\n"
    }
}
