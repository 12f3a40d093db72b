//! Collects what the logs hold and what the group has processed, from this workload's operations or from Jepsen's.

use std::collections::{HashMap, HashSet};

use checkers::model::DecodeError;
use checkers::{History, OpStatus, Operation, Process, Value, ValueRef};

use crate::kafka::batch::{Batch, COMMIT, CONSUME, Entry, TRANSACT, entries};

/// The name of a log. In JSON, a poll has a number as text.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Key<'h> {
    Number(i64),
    Other(ValueRef<'h>),
}

impl<'h> Key<'h> {
    fn of(key: ValueRef<'h>) -> Self {
        let spelled =
            || key.as_str().and_then(|text| text.parse().ok().filter(|n: &i64| n.to_string() == text));
        key.as_int().or_else(spelled).map_or(Key::Other(key), Key::Number)
    }

    pub(super) fn to_value(self) -> Value {
        match self {
            Key::Number(number) => number.into(),
            Key::Other(key) => key.to_value(),
        }
    }
}

/// A message in an operation.
#[derive(Clone, Copy)]
pub(super) struct Sighting<'h> {
    pub key: Key<'h>,
    pub offset: Option<i64>,
    pub message: ValueRef<'h>,
    pub call: usize,
    /// The read which proves that a transaction with an unknown outcome has committed.
    pub witness: Option<usize>,
}

fn sightings<'h>(entries: &[Entry<'h>], call: usize) -> Vec<Sighting<'h>> {
    let sighting = |it: &Entry<'h>| Sighting {
        key: Key::of(it.key),
        offset: it.offset,
        message: it.message,
        call,
        witness: None,
    };
    entries.iter().map(sighting).collect()
}

/// The sends of Jepsen's operations, and how far their polls have come.
#[derive(Default)]
pub(super) struct Parts<'h> {
    /// The messages of each operation with an unknown outcome, by its invocation.
    open: HashMap<usize, Vec<Sighting<'h>>>,
    senders: HashMap<(Key<'h>, ValueRef<'h>), usize>,
    /// The polled message with the highest offset.
    furthest: HashMap<Key<'h>, Sighting<'h>>,
}

impl<'h> Parts<'h> {
    fn note(&mut self, operation: &Operation<'h>, sent: &[Sighting<'h>], polled: &[Sighting<'h>]) {
        self.senders.extend(sent.iter().map(|it| ((it.key, it.message), it.call)));
        if operation.status() == OpStatus::Info {
            self.open.insert(operation.call, sent.to_vec());
        }
        for it in polled {
            let furthest = self.furthest.entry(it.key).or_insert(*it);
            if it.offset > furthest.offset {
                *furthest = *it;
            }
        }
    }

    /// Returns a message of a transaction that had committed before the event `at`, a polled message that follows it in
    /// its log, and the sender of that.
    pub(super) fn passed(
        &self,
        transaction: usize,
        at: usize,
    ) -> Option<(&Sighting<'h>, &Sighting<'h>, usize)> {
        self.open.get(&transaction)?.iter().find_map(|sent| {
            let later = self.furthest.get(&sent.key)?;
            let sender = *self.senders.get(&(later.key, later.message))?;
            let follows = sent.offset.map_or(sender > at, |offset| later.offset > Some(offset));
            follows.then_some((sent, later, sender))
        })
    }
}

#[derive(Default)]
pub(super) struct Tally<'h> {
    /// The messages that were acknowledged or read.
    pub stored: Vec<Sighting<'h>>,
    /// The messages that were acknowledged. Another may have reached its log only after the group was drained.
    pub acknowledged: HashSet<(Key<'h>, ValueRef<'h>)>,
    pub processed: Vec<Sighting<'h>>,
    pub maybe_processed: Vec<Sighting<'h>>,
    /// Those of them that a transaction with an unknown outcome has consumed.
    pub in_open_transactions: Vec<Sighting<'h>>,
    /// Whether a member may have committed messages that the history does not name.
    pub has_unknown_poll: bool,
    /// Whether the group was asked for all messages at the end, as this workload does.
    pub is_drained: bool,
    /// What shows, in Jepsen's format, that such a transaction lacks a message.
    pub parts: Parts<'h>,
    is_transactional: bool,
    /// What each transaction with an unknown outcome has sent, and what it has consumed.
    open: Vec<[Vec<Sighting<'h>>; 2]>,
    /// What each process has received since it last committed or rewound.
    uncommitted: HashMap<Process, Vec<Sighting<'h>>>,
    /// The processes whose polls, in Jepsen's format, are those of a member.
    subscribed: HashSet<Process>,
}

