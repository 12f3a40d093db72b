//! The accounts of one shard. A prepared transaction holds its locks until its decision, also across a restart.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::{CollectTree, field, listed};
use serving::simple::Response;

use super::{Io, Message, Name, TIMEOUT, TxnId};

/// One in this many votes on a transaction without accounts is no.
const NO_ONE_IN: u64 = 100;
/// How many transactions and accounts the state shows.
const MAX_SHOWN: usize = 8;
const MAX_LATE: usize = 12;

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
    pub(super) fn describe(&self) -> String {
        let access = |(name, access): &(String, Access)| match access {
            Access::Read => format!("read {name}"),
            Access::Open(balance) => format!("open {name} with {balance}"),
            Access::Add { amount, .. } => format!("change {name} by {amount}"),
        };
        if self.accesses.is_empty() { String::new() } else { format!(": {}", listed(&self.accesses, access)) }
    }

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
    /// The last labels that ended after many later ones had begun. The state shows them too.
    late: VecDeque<i64>,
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
        Participant { balances: io.load("balances"), prepared, finished, states, late: VecDeque::new() }
    }

    pub(super) fn name(&self, id: TxnId) -> Name {
        let label = self.prepared.get(&id).map(|(work, _)| work.label);
        Name(id, label.or_else(|| Some(self.finished.get(&id)?.0)).flatten())
    }

    pub(super) fn state(&self) -> Vec<(String, String)> {
        let mut state = vec![field(
            "prepared",
            &listed(&self.prepared, |(id, (work, _))| Name(*id, work.label).to_string()),
        )];
        let late = self.late.iter().filter_map(|label| self.states.get_key_value(label));
        let latest = self.states.iter().rev().take(MAX_SHOWN).chain(late);
        state.extend(latest.map(|(label, it)| (format!("transaction {label}"), (*it).to_owned())));
        let balances = self.balances.iter().take(MAX_SHOWN);
        state.extend(balances.map(|(name, balance)| (format!("account {name}"), balance.to_string())));
        state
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
            Err(Response::Contention("conflict with another transaction".to_owned()))
        } else if work.label.is_some() && io.random(NO_ONE_IN) == 0 {
            Err(Response::Contention(format!("conflict: n{} voted no", io.me() + 1)))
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
            io.agree_that(
                serving::simulator::Disagreement::DECISION,
                serving::simulator::Digest::of(id),
                commits,
                format_args!("{} {}", state(commits), Name(id, work.label)),
            );
            tracing::info!("{} {}", state(commits), Name(id, work.label));
            self.finished.insert(id, (work.label, commits));
            let Some(label) = work.label else { return };
            self.states.insert(label, state(commits));
            if self.states.range(label..).nth(MAX_SHOWN).is_some() {
                self.late.truncate(MAX_LATE - 1);
                self.late.push_front(label);
            }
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
