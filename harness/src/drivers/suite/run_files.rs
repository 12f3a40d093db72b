//! Keeps, moves or removes the files of a finished run.
//!
//! A run executes under a root that names its attempt, so that it can be found if the suite is killed.
//! A suite without a campaign id then moves it to `runs/TARGET-WORKLOAD/`, where scripts expect it.

use std::fs;
use std::path::{Path, PathBuf};

use results::store::file::LATEST;

use crate::engine::run::shared::journal::has_leftovers;

/// The subdirectory of a suite that holds its runs.
pub(super) const RUNS: &str = "runs";
/// The number of names to try for runs that have the same seed and start time.
const MAX_NAMES: usize = 2_000;

/// The directory of a run, and where it goes once its result is stored.
pub(super) struct RunFiles {
    dir: PathBuf,
    /// `None` if the run is removed.
    pub(super) destination: Option<PathBuf>,
}

impl RunFiles {
    /// Decides the destination. A run that is kept moves into `shared`, if that is given.
    pub(super) fn new(dir: PathBuf, keep: bool, shared: Option<&Path>) -> Self {
        let kind = shared.zip(dir.parent().and_then(Path::file_name)).map(|(runs, kind)| runs.join(kind));
        let kind = kind.filter(|kind| fs::create_dir_all(kind).is_ok());
        // The run has printed a `clean` command that reads the list of keys at this path.
        let destination = match has_leftovers(&dir) {
            true => Some(dir.clone()),
            false => keep.then(|| kind.and_then(|kind| reserve(&kind, &dir)).unwrap_or_else(|| dir.clone())),
        };
        RunFiles { dir, destination }
    }

    /// Moves or removes the run. Errors are ignored, because leftover files are harmless.
    pub(super) fn settle(self) {
        match &self.destination {
            None => drop(fs::remove_dir_all(&self.dir)),
            Some(to) if *to != self.dir && fs::rename(&self.dir, to).is_ok() => {
                to.ancestors().skip(1).take(2).for_each(|parent| link_latest(parent, to));
            }
            Some(_) => return,
        }
        for parent in self.dir.ancestors().skip(1).take(2) {
            let _ = fs::remove_file(parent.join(LATEST));
            let _ = fs::remove_dir(parent);
        }
    }
}

/// Creates an empty directory in `parent` that is named after `run`.
fn reserve(parent: &Path, run: &Path) -> Option<PathBuf> {
    let name = run.file_name()?.to_string_lossy();
    let names = std::iter::once(name.to_string()).chain((2..MAX_NAMES).map(|n| format!("{name}-{n}")));
    names.map(|name| parent.join(name)).find(|path| fs::create_dir(path).is_ok())
}

/// Points the `latest` link of `parent` to a path below it.
pub(super) fn link_latest(parent: &Path, run: &Path) {
    let link = parent.join(LATEST);
    let _ = if link.is_symlink() { fs::remove_file(&link) } else { fs::create_dir_all(parent) };
    let _ = std::os::unix::fs::symlink(run.strip_prefix(parent).unwrap_or(run), link);
}
