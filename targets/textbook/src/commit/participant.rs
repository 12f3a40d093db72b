//! The accounts of one shard. A prepared transaction holds its locks until its decision, also across a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::CollectTree;
use serving::simple::Response;

use super::{Io, Message, TIMEOUT, TxnId};

/// One in this many votes on a transaction without accounts is no.
const NO_ONE_IN: u64 = 100;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Access {
    Read,
    Open(i64),
    Add { amount: i64, overdraft: bool },
}

/// The part of a transaction that concerns one shard.
#[derive(Serialize, Deserialize)]
pub(crate) struct Work {
    /// The client's number for the transaction, if it has one.
    pub(super) label: Option<i64>,
    pub(super) accesses: Vec<(String, Access)>,
    pub(super) members: Vec<usize>,
}

impl Work {
    fn is_read_only(&self) -> bool {
        self.label.is_none() && self.accesses.iter().all(|(_, access)| *access == Access::Read)
    }

    fn conflicts_with(&self, other: &Work) -> bool {
        let shares_account =
            self.accesses.iter().any(|(name, _)| other.accesses.iter().any(|(other, _)| name == other));
        shares_account && !(self.is_read_only() && other.is_read_only())
    }
}

pub(super) struct Participant {
    balances: BTreeMap<String, i64>,
    /// Each prepared transaction, with the time at which to ask for its decision.
    prepared: BTreeMap<TxnId, (Work, Duration)>,
    /// The label of each transaction that has ended here, and whether it committed.
    finished: BTreeMap<TxnId, (Option<i64>, bool)>,
    /// The state of each transaction with a label.
    states: BTreeMap<i64, &'static str>,
}

const fn state(has_committed: bool) -> &'static str {
    if has_committed { "committed" } else { "aborted" }
}

impl Participant {
    pub(super) fn start(io: &Io<'_>) -> Self {
        let prepared: BTreeMap<TxnId, Work> = io.load("prepared");
        let finished: BTreeMap<TxnId, (Option<i64>, bool)> = io.load("finished");
        let ended =
            finished.values().filter_map(|(label, has_committed)| Some(((*label)?, state(*has_committed))));
        let states =
            ended.chain(prepared.values().filter_map(|work| Some((work.label?, "prepared")))).collect_map();
        let prepared = prepared.into_iter().map(|(id, work)| (id, (work, TIMEOUT))).collect_map();
        Participant { balances: io.load("balances"), prepared, finished, states }
    }

    pub(super) fn outcomes(&self, label: Option<i64>) -> Vec<(i64, String)> {
        let states = self.states.range(label.unwrap_or(i64::MIN)..=label.unwrap_or(i64::MAX));
        states.map(|(label, state)| (*label, (*state).to_owned())).collect()
    }

    pub(super) fn prepare(&mut self, io: &mut Io<'_>, id: TxnId, work: Work) {
        if self.finished.contains_key(&id) || self.prepared.contains_key(&id) {
            return;
        }
        let vote = if self.prepared.values().any(|(other, _)| other.conflicts_with(&work)) {
            Err(Response::Failed("conflict with another transaction".to_owned()))
        } else if work.label.is_some() && io.random(NO_ONE_IN) == 0 {
            Err(Response::Failed(format!("conflict: n{} voted no", io.me() + 1)))
        } else {
            work.accesses.iter().try_for_each(|(name, access)| self.check(name, *access)).map(|()| {
                work.accesses
                    .iter()
                    .filter_map(|(name, _)| Some((name.clone(), *self.balances.get(name)?)))
                    .collect()
            })
        };
        if vote.is_ok() {
            io.put("prepared", &id, &work);
            self.states.extend(work.label.map(|label| (label, "prepared")));
            // The coordinator's own timeout comes first.
            let due = io.now() + TIMEOUT + TIMEOUT / 2 + Duration::from_millis(io.random(100));
            self.prepared.insert(id, (work, due));
        } else {
            self.record(io, id, &work, false);
        }
        io.send(id.coordinator, &Message::Vote(id, vote));
    }

    pub(super) fn check(&self, name: &str, access: Access) -> Result<(), Response> {
        let Access::Add { amount, overdraft } = access else { return Ok(()) };
        match self.balances.get(name) {
            None => Err(Response::Failed("the account does not exist".to_owned())),
            Some(balance) if amount < 0 && balance + amount < 0 && !overdraft => {
                Err(Response::InsufficientFunds)
            }
            Some(_) => Ok(()),
        }
    }

    pub(super) fn apply(&mut self, io: &mut Io<'_>, name: &str, access: Access) {
        let balance = match (access, self.balances.get(name)) {
            (Access::Open(balance), None) => balance,
            (Access::Add { amount, .. }, Some(balance)) => balance + amount,
            _ => return,
        };
        self.balances.insert(name.to_owned(), balance);
        io.put("balances", &name, &balance);
    }

    pub(super) fn finish(&mut self, io: &mut Io<'_>, id: TxnId, commits: bool) {
        let Some((work, _)) = self.prepared.remove(&id) else { return };
        io.delete("prepared", &id);
        for (name, access) in work.accesses.iter().filter(|_| commits) {
            self.apply(io, name, *access);
        }
        self.record(io, id, &work, commits);
    }

    /// Remembers the end of a transaction, so that a repeated message cannot prepare it again.
    fn record(&mut self, io: &mut Io<'_>, id: TxnId, work: &Work, commits: bool) {
        if !work.is_read_only() {
            io.put("finished", &id, &(work.label, commits));
            io.agree(
                "the decision on the transaction with the hash",
                serving::simulator::Digest::of(id),
                commits,
            );
            self.finished.insert(id, (work.label, commits));
            self.states.extend(work.label.map(|label| (label, state(commits))));
        }
    }

    /// Returns the transactions that have waited too long, with their members and whether they only read.
    pub(super) fn overdue(&mut self, io: &mut Io<'_>) -> Vec<(TxnId, Vec<usize>, bool)> {
        let now = io.now();
        let postpone = |(id, (work, due)): (&TxnId, &mut (Work, Duration))| {
            *due = now + TIMEOUT + Duration::from_millis(io.random(200));
            (*id, work.members.clone(), work.is_read_only())
        };
        self.prepared.iter_mut().filter(|(_, (_, due))| now >= *due).map(postpone).collect()
    }
}
