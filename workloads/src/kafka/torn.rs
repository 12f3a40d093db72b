//! Finds a transaction with an unknown outcome that has committed, but whose messages are not all in the logs.

use std::collections::{BTreeMap, HashMap};

use checkers::evidence::Finding;
use checkers::{History, OpStatus, ValueRef};

use super::batch::{Batch, CONSUME, Entry};

type Message<'h> = (ValueRef<'h>, ValueRef<'h>);

/// The invocation and the completion of an operation.
type Span = (usize, usize);

/// What the clients have seen of the logs.
pub(super) struct Reads<'h> {
    first_reads: HashMap<Message<'h>, Span>,
    /// For each key, the last invocation that sent a message of its final polls, and that poll.
    reached: HashMap<ValueRef<'h>, (usize, usize)>,
    /// The sends of each transaction with an unknown outcome, by its invocation.
    open: BTreeMap<usize, Vec<Entry<'h>>>,
}

/// An operation which shows that a transaction had committed before the event `at`.
pub(super) struct Witness {
    pub(super) call: usize,
    pub(super) at: usize,
    /// Follows the word "because".
    pub(super) reason: String,
}

/// Finds a transaction of which one message was read, and another is missing.
pub(super) fn find(history: &History) -> Option<Finding> {
    let reads = Reads::of(history)?;
    reads.open.iter().find_map(|(transaction, sends)| {
        let (seen, &(call, at)) = sends.iter().find_map(|it| Some((it, reads.first_read(it)?)))?;
        let reason = format!("its message {} was read at event {}", seen.message, history.origin(at));
        reads.missing_part(history, *transaction, &Witness { call, at, reason })
    })
}

impl<'h> Reads<'h> {
    pub(super) fn of(history: &'h History) -> Option<Self> {
        let mut first_reads = HashMap::new();
        let mut senders: HashMap<Message<'_>, usize> = HashMap::new();
        let mut reached: HashMap<ValueRef<'_>, (usize, usize)> = HashMap::new();
        let mut open = BTreeMap::new();
        for operation in history.operations() {
            let call = operation.call;
            let request = operation.invocation.value;
            let batch = Batch::of(&operation).ok()?.unwrap_or_default();
            senders.extend(batch.sends.iter().map(|it| ((it.key, it.message), call)));
            let Some((ret, answer)) = operation.completion.filter(|_| operation.status() == OpStatus::Ok)
            else {
                open.extend(
                    (operation.status() == OpStatus::Info && !batch.is_abort).then_some((call, batch.sends)),
                );
                continue;
            };
            let consumed = batch.consumed.iter().filter(|_| operation.invocation.f == CONSUME);
            let entries =
                answer.value.as_list().filter(|_| operation.invocation.f == "poll").into_iter().flatten();
            let polled = entries.filter_map(|entry| Some((request.get("key")?, entry.as_pair()?.1)));
            for message in consumed.map(|it| (it.key, it.message)).chain(polled) {
                first_reads.entry(message).or_insert((call, ret));
                if let Some(&sender) = senders.get(&message).filter(|_| request.get("pass").is_some()) {
                    let last = reached.entry(message.0).or_default();
                    *last = (sender, call).max(*last);
                }
            }
        }
        Some(Reads { first_reads, reached, open })
    }

    fn first_read(&self, sent: &Entry<'h>) -> Option<&Span> {
        self.first_reads.get(&(sent.key, sent.message))
    }

    /// A message that was sent after a transaction had committed follows that transaction in its log. So final polls
    /// that reach it have passed the place of the missing part.
    pub(super) fn missing_part(
        &self,
        history: &History,
        transaction: usize,
        witness: &Witness,
    ) -> Option<Finding> {
        let mut unread = self.open.get(&transaction)?.iter().filter(|it| self.first_read(it).is_none());
        let passed = |it: &Entry<'h>| self.reached.get(&it.key).filter(|(later, _)| *later > witness.at);
        let (missing, &(later, poll)) = unread.find_map(|it| Some((it, passed(it)?)))?;
        let sentence = format!(
            "the transaction at event {} has committed, because {}, but its message {} is missing from the final polls",
            history.origin(transaction),
            witness.reason,
            missing.message,
        );
        let finding = Finding::new(history, "lost", sentence, &[transaction, witness.call, later, poll]);
        Some(finding.about(history, missing.key.to_value(), false))
    }
}
