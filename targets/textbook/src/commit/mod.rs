//! Transactions over several shards. Every server holds one shard, and coordinates for the clients that ask it.
//!
//! | module | contents |
//! |---|---|
//! | `coordinator`, `participant` | two-phase commit with presumed abort, and two-phase locking without waits |
//! | `decision` | the third phase, or the replicated coordinator: the decision is itself agreed on |
//! | `saga` | transfers as local steps with a compensation, without locks |
//!
//! ```text
//! client        coordinator              participants
//!   |-- request -->|                          |
//!   |              |-- Prepare -------------->|  lock, and store the transaction
//!   |              |<-- Vote -----------------|  yes from all
//!   |              |   2pc: store the commit  |
//!   |              |-- Accept --------------->|  3pc, and to all servers in replicated
//!   |              |<-- Accepted -------------|  from a majority
//!   |<-- response -|-- Decided -------------->|  apply, and unlock
//! ```

mod coordinator;
mod decision;
mod participant;
mod saga;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::describe_response;
use serving::simple::{About, Caller, Request, Response, Routing, SeededBug, Server, Setting};
use serving::simulator::Digest;
use tracing::info;

use coordinator::Coordinator;
use decision::Decisions;
use participant::{Participant, Work};
use saga::Sagas;

const FORGETS_DECISION: &str = "commit.forgets-decision";
const DECIDES_ALONE: &str = "commit.participant-decides-alone";
const TRUSTS_TIMEOUTS: &str = "commit.3pc-trusts-timeouts";
const COMPENSATES_TWICE: &str = "commit.compensates-twice";

const BUGS: &[SeededBug] = &[
    SeededBug {
        bug: (),
        name: FORGETS_DECISION,
        summary: "the coordinator announces a commit without storing it, and presumes an abort after a restart",
        precedent: "Bernstein, Hadzilacos and Goodman, 1987, §7.4: the coordinator logs a commit before it announces it",
        workload: "atomic-commit",
        faults: "kill@majority",
        run: "--workload atomic-commit --faults kill@majority --rate 500 --fault-interval 500ms --time-limit 15s",
        anomaly: "split-decision|acknowledged-but-aborted: a participant that missed the announcement aborts",
    },
    SeededBug {
        bug: (),
        name: DECIDES_ALONE,
        summary: "a prepared participant aborts when the coordinator stays silent",
        precedent: "the heuristic rollback of X/Open XA; Bernstein, Hadzilacos and Goodman, 1987, §7.4",
        workload: "atomic-commit",
        faults: "partition",
        run: "--workload atomic-commit --faults partition --rate 500 --fault-interval 1s --time-limit 15s",
        anomaly: "split-decision|acknowledged-but-aborted: the others have committed meanwhile",
    },
    SeededBug {
        bug: (),
        name: TRUSTS_TIMEOUTS,
        summary: "three-phase commit takes silence for a crash: a participant commits if it is precommitted, and else aborts",
        precedent: "Skeen, Nonblocking Commit Protocols, 1981, which assumes no partitions; Keidar and Dolev, 1995",
        workload: "atomic-commit",
        faults: "partition",
        run: "--workload atomic-commit --faults partition --opt protocol=3pc --rate 500 --fault-interval 1s --time-limit 15s",
        anomaly: "split-decision|acknowledged-but-aborted: the two sides of a partition decide differently",
    },
    SeededBug {
        bug: (),
        name: COMPENSATES_TWICE,
        summary: "the refund of a saga is not idempotent, although its message is delivered at least once",
        precedent: "Garcia-Molina and Salem, Sagas, 1987; Helland, Idempotence Is Not a Medical Condition, 2012",
        workload: "bank",
        faults: "network:loss=20%@all",
        run: "--workload bank --faults network:loss=20%@all --opt protocol=saga --fault-interval 1s --time-limit 10s",
        anomaly: "wrong-total: a repeated refund creates money",
    },
];

/// How long a server waits for an answer before it asks again or gives up.
const TIMEOUT: Duration = Duration::from_millis(200);

type Io<'a> = serving::simple::Io<'a, Message>;

/// Identifies a transaction or a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct TxnId {
    coordinator: usize,
    /// The number of the coordinator's start.
    start: u64,
    number: u64,
}

impl std::fmt::Display for TxnId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}.{}", self.coordinator + 1, self.start, self.number)
    }
}

/// Names a transaction by the client's number for it, or else by its id.
#[derive(Clone, Copy)]
struct Name(TxnId, Option<i64>);

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Name(_, Some(label)) => write!(f, "transaction {label}"),
            Name(id, None) => write!(f, "transaction {id}"),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Prepare(TxnId, Work),
    /// A vote for the commit with the balances that were read, or the client's response if it is against.
    Vote(TxnId, Result<Vec<(String, i64)>, Response>),
    /// Whether the transaction has committed.
    Decided(TxnId, bool),
    Ask(TxnId),
    Decision(TxnId, decision::Message),
    Saga(saga::Message),
}

