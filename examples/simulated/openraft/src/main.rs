//! Registers and a set on the crate `openraft`, with snapshots and membership changes.
//!
//! | module | contents |
//! |---|---|
//! | `log` | the library's log on the simulated disk, and the check that a commit has a quorum |
//! | `machine` | the state machine and its snapshots |
//! | `network` | the library's calls, as messages |

mod log;
mod machine;
mod network;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use log::Log;
use machine::{Command, Machine, State};
use network::{Call, Network, Reply, id_of, name_of};
use openraft::{ChangeMembers, Config, EmptyNode, Raft, ServerState, Snapshot, SnapshotPolicy};
use stormglass_simulation::{AsyncServer, Io, Request, Status};

openraft::declare_raft_types!(
    /// The result of a command is `false` if a compare-and-set found another value.
    pub Types: D = Command, R = bool, NodeId = u64, Node = EmptyNode, SnapshotData = State
);

struct Store {
    raft: Raft<Types>,
    machine: Machine,
}

impl Store {
    async fn perform(&self, io: &Io, request: &Request) -> Result<(), Box<dyn Error>> {
        let (id, key) = (request.id, request.key.to_string());
        let node = request.value.as_str().map_or(0, id_of);
        let command = match request.f.as_str() {
            "write" => Command::Write { key, value: request.value.clone() },
            "cas" => Command::Cas { key, from: request.from.clone(), to: request.to.clone() },
            "add" => Command::Add(request.value.as_i64().ok_or("an element is a number")?),
            f => {
                match f {
                    "add-member" => self.add_member(io, node).await?,
                    "remove-member" => {
                        let change = ChangeMembers::RemoveVoters(BTreeSet::from([node]));
                        self.raft.change_membership(change, false).await?;
                    }
                    _ => _ = self.raft.ensure_linearizable().await?,
                }
                let machine = self.machine.lock();
                match f {
                    "read" => io.ok(id, machine.state.registers.get(&key)),
                    "elements" => io.ok(id, &machine.state.elements),
                    _ => io.ok(id, machine.members.voter_ids().map(name_of).collect::<Vec<_>>()),
                }
                return Ok(());
            }
        };
        match self.raft.client_write(command).await?.data {
            true => io.ok(id, ()),
            false => io.mismatch(id),
        }
        Ok(())
    }

    async fn add_member(&self, io: &Io, node: u64) -> Result<(), Box<dyn Error>> {
        if io.option("learner-first") {
            self.raft.add_learner(node, EmptyNode {}, true).await?;
        }
        let change = ChangeMembers::AddVoters(BTreeMap::from([(node, EmptyNode {})]));
        self.raft.change_membership(change, false).await?;
        Ok(())
    }
}

impl AsyncServer for Store {
    type Message = Call;
    type Reply = Reply;

    const TICK: Duration = Duration::from_millis(25);

    async fn start(io: &Io) -> Self {
        // The library draws its timeout once, from `thread_rng`. A range of one value keeps that repeatable.
        let (election_ms, snapshot_entries) = (io.random_in(150..300), io.option("snapshot-entries"));
        let config = Config {
            election_timeout_min: election_ms,
            election_timeout_max: election_ms + 1,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_entries),
            max_in_snapshot_log_to_keep: snapshot_entries / 2,
            ..Config::default()
        };
        let config = Arc::new(config.validate().expect("a valid configuration"));
        let machine = Machine::open(io);
        let log = Log::open(io, machine.clone());
        let network = Network { io: io.clone(), log: log.clone() };
        let raft = Raft::new(id_of(io.me()), config, network, log, machine.clone()).await;
        let raft = raft.expect("the storage is consistent");
        if !io.members().is_empty() && !raft.is_initialized().await.expect("Raft runs") {
            let members: BTreeSet<u64> = io.members().iter().map(|name| id_of(name)).collect();
            raft.initialize(members).await.expect("the first start");
        }
        Store { raft, machine }
    }

    async fn message(&self, _io: &Io, _from: &str, call: Call) -> Reply {
        match call {
            Call::Append(it) => Reply::Append(self.raft.append_entries(it).await.expect("Raft runs")),
            Call::Vote(it) => Reply::Vote(self.raft.vote(it).await.expect("Raft runs")),
            Call::Snapshot(vote, meta, state) => {
                let snapshot = Snapshot { meta, snapshot: Box::new(state) };
                Reply::Snapshot(self.raft.install_full_snapshot(vote, snapshot).await.expect("Raft runs"))
            }
        }
    }

    async fn request(&self, io: &Io, request: Request) {
        if !self.status().leader {
            io.redirect(request.id, "not the leader");
        } else if let Err(error) = self.perform(io, &request).await {
            // `ForwardToLeader` is also the answer for a truncated entry, which another node may still commit.
            io.info(request.id, error);
        }
    }

    fn status(&self) -> Status {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.running_state.as_ref().expect("Raft runs");
        let applied = metrics.last_applied.map_or(0, |id| id.index);
        Status { leader: metrics.state == ServerState::Leader, term: metrics.current_term, applied }
    }
}

fn main() {
    stormglass_simulation::serve_async::<Store>();
}
