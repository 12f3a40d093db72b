//! Commits entries that a majority has stored, and applies them (§5.3, §5.4.2).

use super::{Raft, Role};
use crate::api::{Failure, Response};
use crate::bugs::Bug;
use crate::machine::Applied;
use crate::types::{Index, Payload};

impl Raft {
    /// Advances the commit index to the highest entry that a quorum has stored.
    pub(super) fn advance_commit(&mut self) {
        let Role::Leader(leader) = &self.role else {
            return;
        };
        let mut matched: Vec<Index> = leader.peers.values().map(|peer| peer.matched).collect();
        if self.is_member() {
            // The leader counts only for entries that are durable on its own disk (thesis §10.2.1).
            matched.push(self.disk.durable);
        }
        matched.sort_unstable_by(|a, b| b.cmp(a));
        let Some(&majority) = matched.get(self.commit_quorum() - 1) else {
            return;
        };
        // BUG raft.commit-old-term-by-counting: the mistake in figure 8. A correct leader commits
        // inherited entries only through a later entry of its own term (§5.4.2).
        let countable = majority > leader.inherited || self.config.bugs.has(Bug::CommitOldTermByCounting);
        if majority > self.commit && countable {
            self.commit_up_to(majority);
            self.launch_waiting_reads();
        }
    }

    /// Returns whether this leader's commit index covers all earlier terms (§8).
    pub(super) fn knows_committed(&self) -> bool {
        let Role::Leader(leader) = &self.role else {
            return false;
        };
        // BUG raft.commit-old-term-by-counting: there is no no-op entry to wait for.
        self.commit > leader.inherited || self.config.bugs.has(Bug::CommitOldTermByCounting)
    }

    /// Commits and applies all entries up to `index`.
    pub(super) fn commit_up_to(&mut self, index: Index) {
        self.commit = self.commit.max(index);
        while self.applied < self.commit
            && let Some(entry) = self.log.get(self.applied + 1)
        {
            let is_members = matches!(entry.payload, Payload::Members(_));
            let applied = self.machine.apply(entry, self.config.bugs);
            self.out.applied.push(entry.clone());
            self.applied += 1;
            self.answer_pending(self.applied, is_members, applied);
        }
        if self.applied >= self.snapshot.meta.index + self.config.snapshot_threshold {
            self.take_snapshot();
        }
        self.leave_if_removed();
    }

    fn answer_pending(&mut self, index: Index, is_members: bool, applied: Applied) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let Some(token) = leader.pending.remove(&index) else {
            return;
        };
        let response = match applied {
            _ if is_members => Response::Members(self.members.current().clone()),
            Applied::Value(value) => Response::Value(value),
            Applied::Registered(session) => Response::Registered { session },
            Applied::Rejected(rejection) => Response::Failed(Failure::Rejected(rejection)),
            Applied::SessionExpired => Response::Failed(Failure::SessionExpired),
            Applied::StaleSequence => Response::Failed(Failure::StaleSequence),
        };
        self.respond(token, response);
    }
}
