//! Multi-Paxos: one instance of Paxos for each slot of a log, and one phase 1 for all of them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::{CollectTree, field, listed};
use serving::simple::{Caller, Request, RequestId, Response};
use tracing::info;

use super::{
    ACCEPTS_LOWER, Ballot, Io, PROMISE_NOT_PERSISTED, REQUEST_LIMIT, RESEND, Votes, describe_ballot,
};
use crate::registers::{Described, Machine};

const BACKOFF_MS: u64 = 40;
/// The most chosen entries in one message.
const MAX_LESSON: usize = 2000;

/// `None` fills a slot that an earlier proposer has left open.
type Entry = Option<(RequestId, Request)>;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Message {
    Prepare {
        ballot: Ballot,
        from_slot: u64,
    },
    Promise {
        ballot: Ballot,
        accepted: Vec<(u64, Ballot, Entry)>,
    },
    Accept {
        ballot: Ballot,
        slot: u64,
        entry: Entry,
    },
    Accepted {
        ballot: Ballot,
        slot: u64,
    },
    Outbid(Ballot),
    /// The entries from this slot on are chosen.
    Chosen(u64, Vec<Entry>),
    /// The sender knows the entries before this slot.
    Knows(u64),
}

impl Message {
    pub(super) fn describe(&self) -> String {
        let in_slot = |slot: u64, entry: &Entry| format!("slot {slot}: {}", Described(entry));
        match self {
            Message::Prepare { ballot, from_slot } => {
                format!("Prepare {} from slot {from_slot}", describe_ballot(*ballot))
            }
            Message::Promise { ballot, accepted } => {
                let accepted = listed(accepted, |(slot, _, entry)| in_slot(*slot, entry));
                format!("Promise {}; has accepted {accepted}", describe_ballot(*ballot))
            }
            Message::Accept { ballot, slot, entry } => {
                format!("Accept {}, {}", in_slot(*slot, entry), describe_ballot(*ballot))
            }
            Message::Accepted { ballot, slot } => {
                format!("Accepted slot {slot}, {}", describe_ballot(*ballot))
            }
            Message::Outbid(higher) => format!("Reject because it has promised {}", describe_ballot(*higher)),
            Message::Chosen(first, entries) => {
                format!(
                    "Chosen {}",
                    listed(entries.iter().enumerate(), |(at, entry)| in_slot(first + at as u64, entry))
                )
            }
            Message::Knows(count) => format!("Heartbeat with {count} chosen slots"),
        }
    }
}

enum Phase {
    Idle,
    Preparing { ballot: Ballot, votes: Votes, found: BTreeMap<u64, (Ballot, Entry)> },
    Leading { ballot: Ballot, next_slot: u64, open: BTreeMap<u64, (Entry, Votes)> },
}

struct Waiting {
    caller: Caller,
    request: Request,
    since: Duration,
    is_proposed: bool,
}

pub(super) struct Log {
    promised: Ballot,
    accepted: BTreeMap<u64, (Ballot, Entry)>,
    /// The chosen entries without a gap, and those after one.
    chosen: Vec<Entry>,
    ahead: BTreeMap<u64, Entry>,
    /// How many of `chosen` are stored. That only shortens a restart.
    stored: usize,
    machine: Machine,
    phase: Phase,
    highest: Ballot,
    waiting: Vec<Waiting>,
    not_before: Duration,
    resend_at: Duration,
}

fn broadcast(io: &mut Io<'_>, message: Message) {
    io.broadcast(&super::Message::Log(message));
}

impl Log {
    pub(super) fn start(io: &mut Io<'_>) -> Self {
        let mut log = Log {
            // BUG paxos.accepts-lower-after-restart: the promise starts at zero.
            promised: if io.has_bug(ACCEPTS_LOWER) { (0, 0) } else { io.load_one("promised") },
            accepted: io.load("accepted"),
            chosen: Vec::new(),
            ahead: BTreeMap::new(),
            stored: 0,
            machine: Machine::default(),
            phase: Phase::Idle,
            highest: (0, 0),
            waiting: Vec::new(),
            not_before: Duration::ZERO,
            resend_at: Duration::ZERO,
        };
        for (slot, entries) in io.load("chosen") {
            log.learn(io, slot, entries);
        }
        log.stored = log.chosen.len();
        log
    }

