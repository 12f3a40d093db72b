//! A server without I/O: inputs in, outputs out.
//!
//! | module | what it owns |
//! |---|---|
//! | `primary` | **start here**: what clients ask, until enough members have confirmed it |
//! | `replica` | what this server has, and how it takes over what the primary has |
//! | `failover` | who is primary, and who comes next |

mod failover;
mod primary;
mod replica;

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

/// How often a server looks at what is due.
const TICK: Duration = Duration::from_millis(10);

/// Keys with their values.
pub type Data = BTreeMap<String, String>;

/// A message between servers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Message {
    /// The primary gives its backups what is new, and asks whether they obey it.
    Changes {
        /// The primary's.
        epoch: Epoch,
        /// Comes back with the answer.
        round: u64,
        /// The place before the first change.
        after: Position,
        /// The changes, without a gap.
        entries: Vec<Entry>,
    },
    /// The same, for a backup that lacks more than the primary remembers.
    Copy {
        /// The primary's.
        epoch: Epoch,
        /// Comes back with the answer.
        round: u64,
        /// The place of the latest change in it.
        place: Position,
        /// All that there is.
        data: Data,
    },
    /// "I obey, and have all up to here on disk."
    Have {
        /// As asked.
        epoch: Epoch,
        /// As asked.
        round: u64,
        /// The place of the latest change.
        place: Position,
        /// Whether something is missing between that and what came.
        has_gap: bool,
    },
    /// "I have promised to obey a newer primary than you."
    Refused {
        /// Its epoch.
        epoch: Epoch,
    },
    /// "I hear no primary. Let it be me."
    Elect {
        /// The epoch that is to begin.
        epoch: Epoch,
        /// The latest change that the sender has.
        place: Position,
    },
    /// "I shall obey you, and nobody older."
    Vote {
        /// As asked.
        epoch: Epoch,
    },
}

/// A server.
#[derive(Debug)]
pub struct Node {
    config: Config,
    members: Members,
    /// The newest epoch that it has promised to obey. On disk before anybody hears of it.
    epoch: Epoch,
    replica: Replica,
    /// What it has to do as long as it is primary.
    primary_state: Option<PrimaryState>,
    election: ElectionState,
    now: Now,
    tick_at: Duration,
    rng: ChaCha8Rng,
    out: Outputs<Node>,
}

/// Why a server cannot be what it was told to be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InitError {
    /// What is stored makes no sense.
    #[error("no value that this version wrote under the key {key:?}")]
    Stored {
        /// Where.
        key: Vec<u8>,
    },
    /// It is no founder, and nobody else belongs to a cluster.
    #[error("{0} is no member, and members do not change")]
    NoMember(NodeId),
}

/// What a key on disk begins with.
mod on_disk {
    pub(super) const DATA: u8 = b'd';
    pub(super) const EPOCH: u8 = b'e';
    pub(super) const POSITION: u8 = b'p';
}

impl Node {
    /// A server of the cluster of `members` that has this on its disk.
    ///
    /// # Errors
    /// What is stored was not written by this version, or this server or the witness is no member.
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

    /// What it knows about itself.
    pub fn status(&self) -> Status {
        Status {
            id: self.config.id,
            epoch: self.epoch.0,
            is_primary: self.primary_state.is_some(),
            primary: self.primary(),
            changes: self.replica.position().number,
        }
    }

    /// Everything that it has.
    pub fn data(&self) -> &Data {
        self.replica.data()
    }

    fn is_witness(&self) -> bool {
        self.config.witness == Some(self.config.id)
    }

    /// More than half of all members, the witness among them.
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
                    None => "there is no primary that this server knows of".to_owned(),
                };
                self.fail(token, Failure::Unavailable(reason));
            }
            (_, Some(found)) => self.answer_if_still_primary(token, found),
            (Request::Write { key, value: Some(value) }, _) => self.change(token, Change::Put { key, value }),
            (Request::Write { key, value: None }, _) => self.change(token, Change::Delete { key }),
            (Request::CompareAndSet { key, from, to }, _) => match self.data().get(&key) {
                Some(value) if *value == from => self.change(token, Change::Put { key, value: to }),
                // Nothing depends on whether this is still so: nothing was changed.
                _ => self.fail(token, Failure::Refused("the key has another value".to_owned())),
            },
            (Request::Read { .. } | Request::Scan { .. }, None) => {}
        }
    }

    /// Whether reads are answered without asking anybody.
    fn reads_locally(&self) -> bool {
        // BUG backup.stale-primary-reads: whoever takes itself for the primary.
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

    /// Sends what promises something about the disk.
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
        // Here, so that one message per backup serves all that was asked since.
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

fn write<T: Serialize>(key: Vec<u8>, value: &T) -> Write {
    Write::Put { key, value: wire::encode(value) }
}
