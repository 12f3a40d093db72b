//! The server as a state machine without I/O.
//!
//! | module | contents |
//! |---|---|
//! | `primary` | **start here**: handles client requests and waits for acknowledgements |
//! | `replica` | stores the local data and applies the primary's changes |
//! | `failover` | detects a failed primary and elects a new one |
//! | `words` | describes messages for the report's diagram |

mod failover;
mod primary;
mod replica;
mod simulated;
mod words;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serving::failpoints::{FailpointCommand, NO_PROCESS};
use serving::{Core, Envelope, Input, Members, NodeId, Now, Outputs, Stored, Token, Write, wire};

use crate::api::{Failure, Request, Response, Status};
use crate::bugs::Bug;
use crate::config::{Config, Reads};
use crate::log::{Change, Entry, Epoch, Position};
use failover::ElectionState;
use primary::PrimaryState;
use replica::Replica;

#[doc(hidden)]
pub use crate::compat::core::*;

/// The interval between timer checks.
const TICK: Duration = Duration::from_millis(10);

/// The contents of the store.
pub type Data = BTreeMap<String, String>;

/// A message between servers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Message {
    /// Replicates new changes to a backup. Also serves as a heartbeat.
    Changes {
        /// The primary's epoch.
        epoch: Epoch,
        /// The replication round, which the reply echoes.
        round: u64,
        /// The position before the first entry.
        after: Position,
        /// Consecutive changes.
        entries: Vec<Entry>,
    },
    /// A full copy for a backup that lags behind the primary's backlog.
    Copy {
        /// The primary's epoch.
        epoch: Epoch,
        /// The replication round, which the reply echoes.
        round: u64,
        /// The position of the latest change in the copy.
        place: Position,
        /// All keys and values.
        data: Data,
    },
    /// Acknowledges the primary's epoch and reports the durable position.
    Have {
        /// The epoch from the request.
        epoch: Epoch,
        /// The round from the request.
        round: u64,
        /// The position of the sender's latest change.
        place: Position,
        /// Whether changes are missing between that position and the received entries.
        has_gap: bool,
    },
    /// Rejects a message because the sender has accepted a newer epoch.
    Refused {
        /// The sender's epoch.
        epoch: Epoch,
    },
    /// Requests a vote.
    Elect {
        /// The epoch that the candidate wants to start.
        epoch: Epoch,
        /// The position of the sender's latest change.
        place: Position,
    },
    /// Grants a vote. The sender rejects older epochs from now on.
    Vote {
        /// The epoch from the request.
        epoch: Epoch,
    },
}

/// The state of one server.
#[derive(Debug)]
pub struct Node {
    config: Config,
    members: Members,
    /// The highest accepted epoch. It is persisted before it is acknowledged.
    epoch: Epoch,
    replica: Replica,
    /// `Some` while this server is the primary.
    primary_state: Option<PrimaryState>,
    election: ElectionState,
    now: Now,
    tick_at: Duration,
    rng: ChaCha8Rng,
    out: Outputs<Node>,
}

/// An error while creating a [`Node`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InitError {
    /// The stored data cannot be decoded.
    #[error("cannot decode the value of the key {key:?}")]
    Stored {
        /// The storage key of the invalid value.
        key: Vec<u8>,
    },
    /// The server or the witness is not one of the initial members.
    #[error("{0} is not a member, and the membership is fixed")]
    NoMember(NodeId),
}

/// The prefixes of storage keys.
mod on_disk {
    pub(super) const DATA: u8 = b'd';
    pub(super) const EPOCH: u8 = b'e';
    pub(super) const POSITION: u8 = b'p';
}

impl Node {
    /// Creates a server from its stored data.
    ///
    /// # Errors
    /// Fails if the stored data cannot be decoded, or if this server or the witness is not in `members`.
    pub fn new(config: Config, members: Members, stored: &Stored, seed: u64) -> Result<Self, InitError> {
        for id in [Some(config.id), config.witness].into_iter().flatten() {
            if !members.contains_key(&id) {
                return Err(InitError::NoMember(id));
            }
        }
        let epoch = match stored.get(&[on_disk::EPOCH][..]) {
            // BUG backup.forgets-epoch: it begins anew.
            Some(bytes) if !config.bugs.has(Bug::ForgetsEpoch) => read(&[on_disk::EPOCH], bytes)?,
            _ => Epoch::default(),
        };
        let mut node = Node {
            replica: Replica::recover(stored, config.backlog)?,
            members,
            epoch,
            primary_state: None,
            election: ElectionState::default(),
            now: Now::default(),
            tick_at: Duration::ZERO,
            rng: ChaCha8Rng::seed_from_u64(seed),
            out: Outputs::default(),
            config,
        };
        node.reset_election_timer();
        Ok(node)
    }

