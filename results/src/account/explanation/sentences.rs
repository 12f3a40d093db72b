//! Describes one piece of evidence, with clients, nodes and times.

use checkers::evidence::{QuotedOperation, TransactionCycle};
use checkers::{Evidence, Value};

use super::record::Record;
use crate::account::contrast::Contrast;
use crate::account::wording::{fields, steps};
use crate::judgement::headline::roles::{Roles, Shape, found, written};
use crate::record::evidence::{anomaly, quoted};
use crate::record::mentions::{Mentions, Part, Usage};
use crate::text::words::{clean, counted, distinct, duration, moment, name, sentence, value, with_full_stop};

/// The longest cycle whose dependencies fit into a sentence.
const MAX_STEPS: usize = 3;

/// Returns a sentence for the kinds of evidence that have a better one than their checker's.
pub(super) fn describe(
    record: &Record<'_>,
    evidence: &Evidence,
    roles: Roles<'_>,
    contrast: Option<&Contrast>,
) -> Option<String> {
    match evidence {
        Evidence::TransactionCycle(found) => cycle(record, found),
        _ => contrast.and_then(|it| it.sentence.clone()).or_else(|| pair(record, evidence, roles)),
    }
}

fn pair(record: &Record<'_>, evidence: &Evidence, roles: Roles<'_>) -> Option<String> {
    let (first, second) = (roles.contradicts?, roles.reveals?);
    let (other, client) = (record.client(first), record.client(second));
    let (then, now) = (record.ended(first), record.ended(second));
    let (by, from) = (record.via("by", first), record.via("from", second));
    let confirmed = match first.f.as_str() {
        "read" => format!("read by client {other}{}", record.via("from", first)),
        _ => format!("acknowledged to client {other}{by}"),
    };
    Some(match roles.shape {
        Shape::OldValue(write) => {
            let (old, new) = (found(second)?, value(written(write)?));
            let old = if old.is_nil() { "no value".to_owned() } else { value(old) };
            let (read, noun) = match second.f.as_str() {
                "cas" => {
                    (format!("{client}'s compare-and-set found {old}{}", record.via("on", second)), "it")
                }
                _ => (format!("{client} read {old}{from}"), "the read"),
            };
            // The comma separates the gap from a node name or a value, which may end in a digit.
            let gap = record.time(roles.gap).map(|gap| format!(", {}", duration(gap))).unwrap_or_default();
            let newer = match first.call == write.call {
                true => format!("client {other}'s write of {new} had been acknowledged{by}"),
                false => format!("client {other} had seen the newer value {new}{}", record.via("on", first)),
            };
            let is_lost = anomaly(evidence) == "lost-write";
            let after = if is_lost { format!(" No later read returned {new}.") } else { String::new() };
            format!("Client {read} at {now}, although {newer}{gap} before {noun} began.{after}")
        }
        Shape::NotInSet(element) => {
            let read = if anomaly(evidence) == "lost" {
                "the final".to_owned()
            } else {
                format!("client {client}'s")
            };
            format!(
                "Element {} was {confirmed} at {then} and is missing from {read} read{} at {now}.{}",
                value(element),
                record.via("on", second),
                as_text(record, element, second).unwrap_or_default()
            )
        }
        Shape::NotInQueue(element) => format!(
            "Element {} was {confirmed} at {then} and was never delivered, up to the last {}{from} at {now}.",
            value(element),
            clean(&second.f, 20)
        ),
        Shape::TwoHolders => {
            let verb = if second.f == "renew" { "renewed" } else { "got" };
            let latest = quoted(evidence).iter().rfind(|it| it.process == first.process)?;
            let mut hold = format!("granted{by} at {then}");
            if latest.call != first.call {
                hold += &format!(", renewed at {}", record.ended(latest));
            }
            if let Some(ms) = latest.output.as_ref().and_then(|grant| grant["lease_ms"].as_int()) {
                hold += &format!(", with a lease of {ms} ms");
            }
            format!(
                "Client {client} {verb} the lock{from} at {now} while client {other} still held it ({hold})."
            )
        }
        Shape::Other => return None,
    })
}

/// Says so if the read has the missing number as a string, which looks like a loss of every element.
fn as_text(record: &Record<'_>, element: &Value, read: &QuotedOperation) -> Option<String> {
    let digits = element.as_int()?.to_string();
    let mut held = record.history.get(read.ret?)?.value.as_list()?;
    held.any(|it| it.as_str() == Some(&digits)).then(|| {
        format!(
            " That read has \"{digits}\", which is not the number {digits}; keep the type of each element."
        )
    })
}

