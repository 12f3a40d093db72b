//! Runs the Raft core as a process.
//!
//! [`serving`] provides the sockets, the storage thread and the clock. This module adds the Raft options
//! (`args`), logging (`log`), failpoints, and the leader's address in responses. `simulated` does the same for a
//! simulation, and `words` describes its messages.

mod args;
mod log;
mod simulated;
mod words;

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

pub use args::{Args, Options};
pub use serving::server::{EXIT_DATA_CORRUPT, EXIT_DISK_FAILED, ServerError};

use serving::Core;
use serving::internal::RecentKeys;
use serving::server::{self, Disk, Ready};
use serving::simulator::Fact;

use crate::api::{Failure, Request, Response, RoleName};
use crate::core::{Durable, Envelope, Event, Input, Message, Outputs, Persist, Raft, Token};
use crate::failpoints::{Failpoint, Failpoints};
use crate::machine::Value;
use crate::storage::{Storage, StorageError, StorageFaults};
use crate::types::{Identity, Members, NodeId};

#[doc(hidden)]
pub use crate::compat::server::*;

/// Runs a server until it fails. See [`server::run`].
///
/// # Errors
/// Fails if the server cannot start.
pub fn run(args: Args) -> Result<(), ServerError> {
    Options::from(args).run()
}

/// Runs a server on the current runtime until `shutdown` is ready.
///
/// # Errors
/// Fails if the server cannot start or its storage fails.
pub async fn serve(args: Args, shutdown: impl Future<Output = ()>) -> Result<(), ServerError> {
    Options::from(args).serve(shutdown).await
}

impl Options {
    /// Runs a server with these options until it fails.
    ///
    /// # Errors
    /// Fails if the server cannot start.
    pub fn run(self) -> Result<(), ServerError> {
        server::run(|| self.serve(std::future::pending()))
    }

    async fn serve(self, shutdown: impl Future<Output = ()>) -> Result<(), ServerError> {
        let (args, failpoints) = (&self.args, Failpoints::default());
        let faults =
            StorageFaults { bugs: args.bug.iter().copied().collect(), failpoints: failpoints.clone() };
        let (disk, durable) = Storage::open(&args.place.data, args.place.initial_identity()?, faults)?;
        let id = disk.identity().id;
        let core = RaftServer::new(&self, disk.identity(), durable, args.place.seed_of_node(), failpoints)?;
        server::serve(&args.place, Ready { id, core, disk, failpoints: Default::default() }, shutdown).await
    }
}

/// Adapts [`Raft`] to the [`Core`] trait.
#[derive(Debug)]
pub struct RaftServer {
    raft: Raft,
    id: NodeId,
    /// `None` if the server was started without `--failpoints`.
    failpoints: Option<Failpoints>,
    /// The client address of each server, from its handshake. The core knows only the leader's ID.
    client_addresses: BTreeMap<NodeId, String>,
    /// Whether the last flush applied any entries.
    has_applied: bool,
    /// Responses to failpoint requests, which bypass the core.
    responses: Vec<(Token, Response)>,
    /// `None` unless a simulation collects them.
    facts: Option<Vec<Fact>>,
    recent: RecentKeys,
}

impl Core for RaftServer {
    type Request = Request;
    type Response = Response;
    type Message = Message;
    type Write = Persist;

    fn step(&mut self, now: serving::Now, input: serving::Input<Self>) {
        let input = match input {
            serving::Input::Tick => Input::Tick,
            serving::Input::Persisted { batch } => Input::Persisted { batch },
            serving::Input::Message { from, message } => Input::Message { from, message },
            serving::Input::Request { token, request: Request::Arm { failpoint } } => {
                return self.responses.push((token, self.arm(&failpoint)));
            }
            serving::Input::Request { token, request: Request::Disarm } => {
                self.failpoints.iter().for_each(Failpoints::disarm);
                return self.responses.push((token, Response::Value(Value::Nil)));
            }
            serving::Input::Request { token, request } => {
                if let Request::Get { key } = &request {
                    self.recent.touch(key);
                }
                Input::Request { token, request }
            }
        };
        self.raft.step(now.monotonic, input);
    }

