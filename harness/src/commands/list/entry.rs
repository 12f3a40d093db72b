//! One item of a list, as a line, with its details, or as JSON.

use std::io::IsTerminal;

use machines::output;
use results::text::{columns, fill, visible};
use serde_json::{Value as Json, json};

/// A narrower window wraps the lines of a table instead of losing their text.
const MIN_BRIEF_WIDTH: usize = 20;

pub(super) struct Entry {
    pub(super) name: String,
    pub(super) summary: String,
    /// What follows the name if the entry has only one line.
    pub(super) brief: String,
    /// The details as (label, text).
    pub(super) more: Vec<(&'static str, String)>,
    /// Why a target cannot run on this machine.
    pub(super) missing: Option<String>,
}

impl Entry {
    pub(super) fn new(name: &str, summary: &str) -> Self {
        let (name, summary) = (name.to_owned(), summary.to_owned());
        Entry { name, brief: summary.clone(), summary, more: Vec::new(), missing: None }
    }

    /// Adds a detail unless it is empty.
    pub(super) fn with(mut self, label: &'static str, text: impl Into<String>) -> Self {
        let text = text.into();
        if !text.is_empty() {
            self.more.push((label, text));
        }
        self
    }

    pub(super) fn details(&self) -> String {
        let mut lines = format!("{}\n{}", self.name, output::wrap("    ", 4, &self.summary));
        lines.extend(self.missing.iter().map(|reason| output::wrap("    missing: ", 8, &visible(reason))));
        for (key, text) in &self.more {
            // The keys are part of the JSON output and cannot change.
            lines += &match *key {
                "run" => output::wrap_command("    run: ", 8, text),
                "aims" => output::wrap("    nodes: ", 8, text),
                "endpoints" => output::wrap("    with --endpoint: ", 8, text),
                "of" => output::wrap("    applies to: ", 8, text),
                "option" => output::wrap("    --opt ", 8, text),
                "variety" => output::wrap("    - ", 8, text),
                key => output::wrap(&format!("    {key}: "), 8, text),
            };
        }
        lines
    }

    pub(super) fn to_json(&self) -> Json {
        let more: Vec<Json> = self.more.iter().map(|(label, text)| json!({*label: text})).collect();
        let mut object = json!({"name": self.name, "summary": self.summary, "more": more});
        if let Some(reason) = &self.missing {
            object["missing"] = json!(reason);
        }
        object
    }
}

/// Returns one line for each entry. A window gets the lines cut to its width, and a pipe gets them whole.
pub(super) fn table(entries: &[Entry]) -> String {
    let column = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0) + 2;
    let stdout = std::io::stdout();
    let is_window = stdout.is_terminal() || std::env::var_os("COLUMNS").is_some();
    let room = output::width(&stdout).saturating_sub(column).max(MIN_BRIEF_WIDTH);
    let line = |entry: &Entry| {
        let brief = if is_window { shortened(&entry.brief, room) } else { entry.brief.clone() };
        format!("{:<column$}{brief}", entry.name)
    };
    entries.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Cuts text after the last whole word that fits, and marks the cut.
fn shortened(text: &str, width: usize) -> String {
    match columns(text) <= width {
        true => text.to_owned(),
        false => format!("{} …", fill(text.split(' '), " ", width - 2)[0]),
    }
}
