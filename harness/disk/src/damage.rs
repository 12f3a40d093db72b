//! Damage to files at rest.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::PoisonError;

use glob::Pattern;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::backing_file::BackingFile;
use super::disk::Disk;
use super::error::DiskError;
use super::fault::Damage;
use super::mount::Mounted;
use super::snapshot::Snapshot;
use super::walk::{self, WalkEntry, matches};

/// A summary of the damage done to files at rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Damaged {
    /// The affected files, relative to the data directory. Empty if the glob matches no file that can be
    /// damaged.
    pub files: Vec<PathBuf>,
    /// The total number of bits flipped.
    pub flipped_bits: u64,
    /// The total number of bytes truncated.
    pub cut_bytes: u64,
}

impl Disk {
    /// Damages files at rest or rolls them back to the snapshot. The server must be down, because files
    /// that are still open fail with EIO afterwards. Unsynced changes become durable.
    ///
    /// # Errors
    /// Fails if the glob is invalid, a rollback has no snapshot, or the files cannot be changed.
    pub fn damage(&self, damage: &Damage) -> Result<Damaged, DiskError> {
        let damage = damage.clone();
        self.execute_unmounted(move |mounted| mounted.damage(&damage))
    }

    /// Returns whether `damage` would change any file. A running server's writes block until this
    /// returns.
    ///
    /// # Errors
    /// Fails if the glob is invalid, a rollback has no snapshot, or the files cannot be listed.
    pub fn has_files_for(&self, damage: &Damage) -> Result<bool, DiskError> {
        let damage = damage.clone();
        self.execute(move |mounted| mounted.has_files_for(&damage))?
    }

    /// Lists everything but directories. Unlike a listing through the mount, no fault can block this.
    #[doc(hidden)]
    pub fn files(&self) -> Result<Vec<PathBuf>, DiskError> {
        let entries = self.execute(|mounted| mounted.entries())??;
        Ok(entries.into_iter().filter(|it| !it.is_directory()).map(|it| it.path).collect())
    }

    /// Takes a snapshot of the data directory, replacing any previous one. A running server's writes
    /// block until this returns.
    ///
    /// # Errors
    /// Fails if the files cannot be read or there is no space for the snapshot.
    pub fn keep_copy(&self) -> Result<(), DiskError> {
        self.execute(Mounted::keep_copy)?
    }

    /// Durably deletes everything in the data directory. The server must be down.
    ///
    /// # Errors
    /// Fails if an entry cannot be removed.
    pub fn wipe(&self) -> Result<(), DiskError> {
        self.execute_unmounted(Mounted::wipe)
    }
}

impl Mounted {
    fn has_files_for(&self, damage: &Damage) -> Result<bool, DiskError> {
        let pattern = pattern_of(damage)?;
        let entries = self.entries()?;
        Ok(match damage {
            Damage::Restore { .. } => {
                self.snapshot.as_ref().ok_or(DiskError::NoCopy)?.differs_from(&entries, &pattern)
            }
            Damage::Flip { bits: 0, .. } | Damage::Truncate { bytes: 0, .. } => false,
            Damage::Flip { .. } | Damage::Truncate { .. } => {
                entries.iter().any(|it| it.is_file() && it.stat.st_size > 0 && matches(&pattern, &it.path))
            }
        })
    }

    fn entries(&self) -> Result<Vec<WalkEntry>, DiskError> {
        let _exclusive = self.layer.mutation_lock.write().unwrap_or_else(PoisonError::into_inner);
        walk::entries(self.root())
            .map_err(|source| DiskError::Files { action: "list the data directory", source })
    }

    fn damage(&mut self, damage: &Damage) -> Result<Damaged, DiskError> {
        let pattern = pattern_of(damage)?;
        let snapshot = self.snapshot.take();
        if snapshot.is_none() && matches!(damage, Damage::Restore { .. }) {
            return Err(DiskError::NoCopy);
        }
        let damaged = self.while_unmounted(|layer, root| {
            let damaged = match (damage, &snapshot) {
                (Damage::Restore { .. }, Some(snapshot)) => {
                    snapshot.restore(root, &pattern).map(|files| Damaged { files, ..Damaged::default() })
                }
                _ => layer.device.state.with_rng(|rng| corrupt_files(root, &pattern, damage, rng)),
            };
            damaged
                .map_err(|source| DiskError::Files { action: "damage files in the data directory", source })
        });
        self.snapshot = snapshot;
        damaged
    }

    fn keep_copy(&mut self) -> Result<(), DiskError> {
        let _exclusive = self.layer.mutation_lock.write().unwrap_or_else(PoisonError::into_inner);
        let snapshot = Snapshot::of(self.root());
        let action = "copy the data directory";
        self.snapshot = Some(snapshot.map_err(|source| DiskError::Files { action, source })?);
        Ok(())
    }

    fn wipe(&mut self) -> Result<(), DiskError> {
        self.while_unmounted(|_, root| {
            let empty = || -> io::Result<()> {
                // In reverse order, each directory is visited after its contents.
                for found in walk::entries(root)?.iter().rev() {
                    let (directory, name) = walk::parent(root, &found.path)?;
                    if found.is_directory() {
                        directory.remove_directory(name)?;
                    } else {
                        directory.remove(name)?;
                    }
                }
                Ok(())
            };
            empty().map_err(|source| DiskError::Files { action: "empty the data directory", source })
        })
    }
}

fn pattern_of(damage: &Damage) -> Result<Pattern, DiskError> {
    let glob = damage.files();
    Pattern::new(glob).map_err(|source| DiskError::Glob { glob: glob.to_owned(), source })
}

/// Flips bits in, or truncates, the files that match `pattern`.
fn corrupt_files(
    root: &BackingFile,
    pattern: &Pattern,
    damage: &Damage,
    rng: &mut ChaCha8Rng,
) -> io::Result<Damaged> {
    let mut damaged = Damaged::default();
    let files = walk::entries(root)?;
    for found in files.iter().filter(|found| found.is_file() && matches(pattern, &found.path)) {
        let size = found.stat.st_size.unsigned_abs();
        match damage {
            Damage::Flip { bits, .. } if size > 0 => {
                damaged.flipped_bits += flip(&found.backing(root)?.open(true)?, size, *bits, rng)?;
            }
            Damage::Truncate { bytes, .. } if size > 0 && *bytes > 0 => {
                let cut = rng.random_range(1..=size.min(*bytes));
                found.backing(root)?.open(true)?.set_len(size - cut)?;
                damaged.cut_bytes += cut;
            }
            _ => continue,
        }
        damaged.files.push(found.path.clone());
    }
    Ok(damaged)
}

/// Flips up to `bits` distinct bits and returns how many it flipped.
fn flip(file: &File, size: u64, bits: u32, rng: &mut ChaCha8Rng) -> io::Result<u64> {
    let total_bits = size as usize * 8;
    let chosen = rand::seq::index::sample(rng, total_bits, total_bits.min(bits as usize));
    for bit in chosen.iter() {
        let mut byte = [0];
        file.read_exact_at(&mut byte, bit as u64 / 8)?;
        byte[0] ^= 1 << (bit % 8);
        file.write_all_at(&byte, bit as u64 / 8)?;
    }
    Ok(chosen.len() as u64)
}
