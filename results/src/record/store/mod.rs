//! The run store: one directory per run under a common root. The store never deletes runs.
//!
//! | file | written | by |
//! |---|---|---|
//! | `plan.json`, `schedule.json` | atomically, before the run | [`RunDir::write_plan`], [`RunDir::write_schedule`] |
//! | `history.jsonl` | appended during the run | [`RunDir::create_history`] |
//! | `stormglass.log` | appended during the run | [`RunDir::create_log`] |
//! | `nodes/<name>/…` | at teardown | [`RunDir::node_dir`] |
//! | `results.json`, `report.html`, `summary.md` | atomically, after the run | [`RunDir::write_results`], [`RunDir::write_file`] |
//! | `checks/<time>/…` | by later checks with other options | [`RunDir::create_check`] |

mod atomic;
mod error;
pub mod file;
mod load;
pub(crate) mod time;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::record::run_results::RunResults;

pub use atomic::{write_atomic, write_json_atomic};
pub use error::StoreError;
pub use load::{StoredRun, read_file};
pub(crate) use time::{day, stamp, timestamp};

use atomic::replace_link;
use error::{IoContext, at};

#[doc(hidden)]
pub use crate::compat::store::*;

/// The number of directory names to try when runs with the same seed start in the same second.
const MAX_NAME_ATTEMPTS: u32 = 1000;

/// The directory of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunDir {
    path: PathBuf,
}

/// The components of a run directory's path.
#[derive(Clone, Copy, Debug)]
pub struct RunName<'a> {
    /// The system under test, such as `raft-kv`.
    pub target: &'a str,
    /// The workload, such as `register`.
    pub workload: &'a str,
    /// The random seed of the run.
    pub seed: u64,
    /// The start time of the run.
    pub began: SystemTime,
}

impl RunDir {
    /// Creates `<root>/<target>-<workload>/<time>-<seed>` and updates the `latest` symlinks in both
    /// parent directories.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if a directory or symlink cannot be created.
    pub fn create(root: &Path, name: RunName<'_>) -> Result<Self, StoreError> {
        let run = Self::create_unlinked(root, name)?;
        run.link_as_latest()?;
        Ok(run)
    }

    /// Like [`RunDir::create`], but leaves the symlinks as they are, because the run may not be kept.
    #[doc(hidden)]
    pub fn create_unlinked(root: &Path, name: RunName<'_>) -> Result<Self, StoreError> {
        let kind = format!("{}-{}", safe_name(name.target), safe_name(name.workload));
        let parent = root.join(&kind);
        fs::create_dir_all(&parent).at("create the directory", &parent)?;
        let stem = format!("{}-{}", time::stamp(name.began), name.seed);
        let (_, path) = create_unique_dir(&parent, &stem)?;
        let nodes = path.join(file::NODES);
        fs::create_dir(&nodes).at("create the directory", &nodes)?;
        Ok(RunDir { path })
    }

    /// Points the `latest` symlinks of both parent directories at this run.
    #[doc(hidden)]
    pub fn link_as_latest(&self) -> Result<(), StoreError> {
        for parent in self.path.ancestors().skip(1).take(2) {
            replace_link(&parent.join(file::LATEST), self.path.strip_prefix(parent).unwrap_or(&self.path))?;
        }
        Ok(())
    }

    /// Opens an existing run directory. Follows symlinks such as `runs/latest`.
    ///
    /// # Errors
    /// Fails if the directory does not exist or contains no run.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let real = fs::canonicalize(path).at("open the run", path)?;
        let known = [file::PLAN, file::HISTORY, file::RESULTS];
        if !real.is_dir() || !known.iter().any(|name| real.join(name).exists()) {
            return Err(StoreError::NotARun { path: path.to_owned() });
        }
        Ok(RunDir { path: real })
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of `name` in this directory. The file need not exist.
    pub fn join(&self, name: impl AsRef<Path>) -> PathBuf {
        self.path.join(name)
    }

    /// Creates `history.jsonl` and opens it for appending.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the file already exists or cannot be created.
    pub fn create_history(&self) -> Result<File, StoreError> {
        let path = self.join(file::HISTORY);
        let history = File::options().append(true).create_new(true).open(&path).at("create", &path)?;
        atomic::sync_dir(&self.path)?;
        Ok(history)
    }

    /// Opens `stormglass.log` for appending.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the file cannot be opened.
    pub fn create_log(&self) -> Result<File, StoreError> {
        let path = self.join(file::LOG);
        File::options().append(true).create(true).open(&path).at("create", &path)
    }

    /// Returns the directory for the files collected from a node, creating it if necessary.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the directory cannot be created.
    pub fn node_dir(&self, node: &str) -> Result<PathBuf, StoreError> {
        let path = self.join(file::NODES).join(safe_name(node));
        fs::create_dir_all(&path).at("create the directory", &path)?;
        Ok(path)
    }

    /// Creates `checks/<time>` for the results of an additional check.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the directory cannot be created.
    pub fn create_check(&self, now: SystemTime) -> Result<PathBuf, StoreError> {
        let parent = self.join(file::CHECKS);
        fs::create_dir_all(&parent).at("create the directory", &parent)?;
        Ok(create_unique_dir(&parent, &time::stamp(now))?.1)
    }

    /// Writes `plan.json`.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the file cannot be written.
    pub fn write_plan(&self, plan: &serde_json::Value) -> Result<(), StoreError> {
        self.write_json(file::PLAN, plan)
    }

    /// Writes `schedule.json`.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the file cannot be written.
    pub fn write_schedule(&self, schedule: &serde_json::Value) -> Result<(), StoreError> {
        self.write_json(file::SCHEDULE, schedule)
    }

    /// Writes `results.json`.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the file cannot be written.
    pub fn write_results(&self, results: &RunResults) -> Result<(), StoreError> {
        self.write_json(file::RESULTS, results)
    }

    /// Writes a file atomically. Readers see either the old or the new contents, even after a power
    /// loss.
    ///
    /// # Errors
    /// Returns [`StoreError::Io`] if the file cannot be written.
    pub fn write_file(&self, name: &str, contents: &[u8]) -> Result<(), StoreError> {
        write_atomic(&self.path, name, contents)
    }

    fn write_json(&self, name: &str, value: &impl serde::Serialize) -> Result<(), StoreError> {
        let mut text =
            serde_json::to_vec_pretty(value).map_err(io::Error::other).at("write", &self.join(name))?;
        text.push(b'\n');
        self.write_file(name, &text)
    }
}

/// Creates a directory with the first unused name among `stem`, `stem-2`, `stem-3`, …
fn create_unique_dir(parent: &Path, stem: &str) -> Result<(String, PathBuf), StoreError> {
    for attempt in 1..=MAX_NAME_ATTEMPTS {
        let dir = if attempt == 1 { stem.to_owned() } else { format!("{stem}-{attempt}") };
        let path = parent.join(&dir);
        match fs::create_dir(&path) {
            Ok(()) => return Ok((dir, path)),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(at("create the directory", &path, error)),
        }
    }
    let path = parent.join(stem);
    Err(at("create the directory", &path, io::Error::from(io::ErrorKind::AlreadyExists)))
}

/// Converts `name` to a path component of letters, digits, `.`, `_` and `-` that cannot escape its
/// parent.
fn safe_name(name: &str) -> String {
    let keep = |c: char| if c.is_ascii_alphanumeric() || "._-".contains(c) { c } else { '_' };
    let name: String = name.chars().take(100).map(keep).collect();
    if name.is_empty() || name.starts_with('.') { format!("_{name}") } else { name }
}

#[cfg(test)]
mod tests;
