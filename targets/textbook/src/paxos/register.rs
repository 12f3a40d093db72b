//! Single-decree Paxos on each key (Rystsov, "CASPaxos: Replicated State Machines without logs", 2018).
//!
//! Phase 1 returns the current value, the proposer applies its requests to it, and phase 2 stores the result.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::core::log_undo;
use serving::internal::{RecentKeys, shown};
use serving::simple::{Caller, Request, Response};
use tracing::info;

use super::{
    ACCEPTS_LOWER, Ballot, Io, PROMISE_NOT_PERSISTED, REQUEST_LIMIT, RESEND, REUSES_BALLOT, Votes,
    describe_ballot,
};
use crate::registers;

/// Outbid proposers wait for a random time up to this, so that they do not outbid each other for ever.
const BACKOFF_MS: u64 = 40;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Message {
    key: String,
    ballot: Ballot,
    /// Tells the answers of one round from those of the round before.
    round: u64,
    kind: Kind,
}

impl Message {
    pub(super) fn describe(&self) -> String {
        let (key, ballot) = (&self.key, describe_ballot(self.ballot));
        match self.kind {
            Kind::Prepare => format!("Prepare {key}, {ballot}"),
            Kind::Promise(accepted, value) => {
                format!("Promise {ballot}; has {key} = {} from {}", shown(value), describe_ballot(accepted))
            }
            Kind::Accept(value) => format!("Accept {key} = {}, {ballot}", shown(value)),
            Kind::Accepted => format!("Accepted {key}, {ballot}"),
            Kind::Outbid(higher) => {
                format!("Reject {key}, {ballot}; has promised {}", describe_ballot(higher))
            }
        }
    }
}

#[derive(Clone, Serialize, Deserialize)]
enum Kind {
    Prepare,
    Promise(Ballot, Option<i64>),
    Accept(Option<i64>),
    Accepted,
    Outbid(Ballot),
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Acceptor {
    promised: Ballot,
    accepted: Ballot,
    value: Option<i64>,
}

struct Waiting {
    caller: Caller,
    request: Request,
    since: Duration,
}

struct Round {
    /// The message of the current phase.
    message: Message,
    sent: Duration,
    votes: Votes,
    rejections: Votes,
    /// The value with the highest ballot among the promises.
    newest: Option<(Ballot, Option<i64>)>,
    /// The requests of phase 2, with the responses that they get if it succeeds.
    batch: Vec<(Waiting, Response)>,
}

#[derive(Default)]
struct Proposer {
    waiting: Vec<Waiting>,
    round: Option<Round>,
    highest: Ballot,
    not_before: Duration,
}

pub(super) struct Registers {
    acceptors: BTreeMap<String, Acceptor>,
    proposers: BTreeMap<String, Proposer>,
    recent: RecentKeys,
}

fn broadcast(io: &mut Io<'_>, message: &Message) {
    io.broadcast(&super::Message::Register(message.clone()));
}

impl Registers {
    pub(super) fn start(io: &Io<'_>) -> Self {
        let mut acceptors: BTreeMap<String, Acceptor> = io.load("acceptors");
        // BUG paxos.accepts-lower-after-restart: the promise starts at zero.
        if io.has_bug(ACCEPTS_LOWER) {
            acceptors.values_mut().for_each(|acceptor| acceptor.promised = Ballot::default());
        }
        Registers { acceptors, proposers: BTreeMap::new(), recent: RecentKeys::default() }
    }

    pub(super) fn state(&self) -> Vec<(String, String)> {
        self.recent.fields(&|key| {
            let Acceptor { promised, accepted, value } = self.acceptors.get(key).copied().unwrap_or_default();
            format!(
                "{} from {}; promised {}",
                shown(value),
                describe_ballot(accepted),
                describe_ballot(promised)
            )
        })
    }

    pub(super) fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        let key = registers::key(&request).unwrap_or_default().to_owned();
        self.proposers.entry(key.clone()).or_default().waiting.push(Waiting {
            caller,
            request,
            since: io.now(),
        });
        self.propose(io, &key);
    }

    fn propose(&mut self, io: &mut Io<'_>, key: &str) {
        let is_ready =
            |it: &&mut Proposer| it.round.is_none() && !it.waiting.is_empty() && io.now() >= it.not_before;
        let Some(proposer) = self.proposers.get_mut(key).filter(is_ready) else { return };
        let highest =
            proposer.highest.max(self.acceptors.get(key).map_or((0, 0), |acceptor| acceptor.promised));
        // BUG paxos.reuses-ballot: the proposer's own ballot is good enough.
        let ballot = if highest.1 == io.me() && highest.0 > 0 && io.has_bug(REUSES_BALLOT) {
            highest
        } else {
            (highest.0 + 1, io.me())
        };
        let message =
            Message { key: key.to_owned(), ballot, round: io.random(u64::MAX), kind: Kind::Prepare };
        let (votes, rejections) = Default::default();
        proposer.round = Some(Round {
            message: message.clone(),
            sent: io.now(),
            votes,
            rejections,
            newest: None,
            batch: Vec::new(),
        });
        // The own acceptor stores the ballot before any message leaves, so a restart cannot lead to it again.
        self.as_acceptor(io, &message);
        broadcast(io, &message);
    }

