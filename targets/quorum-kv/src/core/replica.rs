//! Stores the local data and the hints for unavailable replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::core::log_undo;
use serving::internal::RecentKeys;
use serving::{NodeId, Outputs, Stored, Write, wire};

use super::{BadStored, Call, Data, Node, OpId, on_disk, read};
use crate::config::Stamps;
use crate::version::Versions;

/// The time between attempts to deliver hints.
pub(super) const HINT_INTERVAL: Duration = Duration::from_millis(500);

/// The time limit for acknowledging delivered hints.
const HINT_ACK_TIMEOUT: Duration = Duration::from_secs(3);
/// The approximate size limit of a message. A single key may exceed it.
pub(super) const MAX_BATCH_BYTES: usize = 1 << 20;

/// Returns as much of `data` as fits in one message.
pub(super) fn next_batch<'d>(data: impl IntoIterator<Item = (&'d String, &'d Versions)>) -> Data {
    let mut room = MAX_BATCH_BYTES;
    let fits = |(key, versions): &(&String, &Versions)| {
        let has_room = room > 0;
        room = room.saturating_sub(key.len() + versions.size());
        has_room
    };
    data.into_iter().take_while(fits).map(|(key, versions)| (key.clone(), versions.clone())).collect()
}

/// The keys that a request reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeySelector {
    /// A single key.
    Key(String),
    /// All keys with this prefix.
    Prefix(String),
    /// No keys. The sender only needs to know which replicas respond.
    Nothing,
}

/// The local data. Writes reach the disk asynchronously, so acknowledgements must wait for them.
#[derive(Debug, Default)]
pub(super) struct Replica {
    data: Data,
    /// The hints by intended replica.
    hints: BTreeMap<NodeId, Data>,
    /// Hint deliveries that are not yet acknowledged.
    in_flight: BTreeMap<OpId, HintDelivery>,
    pub(super) recent: RecentKeys,
}

#[derive(Debug)]
struct HintDelivery {
    owner: NodeId,
    data: Data,
    since: Duration,
}

impl Replica {
    pub(super) fn recover(stored: &Stored) -> Result<Self, BadStored> {
        let mut replica = Replica::default();
        for (key, value) in stored {
            match key.split_first() {
                Some((&on_disk::DATA, name)) => {
                    let name =
                        String::from_utf8(name.to_vec()).map_err(|_| BadStored { key: key.clone() })?;
                    replica.data.insert(name, read(key, value)?);
                }
                Some((&on_disk::HINT, name)) => {
                    let (owner, name): (NodeId, String) = read(key, name)?;
                    replica.hints.entry(owner).or_default().insert(name, read(key, value)?);
                }
                _ => {}
            }
        }
        Ok(replica)
    }

    pub(super) fn len(&self) -> u64 {
        self.data.len() as u64
    }

    pub(super) fn hints(&self) -> u64 {
        self.hints.values().map(BTreeMap::len).sum::<usize>() as u64
    }

    pub(super) fn get(&self, key: &str) -> Option<&Versions> {
        self.data.get(key)
    }

    pub(super) fn all(&self) -> &Data {
        &self.data
    }

    /// Returns the versions of the selected keys. A fallback node also includes its hints.
    pub(super) fn find(&self, wanted: &KeySelector, with_hints: bool) -> Data {
        let hints = self.hints.values().filter(|_| with_hints);
        let mut found = Data::new();
        for data in [&self.data].into_iter().chain(hints) {
            match wanted {
                KeySelector::Key(key) => {
                    if let Some(versions) = data.get(key) {
                        found.entry(key.clone()).or_default().merge(versions);
                    }
                }
                KeySelector::Nothing => {}
                KeySelector::Prefix(prefix) => {
                    let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
                    let range = data.range::<str, _>(from);
                    for (key, versions) in range.take_while(|(key, _)| key.starts_with(prefix)) {
                        found.entry(key.clone()).or_default().merge(versions);
                    }
                }
            }
        }
        found
    }

