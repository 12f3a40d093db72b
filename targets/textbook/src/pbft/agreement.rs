//! Pre-prepare, prepare and commit (§4.2). The primary sends a prepare too, so both quorums are 2f + 1.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serving::internal::{listed, server};
use serving::simulator::Digest;
use tracing::info;

use super::message::{Certificate, Entry, Message, Phase, Signed, Vote, votes_needed};
use super::{F, Io, REPLICAS, Replica, primary};
use crate::registers::Described;

/// The slots after the stable checkpoint that are in use. A lying primary cannot skip beyond them.
pub(super) const WINDOW: u64 = 512;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Slot {
    /// The entry that this replica has voted to prepare, with the view.
    accepted: Option<(u64, Entry)>,
    /// The certificate of the latest view in which the slot was prepared.
    pub(super) prepared: Option<Certificate>,
    /// A pre-prepare whose request this replica cannot confirm yet.
    #[serde(skip)]
    offered: Option<(u64, Entry)>,
    /// The vote of each replica in its latest view.
    #[serde(skip)]
    votes: BTreeMap<(Phase, usize), Signed<Vote>>,
    #[serde(skip)]
    committed: Option<Entry>,
    /// The number of reports since the slot was first used.
    #[serde(skip)]
    age: u32,
}

impl Slot {
    pub(super) fn entry_in(&self, view: u64) -> Option<&Entry> {
        self.accepted.as_ref().filter(|(accepted, _)| *accepted == view).map(|(_, entry)| entry)
    }

    fn votes_for(&self, vote: Vote) -> impl Iterator<Item = &Signed<Vote>> {
        self.votes.values().filter(move |signed| signed.content == vote)
    }

    /// Returns words such as `3 of 4 votes: n1, n2, n4`.
    fn describe_votes(&self, vote: Vote) -> String {
        let signers: Vec<usize> = self.votes_for(vote).map(|signed| signed.signer).collect();
        format!("{} of {REPLICAS} votes: {}", signers.len(), listed(signers.iter().copied(), server))
    }

    /// A slot normally becomes stable within two reports.
    fn is_overdue(&mut self) -> bool {
        self.age += 1;
        self.age > 2
    }

    fn is_prepared_in(&self, view: u64) -> bool {
        self.prepared.as_ref().is_some_and(|certificate| certificate.view == view)
    }
}

impl Replica {
    fn is_in_window(&self, slot: u64) -> bool {
        slot.checked_sub(self.low()).is_some_and(|ahead| ahead < WINDOW)
    }

    fn vote(&self, phase: Phase, slot: u64, entry: &Entry) -> Vote {
        Vote { phase, view: self.view, slot, digest: Digest::of(entry) }
    }

    pub(super) fn propose(&mut self, io: &mut Io<'_>) {
        self.next_slot = self.next_slot.max(self.low());
        while self.leads()
            && self.next_slot < self.low() + WINDOW / 2
            && let Some((id, waiting)) = self.waiting.iter_mut().find(|(_, waiting)| !waiting.is_proposed)
        {
            waiting.is_proposed = true;
            let (slot, entry) = (self.next_slot, Some((*id, waiting.request.clone())));
            self.next_slot += 1;
            self.broadcast(io, &Message::PrePrepare { view: self.view, slot, entry: entry.clone() });
            self.accept(io, slot, entry);
        }
    }

    pub(super) fn on_pre_prepare(
        &mut self,
        io: &mut Io<'_>,
        from: usize,
        view: u64,
        number: u64,
        entry: Entry,
    ) {
        if self.is_active
            && view == self.view
            && from == primary(view)
            && number >= self.first_free
            && self.is_in_window(number)
        {
            let slot = self.slots.entry(number).or_default();
            if slot.entry_in(view).is_none() {
                slot.offered = Some((view, entry));
                self.advance(io, number);
            }
        }
    }

    /// Looks again at the pre-prepares that arrived before their requests.
    pub(super) fn prepare_offered(&mut self, io: &mut Io<'_>) {
        let offered: Vec<u64> =
            self.slots.iter().filter(|(_, slot)| slot.offered.is_some()).map(|(number, _)| *number).collect();
        offered.into_iter().for_each(|number| self.advance(io, number));
    }

