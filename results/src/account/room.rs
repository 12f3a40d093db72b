//! Says what a run did to the room on a user's servers.

use std::collections::BTreeMap;

use crate::judgement::rules::room::Damage;
use crate::record::nemesis::NemesisLog;
use crate::record::room::RoomEvent;
use crate::record::run_results::RunResults;
use crate::text::words::{clean, counted, size};

const MAX_ADDRESS_BYTES: usize = 200;

/// Describes each damage to a user's server, with its remedy. Every summary begins with these lines.
pub fn damage_lines(results: &RunResults) -> Vec<String> {
    Damage::of(results).iter().map(|damage| damage.line("the run")).collect()
}

impl Damage {
    /// Describes it with its remedy. `occasion` is "the run" or "the hunt".
    pub fn line(&self, occasion: &str) -> String {
        match self {
            Damage::Alarm => {
                "Damage: etcd is over its quota, and its NOSPACE alarm blocks the writes of all \
                 applications. Raise --quota-backend-bytes, or run `etcdctl compact REVISION` (which \
                 discards older revisions) and `etcdctl defrag --cluster`. Then run `etcdctl alarm disarm`."
                    .to_owned()
            }
            Damage::OutOfMemory { server } => format!(
                "Damage: {} reached maxmemory during {occasion}, and refused the writes of all applications. \
                 Check them for failed writes, and raise maxmemory.",
                clean(server.as_deref().unwrap_or("Redis"), MAX_ADDRESS_BYTES)
            ),
            Damage::Evicted { server, keys } => format!(
                "Damage: {} evicted {} during {occasion}, which can include those of other applications. \
                 Restore them from their source or a backup, and raise maxmemory.",
                clean(server, MAX_ADDRESS_BYTES),
                counted(*keys, "key")
            ),
        }
    }
}

/// Says what the cleanup could not free.
pub(crate) fn revisions(log: &NemesisLog) -> Option<String> {
    RoomEvent::all(log).find_map(|(_, event)| {
        let RoomEvent::Revisions { count, bytes } = event else { return None };
        Some(format!("etcd keeps {} ({}) until a compaction.", counted(count, "new revision"), size(bytes)))
    })
}

/// Says how the load gave way, and what caches evicted.
pub(crate) fn warnings(log: &NemesisLog) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut evicted: BTreeMap<String, u64> = BTreeMap::new();
    for (_, event) in RoomEvent::all(log) {
        match event {
            RoomEvent::Slowed { server } => {
                warnings.push(format!("the load ran below --rate, to keep its data small on {server}"));
            }
            RoomEvent::Stopped { server, .. } => {
                warnings.push(format!("the run ended early, to leave room on {server}"));
            }
            RoomEvent::Crowded { server, .. } => {
                warnings.push(format!("the run ended early, to leave connections free on {server}"));
            }
            RoomEvent::Evicted { server, keys, is_cache: true } => {
                let sum = evicted.entry(server).or_default();
                *sum = sum.saturating_add(keys);
            }
            _ => {}
        }
    }
    warnings.extend(evicted.into_iter().map(|(server, keys)| {
        format!(
            "the cache {server} evicts in normal use, and evicted {} during the run",
            counted(keys, "key")
        )
    }));
    warnings
}
