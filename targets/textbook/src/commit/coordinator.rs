//! Collects the votes on a transaction and decides. A transaction that it has no record of has aborted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serving::internal::{CollectTree, describe_response};
use serving::simple::{Caller, Request, Response};
use tracing::info;

use super::decision::Decisions;
use super::participant::{Access, Work};
use super::{FORGETS_DECISION, Io, Message, Name, TIMEOUT, TxnId, shard_of};

struct Active {
    name: Name,
    caller: Caller,
    members: Vec<usize>,
    /// The members that have not voted.
    missing: BTreeSet<usize>,
    /// The balances that a read-only transaction has found.
    found: Option<Vec<(String, i64)>>,
    began: Duration,
}

pub(super) struct Coordinator {
    active: BTreeMap<TxnId, Active>,
    committed: BTreeMap<TxnId, ()>,
}

impl Coordinator {
    pub(super) fn start(io: &Io<'_>) -> Self {
        Coordinator { active: BTreeMap::new(), committed: io.load("committed") }
    }

    pub(super) fn begin(&mut self, io: &mut Io<'_>, id: TxnId, caller: Caller, request: Request) {
        let found = matches!(request, Request::Balances { .. }).then(Vec::new);
        let (label, accesses) = match request {
            Request::Commit { txn } => (Some(txn), Vec::new()),
            Request::Open { accounts } => {
                (None, accounts.into_iter().map(|(name, balance)| (name, Access::Open(balance))).collect())
            }
            Request::Balances { accounts } => {
                (None, accounts.into_iter().map(|name| (name, Access::Read)).collect())
            }
            Request::Transfer { from, to, amount, overdraft } => (
                None,
                vec![
                    (from, Access::Add { amount: -amount, overdraft }),
                    (to, Access::Add { amount, overdraft }),
                ],
            ),
            _ => return io.respond(caller, Response::unsupported()),
        };
        let takes_part =
            |shard: &usize| label.is_some() || accesses.iter().any(|(name, _)| shard_of(io, name) == *shard);
        let members: Vec<usize> = (0..io.servers()).filter(takes_part).collect();
        for member in &members {
            let accesses =
                accesses.iter().filter(|(name, _)| shard_of(io, name) == *member).cloned().collect();
            io.send(*member, &Message::Prepare(id, Work { label, accesses, members: members.clone() }));
        }
        self.active.insert(
            id,
            Active {
                name: Name(id, label),
                caller,
                missing: members.iter().copied().collect_set(),
                members,
                found,
                began: io.now(),
            },
        );
    }

    pub(super) fn count(
        &mut self,
        io: &mut Io<'_>,
        decisions: &mut Decisions,
        id: TxnId,
        from: usize,
        vote: Result<Vec<(String, i64)>, Response>,
    ) {
        let Some(active) = self.active.get_mut(&id).filter(|active| active.missing.contains(&from)) else {
            return;
        };
        match vote {
            Err(response) => return self.abort(io, id, response),
            Ok(balances) => active.found.iter_mut().for_each(|found| found.extend_from_slice(&balances)),
        }
        active.missing.remove(&from);
        if !active.missing.is_empty() {
            return;
        }
        // A read-only transaction only has to release its locks, whatever the protocol.
        if active.found.is_none() {
            if matches!(io.setting("protocol"), "3pc" | "replicated") {
                return decisions.propose_commit(io, id, active.members.clone());
            }
            info!("decided to commit {}: all {} participants voted yes", active.name, active.members.len());
            self.committed.insert(id, ());
            // BUG commit.forgets-decision: the decision stays in memory.
            if !io.has_bug(FORGETS_DECISION) {
                io.put("committed", &id, &());
            }
        }
        active.members.iter().for_each(|member| io.send(*member, &Message::Decided(id, true)));
        self.answer(io, id, true);
    }

    /// Aborts a transaction for which a vote is missing. No server can have committed it.
    fn abort(&mut self, io: &mut Io<'_>, id: TxnId, response: Response) {
        let Some(active) = self.active.remove(&id) else { return };
        info!("decided to abort {}: {}", active.name, describe_response(&response));
        active.members.iter().for_each(|member| io.send(*member, &Message::Decided(id, false)));
        io.respond(active.caller, response);
    }

    /// Tells the client of a decision.
    pub(super) fn answer(&mut self, io: &mut Io<'_>, id: TxnId, commits: bool) {
        let Some(Active { caller, found, .. }) = self.active.remove(&id) else { return };
        let aborted = || Response::Failed("the participants aborted the transaction".to_owned());
        io.respond(
            caller,
            if commits { found.map_or(Response::Done, Response::Balances) } else { aborted() },
        );
    }

    /// Answers a participant that has missed the decision.
    pub(super) fn tell(&self, io: &mut Io<'_>, name @ Name(id, _): Name, to: usize) {
        if !self.active.contains_key(&id) {
            if !self.committed.contains_key(&id) {
                info!("has no record of a commit of {name}, and tells n{} to abort", to + 1);
            }
            io.send(to, &Message::Decided(id, self.committed.contains_key(&id)));
        }
    }

    pub(super) fn tick(&mut self, io: &mut Io<'_>) {
        let late = self.active.iter().filter(|(_, active)| io.now() >= active.began + TIMEOUT);
        for (id, missing, began) in
            late.map(|(id, it)| (*id, it.missing.first().copied(), it.began)).collect::<Vec<_>>()
        {
            if let Some(member) = missing {
                self.abort(io, id, Response::Failed(format!("n{} did not vote in time", member + 1)));
            } else if io.now() >= began + 4 * TIMEOUT
                && let Some(active) = self.active.remove(&id)
            {
                io.respond(
                    active.caller,
                    Response::Unknown("no quorum has stored the decision yet".to_owned()),
                );
            }
        }
    }
}