fn shard_of(io: &Io<'_>, account: &str) -> usize {
    (Digest::of(account) % io.servers() as u64) as usize
}

pub(crate) struct Commit {
    last: TxnId,
    coordinator: Coordinator,
    participant: Participant,
    decisions: Decisions,
    sagas: Sagas,
}

impl Server for Commit {
    type Message = Message;

    const ABOUT: About = About::new(
        "commit",
        "built-in transactions over shards: 2PC, 3PC and sagas",
        &["bank", "atomic-commit"],
    )
    .survives(&["all"])
    .vary(&[("protocol", &["3pc", "replicated", "saga", "saga-events"])])
    .settings(&[Setting::choice(
        "protocol",
        &["2pc", "3pc", "replicated", "saga", "saga-events"],
        "2pc (default), 3pc (with quorums), replicated (2PC whose decision a majority stores), saga (with an \
             orchestrator) or saga-events (each step triggers the next); sagas apply only to transfers",
    )])
    .bugs(BUGS)
    .needs(&[
        (TRUSTS_TIMEOUTS, "protocol", &["3pc"]),
        (COMPENSATES_TWICE, "protocol", &["saga", "saga-events"]),
        ("atomic-commit", "protocol", &["2pc", "3pc", "replicated"]),
    ])
    .routing(Routing::Home)
    // A saga has no isolation, so the total is right only when no transfer is under way.
    .promise(|workload, setting| match workload {
        "bank" if setting("protocol").starts_with("saga") => vec![("settle", "3".to_owned())],
        _ => Vec::new(),
    });

    fn start(io: &mut Io<'_>) -> Self {
        let start = io.load_one::<u64>("starts") + 1;
        io.put("starts", &(), &start);
        Commit {
            last: TxnId { coordinator: io.me(), start, number: 0 },
            coordinator: Coordinator::start(io),
            participant: Participant::start(io),
            decisions: Decisions::start(io),
            sagas: Sagas::start(io),
        }
    }

    fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        self.last.number += 1;
        match request {
            Request::Outcomes { txn } => {
                io.respond(caller, Response::Outcomes(self.participant.outcomes(txn)))
            }
            Request::Transfer { from, to, amount, overdraft }
                if io.setting("protocol").starts_with("saga") =>
            {
                self.sagas.begin(io, self.last, caller, saga::Transfer { from, to, amount, overdraft });
            }
            request => self.coordinator.begin(io, self.last, caller, request),
        }
    }

    fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        match message {
            Message::Prepare(id, work) => self.participant.prepare(io, id, work),
            Message::Vote(id, vote) => self.coordinator.count(io, &mut self.decisions, id, from, vote),
            Message::Decided(id, commits) => {
                self.decisions.settle(id);
                self.participant.finish(io, id, commits);
                self.coordinator.answer(io, id, commits);
            }
            Message::Ask(id) => self.coordinator.tell(io, self.participant.name(id), from),
            Message::Decision(id, message) => self.decisions.message(io, id, from, message),
            Message::Saga(message) => self.sagas.message(io, &mut self.participant, from, message),
        }
    }

    fn tick(&mut self, io: &mut Io<'_>) {
        self.coordinator.tick(io);
        self.sagas.tick(io);
        for (id, members, is_read_only) in self.participant.overdue(io) {
            info!(
                "timed out: it voted yes on {}, and has no decision from n{}",
                self.participant.name(id),
                id.coordinator + 1
            );
            match io.setting("protocol") {
                // BUG commit.participant-decides-alone: a participant that has voted yes may not.
                _ if io.has_bug(DECIDES_ALONE) => self.participant.finish(io, id, false),
                // BUG commit.3pc-trusts-timeouts: without a partition, no server could have decided otherwise.
                "3pc" if io.has_bug(TRUSTS_TIMEOUTS) => {
                    self.participant.finish(io, id, self.decisions.is_precommitted(id))
                }
                "3pc" | "replicated" if !is_read_only => self.decisions.recover(io, id, members),
                // This is where two-phase commit blocks: only the coordinator knows.
                _ => io.send(id.coordinator, &Message::Ask(id)),
            }
        }
    }

    fn describe(&self, message: &Message) -> String {
        let name = |id: &TxnId| self.participant.name(*id);
        match message {
            Message::Prepare(id, work) => format!("Prepare {}{}", Name(*id, work.label), work.describe()),
            Message::Vote(id, Ok(_)) => format!("Vote yes on {}", name(id)),
            Message::Vote(id, Err(response)) => {
                format!("Vote no on {}: {}", name(id), describe_response(response))
            }
            Message::Decided(id, true) => format!("Commit {}", name(id)),
            Message::Decided(id, false) => format!("Abort {}", name(id)),
            Message::Ask(id) => format!("Ask for the decision on {}", name(id)),
            Message::Decision(id, message) => message.describe(name(id)),
            Message::Saga(message) => message.describe(),
        }
    }

    fn state(&self) -> Vec<(String, String)> {
        self.participant.state()
    }
}
