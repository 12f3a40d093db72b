//! Stores the local data and applies the primary's changes.

use std::ops::Bound;

use serving::core::log_undo;
use serving::internal::RecentKeys;
use serving::{NodeId, Outputs, Stored, Write};
use tracing::{Level, info};

use super::{Data, InitError, Message, Node, on_disk, read};
use crate::log::{Change, Entry, Epoch, Log, Position};

/// One copy logs at most this many discarded keys.
const MAX_LOGGED: usize = 5000;

/// The local data. Writes reach the disk asynchronously, so acknowledgements must wait for them.
#[derive(Debug)]
pub(super) struct Replica {
    data: Data,
    log: Log,
    pub(super) recent: RecentKeys,
}

impl Replica {
    pub(super) fn recover(stored: &Stored, backlog: usize) -> Result<Self, InitError> {
        let mut data = Data::new();
        for (key, value) in stored {
            if let Some((&on_disk::DATA, name)) = key.split_first() {
                let name =
                    String::from_utf8(name.to_vec()).map_err(|_| InitError::Stored { key: key.clone() })?;
                data.insert(name, read(key, value)?);
            }
        }
        let place = match stored.get(&[on_disk::POSITION][..]) {
            Some(bytes) => read(&[on_disk::POSITION], bytes)?,
            None => Position::default(),
        };
        Ok(Replica { data, log: Log::from(place, backlog), recent: RecentKeys::default() })
    }

    pub(super) fn data(&self) -> &Data {
        &self.data
    }

    pub(super) fn scan(&self, prefix: &str) -> Vec<(String, String)> {
        let range = self.data.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let found = range.take_while(|(key, _)| key.starts_with(prefix));
        found.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Returns the position of the latest change.
    pub(super) fn position(&self) -> Position {
        self.log.last()
    }

    /// Returns the changes after a position, if they are still in the backlog.
    pub(super) fn after(&self, place: Position) -> Option<Vec<Entry>> {
        self.log.after(place)
    }

    /// Appends a new change. Only the primary may call this.
    pub(super) fn append(&mut self, epoch: Epoch, change: Change, out: &mut Outputs<Node>) {
        let place = Position { epoch, number: self.position().number + 1 };
        self.apply(Entry { place, change }, out);
        self.persist_position(out);
    }

    /// Applies the entries that are new. Returns `false` if there is a gap before them.
    fn apply_entries(&mut self, after: Position, entries: Vec<Entry>, out: &mut Outputs<Node>) -> bool {
        let own = self.position();
        let last = entries.last().map_or(after, |entry| entry.place);
        // Ignore a delayed message.
        if own.epoch == last.epoch && own.number >= last.number {
            return true;
        }
        let known = match own == after {
            true => 0,
            false => match entries.iter().position(|entry| entry.place == own) {
                Some(position) => position + 1,
                None => return false,
            },
        };
        entries.into_iter().skip(known).for_each(|entry| self.apply(entry, out));
        self.persist_position(out);
        true
    }

    fn apply(&mut self, entry: Entry, out: &mut Outputs<Node>) {
        match &entry.change {
            Change::Nothing => {}
            Change::Put { key, value } => {
                out.writes.push(Write::put(disk_key(key), value));
                self.recent.touch(key);
                self.data.insert(key.clone(), value.clone());
            }
            Change::Delete { key } => {
                out.writes.push(Write::Delete { key: disk_key(key) });
                self.data.remove(key);
            }
        }
        self.log.push(entry);
    }

    /// Replaces the local data with a full copy. This discards even acknowledged changes if the primary
    /// lacks them.
    fn replace(&mut self, place: Position, data: Data, backlog: usize, out: &mut Outputs<Node>) {
        let gone = self.data.keys().filter(|key| !data.contains_key(*key));
        out.writes.extend(gone.map(|key| Write::Delete { key: disk_key(key) }));
        let new = data.iter().filter(|(key, value)| self.data.get(*key) != Some(value));
        out.writes.extend(new.map(|(key, value)| Write::put(disk_key(key), value)));
        self.data = data;
        self.reset_log(place, backlog, out);
    }

    /// Restarts the log at a position, without the changes that precede it.
    fn reset_log(&mut self, place: Position, backlog: usize, out: &mut Outputs<Node>) {
        self.log = Log::from(place, backlog);
        self.persist_position(out);
    }

    fn persist_position(&self, out: &mut Outputs<Node>) {
        out.writes.push(Write::put(vec![on_disk::POSITION], &self.position()));
    }
}

fn disk_key(key: &str) -> Vec<u8> {
    [&[on_disk::DATA], key.as_bytes()].concat()
}

impl Node {
    pub(super) fn on_changes(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        round: u64,
        after: Position,
        entries: Vec<Entry>,
    ) {
        if !self.accept_primary(from, epoch) {
            return;
        }
        let mut has_gap = false;
        if !self.is_witness() {
            has_gap = !self.replica.apply_entries(after, entries, &mut self.out);
        } else if after > self.replica.position() {
            // The witness tracks only the position, so that it never votes for a lagging candidate.
            self.replica.reset_log(after, 0, &mut self.out);
        }
        let place = self.replica.position();
        self.send_when_durable(from, Message::Have { epoch, round, place, has_gap });
    }

    pub(super) fn on_copy(&mut self, from: NodeId, epoch: Epoch, round: u64, place: Position, data: Data) {
        if !self.accept_primary(from, epoch) {
            return;
        }
        let own = self.replica.position();
        // Ignore a delayed copy that newer changes from the same primary have superseded.
        let is_late = own.epoch == place.epoch && own.number >= place.number;
        if !is_late {
            if tracing::enabled!(Level::INFO) {
                info!(
                    "replaced its data ({} changes) with the copy from {from} ({})",
                    own.number, place.number
                );
                let gone = self.data().iter().filter(|(key, _)| !data.contains_key(*key));
                for (key, value) in gone.take(MAX_LOGGED) {
                    log_undo(format_args!("discarded {key} = {value}, which the copy from {from} lacks"));
                }
            }
            self.replica.replace(place, data, self.config.backlog, &mut self.out);
        }
        let place = self.replica.position();
        self.send_when_durable(from, Message::Have { epoch, round, place, has_gap: false });
    }
}
