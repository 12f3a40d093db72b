//! A run that lacked room on a user's server has no verdict, unless it had tested enough or found a violation.

use checkers::{CheckResult, History};
use serde::{Deserialize, Serialize};

use super::recovery;
use crate::judgement::kind::Gap;
use crate::record::addresses::Addresses;
use crate::record::check_results::Recovery;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::room::{DAMAGE, RoomEvent};
use crate::record::run_results::RunResults;
use crate::record::stored_plan::StoredPlan;
use crate::record::user_tests::TestEvent;
use crate::text::words::{counted, duration, size};

pub(crate) const NAME: &str = "headroom";
/// The errors of a full Redis and a full etcd. Clients see them also where the harness can read no statistics.
const OUT_OF_MEMORY: &str = "OOM command not allowed";
const OUT_OF_SPACE: &str = "database space exceeded";

/// What happened to the other users of a server during the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum Damage {
    Alarm,
    OutOfMemory { server: Option<String> },
    Evicted { server: String, keys: u64 },
}

impl Damage {
    /// Returns the damage of a run.
    pub fn of(results: &RunResults) -> Vec<Self> {
        let stored = results.checker(NAME).and_then(|result| result.details.get(DAMAGE));
        stored.and_then(|list| Vec::deserialize(list).ok()).unwrap_or_default()
    }

    /// Adds this to a list that has each kind once for each server.
    pub fn add_to(self, list: &mut Vec<Self>) {
        for known in list.iter_mut() {
            match (known, &self) {
                (Damage::Evicted { server, keys }, Damage::Evicted { server: own, keys: more })
                    if server == own =>
                {
                    *keys = keys.saturating_add(*more);
                    return;
                }
                (known, own) if known == own => return,
                _ => {}
            }
        }
        list.push(self);
    }
}

/// What the record of a run says about room.
#[derive(Default)]
pub(crate) struct Room {
    damage: Vec<Damage>,
    /// Why the run stopped, if that was too early for a verdict.
    early_stop: Option<String>,
    /// Whether a full server explains that the system did not recover.
    prevents_recovery: bool,
    /// Whether the run left before it had seen all parts of the system again.
    has_left: bool,
    /// Whether it has lost its keys or its way to the primary, which makes requests fail on a sound system.
    has_lost_hold: bool,
}

impl Room {
    pub(crate) fn of(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Self {
        let mut room = Room::default();
        // The run's own servers may be filled on purpose.
        if log.marks_of::<RoomEvent>().next().is_none() {
            return room;
        }
        room.note_refused_writes(history, log);
        for (time, event) in RoomEvent::all(log) {
            let (cause, missing_operations) = match event {
                RoomEvent::Alarm { .. } => {
                    room.note(Damage::Alarm);
                    continue;
                }
                RoomEvent::Evicted { server, keys, is_cache: false } => {
                    room.note(Damage::Evicted { server, keys });
                    continue;
                }
                RoomEvent::KeysRemoved { .. } | RoomEvent::PrimaryOutside => {
                    room.has_lost_hold = true;
                    continue;
                }
                // The alarm can be that of a member whose room is not known.
                RoomEvent::Stopped { missing_operations, .. } if room.damage.contains(&Damage::Alarm) => {
                    ("etcd raised its NOSPACE alarm".to_owned(), missing_operations)
                }
                RoomEvent::Stopped { server, free, missing_operations } => {
                    (format!("{server} had only {} of room left", size(free)), missing_operations)
                }
                RoomEvent::Crowded { server, free, missing_operations } => {
                    (format!("{server} had {} left", counted(free, "free connection")), missing_operations)
                }
                _ => continue,
            };
            let load = log.start_of(phase::LOAD).map_or(0, |start| time.saturating_sub(start));
            room.has_left = log.start_of(phase::DONE).is_none();
            if missing_operations > 0 || !is_enough(load, log, plan) {
                room.early_stop
                    .get_or_insert(format!("the run stopped after {}, because {cause}", duration(load)));
            }
        }
        room
    }

    fn note(&mut self, damage: Damage) {
        damage.add_to(&mut self.damage);
    }

    fn note_refused_writes(&mut self, history: &History, log: &NemesisLog) {
        let addresses = Addresses::of(log);
        let has_failed = recovery::recorded(log).recovered == Some(false);
        let failed_recovery = log.start_of(phase::RECOVERY).filter(|_| has_failed);
        for event in history.events().filter(|event| !event.process.is_nemesis()) {
            let Some(error) = event.error().and_then(|error| error.as_str()) else { continue };
            if error.contains(OUT_OF_SPACE) {
                self.note(Damage::Alarm);
            } else if error.contains(OUT_OF_MEMORY) {
                self.note(Damage::OutOfMemory {
                    server: event.node.map(|node| addresses.replace(node.as_str())),
                });
            } else {
                continue;
            }
            self.prevents_recovery |= failed_recovery.is_some_and(|start| event.time >= start);
        }
    }

    /// A full server is right to refuse writes, so the system is not blamed for that.
    pub(crate) fn excuse(&self, recovery: Recovery) -> Recovery {
        if self.has_left && recovery.recovered == Some(true) {
            let reason = "the run left a full server before it had tested the recovery".to_owned();
            return Recovery { recovered: None, reason, ..recovery };
        }
        let is_excused = self.prevents_recovery || self.has_lost_hold && recovery.recovered == Some(false);
        if is_excused { Recovery { recovered: None, ..recovery } } else { recovery }
    }

    pub(crate) fn check(&self) -> Option<CheckResult> {
        let still_full =
            self.prevents_recovery.then_some("a server was full, and refused writes until the end");
        let result = match self.early_stop.as_deref().or(still_full) {
            Some(reason) => Gap::NoRoom.attach(CheckResult::unknown("none", reason)),
            None if self.damage.is_empty() => return None,
            None => CheckResult::valid("none"),
        };
        Some(result.with(DAMAGE, &self.damage))
    }
}

/// Returns whether a load of this length, in ns, can stand for the planned one. The rules on coverage apply too.
fn is_enough(load: u64, log: &NemesisLog, plan: &StoredPlan) -> bool {
    let has_half = plan.time_limit_ms.is_some_and(|limit| load / 1_000_000 >= limit / 2);
    // The load beside a user's tests must last as long as they do.
    has_half && log.start_of(phase::DONE).is_some() && TestEvent::all(log).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_has_left_a_full_server_claims_no_recovery() {
        let recovered = Recovery { recovered: Some(true), ..Recovery::default() };
        let after = |has_left| Room { has_left, ..Room::default() }.excuse(recovered.clone()).recovered;
        assert_eq!([false, true].map(after), [Some(true), None]);
    }

    #[test]
    fn the_evictions_of_each_server_add_up() {
        let evicted = |server: &str, keys| Damage::Evicted { server: server.to_owned(), keys };
        let mut list = Vec::new();
        for damage in [evicted("a", 2), Damage::Alarm, evicted("b", 1), evicted("a", 2), Damage::Alarm] {
            damage.add_to(&mut list);
        }
        assert_eq!(list, [evicted("a", 4), Damage::Alarm, evicted("b", 1)]);
    }
}
