//! The library's storage, in memory and on the simulated disk. The writes of one step are atomic.

use std::collections::BTreeMap;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};
use stormglass_simulation::Io;

use crate::{Command, State};

pub struct Disk {
    io: Io,
    log: BTreeMap<usize, Command>,
    /// The index of the next entry.
    end: usize,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
    compacted: usize,
    snapshot: Option<State>,
}

impl Disk {
    pub fn open(io: &Io) -> Self {
        let entry = |name: &str| Some((name.strip_prefix("entry/")?.parse().ok()?, io.stored(name)?));
        let log: BTreeMap<usize, Command> = io.stored_names().filter_map(entry).collect();
        let compacted = io.stored("compacted").unwrap_or(0);
        Disk {
            io: io.clone(),
            end: compacted + log.len(),
            log,
            promise: io.stored("promise"),
            accepted: io.stored("accepted"),
            decided: io.stored("decided").unwrap_or(0),
            compacted,
            snapshot: io.stored("snapshot").flatten(),
        }
    }

    fn delete(&self, entries: &BTreeMap<usize, Command>) {
        entries.keys().for_each(|index| self.io.delete(&format!("entry/{index}")));
    }
}

impl Storage<Command> for Disk {
    fn write_atomically(&mut self, writes: Vec<StorageOp<Command>>) -> StorageResult<()> {
        writes.into_iter().try_for_each(|write| match write {
            StorageOp::AppendEntry(entry) => self.append_entry(entry),
            StorageOp::AppendEntries(entries) => self.append_entries(entries),
            StorageOp::AppendOnPrefix(from, entries) => self.append_on_prefix(from, entries),
            StorageOp::SetPromise(ballot) => self.set_promise(ballot),
            StorageOp::SetDecidedIndex(index) => self.set_decided_idx(index),
            StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot),
            StorageOp::SetCompactedIdx(index) => self.set_compacted_idx(index),
            StorageOp::Trim(index) => self.trim(index),
            StorageOp::SetStopsign(sign) => self.set_stopsign(sign),
            StorageOp::SetSnapshot(snapshot) => self.set_snapshot(snapshot),
        })
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.io.put(&format!("entry/{}", self.end), &entry);
        self.log.insert(self.end, entry);
        self.end += 1;
        Ok(())
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        entries.into_iter().try_for_each(|entry| self.append_entry(entry))
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command>) -> StorageResult<()> {
        let replaced = self.log.split_off(&from);
        self.delete(&replaced);
        self.end = from;
        self.append_entries(entries)
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        let kept = self.log.split_off(&index);
        self.delete(&self.log);
        (self.log, self.end) = (kept, self.end.max(index));
        Ok(())
    }

    /// The trait demands no entries if any is missing.
    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        Ok((from..to).map(|index| self.log.get(&index).cloned()).collect::<Option<_>>().unwrap_or_default())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        self.get_entries(from, self.end)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.log.len())
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.io.put("promise", ballot);
        self.promise = Some(ballot);
        Ok(())
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.promise)
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.io.put("accepted", ballot);
        self.accepted = Some(ballot);
        Ok(())
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.accepted)
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.io.put("decided", index);
        self.decided = index;
        Ok(())
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided)
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.io.put("compacted", index);
        self.compacted = index;
        Ok(())
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.compacted)
    }

    fn set_snapshot(&mut self, snapshot: Option<State>) -> StorageResult<()> {
        self.io.put("snapshot", &snapshot);
        self.snapshot = snapshot;
        Ok(())
    }

    fn get_snapshot(&self) -> StorageResult<Option<State>> {
        Ok(self.snapshot.clone())
    }

    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        assert!(sign.is_none(), "the members never change");
        Ok(())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }
}
