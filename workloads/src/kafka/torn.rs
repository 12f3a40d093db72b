//! Finds a transaction with an unknown outcome of which only a part is in the logs.

use std::collections::HashMap;

use checkers::evidence::Finding;
use checkers::{History, OpStatus, ValueRef};

use super::batch::{Batch, CONSUME};

type Message<'h> = (ValueRef<'h>, ValueRef<'h>);

/// The invocation and the completion of an operation.
type Span = (usize, usize);

/// A message that was sent after a transaction had become visible follows that transaction in its log. So final polls
/// that reach it have passed the place of the missing part.
pub(super) fn find(history: &History) -> Option<Finding> {
    let mut first_reads: HashMap<Message<'_>, Span> = HashMap::new();
    let mut senders: HashMap<Message<'_>, usize> = HashMap::new();
    // For each key, the last invocation that sent a message of its final polls, and that poll.
    let mut reached: HashMap<ValueRef<'_>, (usize, usize)> = HashMap::new();
    let mut open = Vec::new();
    for operation in history.operations() {
        let call = operation.call;
        let request = operation.invocation.value;
        let batch = Batch::of(&operation).ok()?.unwrap_or_default();
        senders.extend(batch.sends.iter().map(|it| ((it.key, it.message), call)));
        let Some((ret, answer)) = operation.completion.filter(|_| operation.status() == OpStatus::Ok) else {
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
    open.iter().find_map(|(call, sends)| {
        let read = |at: usize| first_reads.get(&(sends[at].key, sends[at].message));
        let (seen, &(witness, seen_at)) = (0..sends.len()).find_map(|at| Some((sends[at], read(at)?)))?;
        let mut unread = (0..sends.len()).filter(|at| read(*at).is_none()).map(|at| sends[at]);
        let (missing, &(later, poll)) =
            unread.find_map(|it| Some((it, reached.get(&it.key).filter(|(later, _)| *later > seen_at)?)))?;
        let sentence = format!(
            "the transaction at event {} has committed, because its message {} was read at event {}, but its \
             message {} is missing from the final polls",
            history.origin(*call),
            seen.message,
            history.origin(seen_at),
            missing.message,
        );
        let finding = Finding::new(history, "lost", sentence, &[*call, witness, later, poll]);
        Some(finding.about(history, missing.key.to_value(), false))
    })
}
