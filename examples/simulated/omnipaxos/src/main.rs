//! Registers and a set on the crate `omnipaxos`. Every operation, also a read, is an entry of the log.

mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, Snapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use serde::{Deserialize, Serialize};
use storage::Disk;
use stormglass_simulation::{Io, Request, Server, Status, Value};

const TICK: Duration = Duration::from_millis(50);

/// The library asks the type whether it has snapshots, so this option cannot belong to a node.
static USES_SNAPSHOTS: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Command {
    /// Lets the proposer find the request. It is random, because a counter would repeat after a crash.
    tag: u64,
    f: String,
    key: String,
    value: Value,
}

impl Entry for Command {
    type Snapshot = State;
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    registers: BTreeMap<String, Value>,
    elements: BTreeSet<i64>,
}

impl State {
    fn apply(&mut self, command: &Command) {
        match command.f.as_str() {
            "write" => _ = self.registers.insert(command.key.clone(), command.value.clone()),
            "add" => self.elements.extend(command.value.as_i64()),
            _ => {}
        }
    }
}

impl Snapshot<Command> for State {
    fn create(commands: &[Command]) -> Self {
        let mut state = State::default();
        commands.iter().for_each(|command| state.apply(command));
        state
    }

    fn merge(&mut self, delta: Self) {
        self.registers.extend(delta.registers);
        self.elements.extend(delta.elements);
    }

    fn use_snapshots() -> bool {
        USES_SNAPSHOTS.load(Relaxed)
    }
}

struct Store {
    paxos: OmniPaxos<Command, Disk>,
    state: State,
    applied: usize,
    snapshot_entries: usize,
    /// The ids of the requests, by their tags.
    waiting: BTreeMap<u64, u64>,
}

fn number(node: &str) -> u64 {
    node[1..].parse().expect("a name such as n1")
}

impl Store {
    fn leads(&self) -> bool {
        self.paxos.get_current_leader() == Some((self.paxos.get_pid(), true))
    }

    /// Applies what the last call has decided, and sends its messages.
    fn advance(&mut self, io: &Io) {
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            match entry {
                LogEntry::Decided(command) => self.apply(io, &command),
                LogEntry::Snapshotted(it) => (self.state, self.applied) = (it.snapshot, it.trimmed_idx),
                other => panic!("the decided log has {other:?}"),
            }
        }
        let uncompacted = self.applied.saturating_sub(self.paxos.get_compacted_idx());
        if self.snapshot_entries > 0 && uncompacted >= self.snapshot_entries {
            self.paxos.snapshot(Some(self.applied), true).expect("applied entries are decided");
        }
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        messages.iter().for_each(|message| io.send(&format!("n{}", message.get_receiver()), message));
    }

    fn apply(&mut self, io: &Io, command: &Command) {
        self.applied += 1;
        self.state.apply(command);
        io.agree("entry", self.applied as u64, command.tag);
        let Some(request) = self.waiting.remove(&command.tag) else { return };
        match command.f.as_str() {
            "read" => io.ok(request, self.state.registers.get(&command.key)),
            "elements" => io.ok(request, &self.state.elements),
            _ => io.ok(request, ()),
        }
    }
}

impl Server for Store {
    type Message = Message<Command>;

    fn start(io: &Io) -> Self {
        let snapshot_entries = io.option("snapshot-entries");
        USES_SNAPSHOTS.store(snapshot_entries > 0, Relaxed);
        let nodes = io.members().iter().map(|node| number(node)).collect();
        let cluster = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let server = ServerConfig {
            pid: number(io.me()),
            election_tick_timeout: 4,
            resend_message_tick_timeout: 4,
            buffer_size: 16,
            ..ServerConfig::default()
        };
        let paxos = cluster.build_for_server(server, Disk::open(io)).expect("a valid configuration");
        io.set_timer("tick", TICK);
        Store { paxos, state: State::default(), applied: 0, snapshot_entries, waiting: BTreeMap::new() }
    }

    fn message(&mut self, io: &Io, _from: &str, message: Self::Message) {
        self.paxos.handle_incoming(message);
        self.advance(io);
    }

    fn request(&mut self, io: &Io, request: Request) {
        if !self.leads() {
            return io.redirect(request.id, "not the leader");
        }
        let tag = io.random();
        self.waiting.insert(tag, request.id);
        let command = Command { tag, f: request.f, key: request.key.to_string(), value: request.value };
        self.paxos.append(command).expect("the members never change");
        self.advance(io);
    }

    fn timer(&mut self, io: &Io, name: &str) {
        io.set_timer(name, TICK);
        self.paxos.tick();
        self.advance(io);
    }

    fn connected(&mut self, io: &Io, peer: &str) {
        self.paxos.reconnected(number(peer));
        self.advance(io);
    }

    fn status(&self) -> Status {
        Status { leader: self.leads(), term: self.paxos.get_promise().n.into(), applied: self.applied as u64 }
    }
}

fn main() {
    stormglass_simulation::serve::<Store>();
}
