//! Locates the corpus of recorded histories.

use std::path::PathBuf;

/// Returns `STORMGLASS_CORPUS`, or else `shared/corpus` next to the workspace, if it has an index.
pub fn corpus() -> Option<PathBuf> {
    let beside = || PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../shared/corpus"));
    let path = std::env::var_os("STORMGLASS_CORPUS").map_or_else(beside, PathBuf::from);
    path.join("INDEX.tsv").exists().then_some(path)
}