    pub(super) fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        if let Some(kind) = self.as_acceptor(io, &message) {
            return io.send(from, &super::Message::Register(Message { kind, ..message }));
        }
        let Some(proposer) = self.proposers.get_mut(&message.key) else { return };
        let Some(round) = proposer.round.as_mut().filter(|round| round.message.round == message.round) else {
            return;
        };
        match (&round.message.kind, message.kind) {
            (Kind::Prepare, Kind::Promise(ballot, value)) => {
                round.newest = round.newest.filter(|(newest, _)| *newest > ballot).or(Some((ballot, value)));
                if round.votes.add(io, from) {
                    let mut value = round.newest.and_then(|(_, value)| value);
                    info!(
                        "found {} = {} after {}",
                        message.key,
                        shown(value),
                        round.votes.describe(io, "promised")
                    );
                    let apply = |waiting: Waiting| {
                        let response = registers::apply(&mut value, &waiting.request);
                        (waiting, response)
                    };
                    round.batch = proposer.waiting.drain(..).map(apply).collect();
                    (round.message.kind, round.votes, round.sent) =
                        (Kind::Accept(value), Votes::default(), io.now());
                    broadcast(io, &round.message);
                }
            }
            (Kind::Accept(value), Kind::Accepted) if round.votes.add(io, from) => {
                info!(
                    "chose {} = {} after {}",
                    message.key,
                    shown(*value),
                    round.votes.describe(io, "accepted")
                );
                round.batch.drain(..).for_each(|(waiting, response)| io.respond(waiting.caller, response));
                proposer.round = None;
                self.propose(io, &message.key);
            }
            (_, Kind::Outbid(ballot)) => {
                proposer.highest = proposer.highest.max(ballot);
                round.rejections.add(io, from);
                if round.rejections.0.len() + io.majority() > io.servers() {
                    proposer.abandon(io, "a higher ballot interrupted the change");
                }
            }
            _ => {}
        }
    }

    /// Returns the answer if the message is for the acceptor.
    fn as_acceptor(&mut self, io: &mut Io<'_>, Message { key, ballot, kind, .. }: &Message) -> Option<Kind> {
        let (Kind::Prepare | Kind::Accept(_)) = kind else { return None };
        self.recent.touch(key);
        let acceptor = self.acceptors.entry(key.clone()).or_default();
        if *ballot < acceptor.promised {
            return Some(Kind::Outbid(acceptor.promised));
        }
        let is_new = std::mem::replace(&mut acceptor.promised, *ballot) != *ballot;
        if let Kind::Accept(value) = kind {
            if *ballot < acceptor.accepted {
                log_undo(format_args!(
                    "discarded {key} = {} from {} for {key} = {} from the lower {}",
                    shown(acceptor.value),
                    describe_ballot(acceptor.accepted),
                    shown(*value),
                    describe_ballot(*ballot)
                ));
            }
            (acceptor.accepted, acceptor.value) = (*ballot, *value);
            io.put("acceptors", key, acceptor);
            return Some(Kind::Accepted);
        }
        // BUG paxos.promise-not-persisted: the promise stays in memory.
        if is_new && !io.has_bug(PROMISE_NOT_PERSISTED) {
            io.put("acceptors", key, acceptor);
        }
        Some(Kind::Promise(acceptor.accepted, acceptor.value))
    }

    pub(super) fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        let is_late = |waiting: &Waiting| now >= waiting.since + REQUEST_LIMIT;
        for proposer in self.proposers.values_mut() {
            match &mut proposer.round {
                Some(round) if round.batch.iter().any(|(waiting, _)| is_late(waiting)) => {
                    proposer.abandon(io, "no majority accepted the change in time");
                }
                // The other acceptors may be unreachable, so one rejection is reason enough by now.
                Some(round) if now >= round.sent + RESEND && !round.rejections.0.is_empty() => {
                    proposer.abandon(io, "a higher ballot interrupted the change");
                }
                Some(round) if now >= round.sent + RESEND => {
                    round.sent = now;
                    broadcast(io, &round.message);
                }
                _ => {}
            }
            for waiting in proposer.waiting.extract_if(.., |waiting| is_late(waiting)) {
                io.respond(waiting.caller, Response::Failed("no majority promised in time".to_owned()));
            }
        }
        let is_busy = |it: &Proposer| {
            !it.waiting.is_empty() || it.round.as_ref().is_some_and(|round| !round.batch.is_empty())
        };
        self.proposers.retain(|_, proposer| is_busy(proposer));
        for key in self.proposers.keys().cloned().collect::<Vec<_>>() {
            self.propose(io, &key);
        }
    }
}

impl Proposer {
    /// Ends the round. A later proposer may still adopt its value, so its changes must not be tried again.
    fn abandon(&mut self, io: &mut Io<'_>, reason: &str) {
        if let Some(Round { message, .. }) = &self.round {
            info!("gave up {} on {}: {reason}", describe_ballot(message.ballot), message.key);
        }
        for (waiting, response) in self.round.take().into_iter().flat_map(|round| round.batch) {
            match response {
                Response::Done => io.respond(waiting.caller, Response::Unknown(reason.to_owned())),
                _ => self.waiting.push(waiting),
            }
        }
        self.not_before = io.now() + Duration::from_millis(io.random(BACKOFF_MS));
    }
}
