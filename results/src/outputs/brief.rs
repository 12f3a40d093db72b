//! The output of `stormglass explain`, which always has fewer than 2,000 bytes.

use checkers::internal::cold;
use serde_json::{Value as Json, json};

use crate::account::explanation::{Explanation, KeyOperation, Role};
use crate::account::promise;
use crate::account::room::damage_lines;
use crate::record::run_results::{FORMAT, RunResults};
use crate::text::words::clean;
use crate::text::{visible, visible_command, wrap};

/// Leaves room for the final line break.
const MAX_BYTES: usize = 1998;

/// The format of a brief explanation.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum BriefFormat {
    /// Lines for a terminal with this many columns.
    Text(usize),
    /// One line of JSON.
    Json,
}

pub(crate) fn wrapped(label: &str, text: &str, width: usize) -> String {
    let lines = wrap(text, width.max(40).saturating_sub(label.len()), usize::MAX);
    label.to_owned() + &lines.join(&format!("\n{}", " ".repeat(label.len())))
}

/// How much one attempt to fit the limit keeps.
#[derive(Clone, Copy)]
pub(crate) struct Room {
    /// The number of items of each list.
    pub(crate) items: usize,
    /// The bytes of each sentence.
    prose: usize,
    /// The bytes of a command, path or key. These are useless if shortened, so longer ones are left out.
    pub(crate) exact: usize,
}

impl Room {
    pub(crate) fn cut(self, text: &str) -> String {
        clean(text, self.prose)
    }

    pub(crate) fn whole(self, text: &str) -> Option<String> {
        Some(visible(text).into_owned()).filter(|text| (1..=self.exact).contains(&text.len()))
    }

    pub(crate) fn command(self, command: &str) -> Option<String> {
        self.whole(&visible_command(command))
    }
}

pub(crate) fn fit(render: impl Fn(Room) -> String) -> String {
    let steps = [(8, 700), (5, 700), (3, 500), (2, 400), (2, 250), (2, 120)];
    let rooms =
        [900, 200].into_iter().flat_map(|exact| steps.map(|(items, prose)| Room { items, prose, exact }));
    let fitting = rooms.map(&render).find(|text| text.len() <= MAX_BYTES);
    fitting.unwrap_or_else(|| render(Room { items: 0, prose: 60, exact: 60 }))
}

impl Explanation {
    /// Renders the explanation of `results` in under 2 kB.
    pub fn brief(&self, results: &RunResults, format: BriefFormat) -> String {
        fit(|room| match format {
            BriefFormat::Text(width) => self.text(results, room, width),
            BriefFormat::Json => self.json(results, room).to_string(),
        })
    }

    fn main_operations(&self, room: Room) -> Vec<&KeyOperation> {
        let mut chosen: Vec<_> = self.operations.iter().enumerate().collect();
        cold::sort_by_key(&mut chosen, |(_, it)| it.role == Role::Context);
        chosen.truncate(room.items);
        cold::sort_by_key(&mut chosen, |(at, _)| *at);
        chosen.into_iter().map(|(_, it)| it).collect()
    }

    /// Keeps the last lines, which lead up to the violation.
    fn cause_lines(&self, room: Room) -> impl Iterator<Item = String> {
        let kept = if room.items > 5 { self.cause.len() } else { 2 * room.items };
        self.cause[self.cause.len().saturating_sub(kept)..].iter().map(move |line| room.cut(line))
    }

    fn last_lines(&self, room: Room) -> impl Iterator<Item = String> {
        self.log_tail[self.log_tail.len().saturating_sub(room.items)..].iter().map(move |line| room.cut(line))
    }

