//! Practical Byzantine Fault Tolerance (Castro and Liskov, 1999) on four replicas, one of which may lie.
//!
//! A client sends its request to all replicas and accepts an answer that two of them give. That takes the place of
//! client signatures: a backup prepares only a request that it has from the client or that two replicas vouch for.
//!
//! | module | contents |
//! |---|---|
//! | `message` | the messages and their signatures |
//! | `agreement` | the three phases within one view |
//! | `view_change` | replaces a primary that does not get requests executed |
//! | `checkpoint` | discards old slots, and brings lagging replicas up to date |
//! | `liar` | changes what the faulty replica sends |
//! | `words` | describes messages for the report's diagram |
//!
//! ```text
//! client                  primary                 backups
//!   |-- request ------------>|----------------------->|  the client sends it to all four
//!   |                        |-- PrePrepare(slot) --->|
//!   |                        |<======= Prepare ======>|  all to all; 3 equal votes prepare it
//!   |                        |<======= Commit =======>|  all to all; 3 equal votes commit it
//!   |<-- response -----------|------------------------|  the client needs 2 equal responses
//! ```

mod agreement;
mod checkpoint;
mod liar;
mod message;
mod view_change;
mod words;

use std::collections::BTreeMap;
use std::time::Duration;

use serving::internal::field;
use serving::simple::{
    About, Caller, Request, RequestId, Response, Routing, SeededBug, Server, Setting, Status,
};

use crate::registers::{self, Described, Machine};
use agreement::Slot;
use liar::Liar;
use message::{Entry, Message, NewView, Progress, Signed, ViewChange};

const SMALL_QUORUM: &str = "pbft.quorum-of-2f";
const DROPS_PREPARED: &str = "pbft.view-change-drops-prepared";
const SKIPS_SIGNATURES: &str = "pbft.signatures-not-checked";

const BUGS: &[SeededBug] = &[
    SeededBug {
        bug: (),
        name: SMALL_QUORUM,
        summary: "2f replicas prepare and commit a request, so two quorums may share only the liar",
        precedent: "celo-org/celo-blockchain#253: two quorums share fewer than f+1 nodes; Castro and Liskov, 1999, §4.2",
        workload: "counter",
        // The pause lets the misled replicas win the client's vote. Increments with an unknown outcome would hide
        // the missing ones, so no answer is forged and none times out.
        faults: "pause@primaries",
        run: "--workload counter --faults pause@primaries --opt lies=equivocate --concurrency 4 --op-timeout 5s --fault-interval 1s --time-limit 20s",
        anomaly: "below-lower-bound: correct replicas execute different requests",
    },
    SeededBug {
        bug: (),
        name: DROPS_PREPARED,
        summary: "a new view fills the open slots with no-ops, although some replicas have executed their requests",
        precedent: "dedis/cothority#2080: a view change drops a block that the followers have signed, and the chain forks",
        workload: "register",
        faults: "network:loss=20%@all",
        run: "--workload register --faults network:loss=20%@all --opt liar=none --opt keys=50 --concurrency 40 --rate 300 --fault-interval 2s --time-limit 45s",
        anomaly: "stale-read|non-monotonic-read|lost-write|aborted-read: a request is executed by only some replicas",
    },
    SeededBug {
        bug: (),
        name: SKIPS_SIGNATURES,
        summary: "a replica counts a vote without checking its signature, so the liar votes in the names of the others",
        precedent: "Lamport, Shostak and Pease, The Byzantine Generals Problem, 1982: assumption A4, signatures can be verified",
        workload: "register",
        faults: "network:loss=20%@all",
        run: "--workload register --faults network:loss=20%@all --opt lies=forge --opt keys=1 --rate 300 --fault-interval 1s --time-limit 45s",
        anomaly: "unwritten-value: correct replicas execute a write that the liar has invented",
    },
];

/// The number of replicas that may lie, and of all replicas.
const F: usize = 1;
const REPLICAS: usize = 3 * F + 1;
const QUORUM: usize = 2 * F + 1;
/// How often a replica reports its progress and repeats what may have been lost.
const RESEND: Duration = Duration::from_millis(60);
/// Its client has given up on a request by then.
const REQUEST_LIMIT: Duration = Duration::from_secs(3);

type Io<'a> = serving::simple::Io<'a, Message>;

struct Waiting {
    callers: Vec<Caller>,
    request: Request,
    since: Duration,
    is_proposed: bool,
}

pub(crate) struct Replica {
    me: usize,
    view: u64,
    /// Whether `view` has begun. Until then, the replica takes part only in the view change.
    is_active: bool,
    /// When the view began, or when a quorum last wanted one that has not.
    view_since: Duration,
    /// The view changes since the last executed request. Each doubles the timeout.
    failed_views: u32,
    view_changes: BTreeMap<usize, Signed<ViewChange>>,
    new_view: Option<NewView>,
    /// The slots from the stable checkpoint on.
    slots: BTreeMap<u64, Slot>,
    /// The slots before this one were filled by the view change, and a primary proposes into `next_slot`.
    first_free: u64,
    next_slot: u64,
    /// The proof of the stable checkpoint, and the latest report of each replica.
    stable: Vec<Signed<Progress>>,
    progress: BTreeMap<usize, Signed<Progress>>,
    /// The executed entries that each replica has sent, from some slot on.
    offers: BTreeMap<usize, (u64, Vec<Entry>)>,
    executed: Vec<Entry>,
    machine: Machine,
    waiting: BTreeMap<RequestId, Waiting>,
    resend_at: Duration,
    liar: Option<Liar>,
}

impl Server for Replica {
    type Message = Message;

