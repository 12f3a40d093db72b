//! How the clients of a run reached the servers, and on which shards they put their data.

use model::key_group::{self, Layout, Marking};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::Payload;

/// Precedes the operations on a sharded system, and follows each change of its shards.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ShardsEvent {
    /// The shards and the key groups.
    pub layout: Layout,
    /// `None` if the workload has no groups.
    pub marking: Option<Marking>,
}

impl Payload for ShardsEvent {
    const NAME: &'static str = "shards";
}

impl ShardsEvent {
    /// Returns the layout at this time.
    pub fn at(log: &NemesisLog, time: u64) -> Option<Self> {
        read(&log.marks_of::<Self>().rfind(|mark| mark.time <= time)?.value)
    }

    /// Returns the name of what can fail with this key alone: its group, or the key itself if a proxy may scatter that.
    pub(crate) fn part_of<'k>(&self, key: &'k str) -> &'k str {
        key_group::of_key(key).filter(|_| !self.layout.primaries.is_empty()).unwrap_or(key)
    }

    /// Returns a phrase such as `the shard of n2`.
    pub(crate) fn describe(&self, part: &str) -> String {
        let group = self.layout.groups.iter().find(|group| group.name == part);
        match group.and_then(|group| group.primary.as_ref()) {
            Some(primary) => format!("the shard of {primary}"),
            None => format!("the shard with {part}"),
        }
    }
}

/// Precedes the operations on servers that `--endpoint` names.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectionsEvent {
    /// The balancers or proxies through which all clients went.
    pub fronts: Vec<String>,
    /// The clients that kept connecting anew.
    pub renewing: Vec<u32>,
    /// Whether those clients together could use every server that an application can.
    pub renewing_reach_all: bool,
    /// If they could not, the nodes through one of which every connection must go.
    pub unwatched_entrances: Vec<String>,
}

impl Payload for ConnectionsEvent {
    const NAME: &'static str = "connections";
}

impl ConnectionsEvent {
    pub(crate) fn of(log: &NemesisLog) -> Self {
        log.marks_of::<Self>().next().and_then(|mark| read(&mark.value)).unwrap_or_default()
    }
}

pub(crate) fn read<T: DeserializeOwned>(value: &checkers::Value) -> Option<T> {
    serde_json::to_value(value).and_then(serde_json::from_value).ok()
}
