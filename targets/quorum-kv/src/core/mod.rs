//! A node without I/O: inputs in, outputs out.
//!
//! | module | what it owns |
//! |---|---|
//! | `coordinate` | **start here**: the requests that this node was asked, until enough replicas have answered |
//! | `replica` | the keys that this node has, and those that it keeps for others |
//! | `layout` | which nodes have which keys, also while they move |
//! | `change` | who decides on the next members |
//! | `transfer` | how keys come to them |
//! | `detector` | who is down |
//! | `repair` | how replicas find out that they differ |

mod change;
mod coordinate;
mod detector;
mod layout;
mod repair;
mod replica;
mod transfer;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serving::failpoints::{FailpointCommand, NO_PROCESS};
use serving::{Core, Envelope, Input, Members, NodeId, Now, Outputs, Stored, Token, Write, wire};

use crate::api::{Failure, Request, Response, Status};
use crate::config::Config;
use crate::version::Versions;
use change::{Changes, Paxos};
use coordinate::Operations;
use detector::{Detector, Gossip};
use layout::Layout;
pub use layout::{View, Views};
use repair::Summary;
use replica::{KeySelector, Replica};

/// How often a node looks at what is due.
const TICK: Duration = Duration::from_millis(25);

/// Keys with their versions.
pub type Data = BTreeMap<String, Versions>;

/// Names what a node does for a client, or for others, until it is done. Numbers of an earlier life
/// of the node mean nothing.
type OpId = u64;

/// A message between nodes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Message {
    /// One that only nodes understand each other in that agree on the members.
    Agreed {
        /// The sender's [`View::epoch`].
        epoch: u64,
        /// What it says.
        call: Call,
    },
    /// Who the members are, for whoever does not know.
    Views(Views),
    /// Who is up, and what is said of the others.
    Rumours(Gossip),
    /// About the next members.
    Paxos(Paxos),
}

/// A message that depends on who the members are.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Call {
    /// "What do you have?"
    Fetch {
        /// Comes back with the answer.
        op: OpId,
        /// Of what.
        wanted: KeySelector,
        /// For whom the receiver stands in.
        owner: Option<NodeId>,
    },
    /// The answer to `Fetch`.
    Fetched {
        /// As asked.
        op: OpId,
        /// All that there is of it.
        data: Data,
        /// As asked.
        owner: Option<NodeId>,
    },
    /// "Keep this."
    Store {
        /// Comes back with the answer.
        op: OpId,
        /// What.
        data: Data,
        /// For whom, if not for the receiver itself.
        owner: Option<NodeId>,
    },
    /// The answer to `Store`: it is on disk.
    Stored {
        /// As asked.
        op: OpId,
        /// As asked.
        owner: Option<NodeId>,
    },
    /// What the sender has, as hashes.
    Compare(Summary),
    /// "Give me what I am to have."
    HandOver {
        /// Keys after this one.
        after: Option<String>,
    },
    /// The answer to `HandOver`.
    HandedOver {
        /// As asked.
        after: Option<String>,
        /// Some of it.
        data: Data,
        /// The last key of it; `None` if there are no more.
        up_to: Option<String>,
    },
    /// "All that I was handed over is on disk." Said to itself first.
    Arrived,
}

/// A node.
#[derive(Debug)]
pub struct Node {
    config: Config,
    layout: Layout,
    replica: Replica,
    operations: Operations,
    detector: Detector,
    changes: Changes,
    repair_at: Duration,
    handoff_at: Duration,
    now: Now,
    tick_at: Duration,
    rng: ChaCha8Rng,
    out: Outputs<Node>,
}

/// What is stored makes no sense.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no value that this version wrote under the key {key:?}")]
pub struct BadStored {
    key: Vec<u8>,
}

/// What a key on disk begins with.
mod on_disk {
    pub(super) const DATA: u8 = b'd';
    pub(super) const HINT: u8 = b'h';
    pub(super) const VIEWS: u8 = b'v';
    pub(super) const PAXOS: u8 = b'p';
}