    pub(super) fn chosen(&self) -> u64 {
        self.chosen.len() as u64
    }

    pub(super) fn state(&self) -> Vec<(String, String)> {
        let phase = match self.phase {
            Phase::Idle => "idle",
            Phase::Preparing { .. } => "preparing",
            Phase::Leading { .. } => "proposing",
        };
        let mut state = vec![
            field("proposer", &phase),
            field("promised", &describe_ballot(self.promised)),
            field("chosen slots", &self.chosen()),
        ];
        state.extend(self.machine.state());
        state
    }

    pub(super) fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        if let Some(response) = self.machine.recall(caller.id) {
            return io.respond(caller, response);
        }
        self.waiting.push(Waiting { caller, request, since: io.now(), is_proposed: false });
        self.propose(io);
    }

    fn propose(&mut self, io: &mut Io<'_>) {
        let from_slot = self.chosen();
        match &mut self.phase {
            Phase::Idle if !self.waiting.is_empty() && io.now() >= self.not_before => {
                let ballot = (self.highest.max(self.promised).0 + 1, io.me());
                // The ballot is stored before any message leaves, so a restart cannot lead to it again.
                self.promised = ballot;
                io.put("promised", &(), &ballot);
                self.phase = Phase::Preparing { ballot, votes: Votes::default(), found: BTreeMap::new() };
                broadcast(io, Message::Prepare { ballot, from_slot });
            }
            Phase::Leading { ballot, next_slot, open } => {
                for waiting in self.waiting.iter_mut().filter(|waiting| !waiting.is_proposed) {
                    let entry = Some((waiting.caller.id, waiting.request.clone()));
                    broadcast(
                        io,
                        Message::Accept { ballot: *ballot, slot: *next_slot, entry: entry.clone() },
                    );
                    open.insert(*next_slot, (entry, Votes::default()));
                    (*next_slot, waiting.is_proposed) = (*next_slot + 1, true);
                }
            }
            _ => {}
        }
    }

    pub(super) fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        let answer = match message {
            Message::Prepare { ballot, .. } | Message::Accept { ballot, .. } if ballot < self.promised => {
                Message::Outbid(self.promised)
            }
            Message::Prepare { ballot, from_slot } => {
                // BUG paxos.promise-not-persisted: the promise stays in memory.
                if std::mem::replace(&mut self.promised, ballot) != ballot
                    && !io.has_bug(PROMISE_NOT_PERSISTED)
                {
                    io.put("promised", &(), &ballot);
                }
                let accepted = self
                    .accepted
                    .range(from_slot..)
                    .map(|(slot, (ballot, entry))| (*slot, *ballot, entry.clone()));
                Message::Promise { ballot, accepted: accepted.collect() }
            }
            Message::Accept { ballot, slot, entry } => {
                self.promised = ballot;
                io.put("promised", &(), &ballot);
                io.put("accepted", &slot, &(ballot, &entry));
                self.accepted.insert(slot, (ballot, entry));
                Message::Accepted { ballot, slot }
            }
            Message::Knows(slot) if slot < self.chosen() => {
                Message::Chosen(slot, self.chosen[slot as usize..].iter().take(MAX_LESSON).cloned().collect())
            }
            other => return self.as_proposer(io, from, other),
        };
        io.send(from, &super::Message::Log(answer));
    }

    fn as_proposer(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        let known = self.chosen();
        match (&mut self.phase, message) {
            (_, Message::Chosen(slot, entries)) => self.learn(io, slot, entries),
            (Phase::Preparing { ballot, votes, found }, Message::Promise { ballot: promised, accepted })
                if promised == *ballot =>
            {
                for (slot, ballot, entry) in accepted {
                    if found.get(&slot).is_none_or(|(known, _)| *known < ballot) {
                        found.insert(slot, (ballot, entry));
                    }
                }
                if votes.add(io, from) {
                    info!("won {} after {}", describe_ballot(promised), votes.describe(io, "promised"));
                    let next_slot = found.keys().next_back().map_or(0, |slot| slot + 1).max(known);
                    // Any of these entries may already be chosen, so the proposer must keep them.
                    let inherit = |slot| {
                        let entry = found.remove(&slot).and_then(|(_, entry)| entry);
                        broadcast(io, Message::Accept { ballot: promised, slot, entry: entry.clone() });
                        (slot, (entry, Votes::default()))
                    };
                    self.phase = Phase::Leading {
                        ballot: promised,
                        next_slot,
                        open: (known..next_slot).map(inherit).collect_map(),
                    };
                    // The machine skips a request that ends up in two slots.
                    self.waiting.iter_mut().for_each(|waiting| waiting.is_proposed = false);
                    self.propose(io);
                }
            }
            (Phase::Leading { ballot, open, .. }, Message::Accepted { ballot: accepted, slot })
                if accepted == *ballot =>
            {
                if open.get_mut(&slot).is_some_and(|(_, votes)| votes.add(io, from))
                    && let Some((entry, votes)) = open.remove(&slot)
                {
                    info!(
                        "chose {} for slot {slot} after {}",
                        Described(&entry),
                        votes.describe(io, "accepted")
                    );
                    broadcast(io, Message::Chosen(slot, vec![entry]));
                }
            }
            (Phase::Preparing { ballot, .. } | Phase::Leading { ballot, .. }, Message::Outbid(higher))
                if higher > *ballot =>
            {
                (self.phase, self.highest) = (Phase::Idle, higher);
                self.not_before = io.now() + Duration::from_millis(io.random(BACKOFF_MS));
            }
            _ => {}
        }
    }

    fn learn(&mut self, io: &mut Io<'_>, first: u64, entries: Vec<Entry>) {
        for (slot, entry) in (first..).zip(entries) {
            let deed = format_args!("learned \"{}\" for slot {slot}", Described(&entry));
            io.agree_that("the value of slot", slot, &entry, deed);
            if slot >= self.chosen() {
                self.ahead.insert(slot, entry);
            }
        }
        while let Some(entry) = self.ahead.remove(&self.chosen()) {
            if let Some((id, request)) = &entry {
                let response = self.machine.execute(*id, request);
                for waiting in self.waiting.extract_if(.., |waiting| waiting.caller.id == *id) {
                    io.respond(waiting.caller, response.clone());
                }
            }
            self.chosen.push(entry);
        }
    }

    pub(super) fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        for waiting in self.waiting.extract_if(.., |waiting| now >= waiting.since + REQUEST_LIMIT) {
            io.respond(waiting.caller, Response::Unknown("the request was not chosen in time".to_owned()));
        }
        self.propose(io);
        if now < self.resend_at {
            return;
        }
        self.resend_at = now + RESEND;
        match &self.phase {
            Phase::Idle => {}
            Phase::Preparing { ballot, .. } => {
                broadcast(io, Message::Prepare { ballot: *ballot, from_slot: self.chosen() })
            }
            Phase::Leading { ballot, open, .. } => {
                for (slot, (entry, _)) in open.iter().take(MAX_LESSON) {
                    broadcast(io, Message::Accept { ballot: *ballot, slot: *slot, entry: entry.clone() });
                }
            }
        }
        let teacher = io.random(io.servers() as u64) as usize;
        io.send(teacher, &super::Message::Log(Message::Knows(self.chosen())));
        if self.stored < self.chosen.len() {
            io.put("chosen", &(self.stored as u64), &&self.chosen[self.stored..]);
            self.stored = self.chosen.len();
        }
    }
}
