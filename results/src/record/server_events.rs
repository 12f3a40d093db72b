//! What a run saw happen to servers that others can also change.

use std::collections::BTreeMap;

use checkers::internal::cold;
use serde::{Deserialize, Serialize};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::{FromValue, Payload, RestartEvent, ServerEvent};
use crate::record::stored_plan::StoredPlan;

/// A server that had answered the harness has stopped doing so, or answers again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachEvent {
    /// The name of the server's node.
    pub node: String,
    /// Whether it answers now.
    pub answers: bool,
    /// When it was last seen in the other state, in ns.
    pub after: u64,
}

impl Payload for ReachEvent {
    const NAME: &'static str = "server-reach";
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(crate) enum Change {
    StoppedAnswering,
    AnsweredAgain,
    Restarted,
    /// The platform reported the exit of a container.
    Exited,
    ChangedRole {
        from: String,
        to: String,
    },
}

/// A change of one server. The servers are polled, so it happened between two times, in ns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Observed {
    pub(crate) node: String,
    #[serde(flatten)]
    pub(crate) change: Change,
    pub(crate) after: u64,
    /// When the run noticed it.
    pub(crate) time: u64,
}

/// The servers are asked at least this often, in ns.
const POLL_INTERVAL: u64 = 5_000_000_000;

impl Observed {
    /// Returns the changes in the order in which they were noticed. A run has none if it starts its own servers.
    pub(crate) fn all(log: &NemesisLog, plan: &StoredPlan) -> Vec<Self> {
        if !plan.has_shared_servers() {
            return Vec::new();
        }
        let mut all = Vec::new();
        for mark in log.marks_of::<ReachEvent>() {
            let answers = bool::read(&mark.value["answers"]);
            let change = if answers { Change::AnsweredAgain } else { Change::StoppedAnswering };
            let after = u64::read(&mark.value["after"]).min(mark.time);
            all.push(Observed { node: String::read(&mark.value["node"]), change, after, time: mark.time });
        }
        for mark in log.marks_of::<RestartEvent>() {
            let RestartEvent { node, started } = RestartEvent::read(&mark.value);
            all.push(Observed {
                node,
                change: Change::Restarted,
                after: started.min(mark.time),
                time: mark.time,
            });
        }
        for crash in &log.crashes {
            let node = crash.node.clone();
            all.push(Observed { node, change: Change::Exited, after: crash.time, time: crash.time });
        }
        let mut roles = BTreeMap::new();
        for mark in log.marks_of::<ServerEvent>() {
            let ServerEvent { node, role: Some(to), .. } = ServerEvent::read(&mark.value) else { continue };
            if let Some(from) = roles.insert(node.clone(), to.clone()).filter(|from| *from != to) {
                let after = mark.time.saturating_sub(POLL_INTERVAL);
                all.push(Observed { node, change: Change::ChangedRole { from, to }, after, time: mark.time });
            }
        }
        cold::sort_by_key(&mut all, |event| event.time);
        all
    }

    /// Returns when its effect was over: at once, or for a silent server when it answered again, if it did.
    pub(crate) fn end(&self, all: &[Observed]) -> Option<u64> {
        if self.change != Change::StoppedAnswering {
            return Some(self.time);
        }
        let later = &all[all.partition_point(|other| other.time < self.time)..];
        later.iter().find(|it| it.node == self.node && it.change == Change::AnsweredAgain).map(|it| it.time)
    }
}
