//! Data of the user's that a private copy started with.

use serde::{Deserialize, Serialize};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;

/// The system did not start empty, and the run does not know what it held.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct OldDataEvent {
    /// The directories and files that were copied. There are none if the run could not read the old data.
    pub paths: Vec<String>,
}

impl Payload for OldDataEvent {
    const NAME: &'static str = "old-data";
}

impl OldDataEvent {
    /// Reads the event, if the run recorded one.
    pub fn of(log: &NemesisLog) -> Option<Self> {
        let mark = log.marks_of::<Self>().next()?;
        serde_json::to_value(&mark.value).and_then(serde_json::from_value).ok()
    }
}
