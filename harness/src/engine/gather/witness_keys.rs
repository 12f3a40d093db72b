//! Reads the keys that a run has put all over the slots of a Redis Cluster: a few during the load, and all after it.

use std::collections::BTreeMap;
use std::time::Duration;

use results::internal::{Sought, UnownedSlotEvent, WitnessKeysEvent};
use targets::internal::{Testimony, WitnessKeys};
use tokio::time::sleep;

use super::{Claim, Extension, HealedRun, Inquiry, waits};
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const PAUSE: Duration = Duration::from_millis(500);
/// At this pace, the watch finds a tenth of the slots without an owner within 2 s.
const KEYS_AT_ONCE: usize = 4;

/// Records for how long a slot has no owner, until the future is dropped. The workload's slots may all have one.
pub(in crate::engine) async fn watch(keys: &mut WitnessKeys, recorder: &Recorder) {
    let mut order = Vec::from_iter((0_u16..).zip(keys.slots()));
    // Slots move in ranges, so keys that follow each other here are far apart.
    order.sort_by_key(|(index, _)| index.reverse_bits());
    let order = Vec::from_iter(order.into_iter().map(|(_, slot)| slot));
    for slots in order.chunks(KEYS_AT_ONCE).cycle() {
        sleep(PAUSE).await;
        let Some(slot) = unowned(keys, slots).await else { continue };
        let since = recorder.now();
        sleep(PAUSE).await;
        while unowned(keys, &[slot]).await.is_some() {
            record_event(recorder, &UnownedSlotEvent { slot, since });
            sleep(PAUSE).await;
        }
    }
}

async fn unowned(keys: &mut WitnessKeys, slots: &[u16]) -> Option<u16> {
    let mut found = keys.read(slots).await.into_iter();
    found.find(|(_, testimony)| *testimony == Testimony::Unowned).map(|(slot, _)| slot)
}

struct Readings<'a> {
    run: HealedRun<'a>,
    keys: &'a mut WitnessKeys,
    /// In the time of the history, like `last_began`.
    deadline: u64,
    last_began: u64,
    count: u32,
    found: BTreeMap<u16, Testimony>,
}

impl Inquiry for Readings<'_> {
    /// Reads of the keys on these slots.
    type Need = Vec<u16>;

    const EXTENSIONS: &'static [Extension] = &[];

    fn claim(&mut self) -> Claim<Vec<u16>> {
        let mut open = self.keys.slots();
        open.retain(|slot| !matches!(self.found.get(slot), Some(Testimony::Kept | Testimony::Missing)));
        // The first reading may have begun at a primary that is gone.
        let is_over = self.count > 1 && self.last_began >= self.deadline;
        if open.is_empty() || is_over { Claim::Settled } else { Claim::Open(open) }
    }

    async fn serve(&mut self, slots: Vec<u16>, _: &mut Load) -> Result<(), LoadError> {
        self.last_began = self.run.recorder.now();
        self.count += 1;
        let reading = async {
            if self.count > 1 {
                sleep(PAUSE).await;
                self.keys.rediscover().await;
            }
            self.keys.read(&slots).await
        };
        self.found.extend(self.run.unless_interrupted(reading).await.unwrap_or_default());
        Ok(())
    }

    fn extend(&mut self, _: Duration, _: Extension) {}
}

impl HealedRun<'_> {
    /// Repeats the reads that fail until `deadline`.
    pub(in crate::engine) async fn read_witness_keys(
        self,
        keys: &mut WitnessKeys,
        deadline: u64,
        load: &mut Load,
    ) -> Result<(), LoadError> {
        let mut readings =
            Readings { run: self, keys, deadline, last_began: 0, count: 0, found: BTreeMap::new() };
        self.gather(&mut readings, load).await?;
        if self.interrupt.is_raised() {
            return Ok(());
        }
        let mut event = WitnessKeysEvent::default();
        for (slot, testimony) in readings.found {
            match testimony {
                Testimony::Kept => event.kept.push(slot),
                Testimony::Missing => event.missing.push(slot),
                Testimony::Unowned => event.unowned.push(slot),
                Testimony::Failed(error) => {
                    event.unread.push(slot);
                    event.error = Some(error);
                }
            }
        }
        record_event(self.recorder, &event);
        if !event.unowned.is_empty() {
            waits::record(
                self.recorder,
                Some(self.plan.recovery_limit.max(self.plan.slow_limit).as_secs_f64()),
                Sought::Slots(event.unowned),
            );
        }
        Ok(())
    }
}
