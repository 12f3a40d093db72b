//! Linearizable reads with ReadIndex (thesis §6.4).
//!
//! A read records the commit index, waits for a majority to acknowledge a message sent *after* the read
//! arrived, and waits for that index to be applied. This leader applies entries as it commits them, so
//! the second wait is unnecessary.

use std::collections::VecDeque;

use super::{Raft, ReadMode, Role, Token};
use crate::api::{Failure, Response};
use crate::bugs::Bug;

#[derive(Debug)]
struct Read {
    token: Token,
    kind: ReadKind,
}

#[derive(Debug)]
enum ReadKind {
    Key(String),
    Members,
}

/// The pending reads of a leader.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The latest confirmation round. Every message carries it, and every reply echoes it.
    pub(super) round: u64,
    /// Reads that are not yet assigned to a round.
    waiting: Vec<Read>,
    /// Reads that are waiting for a majority to acknowledge their round.
    launched: VecDeque<(u64, Vec<Read>)>,
}

impl Reads {
    /// Returns the tokens of all pending reads.
    pub(super) fn into_tokens(self) -> impl Iterator<Item = Token> {
        let launched = self.launched.into_iter().flat_map(|(_, reads)| reads);
        launched.chain(self.waiting).map(|read| read.token)
    }

    fn len(&self) -> usize {
        let launched: usize = self.launched.iter().map(|(_, reads)| reads.len()).sum();
        self.waiting.len() + launched
    }
}

impl Raft {
    pub(super) fn on_get(&mut self, token: Token, key: String) {
        let read = Read { token, kind: ReadKind::Key(key) };
        let leads = matches!(self.role, Role::Leader(_));
        let at_once = match self.config.read_mode {
            ReadMode::AnyNode => true,
            ReadMode::LeaderLocal => leads,
            // BUG raft.leader-reads-locally: skips the leadership confirmation.
            ReadMode::ReadIndex => leads && self.config.bugs.has(Bug::LeaderReadsLocally),
        };
        if at_once {
            self.answer_read(read);
        } else {
            self.await_round(read);
        }
    }

    /// Membership reads are linearizable in every read mode, because membership changes depend on them.
    pub(super) fn on_get_members(&mut self, token: Token) {
        self.await_round(Read { token, kind: ReadKind::Members });
    }

    fn await_round(&mut self, read: Read) {
        let Role::Leader(leader) = &mut self.role else {
            self.fail(read.token, self.not_leader());
            return;
        };
        if leader.reads.len() >= self.config.max_pending {
            let reason = "too many reads are waiting".to_owned();
            self.fail(read.token, Failure::Unavailable(reason));
            return;
        }
        leader.reads.waiting.push(read);
    }

    /// Starts a round for the waiting reads. If a round is in flight, they are batched into the next
    /// one. The next heartbeat repeats a lost round.
    pub(super) fn launch_reads(&mut self) {
        let Role::Leader(leader) = &self.role else {
            return;
        };
        if !leader.reads.waiting.is_empty() && leader.reads.launched.is_empty() {
            self.launch_waiting_reads();
        }
    }

    pub(super) fn launch_waiting_reads(&mut self) {
        if !self.knows_committed() {
            return;
        }
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.reads.waiting.is_empty() {
            return;
        }
        leader.reads.round += 1;
        let reads = std::mem::take(&mut leader.reads.waiting);
        leader.reads.launched.push_back((leader.reads.round, reads));
        let peers: Vec<_> = leader.peers.keys().copied().collect();
        for id in peers {
            self.send_to(id, true);
        }
        // A single-node cluster already has its majority.
        self.answer_reads();
    }

    /// Responds to the reads whose round a majority has acknowledged.
    pub(super) fn answer_reads(&mut self) {
        loop {
            let Role::Leader(leader) = &self.role else {
                return;
            };
            let Some(&(round, _)) = leader.reads.launched.front() else {
                return;
            };
            if !self.agree(|peer| peer.round >= round) {
                return;
            }
            let Role::Leader(leader) = &mut self.role else {
                return;
            };
            let Some((_, reads)) = leader.reads.launched.pop_front() else {
                return;
            };
            for read in reads {
                self.answer_read(read);
            }
        }
    }

    fn answer_read(&mut self, read: Read) {
        let response = match read.kind {
            ReadKind::Key(key) => Response::Value(self.machine.get(&key)),
            ReadKind::Members => Response::Members(self.members.at(self.commit).clone()),
        };
        self.respond(read.token, response);
    }
}
