//! Finds the shards that have taken no change since the recovery began. The others would cover for them in a share.

use std::collections::BTreeMap;

use super::entries::Seen;
use crate::evidence::thresholds::ledger::RETIRED_AFTER;
use crate::record::recovery_wait::{Counts, PartSeen, Sighting};
use crate::record::topology::ShardsEvent;

/// Bounds the memory if every key is a part.
const MAX_SHARDS: usize = 1024;

struct Silent {
    name: String,
    failures: u64,
    /// Whether it was failing when the recovery began.
    is_old: bool,
    /// The number of all requests at its last one.
    asked_at: u64,
}

#[derive(Default)]
pub(super) struct SilentShards {
    pub(super) layout: Option<ShardsEvent>,
    pub(super) is_recovering: bool,
    silent: BTreeMap<String, Silent>,
    successes: u64,
    requests: u64,
}

impl SilentShards {
    /// Takes the completion of each change.
    pub(super) fn note(&mut self, completion: &Seen<'_>, sighting: Sighting) {
        let Some((layout, key)) = self.layout.as_ref().zip(completion.key()) else { return };
        let shard = layout.part_of(key);
        self.requests += 1;
        let is_held_lock = sighting == Sighting::Refused && *completion.f == *"acquire";
        if sighting == Sighting::Served || is_held_lock {
            self.successes += 1;
            self.silent.remove(shard);
        } else if sighting == Sighting::Failed && self.silent.len() < MAX_SHARDS {
            let new = || Silent {
                name: layout.describe(shard),
                failures: 0,
                is_old: !self.is_recovering,
                asked_at: 0,
            };
            let silent = self.silent.entry(shard.to_owned()).or_insert_with(new);
            silent.failures += u64::from(self.is_recovering);
            silent.asked_at = self.requests;
        }
        let retired_after = RETIRED_AFTER * layout.layout.groups.len().max(1) as u64;
        self.silent.retain(|_, silent| silent.asked_at + retired_after > self.requests);
    }

    /// Returns them as one part, because single keys get few requests.
    pub(super) fn part(&self) -> Option<PartSeen> {
        let worst =
            self.silent.values().max_by_key(|silent| silent.failures).filter(|_| self.is_recovering)?;
        // The latest failure of each can be chance.
        let repeated: u64 = self.silent.values().map(|silent| silent.failures.saturating_sub(1)).sum();
        let failed = repeated.max(self.silent.values().any(|it| it.is_old && it.failures > 0).into());
        let since_healing = Counts { failed, ..Counts::default() };
        Some(PartSeen {
            address: Some(worst.name.clone()),
            changes: Some(true),
            is_shard: true,
            before_healing: Counts { served: self.successes, ..Counts::default() },
            since_healing,
            lately: since_healing,
            is_asked: true,
            ..PartSeen::default()
        })
    }
}
