//! The server as a state machine without I/O.
//!
//! | module | contents |
//! |---|---|
//! | `coordinate` | **start here**: coordinates client requests across the replicas |
//! | `replica` | local data and hinted handoff |
//! | `layout` | maps keys to replicas |
//! | `change` | decides membership changes with Paxos |
//! | `transfer` | moves keys to new members |
//! | `detector` | detects failed nodes |
//! | `repair` | anti-entropy between replicas |
//! | `words` | describes messages for the report's diagram |

mod change;
mod coordinate;
mod detector;
mod layout;
mod repair;
mod replica;
mod simulated;
mod transfer;
mod words;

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

/// The interval between timer checks.
const TICK: Duration = Duration::from_millis(25);

/// Keys with their versions.
pub type Data = BTreeMap<String, Versions>;

/// Identifies a pending operation. IDs from before a restart are meaningless.
type OpId = u64;

/// A message between nodes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Message {
    /// A message that is processed only if both nodes are in the same epoch.
    Agreed {
        /// The sender's [`View::epoch`].
        epoch: u64,
        /// The request or reply.
        call: Call,
    },
    /// The sender's membership views, for a node that may be out of date.
    Views(Views),
    /// A message of the failure detector.
    Rumours(Gossip),
    /// A message about the next membership.
    Paxos(Paxos),
}

/// A request or reply that is valid only within one epoch.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Call {
    /// Reads versions from a replica.
    Fetch {
        /// The operation ID, which the reply echoes.
        op: OpId,
        /// The keys to read.
        wanted: KeySelector,
        /// The intended replica, if the receiver is a fallback node.
        owner: Option<NodeId>,
    },
    /// The reply to `Fetch`.
    Fetched {
        /// The operation ID from the request.
        op: OpId,
        /// All stored versions of the selected keys.
        data: Data,
        /// The `owner` from the request.
        owner: Option<NodeId>,
    },
    /// Writes versions to a replica.
    Store {
        /// The operation ID, which the reply echoes.
        op: OpId,
        /// The versions to merge.
        data: Data,
        /// The intended replica, if the receiver is a fallback node.
        owner: Option<NodeId>,
    },
    /// The reply to `Store`, sent once the data is durable.
    Stored {
        /// The operation ID from the request.
        op: OpId,
        /// The `owner` from the request.
        owner: Option<NodeId>,
    },
    /// One step of an anti-entropy exchange.
    Compare(Summary),
    /// Requests the next batch of keys that the sender replicates in the new view.
    HandOver {
        /// The last key received so far.
        after: Option<String>,
    },
    /// The reply to `HandOver`.
    HandedOver {
        /// The `after` from the request.
        after: Option<String>,
        /// The next batch of keys.
        data: Data,
        /// The last key in the batch, or `None` if no keys remain.
        up_to: Option<String>,
    },
    /// Reports that all transferred keys are durable. A node first sends this to itself.
    Arrived,
}

/// The state of one server.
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

/// The stored data cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode the value of the key {key:?}")]
pub struct BadStored {
    key: Vec<u8>,
}

/// The prefixes of storage keys.
mod on_disk {
    pub(super) const DATA: u8 = b'd';
    pub(super) const HINT: u8 = b'h';
    pub(super) const VIEWS: u8 = b'v';
    pub(super) const PAXOS: u8 = b'p';
}

impl Node {
    /// Creates a node from its stored data. Without stored views, the members are `founders`. If that is
    /// empty, the node waits to be added to a cluster.
    ///
    /// # Errors
    /// Fails if the stored data cannot be decoded.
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

    /// Returns the server's view of itself and its cluster.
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

    /// Returns the latest membership that this node knows.
    pub fn views(&self) -> &Views {
        self.layout.views()
    }

    /// Returns the locally stored versions of a key.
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
                // Exchanging views updates the node that is behind. The dropped call will be retried.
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
            Call::Fetched { op, data, owner } => self.on_fetched(op, from, owner, data),
            Call::Store { op, data, owner } => {
                match owner {
                    Some(owner) if owner != self.config.id => {
                        tracing::info!("keeps {} as a hint for {owner}", words::data(&data));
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

    /// Sends a message once all pending writes are durable.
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
