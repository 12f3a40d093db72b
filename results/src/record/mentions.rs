//! Finds where the sentence of a built-in checker mentions a process or an event, so that outputs can show
//! clients and times instead.
//!
//! The released types of evidence hold their sentences as plain strings, and this is the one place that reads them.
//! It leaves users' text alone: all that a checker program or a server wrote, and the values, keys and function
//! names in a built-in sentence.

use checkers::evidence::QuotedOperation;
use checkers::internal::AnomalyFacts;
use checkers::{Evidence, History, Value};

use crate::record::check_results::{CheckerResult, FAILURES};
use crate::record::evidence::{PROGRAM, anomaly, key, quoted};
use crate::record::lanes::Clients;
use crate::record::run_results::RunResults;

/// The words after which a time can stand for an event.
const PREPOSITIONS: [&str; 5] = ["at ", "before ", "from ", "after ", "since "];

/// A piece of a sentence.
#[derive(Debug, PartialEq)]
pub(crate) enum Part<'t> {
    /// Words, with clients in place of processes.
    Words(String),
    /// A string of the history, with its quotes.
    Quotation(&'t str),
    /// An event of a quoted operation.
    Event { written: &'t str, position: usize, time: u64, usage: Usage },
}

/// How a sentence uses the number of an event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Usage {
    /// As a time: `at event 5`.
    Time,
    /// As the name of an operation: `(event 5)`.
    Label,
    /// `(events 3-5)`. The position and the time are those of the end.
    Span { call: usize },
}

/// Reads the sentences of one piece of evidence.
pub(crate) struct Mentions<'e> {
    /// Empty if a user wrote the sentences.
    operations: &'e [QuotedOperation],
    /// The users' strings in the evidence that look like a mention.
    lookalikes: Vec<String>,
    clients: Clients,
    /// Whether a user's checker wrote the sentences.
    pub(crate) is_users_checker: bool,
}

impl<'e> Mentions<'e> {
    pub(crate) fn of(result: Option<&CheckerResult>, evidence: &'e Evidence, clients: Clients) -> Self {
        let is_ours = result.is_some_and(|result| is_built_in(result, evidence));
        let operations = if is_ours { quoted(evidence) } else { &[] };
        let mut lookalikes = Vec::new();
        for operation in operations {
            add_lookalike(&operation.f, &mut lookalikes);
        }
        let values = operations.iter().flat_map(|it| it.output.iter().chain([&it.input]));
        let element = if let Evidence::SetElement(found) = evidence { Some(&found.element) } else { None };
        for value in values.chain(key(evidence)).chain(element) {
            add_lookalikes(value, &mut lookalikes);
        }
        let is_users_checker = result.is_some_and(|result| is_of_users_checker(result, evidence));
        Mentions { operations, lookalikes, clients, is_users_checker }
    }

