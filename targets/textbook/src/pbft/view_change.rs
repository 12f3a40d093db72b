//! View changes (§4.4 and §4.5.2).

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::info;

use super::checkpoint::proven;
use super::message::{Certificate, Message, NewView, Signed, ViewChange, signers};
use super::{DROPS_PREPARED, F, Io, QUORUM, Replica, primary};
use crate::registers::Described;

/// How long a request or a view change may take. It doubles up to four times this.
const TIMEOUT: Duration = Duration::from_millis(300);

fn is_valid(io: &Io<'_>, change: &ViewChange) -> bool {
    proven(io, &change.stable).is_some()
        && change.prepared.iter().all(|it| it.view < change.view && it.is_valid(io))
}

impl Replica {
    pub(super) fn check_timeout(&mut self, io: &mut Io<'_>) {
        let since = if self.is_active {
            let Some(oldest) = self.waiting.values().map(|waiting| waiting.since).min() else { return };
            oldest.max(self.view_since)
        } else if self.view_changes.values().filter(|change| change.content.view >= self.view).count()
            < QUORUM
        {
            // A replica that suspects the primary alone must not run ahead of the others.
            return self.view_since = io.now();
        } else {
            self.view_since
        };
        if io.now() >= since + TIMEOUT * (1 << self.failed_views.min(2)) {
            info!("timed out in view {}, and asks for the next", self.view);
            self.failed_views += 1;
            self.leave_view(io, self.view + 1);
        }
    }

    fn leave_view(&mut self, io: &mut Io<'_>, next: u64) {
        (self.view, self.is_active, self.view_since) = (next, false, io.now());
        io.put("view", &(), &(next, true));
        self.ask_for_view(io);
    }

    pub(super) fn ask_for_view(&mut self, io: &mut Io<'_>) {
        let prepared = self.slots.values().filter_map(|slot| slot.prepared.clone()).collect();
        let change = ViewChange { view: self.view, stable: self.stable.clone(), prepared };
        self.broadcast(io, &Message::ViewChange(Signed::new(io, change)));
    }

    pub(super) fn on_view_change(&mut self, io: &mut Io<'_>, change: Signed<ViewChange>) {
        let is_new = self
            .view_changes
            .get(&change.signer)
            .is_none_or(|known| known.content.view < change.content.view);
        if !is_new || !change.is_authentic(io) || !is_valid(io, &change.content) {
            return;
        }
        self.view_changes.insert(change.signer, change);
        // Of f + 1 replicas that want a later view, one is correct.
        let mut views: Vec<u64> = self.view_changes.values().map(|change| change.content.view).collect();
        views.sort_unstable_by(|one, other| other.cmp(one));
        if let Some(view) = views.get(F).filter(|view| **view > self.view) {
            self.leave_view(io, *view);
        }
        let changes: Vec<_> =
            self.view_changes.values().filter(|change| change.content.view == self.view).cloned().collect();
        if !self.is_active && primary(self.view) == self.me && changes.len() >= QUORUM {
            // The view begins here first, so that the primary cannot sign a second start of it.
            let new_view = Signed::new(io, (self.view, changes));
            self.broadcast(io, &Message::NewView(new_view.clone()));
            self.on_new_view(io, new_view);
        }
    }

    pub(super) fn on_new_view(&mut self, io: &mut Io<'_>, new_view: NewView) {
        let (view, changes) = (new_view.content.0, &new_view.content.1);
        let is_sound = |change: &ViewChange| change.view == view && is_valid(io, change);
        if (view, true) <= (self.view, self.is_active)
            || new_view.signer != primary(view)
            || !new_view.is_authentic(io)
            || changes.len() < QUORUM
            || signers(io, changes, is_sound) < changes.len()
        {
            return;
        }
        // A request that one correct replica has executed is prepared at a member of every quorum.
        let mut latest: BTreeMap<u64, &Certificate> = BTreeMap::new();
        for certificate in changes.iter().flat_map(|change| &change.content.prepared) {
            let known = latest.entry(certificate.slot).or_insert(certificate);
            if known.view < certificate.view {
                *known = certificate;
            }
        }
        changes.iter().for_each(|change| self.stabilize(io, change.content.stable.clone()));
        let stable =
            changes.iter().filter_map(|change| proven(io, &change.content.stable)).max().unwrap_or(0);
        self.first_free = latest.keys().next_back().map_or(0, |slot| slot + 1).max(stable);
        (self.view, self.is_active, self.view_since, self.next_slot) =
            (view, true, io.now(), self.first_free);
        io.put("view", &(), &(view, false));
        io.put("first-free", &(), &self.first_free);
        info!("began view {view}, in which n{} is the primary", primary(view) + 1);
        for slot in self.low()..self.first_free {
            let mut entry = latest.get(&slot).and_then(|certificate| certificate.entry.clone());
            // BUG pbft.view-change-drops-prepared: the slot gets a no-op, and its request is forgotten.
            if let Some((id, request)) = entry.take_if(|_| io.has_bug(DROPS_PREPARED)) {
                info!(
                    "put a no-op in slot {slot} of view {view}, where \"{}\" was prepared",
                    Described(&Some((id, request)))
                );
                self.waiting.remove(&id);
            }
            self.accept(io, slot, entry);
        }
        self.new_view = Some(new_view);
        io.put("new-view", &(), &self.new_view);
        // The machine skips a request that ends up in two slots.
        self.waiting.values_mut().for_each(|waiting| waiting.is_proposed = false);
        self.propose(io);
    }
}