fn cycle(record: &Record<'_>, cycle: &TransactionCycle) -> Option<String> {
    let count = cycle.transactions.len();
    if cycle.steps.len() > MAX_STEPS {
        let clients = distinct(cycle.transactions.iter().map(|it| record.client(it))).len();
        let last = cycle.transactions.iter().max_by_key(|it| it.ret)?;
        return Some(format!(
            "{count} transactions of {} depend on each other in a circle, so they have no valid order. \
             Client {} completed the last one{} at {}.",
            counted(clients as u64, "client"),
            record.client(last),
            record.via("on", last),
            record.ended(last)
        ));
    }
    let steps = cycle.steps.iter().map(|step| {
        let (it, next) = (cycle.transactions.get(step.from)?, step.to.saturating_add(1));
        let did = match (step.relation.as_str(), step.key.as_ref().map(name)) {
            ("rw", Some(key)) => format!("read key {key} without seeing T{next}'s write"),
            ("wr", Some(key)) => format!("wrote a value of key {key} that T{next} read"),
            ("ww", Some(key)) => format!("wrote key {key} before T{next} did"),
            ("realtime" | "process", _) => format!("ended before T{next} began"),
            _ => format!("must precede T{next}"),
        };
        Some(format!(
            "T{} (client {}{}, at {}) {did}",
            step.from + 1,
            record.client(it),
            record.via("on", it),
            record.ended(it)
        ))
    });
    let steps = steps.collect::<Option<Vec<_>>>().filter(|steps| steps.len() > 1)?;
    Some(format!("These transactions depend on each other in a circle: {}.", steps.join("; ")))
}

/// Describes an operation without its client, as in `read 71` or `txn: r x [… 8,9]; append y 3`.
pub(super) fn operation(it: &QuotedOperation) -> String {
    let shown = it.output.as_ref().filter(|output| !output.is_nil()).unwrap_or(&it.input);
    let steps = steps(shown).filter(|_| it.f == "txn").map(|steps| format!("txn: {steps}"));
    let text = match steps.or_else(|| Some(format!("{} {}", it.f, fields(shown)?))) {
        Some(text) => text,
        None => it
            .text
            .split_once(&format!(" {}: ", it.process))
            .map_or(it.text.as_str(), |(_, text)| text)
            .to_owned(),
    };
    clean(&text, 160)
}

/// Returns the checker's own sentence, and adds the node and the time if it lacks them.
pub(super) fn reported(
    record: &Record<'_>,
    evidence: &Evidence,
    mentions: &Mentions<'_>,
    key: Option<&Value>,
    roles: Roles<'_>,
    contrast: Option<&Contrast>,
) -> String {
    let prefix = key.map(|key| format!("key {key}: ")).unwrap_or_default();
    let text = evidence.sentence();
    let text = match mentions.is_users_checker {
        true => with_full_stop(text),
        false => sentence(&written_out(record, mentions.parts(text.strip_prefix(&prefix).unwrap_or(text)))),
    };
    if let Some(addition) = contrast.and_then(|it| it.addition.as_ref()) {
        return format!("{text} {addition}");
    }
    let Some(last) = roles.reveals else { return text };
    let (by, now) = (record.via("by", last), record.ended(last));
    // The node of a stale read is the place to look, also in a history without times.
    let names_stale_node = anomaly(evidence) == "stale-read" && !by.is_empty();
    if record.time(last.ret_time).is_none() && !names_stale_node {
        return text;
    }
    if by.is_empty() && text.contains(&now) {
        return text;
    }
    format!("{text} Client {}'s {} was answered{by} at {now}.", record.client(last), clean(&last.f, 30))
}

/// Puts times in place of events, and shortens quoted values.
fn written_out(record: &Record<'_>, parts: Vec<Part<'_>>) -> String {
    let words = |part| match part {
        Part::Words(words) => words,
        Part::Quotation(text) => format!("{}\"", clean(&text[..text.len() - 1], 60)),
        Part::Event { written, time, usage, .. } => match (record.time(Some(time)), usage) {
            (Some(time), Usage::Time) => moment(time),
            (Some(time), Usage::Span { .. }) => format!("at {}", moment(time)),
            _ => written.to_owned(),
        },
    };
    parts.into_iter().map(words).collect()
}
