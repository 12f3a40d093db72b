//! The moment the power fails.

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

/// How many names are told.
const EXAMPLES: usize = 8;

/// What a power failure took.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Lost {
    /// Files that are not as they were, whether or not they have kept their names.
    pub files: usize,
    /// Bytes that had been written to them.
    pub bytes: u64,
    /// Names that are gone, are back, or stand for something else than before.
    pub names: usize,
    /// The first few of those names, from the data directory.
    pub examples: Vec<PathBuf>,
}

impl Layer {
    /// Takes away what the failure takes. The layer must have been turned off.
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
                lost.files += usize::from(gone != LostContent::default());
                lost.bytes += gone.bytes;
            }
            let changed = names.lose(&survivors)?;
            lost.names = changed.len();
            let from_root = |path: PathBuf| path.strip_prefix(&root).map(Path::to_owned).unwrap_or(path);
            lost.examples = changed.into_iter().take(EXAMPLES).map(from_root).collect();
            Ok(lost)
        })
    }

    /// The files that have something to lose, in the order in which it was written: so that the same seed
    /// draws the same for each.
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