    fn flush(&mut self) -> serving::Outputs<Self> {
        let outputs = self.raft.flush();
        self.hit_failpoints(&outputs);
        if let Some(facts) = &mut self.facts {
            simulated::add_facts(self.id, &outputs, facts);
            simulated::note_keys(&outputs, &mut self.recent);
        }
        self.has_applied = !outputs.applied.is_empty();
        let Outputs { persist, send, send_when_durable, mut responses, events, .. } = outputs;
        events.iter().for_each(|event| log::event(self.id, event));
        responses.iter_mut().for_each(|(_, response)| self.add_addresses(response));
        if !self.responses.is_empty() {
            responses.splice(..0, self.responses.drain(..));
        }
        serving::Outputs {
            writes: persist,
            send,
            send_when_durable,
            responses,
            peers_changed: events.iter().any(|event| matches!(event, Event::Members { .. })),
        }
    }

    fn next_deadline(&self) -> Duration {
        self.raft.next_deadline()
    }

    fn peers(&self) -> &Members {
        self.raft.members()
    }

    fn before_answers(&mut self) {
        if self.has_applied && self.raft.role_name() == RoleName::Leader {
            self.failpoints.iter().for_each(|failpoints| failpoints.hit(Failpoint::AfterApplyBeforeReply));
        }
    }

    fn meet(&mut self, id: NodeId, client_address: &str) {
        self.client_addresses.insert(id, client_address.to_owned());
    }

    fn malformed(reason: String) -> Response {
        Response::Failed(Failure::Malformed(reason))
    }
}

impl Disk<Persist> for Storage {
    fn persist(&mut self, writes: Vec<Persist>) -> Result<(), StorageError> {
        Storage::persist(self, writes)
    }
}

impl RaftServer {
    fn new(
        options: &Options,
        identity: &Identity,
        durable: Durable,
        seed: u64,
        failpoints: Failpoints,
    ) -> Result<Self, ServerError> {
        let Identity { id, founders } = identity.clone();
        log::recovered(id, &durable);
        let raft = Raft::new(options.config(id), founders, durable, seed, Duration::ZERO);
        let mut raft = raft.map_err(|error| ServerError::Stored(format!("the snapshot: {error}")))?;
        raft.membership_bugs = options.membership_bug.iter().copied().collect();
        Ok(RaftServer {
            raft,
            id,
            failpoints: options.args.place.failpoints.then_some(failpoints),
            client_addresses: BTreeMap::new(),
            has_applied: false,
            responses: Vec::new(),
            facts: None,
            recent: RecentKeys::default(),
        })
    }

    fn arm(&self, name: &str) -> Response {
        let Some(failpoints) = &self.failpoints else {
            let reason = "this server was started without --failpoints".to_owned();
            return Response::Failed(Failure::Unavailable(reason));
        };
        match name.parse::<Failpoint>() {
            Ok(failpoint) => {
                failpoints.arm(failpoint);
                Response::Value(Value::Nil)
            }
            Err(error) => Response::Failed(Failure::Malformed(error.to_string())),
        }
    }

    /// Hits the failpoints that logically lie inside the core. The core does no I/O, so crashing just
    /// before its outputs are executed is equivalent.
    fn hit_failpoints(&self, outputs: &Outputs) {
        let Some(failpoints) = self.failpoints.as_ref().filter(|failpoints| failpoints.any()) else { return };
        let won = |event: &_| matches!(event, Event::Role { role: RoleName::Leader, .. });
        if outputs.events.iter().any(won) {
            failpoints.hit(Failpoint::OnBecomingLeader);
        }
        if !outputs.applied.is_empty() {
            failpoints.hit(Failpoint::BeforeApply);
        }
        let of_snapshot =
            |e: &Envelope| matches!(e.message, Message::Install { .. } | Message::InstallReply { .. });
        if outputs.send.iter().chain(&outputs.send_when_durable).any(of_snapshot) {
            failpoints.hit(Failpoint::InSnapshotTransfer);
        }
    }

    fn add_addresses(&self, response: &mut Response) {
        let known = |id: &Option<NodeId>| id.and_then(|id| self.client_addresses.get(&id).cloned());
        match response {
            Response::Failed(Failure::NotLeader { hint, address }) => *address = known(hint),
            Response::Status(status) => status.leader_address = known(&status.leader),
            _ => {}
        }
    }
}
