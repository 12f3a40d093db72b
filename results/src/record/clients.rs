//! How many clients took part in a run that added them gradually.

use serde::{Deserialize, Serialize};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;
use crate::record::stored_plan::StoredPlan;
use crate::record::topology;

/// A sign that a system has more clients than it can serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Overload {
    /// Requests got no answer in time.
    Timeouts,
    /// A rate limit refused requests.
    RateLimit,
    /// The system answered with the status 503, or refused or closed connections.
    Unavailable,
}

/// Precedes the first fault. If a history has several, the last one holds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientsEvent {
    /// The first so many clients of the plan take part from here on.
    pub count: u32,
    /// What kept the run from adding more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<Overload>,
}

impl Payload for ClientsEvent {
    const NAME: &'static str = "client-count";
}

impl ClientsEvent {
    /// Returns the last one.
    pub fn of(log: &NemesisLog) -> Option<Self> {
        topology::read(&log.marks_of::<Self>().next_back()?.value)
    }
}

/// Returns the number of clients that took part, or 0 if it is unknown. That of the plan numbers their processes.
pub(crate) fn clients_in_use(log: &NemesisLog, plan: &StoredPlan) -> usize {
    ClientsEvent::of(log).map(|event| event.count).or(plan.concurrency).unwrap_or(0) as usize
}
