//! What a bind mount of a project leads to, and whether a copy can take its place.

use std::path::PathBuf;

use serde_json::Value as Json;

use super::hazards::of_bind;
use crate::backend::kubectl::text;

/// Returns the path of a bind mount without links. In a copy, a link would still lead to the user's files.
pub(super) fn source_of(mount: &Json) -> PathBuf {
    // Compose prints a file that it can read again.
    let path = PathBuf::from(text(&mount["source"]).replace("$$", "$"));
    let mut existing =
        path.ancestors().filter_map(|part| Some((part.canonicalize().ok()?, path.strip_prefix(part).ok()?)));
    let resolved = existing.next().map(|(found, rest)| PathBuf::from_iter(found.join(rest).components()));
    resolved.unwrap_or_else(|| path.clone())
}

pub(super) fn is_copyable(mount: &Json) -> bool {
    mount["type"] == "bind" && of_bind(mount).is_none()
}

/// Returns whether a mount could change the user's files. The engine creates a missing source, even for reading.
pub(super) fn is_written(mount: &Json) -> bool {
    let source = source_of(mount);
    // This process may run in a container that lacks the host's settings, such as its time zone.
    let is_missing = source.try_exists().is_ok_and(|exists| !exists) && !source.starts_with("/etc");
    let is_created = mount["bind"].is_object() && mount["bind"]["create_host_path"] != false;
    mount["read_only"] != true || is_missing && is_created
}
