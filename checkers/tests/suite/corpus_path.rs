//! Locates the corpus of recorded histories. The benchmarks include this file too.

use std::path::{PathBuf, absolute};

#[path = "outside.rs"]
mod outside;

/// Returns `STORMGLASS_CORPUS`, or else `../shared/corpus`. Without it, says that the caller is skipped.
#[track_caller]
pub fn corpus() -> Option<PathBuf> {
    let chosen = std::env::var_os("STORMGLASS_CORPUS").and_then(|path| absolute(path).ok());
    outside::outside(chosen.unwrap_or_else(|| "corpus".into()))
}
