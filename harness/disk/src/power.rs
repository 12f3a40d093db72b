//! Simulates a power failure.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;

use super::backing_file::FileId;
use super::content::LostContent;
use super::fault::PowerFailure;
use super::inode::{Inode, ROOT};
use super::layer::Layer;
use super::survivors::Survivors;

/// The maximum number of example paths in a summary.
const EXAMPLES: usize = 8;

/// A summary of the changes lost in a power failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Lost {
    /// The number of files whose content changed, including deleted and renamed files.
    pub files: usize,
    /// The number of written bytes that were lost.
    pub bytes: u64,
    /// The number of paths that disappeared, reappeared or now refer to a different file.
    pub names: usize,
    /// The first few of those paths, relative to the data directory.
    pub examples: Vec<PathBuf>,
    /// The few files that lost the most, with their lost bytes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    by_file: Vec<(String, u64)>,
}

impl Layer {
    /// Undoes the changes that do not survive `failure`. The layer must be turned off.
    pub(super) fn lose(&self, failure: PowerFailure) -> io::Result<Lost> {
        let root = self.inodes().get(ROOT)?.backing.location();
        let mut names = self.names();
        let files = self.unsynced_files(&names.removed().cloned().collect::<Vec<_>>())?;
        let sequences = files.iter().flat_map(|file| file.content().sequences().collect::<Vec<_>>());
        let sequences = sequences.chain(names.sequences()).collect();
        let committed = self.device.journal.committed();
        self.device.state.with_rng(|rng| {
            let mut survivors = Survivors::draw(failure, sequences, committed, rng);
            let mut lost = Lost::default();
            for file in files {
                let gone = file.content().lose(&file.backing.open(true)?, &mut survivors)?;
                if gone != LostContent::default() {
                    lost.files += 1;
                    lost.bytes += gone.bytes;
                    lost.by_file.push((self.relative(&file.backing.location()), gone.bytes));
                }
            }
            lost.by_file.sort_by_key(|(_, bytes)| Reverse(*bytes));
            lost.by_file.truncate(EXAMPLES);
            let changed = names.lose(&survivors)?;
            lost.names = changed.len();
            let from_root = |path: PathBuf| path.strip_prefix(&root).map(Path::to_owned).unwrap_or(path);
            lost.examples = changed.into_iter().take(EXAMPLES).map(from_root).collect();
            Ok(lost)
        })
    }

    /// Returns the files with unsynced changes, ordered by their first change so that a seed reproduces
    /// the same losses.
    fn unsynced_files(&self, removed: &[Arc<Inode>]) -> io::Result<Vec<Arc<Inode>>> {
        let mut files: HashMap<FileId, Arc<Inode>> =
            removed.iter().map(|inode| (inode.key, Arc::clone(inode))).collect();
        for inode in self.inodes().all() {
            if !inode.is_scratch && inode.backing.stat()?.st_nlink > 0 {
                files.insert(inode.key, Arc::clone(inode));
            }
        }
        let mut files: Vec<_> = files
            .into_values()
            .filter_map(|file| {
                let first = file.content().sequences().next()?;
                Some((first, file))
            })
            .collect();
        files.sort_unstable_by_key(|(first, _)| *first);
        Ok(files.into_iter().map(|(_, file)| file).collect())
    }
}