    /// Splits the sentence or a step of the evidence.
    pub(crate) fn parts<'t>(&self, text: &'t str) -> Vec<Part<'t>> {
        if self.operations.is_empty() {
            return vec![Part::Words(text.to_owned())];
        }
        let mut parts = Vec::new();
        let mut at = 0;
        while let Some(next) = text[at..].chars().next() {
            let (before, rest) = text.split_at(at);
            let (found, length) = match self.mention(before, rest) {
                Some((found, after)) => (found, rest.len() - after.len()),
                None => (vec![Part::Words(next.to_string())], next.len_utf8()),
            };
            for part in found {
                match (parts.last_mut(), part) {
                    (Some(Part::Words(words)), Part::Words(more)) => *words += &more,
                    (_, part) => parts.push(part),
                }
            }
            at += length;
        }
        parts
    }

    /// Returns the text with clients in place of processes.
    pub(crate) fn with_clients(&self, text: &str) -> String {
        let words = |part| match part {
            Part::Words(words) => words,
            Part::Quotation(written) | Part::Event { written, .. } => written.to_owned(),
        };
        self.parts(text).into_iter().map(words).collect()
    }

    /// Returns what starts `rest`, unless that is a plain word, and the text after it.
    fn mention<'t>(&self, before: &str, rest: &'t str) -> Option<(Vec<Part<'t>>, &'t str)> {
        if let Some(length) = string_length(rest) {
            let (quotation, after) = rest.split_at(length);
            return Some((vec![Part::Quotation(quotation)], after));
        }
        if before.ends_with(char::is_alphanumeric) {
            return None;
        }
        let found = self.processes(rest).or_else(|| self.events(before, rest))?;
        (!self.is_users(before, rest)).then_some(found)
    }

    /// Quotes do not enclose every string: a key or a function has none, and a shortened value lacks the last.
    fn is_users(&self, before: &str, rest: &str) -> bool {
        let noun = rest.split(' ').next().unwrap_or_default();
        self.lookalikes.iter().any(|text| {
            text.match_indices(noun).any(|(at, _)| match at {
                0 => rest.starts_with(text) || before.ends_with('"'),
                _ => before.ends_with(&text[..at]),
            })
        })
    }

    /// Reads `process 3` or `processes 3, 4 and 5`.
    fn processes<'t>(&self, text: &'t str) -> Option<(Vec<Part<'t>>, &'t str)> {
        let client = |text: &'t str| {
            let (process, after) = number(text)?;
            Some((self.clients.number(u32::try_from(process).ok()?), after))
        };
        if let Some(numbered) = text.strip_prefix("process ") {
            let (client, after) = client(numbered)?;
            return Some((vec![Part::Words(format!("client {client}"))], after));
        }
        let (first, mut rest) = client(text.strip_prefix("processes ")?)?;
        let mut words = format!("clients {first}");
        let listed = |text: &'t str, joint: &'static str| Some((joint, client(text.strip_prefix(joint)?)?));
        while let Some((joint, (client, after))) = listed(rest, ", ").or_else(|| listed(rest, " and ")) {
            words += &format!("{joint}{client}");
            rest = after;
        }
        Some((vec![Part::Words(words)], rest))
    }

    /// Reads `event 3`, `event 3 to 5`, `events 3 and 5` or `events 3-5`.
    fn events<'t>(&self, before: &str, text: &'t str) -> Option<(Vec<Part<'t>>, &'t str)> {
        let numbered = text.strip_prefix("event ").or_else(|| text.strip_prefix("events "))?;
        let (first, rest) = number(numbered)?;
        let event = |from: &'t str, after: &str, position, usage| {
            let (position, time) = self.date(before, position)?;
            Some(Part::Event { written: &from[..from.len() - after.len()], position, time, usage })
        };
        if let Some((last, after)) = rest.strip_prefix('-').and_then(number) {
            return Some((vec![event(text, after, last, Usage::Span { call: first })?], after));
        }
        let is_time = PREPOSITIONS.iter().any(|word| before.ends_with(word));
        let usage = if is_time { Usage::Time } else { Usage::Label };
        let mut parts = vec![event(text, rest, first, usage)?];
        let joint = match text.starts_with("events ") {
            true => " and ",
            false if before.ends_with("from ") => " to ",
            false => return Some((parts, rest)),
        };
        let Some((second, (position, after))) =
            rest.strip_prefix(joint).and_then(|it| Some((it, number(it)?)))
        else {
            return Some((parts, rest));
        };
        parts.extend([Part::Words(joint.to_owned()), event(second, after, position, usage)?]);
        Some((parts, after))
    }

    /// Returns the position and the time to show for an event that follows the words `before`.
    fn date(&self, before: &str, position: usize) -> Option<(usize, u64)> {
        let operation = self.operations.iter().find(|it| it.call == position || it.ret == Some(position))?;
        // Checkers name an operation by either of its events, but tables and titles date it by its answer.
        let names_operation = [operation.f.as_str(), "read", "operation", "one"]
            .iter()
            .any(|noun| before.ends_with(&format!(" {noun} at ")));
        let answer = operation.ret.zip(operation.ret_time);
        let answer = answer.filter(|_| names_operation || position != operation.call);
        Some(answer.unwrap_or((operation.call, operation.call_time)))
    }
}

/// Puts clients in place of processes where `text` repeats the sentence of a piece of evidence.
pub fn with_clients(text: &str, results: &RunResults, history: &History) -> String {
    let all =
        results.checkers.0.iter().flat_map(|(_, result)| result.evidence.iter().map(move |it| (result, it)));
    let repeated = all.filter(|(_, evidence)| text.contains(evidence.sentence()));
    let longest = repeated.max_by_key(|(_, evidence)| evidence.sentence().len());
    // Counting the clients can take a pass over the history.
    let Some((result, evidence)) = longest.filter(|(_, it)| it.sentence().contains("process")) else {
        return text.to_owned();
    };
    let mentions = Mentions::of(Some(result), evidence, Clients::of(results, history));
    text.replacen(evidence.sentence(), &mentions.with_clients(evidence.sentence()), 1)
}

