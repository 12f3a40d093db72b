//! Tells the cause of a violation in a few lines.

use super::cause::Cause;
use super::{Entry, Journal, Kind};
use crate::explanation::words::{clean, list, moment};

const MAX_LINES: usize = 12;
const MAX_CONTENT: usize = 90;

/// Entries that one line tells, such as a message to several servers.
struct Line<'a> {
    entries: Vec<&'a Entry>,
    /// Lines with a lower rank are kept first.
    rank: u8,
}

impl Cause {
    /// Returns lines such as `3.209 s: n1 sent Commit to n2 (dropped: partition)`, in order of time.
    pub(crate) fn story(&self, journal: &Journal) -> Vec<String> {
        let mut lines: Vec<Line<'_>> = Vec::new();
        for entry in self.entries.iter().map(|at| &journal.entries[*at]) {
            let Some(rank) = self.rank(entry) else { continue };
            let is_same = |line: &&mut Line<'_>| {
                let it = line.entries[0];
                let is_alike = (it.event, &it.message_type, &it.text, &it.lost)
                    == (entry.event, &entry.message_type, &entry.text, &entry.lost);
                let is_near =
                    entry.time - it.time < 10_000_000 && entry.client().is_none() && it.client().is_none();
                is_alike && is_near && it.state == entry.state && (it.node == entry.node || it.to == entry.to)
            };
            match lines.iter_mut().rev().find(is_same) {
                Some(line) => line.entries.push(entry),
                None => lines.push(Line { entries: vec![entry], rank }),
            }
        }
        while lines.len() > MAX_LINES {
            let distance = |line: &Line<'_>| (line.entries[0].id as usize).abs_diff(self.focus);
            let least = (0..lines.len()).max_by_key(|at| (lines[*at].rank, distance(&lines[*at])));
            lines.remove(least.unwrap_or_default());
        }
        lines
            .iter()
            .map(|line| format!("{}: {}", moment(line.entries[0].time), sentence(&line.entries)))
            .collect()
    }

    fn rank(&self, entry: &Entry) -> Option<u8> {
        let at = entry.id as usize;
        Some(match entry.event {
            Kind::Conflict | Kind::Fact => 0,
            _ if at == self.focus || self.answer == Some(at) => 0,
            _ if self.anchors.contains(&at) => {
                if self.conflict.is_some() {
                    3
                } else {
                    1
                }
            }
            Kind::Message if !entry.lost.is_empty() || entry.copy => 2,
            Kind::Crash | Kind::Start | Kind::Pause | Kind::Resume => 2,
            Kind::State if entry.state.get("role").is_some_and(Option::is_some) => 2,
            Kind::Log => 3,
            Kind::Message => 4,
            Kind::State | Kind::Fsync | Kind::End => return None,
        })
    }
}

fn sentence(entries: &[&Entry]) -> String {
    let names = |name: fn(&Entry) -> &String| {
        let mut names: Vec<String> = Vec::new();
        for name in entries.iter().map(|entry| clean(name(entry), 30)) {
            names.extend((!names.contains(&name)).then_some(name));
        }
        list(&names)
    };
    let (entry, who) = (entries[0], names(|entry| &entry.node));
    let text = clean(&entry.text, 2 * MAX_CONTENT);
    match entry.event {
        Kind::Message => {
            let fate = match entry.lost.as_str() {
                "" if entry.copy => " (duplicate)".to_owned(),
                "" => String::new(),
                reason => format!(" (dropped: {})", clean(reason, 40)),
            };
            format!("{who} → {}: {}{fate}", names(|entry| &entry.to), clean(&entry.content(), MAX_CONTENT))
        }
        Kind::State => {
            let field = |name: &str| entry.state.get(name).and_then(Option::as_deref).map(|it| clean(it, 40));
            let term = field("term").map(|term| format!(" in term {term}")).unwrap_or_default();
            format!("{who} became {}{term}", field("role").unwrap_or_default())
        }
        Kind::Conflict => text,
        Kind::Fact => format!("{who} {text}"),
        Kind::Start => format!("{who} started"),
        Kind::Pause => format!("{who} was paused"),
        Kind::Resume => format!("{who} continued"),
        Kind::Crash => format!("{who} stopped ({text})"),
        Kind::Log | Kind::Fsync | Kind::End => format!("{who}: {text}"),
    }
}
