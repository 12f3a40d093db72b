//! The server of the reference store. `n1` logs every request, and replays the log after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::simple::{About, Caller, Io, Request, Response, Routing, Server, Setting, Status};
use workloads::internal::WORKLOAD_NAMES;
use workloads::internal::reference::{self, Behavior, LOST_PRIMARY, Store};
use workloads::{Op, Outcome};

use super::failover::Failover;
use crate::clients::store::{from_text, to_text};

/// The index of the server that holds the store.
const HOLDER: usize = 0;
const LOG: &str = "requests";
const ODD_NODES: &[&str] = &["n2", "n1", "n3"];

const SETTINGS: &[Setting] = &[
    Setting::choice(
        "behavior",
        Behavior::NAMES,
        "how the store is broken or awkward, such as forgets-writes or lagging-replica (default: correct)",
    ),
    Setting::choice(
        "odd-node",
        ODD_NODES,
        "node that lags, or is empty, stale or deposed: n1, n2 (default) or n3",
    ),
    Setting::choice("workload", WORKLOAD_NAMES, "workload that the store serves (default: that of the run)"),
];

/// A request on its way to the store.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Forwarded {
    /// Identifies the request among those of its node, also across restarts.
    ticket: u64,
    node: usize,
    client: u32,
    f: String,
    value: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    Ask(Forwarded),
    Answer { ticket: u64, response: Response },
    Heartbeat,
}

pub(super) struct ReferenceServer {
    store: Store,
    /// The time of the last request before this server started. The store's clock goes on from there.
    resumed_at: Duration,
    /// The nodes and tickets of the logged requests. The network may deliver one twice.
    seen: BTreeSet<(usize, u64)>,
    /// The answers that are not due yet, each with its time and node.
    delayed: Vec<(Duration, usize, Message)>,
    /// The clients of this node that wait, by ticket.
    callers: BTreeMap<u64, Caller>,
    last_ticket: u64,
    failover: Option<Failover>,
}

impl ReferenceServer {
    fn perform(&mut self, now: Duration, request: &Forwarded) -> reference::Answer {
        self.seen.insert((request.node, request.ticket));
        let op = Op::new(request.f.as_str(), from_text(&request.value));
        self.store.perform(&reference::Request { now, node: request.node, client: request.client, op: &op })
    }

    /// Sends a request to the store, under the ticket `last_ticket`.
    fn forward(&mut self, io: &mut Io<'_, Message>, client: u32, f: String, value: String) {
        self.last_ticket += 1;
        io.send(
            HOLDER,
            &Message::Ask(Forwarded { ticket: self.last_ticket, node: io.me(), client, f, value }),
        );
    }

    fn send_due_answers(&mut self, io: &mut Io<'_, Message>) {
        let now = io.now();
        for (_, node, answer) in self.delayed.extract_if(.., |(due, ..)| *due <= now) {
            io.send(node, &answer);
        }
    }
}

impl Server for ReferenceServer {
    type Message = Message;

    const ABOUT: About = About::new(
        "reference",
        "a store for testing workloads; broken or awkward on request",
        WORKLOAD_NAMES,
    )
    .settings(SETTINGS)
    .routing(Routing::Home);

    fn start(io: &mut Io<'_, Message>) -> Self {
        let behavior = Behavior::by_name(io.setting("behavior")).unwrap_or(Behavior::Correct);
        let odd =
            io.setting("odd-node").trim_start_matches('n').parse().map_or(0, |number: usize| number - 1);
        let mut server = ReferenceServer {
            store: Store::new(behavior, io.servers(), odd).serving(io.setting("workload")),
            resumed_at: Duration::ZERO,
            seen: BTreeSet::new(),
            delayed: Vec::new(),
            callers: BTreeMap::new(),
            last_ticket: io.random(u64::MAX / 2),
            failover: Failover::of(io.me(), odd, io.servers())
                .filter(|_| behavior == Behavior::BlockedPrimary),
        };
        for (now, request) in io.load::<usize, (Duration, Forwarded)>(LOG).into_values() {
            server.perform(now, &request);
            server.resumed_at = now;
        }
        server
    }

    fn request(&mut self, io: &mut Io<'_, Message>, caller: Caller, request: Request) {
        let Request::Custom { f, value } = request else {
            return io.respond(caller, Response::unsupported());
        };
        self.forward(io, caller.id.client, f, value);
        self.callers.insert(self.last_ticket, caller);
    }

    fn message(&mut self, io: &mut Io<'_, Message>, from: usize, message: Message) {
        match message {
            Message::Ask(request) if self.seen.contains(&(from, request.ticket)) => {}
            Message::Ask(request) => {
                let now = self.resumed_at + io.now();
                io.put(LOG, &self.seen.len(), &(now, &request));
                let reference::Answer { outcome, delay } = self.perform(now, &request);
                let response = match outcome {
                    Some(Outcome::Ok(answer)) => Response::Json(to_text(&answer)),
                    Some(Outcome::Fail(reason)) => {
                        Response::Failed(reason.as_str().unwrap_or_default().to_owned())
                    }
                    _ => return,
                };
                self.delayed.push((
                    io.now() + delay,
                    from,
                    Message::Answer { ticket: request.ticket, response },
                ));
                self.send_due_answers(io);
            }
            Message::Heartbeat => {
                if let Some(failover) = &mut self.failover {
                    failover.hear(io.now());
                }
            }
            Message::Answer { ticket, response } => {
                if let Some(caller) = self.callers.remove(&ticket) {
                    io.respond(caller, response);
                }
            }
        }
    }

    fn tick(&mut self, io: &mut Io<'_, Message>) {
        self.send_due_answers(io);
        let Some(failover) = &mut self.failover else { return };
        io.send(failover.partner, &Message::Heartbeat);
        if failover.tick(io.now()) {
            self.forward(io, 0, LOST_PRIMARY.to_owned(), "null".to_owned());
        }
    }

    fn status(&self) -> Status {
        Status::new(self.failover.as_ref().is_some_and(|failover| failover.leads), 0, 0)
    }
}
