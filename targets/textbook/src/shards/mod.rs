//! Partitioned data without replication, whose partitions move between servers while they are in use.
//!
//! Each key has a position, by its hash or by its order, and each range of positions has at most one owner. The
//! owner alone decides whether it serves a request. Routing tables are hints, and may be stale.
//!
//! | module | contents |
//! |---|---|
//! | `owner` | the ranges of one server, their splits and their moves |
//! | `router` | forwards requests, and reads across ranges |
//!
//! ```text
//! old owner                              new owner                all servers
//!   |  store that the range is given up      |                        |
//!   |  reject requests for it                |                        |
//!   |-- Transfer(range, rows) -------------->|  store, and serve      |
//!   |   repeated until acknowledged          |-- Owns(range) -------->|  update the routing table
//!   |<-- Received ---------------------------|                        |
//! ```

mod owner;
mod router;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::{describe_request, describe_response, listed};
use serving::simple::{About, Caller, Request, RequestId, Response, Routing, SeededBug, Server, Setting};

use owner::{Owner, Range, Transfer, place};
use router::Router;

const WRITES_DURING_MOVE: &str = "shards.writes-during-move";
const SCANS_BY_OLD_MAP: &str = "shards.scans-by-old-map";
const SCANS_PAST_END: &str = "shards.scans-past-the-end";
const TRUSTS_ROUTING: &str = "shards.trusts-stale-routing";

const BUGS: &[SeededBug] = &[
    SeededBug {
        bug: (),
        name: WRITES_DURING_MOVE,
        summary: "the old owner keeps serving a range between sending its copy and the acknowledgement",
        precedent: "Redis prevents this: `MIGRATE` blocks both instances until the key has moved",
        workload: "register",
        faults: "none",
        run: "--workload register --faults none --rate 500 --time-limit 10s",
        anomaly: "lost-write|stale-read|lost-update: a write reaches only the copy that is about to be dropped",
    },
    SeededBug {
        bug: (),
        name: SCANS_BY_OLD_MAP,
        summary: "a range read continues where its own routing table says that a range ends, not where the owner says",
        precedent: "tikv/client-java#624: a scan continues at a region's old end key and misses the regions of a split",
        workload: "set",
        faults: "none",
        run: "--workload set --faults none --opt partitioning=range --opt ranges=splitting --time-limit 5s",
        anomaly: "stale|lost: a read skips the upper half of a range that was just split",
    },
    SeededBug {
        bug: (),
        name: SCANS_PAST_END,
        summary: "an owner answers a range read with all of its later rows, also those beyond the end of the range",
        precedent: "MongoDB: a `count` that is not filtered by each shard's ranges counts moved documents twice",
        workload: "set",
        faults: "none",
        run: "--workload set --faults none --opt partitioning=range --opt ranges=splitting --time-limit 5s",
        anomaly: "duplicated: a read has the upper half of a range that was just split twice",
    },
    SeededBug {
        bug: (),
        name: TRUSTS_ROUTING,
        summary: "a server keeps the ranges that it has given away, and serves the requests that are still routed to it",
        precedent: "MongoDB: a read with the read concern `available` can return orphaned documents",
        workload: "register",
        faults: "none",
        run: "--workload register --faults none --rate 200 --time-limit 10s",
        anomaly: "stale-read|lost-write: two servers serve one key",
    },
];

/// How often a server announces its ranges and repeats unanswered messages.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(100);

type Io<'a> = serving::simple::Io<'a, Message>;

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Owns(Vec<Range>),
    Transfer(Transfer),
    Received(Range),
    Forward(RequestId, Request),
    /// `None` if the server does not own the key.
    Answer(RequestId, Option<Response>),
    /// Asks for the elements from a position to the end of its range.
    Scan(RequestId, u64),
    /// The position that was asked for, and the elements with the end of the range if the server owns it.
    Scanned(RequestId, u64, Option<(Vec<i64>, u64)>),
}