    /// Merges newer versions into the local data.
    pub(super) fn merge(&mut self, data: Data, out: &mut Outputs<Node>) {
        for (key, versions) in data {
            let disk_key = [&[on_disk::DATA], key.as_bytes()].concat();
            self.recent.touch(&key);
            let kept = self.data.entry(key).or_default();
            if kept.merge(&versions) {
                out.writes.push(Write::put(disk_key, kept));
            }
        }
    }

    /// Stores hints for `owner`.
    pub(super) fn store_hints(&mut self, owner: NodeId, data: Data, out: &mut Outputs<Node>) {
        for (key, versions) in data {
            let disk_key = hint_key(owner, &key);
            let kept = self.hints.entry(owner).or_default().entry(key).or_default();
            if kept.merge(&versions) {
                out.writes.push(Write::put(disk_key, kept));
            }
        }
    }

    /// Deletes delivered hints, unless newer versions have arrived since.
    fn remove_hints(&mut self, op: OpId, out: &mut Outputs<Node>) {
        let Some(HintDelivery { owner, data, .. }) = self.in_flight.remove(&op) else { return };
        let Some(kept) = self.hints.get_mut(&owner) else { return };
        for (key, versions) in data {
            if kept.get(&key) == Some(&versions) {
                kept.remove(&key);
                out.writes.push(Write::Delete { key: hint_key(owner, &key) });
            }
        }
        if kept.is_empty() {
            self.hints.remove(&owner);
        }
    }
}

fn hint_key(owner: NodeId, key: &str) -> Vec<u8> {
    let mut bytes = vec![on_disk::HINT];
    bytes.extend(wire::encode(&(owner, key)));
    bytes
}

impl Node {
    /// Delivers hints to replicas that are up again.
    pub(super) fn deliver_hints(&mut self) {
        let now = self.now.monotonic;
        self.replica.in_flight.retain(|_, in_flight| now < in_flight.since + HINT_ACK_TIMEOUT);
        let waiting: BTreeSet<NodeId> =
            self.replica.in_flight.values().map(|in_flight| in_flight.owner).collect();
        let hints = self.replica.hints.iter().filter(|(owner, _)| !waiting.contains(owner));
        let hints: Vec<(NodeId, Data)> = hints.map(|(owner, data)| (*owner, next_batch(data))).collect();
        for (owner, batch) in hints {
            let Some(first) = batch.keys().next() else { continue };
            // If the owner has left the cluster, deliver to a current replica instead.
            let receiver = match self.layout.views().now.members.contains_key(&owner) {
                true => Some(owner),
                false => self.layout.replicas(first).into_iter().find(|id| !self.detector.is_down(*id)),
            };
            let Some(receiver) = receiver.filter(|id| !self.detector.is_down(*id)) else { continue };
            let batch: Data = match receiver == owner {
                true => batch,
                false => batch.into_iter().filter(|(key, _)| self.layout.belongs_to(key, receiver)).collect(),
            };
            let op = self.operations.next_id();
            tracing::info!("hands its hints for {} keys to {receiver}", batch.len());
            self.replica.in_flight.insert(op, HintDelivery { owner, data: batch.clone(), since: now });
            self.call(receiver, Call::Store { op, data: batch, owner: None });
        }
    }

    pub(super) fn on_hints_delivered(&mut self, op: OpId) {
        self.replica.remove_hints(op, &mut self.out);
    }

    /// Deletes expired tombstones. Only wall-clock stamps have an age, so other tombstones are kept.
    pub(super) fn purge_tombstones(&mut self) {
        if self.config.stamps != Stamps::WallClock {
            return;
        }
        let oldest = self.now.wall.saturating_sub(self.config.tombstone_grace).as_micros() as u64;
        let is_old = |versions: &Versions| versions.is_deleted() && versions.time() < oldest;
        for (key, _) in self.replica.data.extract_if(.., |_, versions| is_old(versions)) {
            log_undo(format_args!("discarded the tombstone of {key}, because its grace period is over"));
            self.out.writes.push(Write::Delete { key: [&[on_disk::DATA], key.as_bytes()].concat() });
        }
    }
}
