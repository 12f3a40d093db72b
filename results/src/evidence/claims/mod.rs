//! What the evidence shows about a recovery, and what a run still needs to ask.
//!
//! | module | contents |
//! |---|---|
//! | `waits` | **start here**: what each kind of wait shows |
//! | `parts` | whether each operation and address works as it did before the faults |
//! | `asking` | the requests that a run sends until that is settled |
//! | `bursts` | whether simultaneous new connections are served as they were before the faults |
//! | `long_list` | whether reads fail only because the load has made their list too long |
//! | `delivery` | whether a service has stopped delivering |
//! | `calls` | the calls of a library that never returned |
//! | `unseen` | the parts about which a run claims nothing, because it saw them neither work nor fail |

pub(crate) mod asking;
pub(crate) mod bursts;
pub(crate) mod calls;
pub(crate) mod delivery;
pub(crate) mod long_list;
pub(crate) mod parts;
pub(crate) mod unseen;
mod waits;

use checkers::History;

use super::ledger::Ledger;
use crate::record::check_results::Recovery;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;
use crate::record::recovery_wait::{RecoveryWait, Sought};
use crate::record::stored_plan::StoredPlan;

/// Reads the nemesis events of a history. The parts of a run are counted again, so that a correction of the counting
/// also reaches a stored run.
pub fn counted_log(history: &History, plan: &StoredPlan) -> NemesisLog {
    let mut log = NemesisLog::of(history);
    // A file without its run may be an export, whose errors lack the fields that gave them their class.
    if plan.backend.is_empty() {
        return log;
    }
    // A run counts its parts in one wait.
    let counted =
        log.marks.iter().enumerate().filter(|(_, mark)| mark.f == Recovery::NAME).find_map(|(at, mark)| {
            let RecoveryWait { seconds, awaited: Sought::Clients(seen) } = RecoveryWait::of(mark)? else {
                return None;
            };
            // The ledger no longer makes this guess of version 0.7, so such a run keeps its counts.
            let has_guess = seen.parts.iter().flatten().any(|part| part.is_outgrown);
            Some((at, seconds, seen.counted.clone().filter(|_| !has_guess)?, seen))
        });
    if let Some((at, seconds, counted, mut seen)) = counted {
        let mut ledger = Ledger::at(counted.until, history, &log, counted.layout);
        if let Some(time) = counted.connects_anew_since {
            ledger.connect_anew(time);
        }
        ledger.conclude(&counted.exempt, counted.until, &mut seen);
        RecoveryWait { seconds, awaited: Sought::Clients(seen) }.replace_in(&mut log.marks[at]);
    }
    log
}
