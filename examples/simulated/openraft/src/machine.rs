//! The state machine. Only its snapshots are on the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::RaftStateMachine;
use openraft::{
    EmptyNode, Entry, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StoredMembership,
};
use serde::{Deserialize, Serialize};
use stormglass_simulation::{Io, Value};

use crate::Types;
use crate::log::Stored;

type Meta = SnapshotMeta<u64, EmptyNode>;
type Members = StoredMembership<u64, EmptyNode>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    Write { key: String, value: Value },
    Cas { key: String, from: Value, to: Value },
    Add(i64),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct State {
    pub registers: BTreeMap<String, Value>,
    pub elements: BTreeSet<i64>,
}

impl State {
    fn apply(&mut self, command: Command) -> bool {
        match command {
            Command::Cas { key, from, .. } if *self.registers.get(&key).unwrap_or(&Value::Null) != from => {
                return false;
            }
            Command::Write { key, value } | Command::Cas { key, to: value, .. } => {
                self.registers.insert(key, value);
            }
            Command::Add(element) => _ = self.elements.insert(element),
        }
        true
    }
}

#[derive(Default)]
pub struct Contents {
    pub state: State,
    pub members: Members,
    applied: Option<LogId<u64>>,
    snapshot: Option<Snapshot<Types>>,
}

impl Contents {
    fn of(meta: Meta, state: State) -> Self {
        let (members, applied) = (meta.last_membership.clone(), meta.last_log_id);
        let snapshot = Some(Snapshot { meta, snapshot: Box::new(state.clone()) });
        Contents { state, members, applied, snapshot }
    }
}

#[derive(Clone)]
pub struct Machine {
    io: Io,
    contents: Arc<Mutex<Contents>>,
}

impl Machine {
    pub fn open(io: &Io) -> Self {
        let contents = io.stored("snapshot").map(|(meta, state)| Contents::of(meta, state));
        Machine { io: io.clone(), contents: Arc::new(Mutex::new(contents.unwrap_or_default())) }
    }

    pub fn lock(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().expect("a panic ends the node")
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        let mut contents = self.lock();
        let meta = Meta {
            last_log_id: contents.applied,
            last_membership: contents.members.clone(),
            snapshot_id: self.io.random().to_string(),
        };
        self.io.put("snapshot", (&meta, &contents.state));
        let snapshot = Snapshot { meta, snapshot: Box::new(contents.state.clone()) };
        Ok(contents.snapshot.insert(snapshot).clone())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Stored<(Option<LogId<u64>>, Members)> {
        let contents = self.lock();
        Ok((contents.applied, contents.members.clone()))
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>> + Send>(&mut self, entries: I) -> Stored<Vec<bool>> {
        let mut contents = self.lock();
        let apply = |Entry { log_id, payload }: Entry<Types>| {
            self.io.agree("entry", log_id.index, log_id.leader_id.to_string());
            contents.applied = Some(log_id);
            match payload {
                EntryPayload::Normal(command) => return contents.state.apply(command),
                EntryPayload::Membership(members) => contents.members = Members::new(Some(log_id), members),
                EntryPayload::Blank => {}
            }
            true
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<State>> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, state: Box<State>) -> Stored<()> {
        self.io.put("snapshot", (meta, &state));
        *self.lock() = Contents::of(meta.clone(), *state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.lock().snapshot.clone())
    }
}
