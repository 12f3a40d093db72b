//! The times in which the harness could not run its clients.

use serde::Serialize;

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::{FromValue, Payload};

/// The thread of the load did not run until the time of this event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct StallEvent {
    /// When it last ran, in ns.
    pub began: u64,
}

impl Payload for StallEvent {
    const NAME: &'static str = "harness-stall";
}

impl StallEvent {
    /// Returns the start and the end of each stall, in order.
    pub(crate) fn spans(log: &NemesisLog) -> impl Iterator<Item = (u64, u64)> {
        let marks = log.marks_of::<Self>();
        marks.filter_map(|mark| Some((u64::from_value(&mark.value["began"])?.min(mark.time), mark.time)))
    }
}
