//! A Redis Cluster must keep the keys that a run has put all over its slots.

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence, History};

use super::{after_wait, interference};
use crate::evidence::slots::{self, Move};
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::EvictionEvent;
use crate::record::room::RoomEvent;
use crate::record::system_state::States;
use crate::record::witness_keys::WitnessKeysEvent;
use crate::text::words::{clean, counted};

pub(crate) const NAME: &str = "witness-keys";
const ANOMALY: &str = "lost-slots";
const ALGORITHM: &str = "counting";
const MAX_TEXT_BYTES: usize = 200;

/// Returns whether an eviction can explain a missing key. Nothing reads these keys, so they are the first to go.
pub(crate) fn may_be_evicted(log: &NemesisLog) -> bool {
    log.first::<EvictionEvent>().is_some()
}

/// Returns `None` unless something speaks against them.
pub(crate) fn check(history: &History, log: &NemesisLog) -> Option<CheckResult> {
    let keys = WitnessKeysEvent::of(log).filter(|_| interference::removal(log).is_none())?;
    let all = counted(keys.count() as u64, "witness key");
    if keys.missing.is_empty() || may_be_evicted(log) {
        let error = clean(keys.error.as_deref().filter(|_| !keys.unread.is_empty())?, MAX_TEXT_BYTES);
        let reason =
            format!("cannot read {} of {all} on other slots than the workload's: {error}", keys.unread.len());
        return Some(after_wait("witness keys were not read", CheckResult::unknown(ALGORITHM, reason)));
    }
    let mut sentence = format!(
        "{} of {all}, which the run wrote on evenly spaced slots before its load, were missing after it. They were on {}",
        keys.missing.len(),
        slots::named(&slots::ranges(&keys.missing))
    );
    if RoomEvent::all(log).any(|(_, event)| matches!(event, RoomEvent::Unreadable { .. })) {
        let reason = format!("{sentence}. They may have been evicted; allow INFO, which shows that");
        return Some(CheckResult::unknown(ALGORITHM, reason));
    }
    let states = States::of(log);
    let moves = states.as_ref().map(slots::moved).unwrap_or_default();
    let has_lost = |it: &&Move<'_>| keys.missing.iter().any(|slot| it.slots.contains(slot));
    if let Some(Move { from: Some(from), to: Some(to), .. }) = moves.iter().find(has_lost) {
        sentence += &clean(&format!(". Slots went from {from} to {to} without their keys"), MAX_TEXT_BYTES);
    }
    Some(CheckResult::invalid(
        ALGORITHM,
        vec![Evidence::Finding(Finding::new(history, ANOMALY, sentence, &[]))],
    ))
}
