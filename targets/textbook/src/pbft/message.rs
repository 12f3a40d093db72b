//! The messages of PBFT.
//!
//! A signature here is a hash of the signer and the content. It is not cryptography: it stands for a real signature
//! because the liar never computes one for another replica.

use std::hash::Hash;

use serde::{Deserialize, Serialize};
use serving::internal::CollectTree;
use serving::simple::{Request, RequestId};
use serving::simulator::Digest;

use super::{Io, QUORUM, REPLICAS, SKIPS_SIGNATURES, SMALL_QUORUM};

/// `None` is a no-op.
pub(super) type Entry = Option<(RequestId, Request)>;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Message {
    PrePrepare { view: u64, slot: u64, entry: Entry },
    Vote(Signed<Vote>),
    Progress(Signed<Progress>),
    Fetch { from_slot: u64, until: u64 },
    Executed(u64, Vec<Entry>),
    ViewChange(Signed<ViewChange>),
    NewView(NewView),
}

#[derive(Clone, Hash, Serialize, Deserialize)]
pub(crate) struct Signed<T> {
    pub(super) content: T,
    pub(super) signer: usize,
    signature: u64,
}

impl<T: Hash> Signed<T> {
    pub(super) fn new(io: &Io<'_>, content: T) -> Self {
        Signed { signature: Digest::of((io.me(), &content)), signer: io.me(), content }
    }

    pub(super) fn is_authentic(&self, io: &Io<'_>) -> bool {
        // BUG pbft.signatures-not-checked: the name of the signer is believed.
        self.signer < REPLICAS
            && (self.signature == Digest::of((self.signer, &self.content)) || io.has_bug(SKIPS_SIGNATURES))
    }
}

/// Counts the replicas that have signed something that satisfies `test`.
pub(super) fn signers<T: Hash>(io: &Io<'_>, all: &[Signed<T>], test: impl Fn(&T) -> bool) -> usize {
    all.iter().filter(|it| test(&it.content) && it.is_authentic(io)).map(|it| it.signer).collect_set().len()
}

/// Returns how many votes prepare or commit a request.
pub(super) fn votes_needed(io: &Io<'_>) -> usize {
    // BUG pbft.quorum-of-2f: one vote is missing.
    QUORUM - usize::from(io.has_bug(SMALL_QUORUM))
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum Phase {
    Prepare,
    Commit,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Vote {
    pub(super) phase: Phase,
    pub(super) view: u64,
    pub(super) slot: u64,
    /// The hash of the entry.
    pub(super) digest: u64,
}

/// Proves that a quorum has prepared an entry, so that no other can be prepared for the slot in that view.
#[derive(Clone, Hash, Serialize, Deserialize)]
pub(super) struct Certificate {
    pub(super) view: u64,
    pub(super) slot: u64,
    pub(super) entry: Entry,
    pub(super) votes: Vec<Signed<Vote>>,
}

impl Certificate {
    pub(super) fn is_valid(&self, io: &Io<'_>) -> bool {
        let vote =
            Vote { phase: Phase::Prepare, view: self.view, slot: self.slot, digest: Digest::of(&self.entry) };
        signers(io, &self.votes, |signed| *signed == vote) >= votes_needed(io)
    }
}

#[derive(Clone, Copy, Hash, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The number of executed slots.
    pub(super) executed: u64,
    pub(super) view: u64,
    pub(super) is_active: bool,
}

#[derive(Clone, Hash, Serialize, Deserialize)]
pub(crate) struct ViewChange {
    pub(super) view: u64,
    pub(super) stable: Vec<Signed<Progress>>,
    pub(super) prepared: Vec<Certificate>,
}

/// The view changes from which every replica derives the same start of a view, signed by its primary.
pub(super) type NewView = Signed<(u64, Vec<Signed<ViewChange>>)>;
