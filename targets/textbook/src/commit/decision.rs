//! Agrees on the decision of a transaction, so that the participants can finish it without its coordinator.
//!
//! This is single-decree Paxos in which the coordinator owns ballot 0 and skips phase 1. Among the participants,
//! ballot 0 is the precommit of three-phase commit, and later ballots are the recovery of Keidar and Dolev's E3PC
//! (1995). Among all servers, it is a replicated coordinator (Gray and Lamport, "Consensus on Transaction
//! Commit", 2006).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serving::internal::CollectTree;

use super::{Io, Name, TxnId};

type Ballot = (u64, usize);

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Message {
    Prepare(Ballot),
    Promise(Ballot, Option<(Ballot, bool)>),
    Accept(Ballot, bool),
    Accepted(Ballot),
    Outbid(Ballot),
}

impl Message {
    pub(super) fn describe(self, name: Name) -> String {
        let ballot = |(round, server): Ballot| format!("ballot {round}/n{}", server + 1);
        let decision = |commits| if commits { "commit" } else { "abort" };
        match self {
            Message::Prepare(it) => format!("Recover {name}, {}", ballot(it)),
            Message::Promise(it, known) => {
                let known = known.map_or("nothing", |(_, commits)| decision(commits));
                format!("Promise on {name}, {}; has accepted {known}", ballot(it))
            }
            Message::Accept((0, _), _) => format!("PreCommit {name}"),
            Message::Accept(it, commits) => {
                format!("Propose to {} {name}, {}", decision(commits), ballot(it))
            }
            Message::Accepted(_) => format!("Ack {name}"),
            Message::Outbid(it) => format!("Reject {name}; has promised {}", ballot(it)),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Acceptor {
    promised: Ballot,
    accepted: Option<(Ballot, bool)>,
}

struct Round {
    ballot: Ballot,
    highest: Ballot,
    members: Vec<usize>,
    answers: BTreeSet<usize>,
    newest: Option<(Ballot, bool)>,
    /// The decision, once phase 2 has begun.
    proposal: Option<bool>,
}

impl Round {
    fn acceptors(&self, io: &Io<'_>) -> Vec<usize> {
        if io.setting("protocol") == "3pc" { self.members.clone() } else { (0..io.servers()).collect() }
    }

    fn send(&self, io: &mut Io<'_>, id: TxnId, message: Message) {
        self.acceptors(io).into_iter().for_each(|to| io.send(to, &super::Message::Decision(id, message)));
    }

    fn has_quorum_with(&mut self, io: &Io<'_>, from: usize) -> bool {
        self.answers.insert(from);
        2 * self.answers.len() > self.acceptors(io).len()
    }
}

pub(super) struct Decisions {
    acceptors: BTreeMap<TxnId, Acceptor>,
    rounds: BTreeMap<TxnId, Round>,
}

impl Decisions {
    pub(super) fn start(io: &Io<'_>) -> Self {
        Decisions { acceptors: io.load("acceptors"), rounds: BTreeMap::new() }
    }

    pub(super) fn is_precommitted(&self, id: TxnId) -> bool {
        self.acceptors.get(&id).and_then(|acceptor| acceptor.accepted).is_some_and(|(_, commits)| commits)
    }

    fn begin(
        &mut self,
        io: &mut Io<'_>,
        id: TxnId,
        members: Vec<usize>,
        ballot: Ballot,
        proposal: Option<bool>,
    ) {
        let round =
            Round { ballot, highest: ballot, members, answers: BTreeSet::new(), newest: None, proposal };
        round.send(
            io,
            id,
            proposal.map_or(Message::Prepare(ballot), |commits| Message::Accept(ballot, commits)),
        );
        self.rounds.insert(id, round);
    }

    /// Only the coordinator calls this, once, after every participant has voted yes.
    pub(super) fn propose_commit(&mut self, io: &mut Io<'_>, id: TxnId, members: Vec<usize>) {
        self.begin(io, id, members, (0, 0), Some(true));
    }

    /// Finds the decision of a silent coordinator, or else makes sure that it is an abort.
    pub(super) fn recover(&mut self, io: &mut Io<'_>, id: TxnId, members: Vec<usize>) {
        let acceptor = self.acceptors.entry(id).or_default();
        let highest = self.rounds.get(&id).map_or((0, 0), |round| round.highest).max(acceptor.promised);
        // The ballot is stored before any message leaves, so a restart cannot lead to it again.
        let ballot = (highest.0 + 1, io.me());
        acceptor.promised = ballot;
        io.put("acceptors", &id, acceptor);
        self.begin(io, id, members, ballot, None);
    }

    pub(super) fn settle(&mut self, id: TxnId) {
        self.rounds.remove(&id);
    }

    pub(super) fn message(&mut self, io: &mut Io<'_>, id: TxnId, from: usize, message: Message) {
        if let Message::Prepare(ballot) | Message::Accept(ballot, _) = message {
            let acceptor = self.acceptors.entry(id).or_default();
            let answer = match message {
                _ if ballot < acceptor.promised => Message::Outbid(acceptor.promised),
                Message::Accept(_, commits) => {
                    acceptor.accepted = Some((ballot, commits));
                    Message::Accepted(ballot)
                }
                _ => Message::Promise(ballot, acceptor.accepted),
            };
            acceptor.promised = acceptor.promised.max(ballot);
            io.put("acceptors", &id, acceptor);
            return io.send(from, &super::Message::Decision(id, answer));
        }
        let Some(round) = self.rounds.get_mut(&id) else { return };
        match (message, round.proposal) {
            (Message::Outbid(ballot), _) => round.highest = round.highest.max(ballot),
            (Message::Promise(ballot, accepted), None) if ballot == round.ballot => {
                round.newest = round.newest.max(accepted);
                if round.has_quorum_with(io, from) {
                    let commits = round.newest.is_some_and(|(_, commits)| commits);
                    (round.proposal, round.answers) = (Some(commits), BTreeSet::new());
                    round.send(io, id, Message::Accept(ballot, commits));
                }
            }
            (Message::Accepted(ballot), Some(commits))
                if ballot == round.ballot && round.has_quorum_with(io, from) =>
            {
                let told: BTreeSet<usize> =
                    round.members.iter().copied().chain([id.coordinator]).collect_set();
                told.into_iter().for_each(|to| io.send(to, &super::Message::Decided(id, commits)));
                self.rounds.remove(&id);
            }
            _ => {}
        }
    }
}
