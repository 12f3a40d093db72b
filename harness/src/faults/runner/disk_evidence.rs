//! Reads from the evidence of a disk fault what limits its meaning.

use disk::internal::Unobserved;
use serde::Deserialize;
use serde_json::Value as Json;

const MISSED_SYNCFS: &str = "the simulated disk could not observe `sync` and `syncfs`, so a power failure lost \
     data even if they had made it durable; if the server relies on them, use Linux 5.19 or later, outside a \
     container that intercepts system calls";
const MISSED_SYNCFS_IN_VOLUME: &str = "the simulated disk could not observe `sync` and `syncfs`, so a power failure \
     lost data even if they had made it durable; if the server relies on them, use an engine on another kernel";
const WHOLE_DISK_SYNC: &str = "a `sync` or `syncfs` made the whole simulated disk durable before a power failure, \
     which may hide a loss unless the server makes these calls itself; any process on the engine's machine can \
     cause this, and so can a lack of memory";
const MISSED_RANGE: &str = "the simulated disk could not read the range of an `msync` or synchronous write from \
     /proc, so it kept the whole file and may hide a loss; allow ptrace, or run as root";

/// Returns a warning for each way in which a power failure may have differed from a real one.
pub(super) fn warnings(injection: &Json) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    for node in nodes(injection) {
        let has_lost = ["files", "names"].iter().any(|what| node["lost"][what].as_u64() > Some(0));
        // Only the disk of a container counts these, and it needs no seccomp filter.
        let syncs = node["whole_disk_syncs"].as_u64();
        let missed_syncfs = if syncs.is_some() { MISSED_SYNCFS_IN_VOLUME } else { MISSED_SYNCFS };
        if syncs > Some(0) {
            warnings.push(WHOLE_DISK_SYNC);
        }
        for unobserved in Vec::<Unobserved>::deserialize(&node["unobserved"]).unwrap_or_default() {
            match unobserved {
                Unobserved::Syncfs => warnings.extend(has_lost.then_some(missed_syncfs)),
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sync_of_the_whole_disk_may_hide_a_loss() {
        let after = |syncs: u64| warnings(&json!({"nodes": [{"whole_disk_syncs": syncs}]}));
        assert!(after(0).is_empty());
        assert_eq!(after(2), [WHOLE_DISK_SYNC]);
    }

    #[test]
    fn the_remedy_for_unobserved_syncs_fits_the_disk() {
        let mut injection = json!({"nodes": [{"lost": {"files": 1}, "unobserved": ["syncfs"]}]});
        assert_eq!(warnings(&injection), [MISSED_SYNCFS]);
        injection["nodes"][0]["whole_disk_syncs"] = json!(0);
        assert_eq!(warnings(&injection), [MISSED_SYNCFS_IN_VOLUME]);
    }
}
