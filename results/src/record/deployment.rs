//! The event that says what ran in the containers or pods of a run.

pub use model::deployment::{
    Concern, Container, ContainerOrigin, Deployment, ReportedServer, STEP_LOG_PREFIX, Volume,
};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;

impl Payload for Deployment {
    const NAME: &'static str = "deployment";
}

/// Reads the event, if the run recorded one.
pub fn deployment_of(log: &NemesisLog) -> Option<Deployment> {
    let mark = log.marks_of::<Deployment>().next()?;
    serde_json::to_value(&mark.value).and_then(serde_json::from_value).ok()
}
