//! Single signs of what went wrong with a register, in words.

use crate::encoding::ValueRef;
use crate::evidence::{Finding, QuotedOperation, time_between};
use crate::history::History;
use crate::value::Value;

/// One sign; operations are named by the positions of their invocations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sign {
    /// Position of the event by which it shows.
    pub(super) at: usize,
    pub(super) shown: Shown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    /// Two updates of one value.
    LostUpdate { one: usize, other: usize },
    /// A value that nobody wrote.
    Unwritten { read: usize },
    /// A value whose write had failed.
    AbortedRead { write: usize, read: usize },
    /// A value, then another one, then the first again.
    ComesBack { before: usize, other: usize, again: usize },
    /// An old value; `older` is absent for what was there in the beginning.
    Old { older: Option<usize>, newer: Newer, read: usize, is_lost: bool },
}

/// A value that was there for certain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Newer {
    /// Its write.
    pub(super) write: usize,
    /// Position of the event since which it is certain.
    pub(super) since: usize,
    /// Who has seen it, if that is why.
    pub(super) seen_by: Option<usize>,
}

impl Shown {
    pub(super) fn name(self) -> &'static str {
        match self {
            Shown::LostUpdate { .. } => "lost-update",
            Shown::Unwritten { .. } => "unwritten-value",
            Shown::AbortedRead { .. } => "aborted-read",
            Shown::ComesBack { .. } => "non-monotonic-read",
            Shown::Old { is_lost: true, .. } => "lost-write",
            Shown::Old { is_lost: false, .. } => "stale-read",
        }
    }
}

impl Sign {
    /// In words, about the register `key` if there are several.
    pub(super) fn tell(self, history: &History, key: Option<ValueRef<'_>>) -> Finding {
        let words = Words { history, keyed: key.is_some() };
        let (sentence, steps, calls) = match self.shown {
            Shown::LostUpdate { one, other } => {
                let (a, b, from) = (words.who(one), words.who(other), words.found(one));
                let sentence =
                    format!("{a} and {b} both replaced {from}, so the update of one of them is lost");
                let steps = vec![
                    format!("{a} found {from} and wrote {}", words.left(one)),
                    format!("{b} found {from} as well and wrote {}", words.left(other)),
                    format!("{from} was written once, so it can be replaced once"),
                ];
                (sentence, steps, vec![one, other])
            }
            Shown::Unwritten { read } => {
                let sentence = format!("{} {}, which nobody had written", words.who(read), words.did(read));
                (sentence, Vec::new(), vec![read])
            }
            Shown::AbortedRead { write, read } => {
                let sentence = format!("{} {}, whose write had failed", words.who(read), words.did(read));
                let steps = vec![format!(
                    "{}'s write of {} was answered with fail: it did not happen, and never will",
                    words.who(write),
                    words.left(write)
                )];
                (sentence, steps, vec![write, read])
            }
            Shown::ComesBack { before, other, again } => {
                let sentence = format!(
                    "{} {} again, after {} had been there",
                    words.who(again),
                    words.did(again),
                    words.found(other)
                );
                let steps = vec![
                    format!("{} {}", words.who(before), words.did(before)),
                    format!("then {} {}", words.who(other), words.did(other)),
                    format!(
                        "and then {} {}, which was written only once",
                        words.who(again),
                        words.did(again)
                    ),
                ];
                (sentence, steps, vec![before, other, again])
            }
            Shown::Old { older, newer, read, is_lost } => words.old(older, newer, read, is_lost),
        };
        let finding = Finding::new(history, self.shown.name(), sentence, &calls).because(steps);
        let Some(key) = key.map(ValueRef::to_value) else { return finding };
        let sentence = format!("key {key}: {}", finding.sentence);
        Finding { sentence, ..finding.about(history, key, true) }
    }
}

struct Words<'h> {
    history: &'h History,
    keyed: bool,
}

impl Words<'_> {
    fn quoted(&self, call: usize) -> QuotedOperation {
        QuotedOperation::at(self.history, call, self.keyed)
    }

    fn who(&self, call: usize) -> String {
        format!("process {}", self.quoted(call).process)
    }

    /// `read 7`, `wrote 7`, `replaced 7 by 8`.
    fn did(&self, call: usize) -> String {
        match self.quoted(call).f.as_str() {
            "read" => format!("read {}", self.found(call)),
            "cas" => format!("replaced {} by {}", self.found(call), self.left(call)),
            _ => format!("wrote {}", self.left(call)),
        }
    }

    /// What an operation found there.
    fn found(&self, call: usize) -> Value {
        let quoted = self.quoted(call);
        match quoted.f.as_str() {
            "read" => quoted.output.unwrap_or_default(),
            "cas" => quoted.input.as_pair().map(|(from, _)| from.clone()).unwrap_or_default(),
            _ => quoted.input,
        }
    }

    /// What it left there.
    fn left(&self, call: usize) -> Value {
        let quoted = self.quoted(call);
        match quoted.input.as_pair() {
            Some((_, to)) if quoted.f == "cas" => to.clone(),
            _ => quoted.input,
        }
    }

    fn old(
        &self,
        older: Option<usize>,
        newer: Newer,
        read: usize,
        is_lost: bool,
    ) -> (String, Vec<String>, Vec<usize>) {
        let (reader, did, new) = (self.who(read), self.did(read), self.left(newer.write));
        let ago = time_between(self.history, newer.since, read);
        let known = if newer.seen_by.is_some() { "seen" } else { "acknowledged" };
        let there = if newer.seen_by.is_some() { "seen" } else { "written" };
        let sentence = match (is_lost, &ago) {
            (true, Some(ago)) => {
                format!("the write of {new} is lost: it was {known}, and {ago} later {reader} {did}")
            }
            (true, None) => format!("the write of {new} is lost: it was {known}, and then {reader} {did}"),
            (false, Some(ago)) => format!("{reader} {did}, though {new} had been {there} {ago} earlier"),
            (false, None) => format!("{reader} {did}, though {new} had been {there} before"),
        };
        let old = self.found(read);
        let mut steps = vec![match older {
            Some(write) => format!(
                "{} had written {old}, and was answered, before the write of {new} began",
                self.who(write)
            ),
            None => format!("{old} was there in the beginning, and nobody wrote it"),
        }];
        steps.push(match newer.seen_by {
            Some(seer) => format!("{} {}, so it was there", self.who(seer), self.did(seer)),
            None => {
                format!("{} wrote {new}, and was answered: from then on it was there", self.who(newer.write))
            }
        });
        let later = ago.map_or("after that".to_owned(), |ago| format!("{ago} after that"));
        steps.push(format!("{later} {reader} {did}"));
        let calls = older.into_iter().chain([newer.write]).chain(newer.seen_by).chain([read]).collect();
        (sentence, steps, calls)
    }
}
