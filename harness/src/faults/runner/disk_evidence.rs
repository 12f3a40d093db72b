//! Reads from the evidence of a disk fault what limits its meaning.

use disk::internal::Unobserved;
use serde::Deserialize;
use serde_json::Value as Json;

const MISSED_SYNCFS: &str = "the simulated disk could not observe `sync` and `syncfs`, so a power failure lost \
     data even if they had made it durable; if the server relies on them, use Linux 5.19 or later, outside a \
     container that intercepts system calls";
const MISSED_RANGE: &str = "the simulated disk could not read the range of an `msync` or synchronous write from \
     /proc, so it kept the whole file and may hide a loss; allow ptrace, or run as root";

/// Returns a warning for each way in which a power failure may have differed from a real one.
pub(super) fn warnings(injection: &Json) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    for node in nodes(injection) {
        let has_lost = ["files", "names"].iter().any(|what| node["lost"][what].as_u64() > Some(0));
        for unobserved in Vec::<Unobserved>::deserialize(&node["unobserved"]).unwrap_or_default() {
            match unobserved {
                Unobserved::Syncfs => warnings.extend(has_lost.then_some(MISSED_SYNCFS)),
                Unobserved::SyncRange => warnings.push(MISSED_RANGE),
            }
        }
    }
    warnings.sort_unstable();
    warnings.dedup();
    warnings
}

/// Returns whether every node has counted the requests that the healed fault affected, and found none.
pub(super) fn affected_no_request(healing: &Json) -> bool {
    let nodes = nodes(healing);
    !nodes.is_empty() && nodes.iter().all(|node| node["server"]["suffered"] == 0)
}

fn nodes(evidence: &Json) -> &[Json] {
    evidence["nodes"].as_array().map_or(&[], Vec::as_slice)
}
