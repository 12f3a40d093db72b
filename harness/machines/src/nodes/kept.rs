//! Kept clusters: copies of a new cluster's data, from which later runs start.
//!
//! | module | contents |
//! |---|---|
//! | `archive` | packs and unpacks the data of one node |
//! | `fingerprint` | identifies the programs and files that the data depends on |
//! | `cache` | the directory with the copies |

mod archive;
pub mod cache;
pub(super) mod fingerprint;

use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde_json::{Value as Json, json};
use targets::TargetOptions;
use targets::adapter::Adapter;

use super::disk::NodeDisk;
use super::keep_task::{Action, KeepTask};
use super::proc_scan::ProcessId;

/// The use that one run makes of a kept cluster.
#[derive(Debug)]
pub struct Keeping {
    /// Whether the run ignores `keep`.
    pub fresh: bool,
    /// The value of `kept_cluster` in `plan.json`.
    pub outcome: OnceLock<&'static str>,
    known_ranges: OnceLock<PathBuf>,
}

impl Keeping {
    /// Creates the state of a run that has not started.
    pub fn new(fresh: bool) -> Arc<Self> {
        Arc::new(Keeping { fresh, outcome: OnceLock::new(), known_ranges: OnceLock::new() })
    }

    /// Creates the cache before the sandbox is entered, where a new directory in `/tmp` would not last.
    pub fn prepare(&self, target: &dyn Adapter, options: &TargetOptions) {
        if !self.fresh
            && matches!(target.capabilities().formation.map(|it| it.keep(&[], options)), Some(Ok(Some(_))))
        {
            // The deployment reports the error.
            let Ok(cache) = cache::Cache::open() else { return };
            // Machines that share a home directory may have different networks.
            let host = nix::unistd::gethostname().unwrap_or_default();
            self.known_ranges.get_or_init(|| cache.dir.join(format!("docker-ranges-{}", host.display())));
        }
    }

    /// Lets `init` commands keep their work for later runs. Without a usable cache, they only take longer.
    #[doc(hidden)]
    pub fn offer_cache(&self) {
        let Some(cache) = cache::Cache::open().ok().filter(|_| !self.fresh) else { return };
        let dir = cache.dir.with_file_name("init");
        let _ = std::fs::DirBuilder::new().mode(0o700).create(&dir);
        if dir.symlink_metadata().is_ok_and(|it| it.uid() == nix::unistd::geteuid().as_raw()) {
            targets::internal::offer_cache(dir);
        }
    }

    /// Returns the file with the address ranges of earlier Docker networks, if the run keeps its cluster.
    pub fn known_ranges(&self) -> Option<&Path> {
        self.known_ranges.get().map(PathBuf::as_path)
    }
}

impl KeepTask {
    /// The time that an agent has for a task.
    pub(crate) const LIMIT: Duration = Duration::from_secs(300);

    /// Performs the task for the node in `dir`, on which `processes` are running.
    pub(super) async fn perform(
        self,
        dir: PathBuf,
        disk: &mut NodeDisk,
        processes: Vec<ProcessId>,
    ) -> io::Result<Json> {
        if matches!(self.0, Action::Pack { .. } | Action::Clear { .. } | Action::Unpack { .. }) {
            if !processes.is_empty() {
                return Err(io::Error::other("the server is running; stop it first"));
            }
            disk.unmount().await;
        }
        let work = move || {
            Ok(match self.0 {
                Action::Fingerprint(words) => json!(fingerprint::of_words(&words, None)),
                Action::Pack { state_files, archive } => {
                    serde_json::to_value(archive::pack(&dir, &state_files, &dir.join(archive))?)?
                }
                Action::Clear { state_files } => archive::clear(&dir, &state_files).map(Json::from)?,
                Action::Unpack { archive, contents } => {
                    archive::unpack(&dir, &archive, &contents).map(Json::from)?
                }
                Action::CheckMoved { origin } if origin == dir => Json::Null,
                Action::CheckMoved { origin } => check_moved(&origin, &processes).map(Json::from)?,
            })
        };
        tokio::task::spawn_blocking(work).await?
    }
}

/// A path in a binary file can lead the server to the run that made the copy, and so to that run's writes.
fn check_moved(origin: &Path, processes: &[ProcessId]) -> io::Result<()> {
    let origin = origin.canonicalize().unwrap_or_else(|_| origin.to_owned());
    let links = processes.iter().flat_map(|ProcessId { pid, .. }| {
        let open = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        open.map(|entry| entry.path()).chain([format!("/proc/{pid}/cwd").into()])
    });
    match links.filter_map(|link| link.read_link().ok()).find(|file| file.starts_with(&origin)) {
        None => Ok(()),
        Some(file) => Err(io::Error::other(format!(
            "the server uses {} of an earlier run; give it the relative path `data`, or remove `keep`",
            file.display()
        ))),
    }
}
