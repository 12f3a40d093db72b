//! How the wait for missing data at the end of a run ended, and what that leaves unproven.

use serde::{Deserialize, Serialize};

use crate::record::check_results::CheckerResult;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;
use crate::text::words::list;

/// The run waited for missing data, or ended while a process was down.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FinalWaitEvent {
    /// How long the run went on after its first final reads.
    pub seconds: f64,
    /// The last part of that time, in which no missing data arrived.
    pub quiet_seconds: f64,
    /// Whether the wait reached its bound while data was still arriving.
    pub still_progressing: bool,
    /// Whether a queue or a service that had worked delivered no element that was sent after healing.
    pub delivery_stopped: bool,
    /// Whether no new element passed through a service before the load, or none after healing.
    pub lacks_delivery: bool,
    /// The nodes on which a process was not running or a worker was stuck, although no fault had damaged their files.
    pub down: Vec<String>,
    /// The checkers that ignore all final reads but the last. Their names alone do not show that.
    pub settling_checkers: Vec<String>,
}

impl Payload for FinalWaitEvent {
    const NAME: &'static str = "final-wait";
}

impl FinalWaitEvent {
    /// Reads the event, if the run recorded one.
    pub fn of(log: &NemesisLog) -> Option<Self> {
        let mark = log.marks_of::<Self>().next_back()?;
        serde_json::to_value(&mark.value).and_then(serde_json::from_value).ok()
    }

    /// Returns why missing data may only be late, or `None` if the wait was sufficient.
    pub fn unproven(&self) -> Option<Unproven> {
        if !self.down.is_empty() {
            Some(Unproven::ProcessDown)
        } else if self.delivery_stopped {
            Some(Unproven::DeliveryStopped)
        } else if self.still_progressing {
            Some(Unproven::StillProgressing)
        } else {
            self.lacks_delivery.then_some(Unproven::NoDelivery)
        }
    }

    /// Words the reason for a result that is `unknown` because of `why`.
    pub fn reason(&self, why: Unproven) -> String {
        match why {
            Unproven::ProcessDown => {
                format!("data is missing, but a process that may hold it is down on {}", list(&self.down))
            }
            Unproven::DeliveryStopped => {
                "elements are missing, but they may still be queued, because delivery stopped".to_owned()
            }
            Unproven::NoDelivery => "elements are missing, but the service delivered no new one before the load, or \
                                     none after healing; check that its workers run, or raise --recovery-limit if \
                                     they start slowly"
                .to_owned(),
            Unproven::StillProgressing => format!(
                "missing data was still arriving when the wait reached its bound after {:.1} s; raise --recovery-limit",
                self.seconds
            ),
        }
    }
}

/// Why the data that is missing at the end of a run is not proven lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unproven {
    /// A process that may hold the data is not running.
    ProcessDown,
    /// The queue delivers nothing, so its content is unknown.
    DeliveryStopped,
    /// Data was still arriving at the bound of the wait.
    StillProgressing,
    /// Nothing shows that the whole service worked.
    NoDelivery,
}

impl Unproven {
    /// The key of this value in the details of a check result.
    pub const DETAIL: &str = "unproven";

    /// Returns why a run cannot prove a loss, whether or not data is missing.
    pub fn of(log: &NemesisLog) -> Option<Self> {
        FinalWaitEvent::of(log)?.unproven()
    }

    /// Returns why this result is `unknown`, if its checker missed data.
    pub fn of_result(result: &CheckerResult) -> Option<Self> {
        Self::deserialize(result.details.get(Self::DETAIL)?).ok()
    }
}