impl<'h> Tally<'h> {
    pub(super) fn of(history: &'h History) -> Result<Self, DecodeError> {
        let is_transactional = history.operations().any(|it| it.invocation.f == TRANSACT);
        let mut tally = Tally { is_transactional, ..Tally::default() };
        for operation in history.operations() {
            let is_made = operation.status() != OpStatus::Fail;
            match (Batch::of(&operation)?, operation.invocation.f.as_str()) {
                (Some(batch), CONSUME) => tally.consume(&operation, &batch),
                (Some(batch), _) if is_made && !batch.is_abort => tally.commit(&operation, &batch),
                (None, "subscribe") if is_made => _ = tally.subscribed.insert(operation.process()),
                (None, "assign") if is_made => _ = tally.subscribed.remove(&operation.process()),
                (None, "send" | "poll" | "txn") => match operation.invocation.value.get("key") {
                    Some(key) => tally.single(&operation, key),
                    None => tally.steps(&operation),
                },
                _ => {}
            }
        }
        tally.settle_open();
        Ok(tally)
    }

    fn consume(&mut self, operation: &Operation<'h>, batch: &Batch<'h>) {
        let received = sightings(&batch.consumed, operation.call);
        let rewinds = operation.invocation.value.get("rewind").and_then(ValueRef::as_bool) == Some(true);
        self.is_drained = true;
        self.stored.extend(&received);
        if !self.is_transactional {
            return self.processed.extend(received);
        }
        if operation.status() == OpStatus::Ok {
            let earlier = self.uncommitted.insert(operation.process(), received);
            // A member that was not told to go back passes these by its own choice.
            self.maybe_processed.extend(earlier.filter(|_| !rewinds).into_iter().flatten());
        }
    }

    fn commit(&mut self, operation: &Operation<'h>, batch: &Batch<'h>) {
        let [sent, consumed] = [&batch.sends, &batch.consumed].map(|all| sightings(all, operation.call));
        if operation.invocation.f == COMMIT {
            self.maybe_processed.extend(consumed);
        } else {
            self.transaction(operation.status(), sent, consumed);
        }
    }

    fn transaction(&mut self, status: OpStatus, sent: Vec<Sighting<'h>>, consumed: Vec<Sighting<'h>>) {
        if status == OpStatus::Ok {
            self.acknowledged.extend(sent.iter().map(|it| (it.key, it.message)));
            self.stored.extend(sent);
            self.processed.extend(consumed);
        } else {
            self.open.push([sent, consumed]);
        }
    }

    /// Notes this workload's `send` or `poll`. The checker of the logs verifies its shape.
    fn single(&mut self, operation: &Operation<'h>, key: ValueRef<'h>) {
        let Some((_, answer)) = operation.completion.filter(|_| operation.status() == OpStatus::Ok) else {
            return;
        };
        let entry = |offset: ValueRef<'h>, message| Entry {
            key,
            offset: offset.as_int().filter(|at| *at >= 0),
            message,
        };
        let sent = operation.invocation.value.get("message").map(|message| entry(answer.value, message));
        self.acknowledged.extend(sent.map(|it| (Key::of(key), it.message)));
        let pairs = answer.value.as_list().into_iter().flatten().filter_map(ValueRef::as_pair);
        let all: Vec<_> = pairs.map(|(offset, message)| entry(offset, message)).chain(sent).collect();
        self.stored.extend(sightings(&all, operation.call));
    }

    /// Notes a list of Jepsen's micro-operations, in which a member commits what it polls.
    fn steps(&mut self, operation: &Operation<'h>) {
        let status = operation.status();
        let is_member = self.subscribed.contains(&operation.process());
        let asked = operation.invocation.value.as_list();
        let answered = operation.completion.and_then(|(_, answer)| answer.value.as_list());
        let mut sent = Vec::new();
        let mut polled = Vec::new();
        for step in answered.or(asked).into_iter().flatten() {
            if let Some((_, key, message)) = step.as_triple() {
                let placed = message.as_pair().map(|(offset, message)| (offset.as_int(), message));
                let (offset, message) = placed.unwrap_or((None, message));
                sent.push(Entry { key, offset, message });
            } else if let Some(found) = step.as_pair().and_then(|(_, found)| entries(found)) {
                polled.extend(found);
            } else {
                self.has_unknown_poll |= is_member && status == OpStatus::Info;
            }
        }
        let mut polled = sightings(&polled, operation.call);
        let sent = sightings(&sent, operation.call);
        self.parts.note(operation, &sent, &polled);
        self.stored.extend(&polled);
        polled.retain(|_| is_member);
        if status != OpStatus::Fail {
            self.transaction(status, sent, polled);
        }
    }

    /// A transaction with an unknown outcome has committed if anybody has read one of its messages.
    fn settle_open(&mut self) {
        let readers: HashMap<_, _> = self.stored.iter().map(|it| ((it.key, it.message), it.call)).collect();
        for [sent, consumed] in std::mem::take(&mut self.open) {
            match sent.iter().find_map(|it| readers.get(&(it.key, it.message)).copied()) {
                witness @ Some(_) => {
                    self.processed.extend(consumed.into_iter().map(|it| Sighting { witness, ..it }));
                }
                None => {
                    self.maybe_processed.extend(&consumed);
                    self.in_open_transactions.extend(consumed);
                }
            }
        }
    }
}
