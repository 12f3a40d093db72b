//! Single-server membership changes (thesis chapter 4, with the erratum of 2015).
//!
//! **A server that loses its disk gets a new identity.** A majority may depend on its earlier votes and
//! acknowledgements: if n3 votes for n1, loses its disk, and votes for n2 in the same term, there are
//! two leaders. A joining server with an empty data directory therefore picks an unused [`NodeId`]. The
//! old ID is removed and the new one added like any other member. Messages for the old ID never reach
//! the new server, and its replies never count for the old ID.
//!
//! This lets a new server vote immediately (thesis §4.2.2). It must, because the new majority may need
//! it if the leader that added it fails. Only candidates that have the entry adding it request its vote,
//! and it does not campaign until it has that entry itself.
//!
//! **There is no learner phase** (thesis §4.2.1). Learners protect availability while a new server
//! catches up, but are not needed for safety. Here the state transfers in milliseconds, and a partly
//! caught-up voter is a useful test case.
//!
//! **A removed server** is not notified and keeps campaigning. This is harmless: pre-votes do not raise
//! terms, and servers with a live leader reject them (thesis §4.2.3, §9.6).

use std::collections::BTreeMap;
use std::sync::Arc;

use serving::internal::CollectTree;

use super::{Event, Log, Raft, Role, Token};
use crate::api::Failure;
use crate::bugs::MembershipBug;
use crate::types::{Index, Members, NodeId, Payload, SnapshotMeta};

/// The membership at each log index. The latest one is active, even if uncommitted.
#[derive(Debug)]
pub(super) struct MemberHistory {
    base: Arc<Members>,
    changes: BTreeMap<Index, Arc<Members>>,
}

impl MemberHistory {
    /// Builds the history from a snapshot and the log that follows it.
    pub(super) fn new(meta: &SnapshotMeta, log: &Log) -> Self {
        let after = log.iter().filter(|entry| entry.index > meta.index);
        let changes = after.filter_map(|entry| match &entry.payload {
            Payload::Members(members) => Some((entry.index, members.clone())),
            _ => None,
        });
        MemberHistory { changes: changes.collect_map(), base: Arc::new(meta.members.clone()) }
    }

    pub(super) fn current(&self) -> &Members {
        self.changes.values().next_back().unwrap_or(&self.base)
    }

    pub(super) fn at(&self, index: Index) -> &Members {
        let mut until = self.changes.range(..=index);
        until.next_back().map_or(&self.base, |(_, members)| members)
    }

    pub(super) fn push(&mut self, index: Index, members: Arc<Members>) {
        self.changes.insert(index, members);
    }

    /// Reverts the changes at or after `from`. Returns whether there were any.
    pub(super) fn truncate_from(&mut self, from: Index) -> bool {
        !self.changes.split_off(&from).is_empty()
    }

    fn last_change(&self) -> Index {
        self.changes.keys().next_back().copied().unwrap_or(0)
    }
}

impl Raft {
    pub(super) fn add_server(&mut self, token: Token, id: NodeId, address: String) {
        let mut members = self.members.current().clone();
        members.insert(id, address);
        self.change_members(token, members);
    }

    pub(super) fn remove_server(&mut self, token: Token, id: NodeId) {
        let mut members = self.members.current().clone();
        members.remove(&id);
        self.change_members(token, members);
    }

    fn change_members(&mut self, token: Token, members: Members) {
        if !matches!(self.role, Role::Leader(_)) {
            self.fail(token, self.not_leader());
            return;
        }
        if members == *self.members.current() && self.members.last_change() <= self.commit {
            // Nothing needs to change, but confirm leadership before reporting success.
            self.on_get_members(token);
            return;
        }
        let rejection = if members.is_empty() {
            Some("the last member cannot be removed")
        } else if self.commit < self.members.last_change() {
            Some("another membership change is in progress")
        // BUG raft.change-before-commit: omits the following rule.
        } else if !self.has_committed_own_entry()
            && !self.membership_bugs.has(MembershipBug::ChangeBeforeCommit)
        {
            // The erratum: until a leader has committed an entry, its change can race with a previous
            // leader's change, and the two majorities may be disjoint.
            Some("the leader has not committed an entry of its term yet")
        } else {
            None
        };
        if let Some(reason) = rejection {
            self.fail(token, Failure::Unavailable(reason.to_owned()));
            return;
        }
        self.propose(token, Payload::Members(Arc::new(members)));
        self.sync_peers();
    }

    /// Returns whether this server is in the committed membership or any later one. While its removal is
    /// uncommitted, the cluster may need it as leader, although its own vote does not count (thesis
    /// §4.2.2).
    pub(super) fn may_be_needed(&self) -> bool {
        let uncommitted = self.members.changes.range(self.commit + 1..).map(|(_, members)| &**members);
        let mut possible = uncommitted.chain([self.members.at(self.commit)]);
        possible.any(|members| members.contains_key(&self.config.id))
    }

    fn has_committed_own_entry(&self) -> bool {
        match &self.role {
            Role::Leader(leader) => self.commit > leader.inherited,
            _ => false,
        }
    }

    /// Steps down once this leader's own removal is committed (thesis §4.2.2).
    pub(super) fn leave_if_removed(&mut self) {
        let leads = matches!(self.role, Role::Leader(_));
        if leads && !self.is_member() && self.members.last_change() <= self.commit {
            self.become_follower(self.hard.term, None, "was removed from the cluster");
        }
    }

    pub(super) fn log_members(&mut self, index: Index) {
        let members = self.members.current().keys().copied().collect();
        self.out.events.push(Event::Members { index, members });
    }
}
