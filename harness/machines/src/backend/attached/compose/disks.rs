//! Decides which services can have a simulated disk.

use serde_json::Value as Json;

use super::binds::source_of;
use super::entries;
use super::hazards::{borrows_volumes, is_foreign_volume};
use crate::backend::kubectl::{list, text};

/// Returns whether all that a service keeps can lie on a disk of its own. Otherwise a power failure could lose only
/// logs, and pass for a test of the data. Steps that run once may share the disk, since they end before any fault.
pub(super) fn can_have_disk(project: &Json, name: &str, runs_once: &dyn Fn(&str) -> bool) -> bool {
    let service = &project["services"][name];
    let others = entries(&project["services"]).filter(|(other, _)| *other != name && !runs_once(other));
    let others = Vec::from_iter(others.map(|(_, other)| other));
    let lends_volumes = others.iter().any(|other| borrows_volumes(other, name));
    let is_own = |mount: &Json| {
        let is_foreign =
            mount["type"] == "volume" && is_foreign_volume(&project["volumes"][text(&mount["source"])]);
        let mut of_others = others.iter().flat_map(|other| list(&other["volumes"]));
        !is_foreign && !of_others.any(|other| overlap(mount, other))
    };
    let mut written = list(&service["volumes"]).iter().filter(|mount| mount["read_only"] != true);
    list(&service["volumes_from"]).is_empty() && !lends_volumes && written.all(is_own)
}

fn overlap(one: &Json, other: &Json) -> bool {
    match (text(&one["type"]), text(&other["type"])) {
        ("volume", "volume") => one["source"].is_string() && one["source"] == other["source"],
        ("bind", "bind") => {
            let own = source_of(one);
            let theirs = source_of(other);
            // A single file is a configuration that several servers start from.
            !own.is_file() && (own.starts_with(&theirs) || theirs.starts_with(&own))
        }
        _ => false,
    }
}
