//! An outage is a failure only if the system does not recover. Every other one gets its excuse here.

use crate::judgement::disturbances::Disturbances;
use crate::judgement::observation::{Excuse, ExcuseRule};
use crate::judgement::outside_events::OutsideEvent;

/// `is_lasting` says that the outage went on until the end of a run whose system did not recover.
pub(crate) fn excuse(
    from: u64,
    to: u64,
    is_lasting: bool,
    disturbances: &Disturbances,
    events: &[OutsideEvent],
) -> Option<Excuse> {
    if is_lasting {
        None
    } else if disturbances.has_fault(from, to) {
        Some(ExcuseRule::Fault.because("it falls in a fault or the recovery from one"))
    } else if disturbances.has_exit(from, to) {
        Some(ExcuseRule::PartOfExit.because("a process had exited"))
    } else if events.iter().any(|event| event.overlaps(from, to)) {
        Some(ExcuseRule::ServerEvent.because("a server stopped answering, restarted or changed its role"))
    } else {
        Some(ExcuseRule::Recovered.because("no fault explains it, but only a system that stays down fails"))
    }
}