    fn text(&self, results: &RunResults, room: Room, width: usize) -> String {
        let wrap = |label: &str, text: &str| wrapped(label, text, width);
        let prose = |label: &str, text: &str| wrap(label, &room.cut(text));
        let outcome = results.outcome();
        let test = format!("{}: {outcome}, exit code {}", room.cut(&results.title()), results.exit_code);
        let sentences = [&self.sentence]
            .into_iter()
            .chain(&self.invariant)
            .chain(&self.extent)
            .chain(&self.fault_sentence);
        let sentences = sentences.chain(self.notes.iter().take(room.items));
        let operations = self.main_operations(room).into_iter().map(|it| {
            let node = it.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
            let text = format!("client {}{node}: {}", it.client(), it.text);
            wrap(&format!("{:>10}  ", it.when()), &(room.cut(&text) + it.remark()))
        });
        let mut details: Vec<String> = operations.collect();
        if self.operations.len() > details.len() {
            details.push("  (more operations are in the report)".to_owned());
        }
        if !self.cause.is_empty() {
            details = vec!["What led to it:".to_owned()];
            details.extend(self.cause_lines(room).map(|line| match line.split_once(": ") {
                Some((time, text)) => wrap(&format!("{time:>10}  "), text),
                None => line,
            }));
        }
        details.extend(self.log_tail.first().map(|_| format!("The end of the {}:", self.log_name())));
        details.extend(self.last_lines(room).map(|line| format!("  {line}")));
        let command =
            results.rerun().map(|it| room.command(it).unwrap_or("see `rerun` in plan.json".to_owned()));
        let end = [
            self.other_kinds().map(|others| prose("Also found: ", &others)),
            self.next_step.as_ref().map(|step| prose("Next step: ", step)),
            command.map(|command| format!("Run again: {command}")),
        ];
        let blocks = [
            damage_lines(results).iter().take(room.items).map(|it| prose("", it)).collect(),
            [prose("", &self.title), wrap("", &test)]
                .into_iter()
                .chain(promise::line(results).map(|it| prose("", &it)))
                .collect(),
            sentences.map(|it| prose("", it)).collect(),
            details,
            end.into_iter().flatten().collect(),
        ];
        blocks
            .iter()
            .filter(|lines| !lines.is_empty())
            .map(|lines| lines.join("\n"))
            .collect::<Vec<_>>()
            .join("\n\n")
    }

    fn json(&self, results: &RunResults, room: Room) -> Json {
        let cut = |text: &Option<String>| text.as_ref().map(|text| room.cut(text));
        let operations = self
            .main_operations(room)
            .into_iter()
            .map(|it| json!(KeyOperation { text: room.cut(&it.text), statements: Vec::new(), ..it.clone() }));
        let faults = self.faults.iter().take(room.items).map(|it| {
            json!({"class": it.class, "label": it.label, "from": it.from, "to": it.to, "relation": it.relation})
        });
        let groups = self.groups.iter().take(room.items).map(
            |it| json!({"anomaly": it.anomaly, "count": it.count, "unit": it.unit, "at_least": it.at_least}),
        );
        let lengths = [
            self.operations.len(),
            self.faults.len(),
            self.groups.len(),
            self.notes.len(),
            self.log_tail.len(),
        ];
        let mut exact = results.rerun().into_iter().chain(self.key.as_deref());
        json!({
            "format": FORMAT,
            "verdict": results.verdict,
            "exit_code": results.exit_code,
            "outcome": self.outcome,
            "title": room.cut(&self.title),
            "sentence": room.cut(&self.sentence),
            "promise": cut(&promise::line(results)),
            "extent": cut(&self.extent),
            "next_step": cut(&self.next_step),
            "notes": self.notes.iter().take(room.items).map(|note| room.cut(note)).collect::<Json>(),
            "anomaly": cut(&self.anomaly),
            "key": self.key.as_ref().and_then(|key| room.whole(key)),
            "element": cut(&self.element),
            "node": cut(&self.node),
            "time": self.time,
            "gap": self.gap,
            "operations": operations.collect::<Json>(),
            "faults": faults.collect::<Json>(),
            "groups": groups.collect::<Json>(),
            "invariant": cut(&self.invariant),
            "cause": self.cause_lines(room).collect::<Json>(),
            "log_tail": self.last_lines(room).collect::<Json>(),
            "rerun": results.rerun().and_then(|command| room.command(command)),
            "truncated": lengths.iter().any(|length| *length > room.items) || exact.any(|it| it.len() > room.exact),
        })
    }
}