    /// Returns the server's view of itself and its cluster.
    pub fn status(&self) -> Status {
        Status {
            id: self.config.id,
            epoch: self.epoch.0,
            is_primary: self.primary_state.is_some(),
            primary: self.primary(),
            changes: self.replica.position().number,
        }
    }

    /// Returns the local copy of all keys and values.
    pub fn data(&self) -> &Data {
        self.replica.data()
    }

    fn is_witness(&self) -> bool {
        self.config.witness == Some(self.config.id)
    }

    /// Returns the size of a majority. The witness counts as a member.
    fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    fn on_request(&mut self, token: Token, request: Request) {
        let found = match &request {
            Request::Read { key } => Some(Response::Found(self.data().get(key).cloned())),
            Request::Scan { prefix } => Some(Response::Scanned(self.replica.scan(prefix))),
            _ => None,
        };
        match (request, found) {
            (Request::Status, _) => {
                let status = self.status();
                self.respond(token, Response::Status(status));
            }
            (Request::Order(_), _) => self.fail(token, Failure::Refused(NO_PROCESS.to_owned())),
            (_, Some(found)) if self.reads_locally() => self.respond(token, found),
            _ if self.primary_state.is_none() => {
                let reason = match self.primary() {
                    Some(primary) => format!("the primary is {primary}"),
                    None => "no primary is known".to_owned(),
                };
                self.fail(token, Failure::Unavailable(reason));
            }
            (_, Some(found)) => self.answer_if_still_primary(token, found),
            (Request::Write { key, value: Some(value) }, _) => self.change(token, Change::Put { key, value }),
            (Request::Write { key, value: None }, _) => self.change(token, Change::Delete { key }),
            (Request::CompareAndSet { key, from, to }, _) => match self.data().get(&key) {
                Some(value) if *value == from => self.change(token, Change::Put { key, value: to }),
                // No confirmation is needed, because nothing was changed.
                _ => self.fail(token, Failure::mismatch()),
            },
            (Request::Read { .. } | Request::Scan { .. }, None) => {}
        }
    }

    /// Returns whether reads are served without contacting other members.
    fn reads_locally(&self) -> bool {
        // BUG backup.stale-primary-reads: the primary does not confirm its role.
        let skips_confirmation = self.primary_state.is_some() && self.config.bugs.has(Bug::StalePrimaryReads);
        !self.is_witness() && (self.config.reads == Reads::Any || skips_confirmation)
    }

    fn on_message(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Changes { epoch, round, after, entries } => {
                self.on_changes(from, epoch, round, after, entries);
            }
            Message::Copy { epoch, round, place, data } => self.on_copy(from, epoch, round, place, data),
            Message::Have { epoch, round, place, has_gap } => {
                if epoch == self.epoch {
                    self.on_have(from, round, place, has_gap);
                }
            }
            Message::Refused { epoch } => self.on_refused(epoch),
            Message::Elect { epoch, place } => self.on_elect(from, epoch, place),
            Message::Vote { epoch } => self.on_vote(from, epoch),
        }
    }

    fn on_time(&mut self) {
        if self.now.monotonic < self.tick_at {
            return;
        }
        self.tick_at = self.now.monotonic + TICK;
        if self.primary_state.is_some() {
            self.check_primary_timers();
        } else {
            self.check_election_timer();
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

    /// Sends a message once all pending writes are durable.
    fn send_when_durable(&mut self, to: NodeId, message: Message) {
        self.out.send_when_durable.push(Envelope { to, message });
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
        // Replicating here batches all requests since the last flush into one message per backup.
        self.replicate();
        std::mem::take(&mut self.out)
    }

    fn next_deadline(&self) -> Duration {
        self.tick_at
    }

    fn peers(&self) -> &Members {
        &self.members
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

fn read<T: serde::de::DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, InitError> {
    wire::decode(value).map_err(|_| InitError::Stored { key: key.to_owned() })
}