    /// Votes to prepare an entry. The vote is stored first, so that a restart cannot lead to a second one.
    pub(super) fn accept(&mut self, io: &mut Io<'_>, number: u64, entry: Entry) {
        let vote = self.vote(Phase::Prepare, number, &entry);
        let slot = self.slots.entry(number).or_default();
        (slot.accepted, slot.offered) = (Some((self.view, entry)), None);
        io.put("slots", &number, slot);
        self.broadcast(io, &Message::Vote(Signed::new(io, vote)));
    }

    pub(super) fn on_vote(&mut self, io: &mut Io<'_>, signed: Signed<Vote>) {
        let Vote { phase, view, slot: number, .. } = signed.content;
        if view < self.view || !self.is_in_window(number) || !signed.is_authentic(io) {
            return;
        }
        let votes = &mut self.slots.entry(number).or_default().votes;
        if votes.get(&(phase, signed.signer)).is_none_or(|known| known.content.view < view) {
            votes.insert((phase, signed.signer), signed);
            self.advance(io, number);
        }
    }

    /// Takes the next steps that the votes on a slot allow.
    fn advance(&mut self, io: &mut Io<'_>, number: u64) {
        let (view, Some(slot)) = (self.view, self.slots.get(&number).filter(|_| self.is_active)) else {
            return;
        };
        if let Some((_, entry)) = slot.offered.as_ref().filter(|(offered, _)| *offered == view) {
            let is_from_client =
                |(id, request): &(_, _)| self.waiting.get(id).is_some_and(|it| it.request == *request);
            let is_harmless =
                entry.as_ref().is_none_or(|it| is_from_client(it) || self.machine.recall(it.0).is_some());
            if is_harmless || slot.votes_for(self.vote(Phase::Prepare, number, entry)).count() > F {
                self.accept(io, number, entry.clone());
            }
            return;
        }
        let Some(entry) = slot.entry_in(view) else { return };
        let (prepare, commit) =
            (self.vote(Phase::Prepare, number, entry), self.vote(Phase::Commit, number, entry));
        let has_quorum = |vote| slot.votes_for(vote).count() >= votes_needed(io);
        if !slot.is_prepared_in(view) && has_quorum(prepare) {
            let certificate = Certificate {
                view,
                slot: number,
                entry: entry.clone(),
                votes: slot.votes_for(prepare).cloned().collect(),
            };
            let slot = self.slots.entry(number).or_default();
            slot.prepared = Some(certificate);
            io.put("slots", &number, slot);
            self.broadcast(io, &Message::Vote(Signed::new(io, commit)));
        } else if slot.committed.is_none() && has_quorum(commit) {
            info!("committed \"{}\" in slot {number} with {}", Described(entry), slot.describe_votes(commit));
            self.slots.entry(number).or_default().committed = Some(entry.clone());
            self.execute_committed(io);
        }
    }

    pub(super) fn execute_committed(&mut self, io: &mut Io<'_>) {
        while let Some(entry) =
            self.slots.get(&(self.executed.len() as u64)).and_then(|slot| slot.committed.clone())
        {
            self.execute(io, entry);
        }
    }

    /// Repeats this replica's messages on the slots that should be stable by now.
    pub(super) fn repeat_votes(&mut self, io: &mut Io<'_>) {
        let mut messages = Vec::new();
        for (number, slot) in
            self.slots.iter_mut().filter_map(|(number, slot)| slot.is_overdue().then_some((*number, &*slot)))
        {
            let Some(entry) = slot.entry_in(self.view) else { continue };
            let vote = |phase| {
                Message::Vote(Signed::new(
                    io,
                    Vote { phase, view: self.view, slot: number, digest: Digest::of(entry) },
                ))
            };
            if primary(self.view) == self.me {
                messages.push(Message::PrePrepare { view: self.view, slot: number, entry: entry.clone() });
            }
            messages.push(vote(Phase::Prepare));
            messages.extend(slot.is_prepared_in(self.view).then(|| vote(Phase::Commit)));
        }
        messages.iter().for_each(|message| self.broadcast(io, message));
    }
}