pub(crate) struct Shards {
    owner: Owner,
    router: Router,
    gossip_at: Duration,
}

impl Server for Shards {
    type Message = Message;

    const ABOUT: About =
        About::new(
            "shards",
            "built-in sharded store that rebalances in use; linearizable",
            &["register", "set"],
        )
        .survives(&["all"])
        .vary(&[("partitioning", &["range"]), ("ranges", &["splitting"]), ("routing", &["proxy"])])
        .settings(&[
            Setting::choice(
                "partitioning",
                &["hash", "range"],
                "position of a key: its hash (default) or its place in the key range",
            ),
            Setting::choice(
                "ranges",
                &["fixed", "splitting"],
                "fixed (two for each server; default) or splitting (one, which splits as it grows)",
            ),
            Setting::choice(
                "routing",
                &["client", "proxy"],
                "who finds the owner: the client (default) or the server that it asks, as a proxy",
            ),
            Setting::time(
                "rebalance-interval",
                "300ms",
                "time after which a server gives one of its ranges away (default: 300ms)",
            ),
        ])
        .bugs(BUGS)
        .needs(&[(SCANS_BY_OLD_MAP, "ranges", &["splitting"])])
        .routing(Routing::Remembered)
        .nodes(2..=15)
        // A range read visits one range after another.
        .promise(|workload, _| {
            if workload == "set" { vec![("promise", "per-element".to_owned())] } else { Vec::new() }
        });

    fn start(io: &mut Io<'_>) -> Self {
        let initial = owner::initial_ranges(io);
        Shards { owner: Owner::start(io, &initial), router: Router::new(&initial), gossip_at: Duration::ZERO }
    }

    fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        if request == Request::Elements {
            return self.router.begin(io, caller, request);
        }
        match self.owner.serve(io, caller.id, &request) {
            Some(response) => io.respond(caller, response),
            None if io.setting("routing") == "proxy" => self.router.begin(io, caller, request),
            None => io.respond(caller, Response::Elsewhere("this server does not own the key".to_owned())),
        }
    }

    fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        match message {
            Message::Owns(ranges) => self.router.learn(ranges),
            Message::Transfer(transfer) => self.owner.receive(io, from, transfer),
            Message::Received(range) => {
                self.owner.complete_move(io, range);
                self.router.learn([range]);
            }
            Message::Forward(id, request) => {
                let response = self.owner.serve(io, id, &request);
                io.send(from, &Message::Answer(id, response));
            }
            Message::Answer(id, response) => self.router.answered(io, id, response),
            Message::Scan(id, position) => {
                io.send(from, &Message::Scanned(id, position, self.owner.scan(io, position)))
            }
            Message::Scanned(id, position, found) => self.router.scanned(io, id, position, found),
        }
    }

    fn tick(&mut self, io: &mut Io<'_>) {
        self.owner.rebalance(io);
        self.router.tick(io);
        if io.now() >= self.gossip_at {
            self.gossip_at = io.now() + GOSSIP_INTERVAL;
            self.owner.announce(io);
        }
    }

    fn describe(&self, message: &Message) -> String {
        match message {
            Message::Owns(ranges) => {
                format!("Heartbeat from the owner of {}", listed(ranges, Range::to_string))
            }
            Message::Transfer(transfer) => transfer.describe(),
            Message::Received(range) => format!("Received {range}"),
            Message::Forward(_, request) => format!("Forward {}", describe_request(request)),
            Message::Answer(_, Some(response)) => format!("Answer {}", describe_response(response)),
            Message::Answer(_, None) | Message::Scanned(_, _, None) => "NotOwner".to_owned(),
            Message::Scan(_, position) => format!("Scan from {}", place(*position)),
            Message::Scanned(_, position, Some((elements, end))) => {
                format!(
                    "Scanned {} to {}: elements {}",
                    place(*position),
                    place(*end),
                    listed(elements, i64::to_string)
                )
            }
        }
    }

    fn state(&self) -> Vec<(String, String)> {
        self.owner.state()
    }
}
