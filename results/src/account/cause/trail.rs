//! Follows one operation beyond its answer, through retries, timeouts and the work that others finish for it.
//!
//! No link spans a timer. But servers give an operation an id, such as `start: 57`, and repeat it in their messages.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::lines::{DETAIL, STEP};
use super::{Exchange, LOOK_BACK, MAX_FOUND, Search, is_same_message, is_step, rank_of};
use crate::record::messages::Entry;

/// Later links mostly lead to the other operations of a batch.
const MAX_LINKED: usize = 60;

/// A word, and the number or hash that follows it.
type Field<'a> = (&'a str, &'a str);

fn words(entry: &Entry) -> impl Iterator<Item = &str> {
    entry.text.split(|it: char| !it.is_alphanumeric() && it != '.').filter(|it| !it.is_empty())
}

fn fields(entry: &Entry) -> impl Iterator<Item = Field<'_>> {
    let pairs = words(entry).zip(words(entry).skip(1));
    pairs.filter(|(name, value)| name.starts_with(char::is_alphabetic) && value.contains(char::is_numeric))
}

impl<'a> Search<'a> {
    /// Adds what the servers did for an operation until the time `end`.
    pub(super) fn add_trail(&mut self, Exchange { request, .. }: Exchange<'a>, end: u64) {
        let later = self.between(request.time, end);
        let linked = self.linked(request, later);
        let Some(id) = self.id_in(&linked, request) else {
            return linked.into_iter().for_each(|entry| self.add([entry], rank_of(entry)));
        };
        let mut own = HashSet::new();
        for entry in later.iter().filter(|it| is_step(it)) {
            if own.len() >= MAX_FOUND {
                break;
            }
            if fields(entry).any(|field| field == id) {
                own.insert(entry.id);
                self.add([entry], rank_of(entry));
            } else if entry.after.iter().any(|cause| own.contains(cause)) {
                self.add([entry], if entry.lost.is_empty() { DETAIL } else { STEP });
            }
        }
    }

    /// Returns the first steps that follow from a request.
    fn linked(&self, request: &Entry, later: &'a [Entry]) -> Vec<&'a Entry> {
        let mut own = HashSet::from([request.id]);
        let mut steps: Vec<&Entry> = Vec::new();
        for entry in later.iter().filter(|it| is_step(it) && !self.topic.is_foreign(&it.text)) {
            if steps.len() >= MAX_LINKED {
                break;
            }
            let is_retry = steps.iter().any(|step| is_same_message(step, entry));
            if is_retry || entry.after.iter().any(|cause| own.contains(cause)) {
                own.insert(entry.id);
                steps.push(entry);
            }
        }
        steps
    }

    /// Returns the field that is new since a request, and that its server has sent in the most kinds of message.
    fn id_in(&self, linked: &[&'a Entry], request: &Entry) -> Option<Field<'a>> {
        let values = Vec::from_iter(fields(request).map(|(_, value)| value));
        let is_key = |value: &str| value.starts_with(char::is_alphabetic) && values.contains(&value);
        let has_key = |entry: &&Entry| words(entry).any(is_key);
        let mut sent =
            Vec::from_iter(linked.iter().copied().filter(|it| it.is_message() && it.node == request.to));
        if sent.iter().any(has_key) {
            sent.retain(has_key);
        }
        let mut uses: BTreeMap<Field<'a>, Vec<&str>> = BTreeMap::new();
        for message in sent {
            for field in fields(message).filter(|(_, value)| !is_key(value)) {
                uses.entry(field).or_default().push(&message.message_type);
            }
        }
        let earlier = self.between(request.time.saturating_sub(LOOK_BACK), request.time);
        for field in earlier.iter().flat_map(fields) {
            uses.remove(&field);
        }
        let (id, _) =
            uses.into_iter().max_by_key(|(_, kinds)| (BTreeSet::from_iter(kinds).len(), kinds.len()))?;
        Some(id)
    }
}
