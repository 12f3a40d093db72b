//! What a real run shows about file operations and network calls.

use std::collections::BTreeMap;
use std::path::Path;

use disk::internal::CallCount;
use results::internal::CaughtCall;
use results::nemesis::NemesisLog;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::faults::runner::{FILE_OPERATIONS, NETWORK_CALLS, POINT};

#[derive(Default)]
pub(crate) struct Calls {
    /// The counts of all nodes, one after the other.
    pub(crate) counts: Vec<CallCount>,
    /// The same for the deployment.
    pub(crate) first_start: Vec<CallCount>,
    pub(crate) network: Vec<::calls::CallCount>,
    /// For each step that began, by id, whether its fault struck at a point.
    pub(crate) reached: BTreeMap<u64, bool>,
    /// The network call at which each of those struck, if it waited for one.
    pub(crate) caught: BTreeMap<u64, CaughtCall>,
}

#[derive(Deserialize)]
struct OfNode {
    counts: Vec<CallCount>,
    #[serde(default)]
    first_start: Vec<CallCount>,
}

/// A run that has watched nothing has no such file.
fn read<T: DeserializeOwned>(path: &Path) -> Vec<T> {
    let stored = std::fs::read(path).unwrap_or_default();
    serde_json::from_slice(&stored).unwrap_or_default()
}

impl Calls {
    pub(super) fn of(run: &Path, log: &NemesisLog) -> Self {
        let nodes: Vec<OfNode> = read(&run.join(FILE_OPERATIONS));
        let network = read(&run.join(NETWORK_CALLS));
        let mut reached = BTreeMap::new();
        let mut caught = BTreeMap::new();
        for attempt in &log.attempts {
            let has_point = attempt.evidence.as_ref().is_some_and(|evidence| evidence[POINT].is_string());
            // The last attempt of a step is its fault.
            reached.extend(attempt.id.map(|id| (id as u64, has_point)));
            caught.extend(attempt.id.map(|id| id as u64).zip(CaughtCall::of(attempt)));
        }
        let first_start = nodes.iter().flat_map(|node| node.first_start.clone()).collect();
        Calls {
            counts: nodes.into_iter().flat_map(|node| node.counts).collect(),
            first_start,
            network,
            reached,
            caught,
        }
    }
}