impl Node {
    /// A node that has this on its disk. With an empty one it is a member of the cluster of
    /// `founders`, or waits to be added if there are none.
    ///
    /// # Errors
    /// What is stored was not written by this version.
    pub fn new(config: Config, founders: Members, stored: &Stored, seed: u64) -> Result<Self, BadStored> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let views = match stored.get(&[on_disk::VIEWS][..]) {
            Some(bytes) => read(&[on_disk::VIEWS], bytes)?,
            None => Views::founding(founders),
        };
        let promised = match stored.get(&[on_disk::PAXOS][..]) {
            Some(bytes) => read(&[on_disk::PAXOS], bytes)?,
            None => change::Promised::default(),
        };
        let replica = Replica::recover(stored)?;
        let mut node = Node {
            layout: Layout::new(views, config.copies),
            replica,
            operations: Operations::new(&mut rng),
            detector: Detector::new(config.id, &mut rng),
            changes: Changes::new(promised),
            repair_at: repair::INTERVAL,
            handoff_at: replica::HINT_INTERVAL,
            now: Now::default(),
            tick_at: Duration::ZERO,
            rng,
            out: Outputs::default(),
            config,
        };
        node.begin_transfer();
        Ok(node)
    }

    /// What it knows about itself.
    pub fn status(&self) -> Status {
        let views = self.layout.views();
        Status {
            id: self.config.id,
            epoch: views.now.epoch,
            is_settled: views.is_settled(),
            is_member: self.is_member(),
            down: views.now.members.keys().copied().filter(|id| self.detector.is_down(*id)).collect(),
            keys: self.replica.len(),
            hints: self.replica.hints(),
        }
    }

    /// Who the members are, as far as it knows.
    pub fn views(&self) -> &Views {
        self.layout.views()
    }

    /// What it has under a key.
    pub fn versions(&self, key: &str) -> Option<&Versions> {
        self.replica.get(key)
    }

    fn is_member(&self) -> bool {
        self.layout.views().now.members.contains_key(&self.config.id)
    }

    fn on_request(&mut self, token: Token, request: Request) {
        match request {
            Request::Status => {
                let status = self.status();
                self.respond(token, Response::Status(status));
            }
            Request::AddServer { id, address } => self.change_members(token, id, Some(address)),
            Request::RemoveServer { id } => self.change_members(token, id, None),
            Request::Order(_) => self.fail(token, Failure::Refused(NO_PROCESS.to_owned())),
            Request::Read { .. }
            | Request::Write { .. }
            | Request::CompareAndSet { .. }
            | Request::Scan { .. }
            | Request::Members => self.begin(token, request),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Agreed { epoch, call } => {
                let local = self.layout.views().now.epoch;
                if epoch == local {
                    return self.on_call(from, call);
                }
                // Whichever of the two is behind learns it; what was said is said again.
                self.send(from, Message::Views(self.layout.views().clone()));
            }
            Message::Views(views) => self.on_views(from, views),
            Message::Rumours(gossip) => self.on_gossip(from, gossip),
            Message::Paxos(paxos) => self.on_paxos(from, paxos),
        }
    }

    fn on_call(&mut self, from: NodeId, call: Call) {
        match call {
            Call::Fetch { op, wanted, owner } => {
                let data = self.replica.find(&wanted, owner.is_some());
                self.call_when_durable(from, Call::Fetched { op, data, owner });
            }
            Call::Fetched { op, data, owner } => self.on_fetched(op, owner.unwrap_or(from), data),
            Call::Store { op, data, owner } => {
                match owner {
                    Some(owner) if owner != self.config.id => {
                        self.replica.store_hints(owner, data, &mut self.out)
                    }
                    _ => self.replica.merge(data, &mut self.out),
                }
                self.call_when_durable(from, Call::Stored { op, owner });
            }
            Call::Stored { op, owner } => self.on_stored(op, from, owner),
            Call::Compare(summary) => self.on_compare(from, summary),
            Call::HandOver { after } => self.on_hand_over(from, after),
            Call::HandedOver { after, data, up_to } => self.on_handed_over(from, after, data, up_to),
            Call::Arrived => self.on_arrived(from),
        }
    }

    fn on_time(&mut self) {
        let now = self.now.monotonic;
        if now < self.tick_at {
            return;
        }
        self.tick_at = now + TICK;
        self.retry_operations();
        self.probe();
        self.advance_change();
        if now >= self.repair_at {
            self.repair_at = now + repair::INTERVAL;
            self.begin_repair();
        }
        if now >= self.handoff_at {
            self.handoff_at = now + replica::HINT_INTERVAL;
            self.deliver_hints();
            self.purge_tombstones();
        }
    }

    fn respond(&mut self, token: Token, response: Response) {
        self.out.responses.push((token, response));
    }

    fn fail(&mut self, token: Token, failure: Failure) {
        self.respond(token, Response::Failed(failure));
    }

    fn send(&mut self, to: NodeId, message: Message) {
        self.out.send.push(Envelope { to, message });
    }

    fn call(&mut self, to: NodeId, call: Call) {
        let epoch = self.layout.views().now.epoch;
        self.send(to, Message::Agreed { epoch, call });
    }

    /// Sends what promises something about the disk.
    fn call_when_durable(&mut self, to: NodeId, call: Call) {
        let epoch = self.layout.views().now.epoch;
        self.out.send_when_durable.push(Envelope { to, message: Message::Agreed { epoch, call } });
    }
}

impl Core for Node {
    type Request = Request;
    type Response = Response;
    type Message = Message;
    type Write = Write;

    fn step(&mut self, now: Now, input: Input<Self>) {
        self.now = now;
        match input {
            Input::Tick | Input::Persisted { .. } => {}
            Input::Message { from, message } => self.on_message(from, message),
            Input::Request { token, request } => self.on_request(token, request),
        }
        self.on_time();
    }

    fn flush(&mut self) -> Outputs<Self> {
        std::mem::take(&mut self.out)
    }

    fn next_deadline(&self) -> Duration {
        self.tick_at
    }

    fn peers(&self) -> &Members {
        self.layout.peers()
    }

    fn order(request: &Request) -> Option<FailpointCommand> {
        match request {
            Request::Order(order) => Some(order.clone()),
            _ => None,
        }
    }

    fn obeyed() -> Response {
        Response::Written
    }

    fn malformed(reason: String) -> Response {
        Response::Failed(Failure::Malformed(reason))
    }
}

fn read<T: serde::de::DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, BadStored> {
    wire::decode(value).map_err(|_| BadStored { key: key.to_owned() })
}

fn write<T: Serialize>(key: Vec<u8>, value: &T) -> Write {
    Write::Put { key, value: wire::encode(value) }
}
