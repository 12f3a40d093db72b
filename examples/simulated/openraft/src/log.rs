//! The library's log, in memory and on the simulated disk. Messages and responses wait until its writes are durable.

use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{Entry, EntryPayload, LogId, LogState, RaftLogReader, StorageError, Vote};
use stormglass_simulation::Io;

use crate::Types;
use crate::machine::Machine;
use crate::network::id_of;

pub type Stored<T> = Result<T, StorageError<u64>>;

#[derive(Clone)]
pub struct Log {
    io: Io,
    machine: Machine,
    contents: Arc<Mutex<Contents>>,
}

struct Contents {
    entries: BTreeMap<u64, Entry<Types>>,
    vote: Option<Vote<u64>>,
    purged: Option<LogId<u64>>,
    /// The last entry that each peer has acknowledged to this node.
    acknowledged: BTreeMap<u64, Option<LogId<u64>>>,
}

impl Log {
    pub fn open(io: &Io, machine: Machine) -> Self {
        let entry = |name: &str| Some((name.strip_prefix("entry/")?.parse().ok()?, io.stored(name)?));
        let entries = io.stored_names().filter_map(entry).collect();
        let (vote, purged) = (io.stored("vote"), io.stored("purged"));
        let contents = Contents { entries, vote, purged, acknowledged: BTreeMap::new() };
        Log { io: io.clone(), machine, contents: Arc::new(Mutex::new(contents)) }
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().expect("a panic ends the node")
    }

    fn delete(&self, entries: &BTreeMap<u64, Entry<Types>>) {
        entries.keys().for_each(|index| self.io.delete(&format!("entry/{index}")));
    }

    pub fn acknowledge(&self, peer: u64, last: Option<LogId<u64>>) {
        let mut contents = self.lock();
        let known = contents.acknowledged.entry(peer).or_default();
        *known = last.max(*known);
    }

    /// Checks Raft's rule that a leader commits only what a majority of each current configuration has stored.
    /// Clients notice a breach only if the nodes that have the entry then fail.
    fn assert_quorum(&self, entry: &LogId<u64>) {
        let (contents, machine, me) = (self.lock(), self.machine.lock(), id_of(self.io.me()));
        if contents.vote.as_ref().is_none_or(|vote| !vote.committed || vote.leader_id.node_id != me) {
            return;
        }
        let in_log = contents.entries.values().rev().find_map(|entry| match &entry.payload {
            EntryPayload::Membership(members) => Some(members),
            _ => None,
        });
        let has_it = |node: &&u64| {
            **node == me || contents.acknowledged.get(*node).is_some_and(|last| last.as_ref() >= Some(entry))
        };
        for voters in in_log.unwrap_or(machine.members.membership()).get_joint_config() {
            let (copies, index) = (voters.iter().filter(has_it).count(), entry.index);
            let size = voters.len();
            assert!(
                2 * copies > size,
                "commit without a quorum: {copies} of {size} voters have entry {index}"
            );
        }
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<Types>>> {
        Ok(self.lock().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let contents = self.lock();
        let last = contents.entries.values().next_back().map(|entry| &entry.log_id);
        let last_log_id = last.or(contents.purged.as_ref()).copied();
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored<()> {
        self.io.put("vote", vote);
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(self.lock().vote)
    }

    /// The state machine restarts from its snapshot, and the library applies the log again up to this entry.
    async fn save_committed(&mut self, committed: Option<LogId<u64>>) -> Stored<()> {
        committed.iter().for_each(|entry| self.assert_quorum(entry));
        self.io.put("committed", committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u64>>> {
        Ok(self.io.stored("committed").flatten())
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Types>) -> Stored<()>
    where
        I: IntoIterator<Item = Entry<Types>> + Send,
    {
        for entry in entries {
            self.io.put(&format!("entry/{}", entry.log_id.index), &entry);
            self.lock().entries.insert(entry.log_id.index, entry);
        }
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> Stored<()> {
        self.delete(&self.lock().entries.split_off(&from.index));
        Ok(())
    }

    async fn purge(&mut self, last: LogId<u64>) -> Stored<()> {
        let mut contents = self.lock();
        let kept = contents.entries.split_off(&(last.index + 1));
        self.delete(&contents.entries);
        self.io.put("purged", last);
        (contents.entries, contents.purged) = (kept, Some(last));
        Ok(())
    }
}