/// The failures that servers and clients report contain their words.
fn is_built_in(result: &CheckerResult, evidence: &Evidence) -> bool {
    !result.details.contains_key(FAILURES) && !is_of_users_checker(result, evidence)
}

/// Returns whether a user's checker wrote the sentence. One that uses the library names its own anomalies.
pub(crate) fn is_of_users_checker(result: &CheckerResult, evidence: &Evidence) -> bool {
    let has_own_name =
        matches!(evidence, Evidence::Finding(_)) && AnomalyFacts::of(anomaly(evidence)).is_none();
    result.algorithm == PROGRAM || has_own_name && !result.details.contains_key(FAILURES)
}

fn add_lookalikes(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Str(text) => add_lookalike(text, found),
        Value::List(items) => items.iter().for_each(|item| add_lookalikes(item, found)),
        Value::Map(entries) => {
            entries.iter().flat_map(|(key, item)| [key, item]).for_each(|it| add_lookalikes(it, found));
        }
        _ => {}
    }
}

/// Adds the text as it is, and as JSON escapes it.
fn add_lookalike(text: &str, found: &mut Vec<String>) {
    if text.contains("process") || text.contains("event") {
        let json = serde_json::Value::from(text).to_string();
        found.extend([text.to_owned(), json[1..json.len() - 1].to_owned()]);
    }
}

/// Returns the number that starts `text`, and the text after it.
fn number(text: &str) -> Option<(usize, &str)> {
    let (digits, after) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    Some((digits.parse().ok()?, after))
}

/// Returns the length of the JSON string that starts `text`, with its quotes.
pub(super) fn string_length(text: &str) -> Option<usize> {
    let mut escaped = false;
    let end = text.strip_prefix('"')?.bytes().position(|byte| {
        let is_end = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        is_end
    });
    Some(end? + 2)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checkers::CheckResult;
    use checkers::evidence::Finding;

    use super::*;
    use crate::testing::history;

    /// Returns the sentence of a finding about a read by client 3 of 10, with `@` before each time.
    fn shown(algorithm: &'static str, anomaly: &str, sentence: &str) -> String {
        let history = history(
            r#"
{"time":100,"process":13,"type":"invoke","f":"read","value":["process 13 at event 1",null]}
{"time":200,"process":13,"type":"ok","f":"read","value":["process 13 at event 1","a\"b process 13 c"]}
"#,
        );
        let evidence = Evidence::Finding(Finding::new(&history, anomaly, sentence.to_owned(), &[0]));
        let result = CheckerResult::new(CheckResult::invalid(algorithm, vec![evidence]), Duration::ZERO);
        let mentions = Mentions::of(Some(&result), &result.evidence[0], Clients::new(Some(10), &history));
        let words = |part| match part {
            Part::Words(words) => words,
            Part::Quotation(text) => text.to_owned(),
            Part::Event { time, .. } => format!("@{time}"),
        };
        mentions.parts(sentence).into_iter().map(words).collect()
    }

    #[test]
    fn a_built_in_sentence_gets_clients_and_times() {
        for (sentence, expected) in [
            ("process 13's read (events 0-1)", "client 3's read (@200)"),
            ("processes 11, 12 and 13 hold it", "clients 1, 2 and 3 hold it"),
            ("it ran from event 0 to 1, at events 0 and 1", "it ran from @100 to @200, at @100 and @200"),
            ("the read at event 0 began at event 0", "the read at @200 began at @100"),
            ("subprocess 13 ended at event 7", "subprocess 13 ended at event 7"),
        ] {
            assert_eq!(shown("counting", "lost", sentence), expected);
        }
    }

    #[test]
    fn the_values_in_a_built_in_sentence_stay_with_or_without_quotes() {
        for value in [r#""process 13 at event 0""#, "process 13 at event 1", r#""a\"b process 13…"#] {
            let sentence = format!("process 13 found {value} for process 14");
            assert_eq!(shown("counting", "lost", &sentence), format!("client 3 found {value} for client 4"));
        }
    }

    #[test]
    fn the_sentence_of_a_users_checker_stays() {
        let sentence = "worker process 4127 failed to process 25 orders at event 0";
        assert_eq!(shown(PROGRAM, "lost", sentence), sentence);
        assert_eq!(shown("own", "orders-skipped", sentence), sentence);
    }
}
