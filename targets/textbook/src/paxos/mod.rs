//! Paxos (Lamport, "Paxos Made Simple", 2001) in two forms. Every server is proposer, acceptor and learner.
//!
//! `register` runs single-decree Paxos on each key, and `log` agrees on a sequence of requests.
//!
//! ```text
//! client          proposer                       acceptors
//!   |-- request --->|                               |
//!   |               |-- Prepare(ballot) ----------->|  store the promise
//!   |               |<-- Promise(ballot, value) ----|  from a majority
//!   |               |   apply the request to the value with the highest ballot
//!   |               |-- Accept(ballot, value) ----->|  store the value
//!   |               |<-- Accepted ------------------|  from a majority
//!   |<-- response --|                               |
//! ```

mod log;
mod register;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::{field, listed, server};
use serving::simple::{About, Caller, Request, Response, SeededBug, Server, Setting, Status};

const PROMISE_NOT_PERSISTED: &str = "paxos.promise-not-persisted";
const ACCEPTS_LOWER: &str = "paxos.accepts-lower-after-restart";
const REUSES_BALLOT: &str = "paxos.reuses-ballot";
const COUNTS_TWICE: &str = "paxos.counts-acceptors-twice";

const BUGS: &[SeededBug] = &[
    SeededBug {
        bug: (),
        name: PROMISE_NOT_PERSISTED,
        summary: "an acceptor stores what it accepts, but keeps its promises in memory",
        precedent: "Lamport, Paxos Made Simple, §2.2 and §2.5: an acceptor must remember its promise across a restart",
        workload: "register",
        // Only n1 connects the other two proposers, and it restarts sooner than they give up.
        faults: "partition,crash-loop=80ms@primaries",
        run: "--workload register --faults partition,crash-loop=80ms@primaries --partition 'n2:n3;n3:n2' --nodes 3 --concurrency 150 --opt keys=30 --rate 1000 --fault-interval 3s --time-limit 60s",
        anomaly: "lost-write|stale-read|lost-update: two proposers both succeed, and neither has seen the other's value",
    },
    SeededBug {
        bug: (),
        name: ACCEPTS_LOWER,
        summary: "a restarted acceptor loads its value but not its promise, so it accepts ballots below that of the value",
        precedent: "Chandra, Griesemer and Redstone, Paxos Made Live, §5.1: a replica that loses state reneges on its promises",
        workload: "register",
        faults: "kill@majority",
        run: "--workload register --faults kill@majority --opt keys=20 --fault-interval 1s --time-limit 15s",
        anomaly: "lost-write|stale-read: an old value with a high ballot replaces a newer one",
    },
    SeededBug {
        bug: (),
        name: REUSES_BALLOT,
        summary: "a proposer that was not outbid uses its ballot again, for another value",
        precedent: "Lamport, Paxos Made Simple, §2.2: different proposals must have different numbers",
        workload: "register",
        faults: "partition:one",
        run: "--workload register --faults partition:one --nodes 3 --concurrency 20 --opt proposer=distinguished --opt keys=20 --rate 300 --fault-interval 1s --time-limit 15s",
        anomaly: "lost-write|stale-read: an acceptor that missed a change offers its old value under the same ballot",
    },
    SeededBug {
        bug: (),
        name: COUNTS_TWICE,
        summary: "a learner counts answers instead of acceptors, so a repeated answer makes a majority",
        precedent: "ktoso/akka-raft#45: a Raft candidate counts one follower twice; Paxos Made Simple, §2.1 allows duplicates",
        workload: "register",
        faults: "partition",
        run: "--workload register --faults partition --fault-interval 2s --time-limit 15s",
        anomaly: "lost-write|stale-read: a minority decides by itself",
    },
];

/// A message without an answer is sent again after this time.
const RESEND: Duration = Duration::from_millis(60);
/// A server that was silent for this long is not the distinguished proposer.
const SUSPECT: Duration = Duration::from_millis(300);
const REQUEST_LIMIT: Duration = Duration::from_secs(1);

/// A round and the index of its proposer, so that no two proposers have the same ballot.
type Ballot = (u64, usize);
type Io<'a> = serving::simple::Io<'a, Message>;

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    /// Says whether the sender hears a majority.
    Alive(bool),
    Register(register::Message),
    Log(log::Message),
}

/// The acceptors that have answered.
#[derive(Default)]
struct Votes(Vec<usize>);

