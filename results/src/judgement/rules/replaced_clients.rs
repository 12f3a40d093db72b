//! A run whose clients worked again only because it replaced them is `unknown`. An application that keeps its library
//! object would have stayed broken, and only the client's author knows whether it does.

use checkers::CheckResult;

use super::unknown_after_wait;
use crate::record::failure_events::BrokenWitnessEvent;
use crate::record::nemesis::NemesisLog;

pub(crate) fn check(log: &NemesisLog) -> Option<CheckResult> {
    log.marks_of::<BrokenWitnessEvent>().next()?;
    let reason = "a client that kept its library object through the faults stayed broken, and only new clients were \
                  served";
    Some(unknown_after_wait("a client stayed broken until it was replaced", reason.to_owned()))
}
