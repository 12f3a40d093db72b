//! Describes messages for the report's diagram. The first word is the type.

use serving::internal::{listed, server};
use serving::simulator::Digest;

use super::Replica;
use super::message::{Entry, Message, Phase, Signed, Vote};
use crate::registers::Described;

/// A vote has only the hash of its entry, so this looks for the entry in the sender's slot.
fn vote(sender: &Replica, signed: &Signed<Vote>) -> String {
    let Vote { phase, view, slot, digest } = signed.content;
    let accepted = sender.slots.get(&slot).and_then(|it| it.entry_in(view));
    let mut known = accepted.into_iter().chain([&Entry::None]);
    let entry = known.find(|entry| Digest::of(entry) == digest).map(|entry| Described(entry).to_string());
    let phase = if phase == Phase::Prepare { "Prepare" } else { "Commit" };
    let name = (signed.signer != sender.me)
        .then(|| format!(", with a false signature of {}", server(signed.signer)));
    format!(
        "{phase} slot {slot}: {}, view {view}{}",
        entry.as_deref().unwrap_or("a request"),
        name.unwrap_or_default()
    )
}

pub(super) fn message(sender: &Replica, message: &Message) -> String {
    match message {
        Message::PrePrepare { view, slot, entry } => {
            format!("PrePrepare slot {slot}: {}, view {view}", Described(entry))
        }
        Message::Vote(signed) => vote(sender, signed),
        Message::Progress(it) => format!("Heartbeat with {} executed slots", it.content.executed),
        Message::Fetch { from_slot, until } => format!("Fetch slots {from_slot} to {until}"),
        Message::Executed(first, entries) => {
            let show = |(at, entry)| format!("slot {}: {}", first + at as u64, Described(entry));
            format!("Executed {}", listed(entries.iter().enumerate(), show))
        }
        Message::ViewChange(it) => {
            let prepared = listed(&it.content.prepared, |proof| format!("slot {}", proof.slot));
            format!("ViewChange to view {}; has prepared {prepared}", it.content.view)
        }
        Message::NewView(it) => format!("NewView {}", it.content.0),
    }
}