    const ABOUT: About = About::new("pbft", "built-in PBFT store; one of four servers lies; linearizable", &["register", "counter"])
        .survives(&["all"])
.vary(&[("liar", &["n2", "none"]), ("lies", &["equivocate", "forge", "replay"])])
.settings(&[
            Setting::choice("liar", &["n1", "n2", "n3", "n4", "none"], "server that lies: n1 (the first primary; default), n2, n3, n4 or none"),
            Setting::choice(
                "lies",
                &["all", "equivocate", "forge", "replay"],
                "all (default), equivocate (tells replicas different things), forge (votes, certificates and answers) or \
                 replay (old messages)",
            ),
        ])
        .bugs(BUGS)
        .needs(&[(SKIPS_SIGNATURES, "liar", &["n1", "n2", "n3", "n4"]), (SKIPS_SIGNATURES, "lies", &["all", "forge"])])
        .routing(Routing::Vote)
        .nodes(REPLICAS..=REPLICAS)
        .with_leader()
        .deduplicates(|_| true);

    fn start(io: &mut Io<'_>) -> Self {
        let (view, is_changing) = io.load_one::<(u64, bool)>("view");
        let mut replica = Replica {
            me: io.me(),
            view,
            is_active: !is_changing,
            view_since: Duration::ZERO,
            failed_views: 0,
            view_changes: BTreeMap::new(),
            new_view: io.load_one("new-view"),
            slots: io.load("slots"),
            first_free: io.load_one("first-free"),
            next_slot: 0,
            stable: io.load_one("stable"),
            progress: BTreeMap::new(),
            offers: BTreeMap::new(),
            executed: io.load::<u64, Entry>("executed").into_values().collect(),
            machine: Machine::default(),
            waiting: BTreeMap::new(),
            resend_at: Duration::ZERO,
            liar: Liar::of(io),
        };
        for (id, request) in replica.executed.iter().flatten() {
            replica.machine.execute(*id, request);
        }
        let proposed = replica
            .slots
            .iter()
            .filter(|(_, slot)| slot.entry_in(view).is_some())
            .map(|(number, _)| number + 1);
        replica.next_slot = proposed.max().unwrap_or(0).max(replica.first_free).max(replica.low());
        replica
    }

    fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        if registers::key(&request).is_none() {
            return io.respond(caller, Response::unsupported());
        }
        if let Some(response) = self.machine.recall(caller.id) {
            return self.respond(io, caller, response);
        }
        let waiting = Waiting { callers: Vec::new(), request, since: io.now(), is_proposed: false };
        self.waiting.entry(caller.id).or_insert(waiting).callers.push(caller);
        self.propose(io);
        self.prepare_offered(io);
    }

    fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        self.liar.iter_mut().for_each(|liar| liar.overhear(io, &message));
        match message {
            Message::PrePrepare { view, slot, entry } => self.on_pre_prepare(io, from, view, slot, entry),
            Message::Vote(vote) => self.on_vote(io, vote),
            Message::Progress(progress) => self.on_progress(io, progress),
            Message::Fetch { from_slot, until } => self.on_fetch(io, from, from_slot, until),
            Message::Executed(first, entries) => self.on_executed(io, from, first, entries),
            Message::ViewChange(change) => self.on_view_change(io, change),
            Message::NewView(new_view) => self.on_new_view(io, new_view),
        }
    }

    fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        self.waiting
            .retain(|id, waiting| now < waiting.since + REQUEST_LIMIT && self.machine.recall(*id).is_none());
        self.check_timeout(io);
        self.propose(io);
        if now >= self.resend_at {
            self.resend_at = now + RESEND;
            self.report_progress(io);
            if self.is_active { self.repeat_votes(io) } else { self.ask_for_view(io) }
        }
    }

    fn status(&self) -> Status {
        Status::new(self.leads(), self.view, self.executed.len() as u64)
    }

    fn describe(&self, message: &Message) -> String {
        words::message(self, message)
    }

    fn state(&self) -> Vec<(String, String)> {
        let role = match self.is_active {
            true if self.leads() => "primary",
            true => "backup",
            false => "candidate",
        };
        let lies = if self.liar.is_some() { " (lies)" } else { "" };
        let mut state = vec![
            field("role", &format_args!("{role}{lies}")),
            field("term", &self.view),
            field("executed slots", &self.executed.len()),
        ];
        state.extend(self.machine.state());
        state
    }
}

const fn primary(view: u64) -> usize {
    (view % REPLICAS as u64) as usize
}

impl Replica {
    fn leads(&self) -> bool {
        self.is_active && primary(self.view) == self.me
    }

    fn send(&mut self, io: &mut Io<'_>, to: usize, message: &Message) {
        match &mut self.liar {
            Some(liar) if to != self.me => liar.send(io, to, message),
            _ => io.send(to, message),
        }
    }

    fn broadcast(&mut self, io: &mut Io<'_>, message: &Message) {
        (0..REPLICAS).for_each(|to| self.send(io, to, message));
    }

    fn respond(&self, io: &mut Io<'_>, caller: Caller, response: Response) {
        let response = self.liar.iter().fold(response, |response, liar| liar.answer(io, response));
        io.respond(caller, response);
    }

    fn execute(&mut self, io: &mut Io<'_>, entry: Entry) {
        let slot = self.executed.len() as u64;
        io.put("executed", &slot, &entry);
        if self.liar.is_none() {
            let deed = format_args!("executed \"{}\" in slot {slot}", Described(&entry));
            io.agree_that("the request in slot", slot, &entry, deed);
        }
        if let Some((id, request)) = &entry {
            let response = self.machine.execute(*id, request);
            for caller in self.waiting.remove(id).into_iter().flat_map(|waiting| waiting.callers) {
                self.respond(io, caller, response.clone());
            }
            self.failed_views = 0;
        }
        self.executed.push(entry);
    }
}