impl Votes {
    /// Adds an answer. Returns whether a majority has answered.
    fn add(&mut self, io: &Io<'_>, from: usize) -> bool {
        // BUG paxos.counts-acceptors-twice: every answer counts.
        if !self.0.contains(&from) || io.has_bug(COUNTS_TWICE) {
            self.0.push(from);
        }
        self.0.len() >= io.majority()
    }

    /// Returns words such as `3 of 5 accepted: n1, n2, n4`.
    fn describe(&self, io: &Io<'_>, verb: &str) -> String {
        format!("{} of {} {verb}: {}", self.0.len(), io.servers(), listed(&self.0, |from| server(*from)))
    }
}

fn describe_ballot((round, proposer): Ballot) -> String {
    format!("ballot {round}/{}", server(proposer))
}

enum Mode {
    Register(register::Registers),
    Log(Box<log::Log>),
}

pub(crate) struct Paxos {
    mode: Mode,
    /// When each server was last heard, and whether it heard a majority.
    heard: Vec<(Duration, bool)>,
    announce_at: Duration,
    /// Whether this server is the first that is in contact with a majority.
    is_first: bool,
    anyone_proposes: bool,
}

impl Server for Paxos {
    type Message = Message;

    const ABOUT: About = About::new(
        "paxos-kv",
        "built-in Paxos store, per key or with a log; linearizable",
        &["register", "counter"],
    )
    .survives(&["all"])
    .vary(&[("mode", &["log"]), ("proposer", &["distinguished"])])
    .settings(&[
        Setting::choice(
            "mode",
            &["register", "log"],
            "register (single-decree Paxos on each key, as in CASPaxos; default) or log (Multi-Paxos)",
        ),
        Setting::choice(
            "proposer",
            &["any", "distinguished"],
            "servers that propose: any (default) or distinguished (the first that hears a majority)",
        ),
    ])
    .bugs(BUGS)
    .needs(&[(REUSES_BALLOT, "mode", &["register"])])
    .with_leader()
    .deduplicates(|setting| setting("mode") == "log");

    fn start(io: &mut Io<'_>) -> Self {
        let mode = match io.setting("mode") {
            "log" => Mode::Log(Box::new(log::Log::start(io))),
            _ => Mode::Register(register::Registers::start(io)),
        };
        let (heard, anyone_proposes) =
            (vec![(Duration::ZERO, true); io.servers()], io.setting("proposer") == "any");
        Paxos { mode, heard, announce_at: Duration::ZERO, is_first: false, anyone_proposes }
    }

    fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        match &mut self.mode {
            _ if crate::registers::key(&request).is_none() => io.respond(caller, Response::unsupported()),
            _ if !self.anyone_proposes && !self.is_first => {
                io.respond(caller, Response::Elsewhere("not the distinguished proposer".to_owned()));
            }
            Mode::Register(registers) => registers.request(io, caller, request),
            Mode::Log(log) => log.request(io, caller, request),
        }
    }

    fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        match (&mut self.mode, message) {
            (_, Message::Alive(hears_majority)) => self.heard[from] = (io.now(), hears_majority),
            (Mode::Register(registers), Message::Register(message)) => registers.message(io, from, message),
            (Mode::Log(log), Message::Log(message)) => log.message(io, from, message),
            _ => {}
        }
    }

    /// The choice of the distinguished proposer helps only progress. Two of them at once are still safe.
    fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        let is_alive = |(at, _): &(Duration, bool)| now < *at + SUSPECT;
        if now >= self.announce_at {
            self.announce_at = now + RESEND;
            io.broadcast(&Message::Alive(
                self.heard.iter().filter(|it| is_alive(it)).count() >= io.majority(),
            ));
        }
        self.is_first = self.heard.iter().position(|it| is_alive(it) && it.1) == Some(io.me());
        match &mut self.mode {
            Mode::Register(registers) => registers.tick(io),
            Mode::Log(log) => log.tick(io),
        }
    }

    fn status(&self) -> Status {
        Status::new(self.is_first, 0, if let Mode::Log(log) = &self.mode { log.chosen() } else { 0 })
    }

    fn describe(&self, message: &Message) -> String {
        match message {
            Message::Alive(_) => "Heartbeat".to_owned(),
            Message::Register(message) => message.describe(),
            Message::Log(message) => message.describe(),
        }
    }

    fn state(&self) -> Vec<(String, String)> {
        let mut state = match &self.mode {
            Mode::Register(registers) => registers.state(),
            Mode::Log(log) => log.state(),
        };
        let role = if self.is_first { "leader" } else { "follower" };
        state.extend((!self.anyone_proposes).then(|| field("role", &role)));
        state
    }
}
