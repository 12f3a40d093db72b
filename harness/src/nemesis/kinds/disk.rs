//! Disks that forget, fail, fill up or lie.

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::log_uniform;
use crate::disk::{Damage, DiskConditions, FsyncError, PowerFailure};
use crate::nemesis::class::{Unit, Variety};

#[doc(hidden)]
pub use crate::compat::faults::disk::*;

/// What happens to a disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskFault {
    /// The server is killed and its disk left as after a power failure.
    PowerFailure(PowerFailure),
    /// The disk behaves so for as long as the fault lasts.
    Conditions(DiskConditions),
    /// The server is killed and its files are damaged.
    Damage(Damage),
}

const fn fair(name: &'static str, summary: &'static str, amount: Option<Unit>) -> Variety {
    Variety { name, summary, amount, fair: true }
}

const fn unfair(name: &'static str, summary: &'static str, amount: Option<Unit>) -> Variety {
    Variety { name, summary, amount, fair: false }
}

/// The variety for which a disk has to be another from the beginning.
pub const LOSE_NAMES: &str = "lose-names";

/// What can be wrong with disks.
pub const VARIETIES: &[Variety] = &[
    fair("lose-unsynced", "a power failure: what was not fsynced is gone", None),
    unfair(
        LOSE_NAMES,
        "the same of a disk that promises no more than POSIX: names go as well whose directory was not fsynced",
        None,
    ),
    fair(
        "torn",
        "a power failure: of what was not fsynced a beginning is left, the last write in part",
        None,
    ),
    fair("reordered", "a power failure: of what was not fsynced any part is left", None),
    fair("slow-fsync", "fsync takes this much longer", Some(Unit::Time)),
    fair("hang-fsync", "fsync does not return before the fault ends", None),
    fair("full", "no room", None),
    fair("write-error", "this share of writes fails", Some(Unit::Share)),
    fair("read-error", "this share of reads fails", Some(Unit::Share)),
    fair("fsync-error", "fsync fails once, forgets, and then claims success, as kernels do", None),
    unfair("flip-on-read", "this share of reads returns a flipped bit", Some(Unit::Share)),
    unfair("flip", "so many bits of each file are flipped while the server is down", Some(Unit::Count)),
    unfair(
        "truncate",
        "up to so many bytes are cut off each file while the server is down",
        Some(Unit::Count),
    ),
    unfair("restore", "an older copy of the data is put back while the server is down: amnesia", None),
];

/// The varieties that damage files at rest, which can be chosen.
const AT_REST: [&str; 3] = ["flip", "truncate", "restore"];

/// Takes the files out of `disk:flip(**/*.log)=3`: the text without them, and their glob.
pub fn split_files(text: &str) -> (String, Option<&str>) {
    let parts = text.split_once('(').and_then(|(before, rest)| {
        let (files, after) = rest.rsplit_once(')')?;
        Some((format!("{before}{after}"), Some(files)))
    });
    parts.unwrap_or_else(|| (text.to_owned(), None))
}

/// Why files cannot be chosen for this variety, or by this glob, if so.
pub fn files_error(variety: Option<&str>, files: &str) -> Option<String> {
    if !variety.is_some_and(|variety| AT_REST.contains(&variety)) {
        let [flip, truncate, restore] = AT_REST;
        return Some(format!(
            "files can be chosen for `disk:{flip}`, `disk:{truncate}` and `disk:{restore}` only, such as `disk:flip(**/*.log)=3`"
        ));
    }
    let error = glob::Pattern::new(files).err()?;
    Some(format!("`{files}` is no glob ({error}); `**/*.log` are such files in all folders"))
}

/// A fault of this variety, drawn where no amount was given. `files` are those that may be damaged, as a
/// glob below the data directory, if not all.
pub fn draw(variety: &str, amount: Option<f64>, files: Option<&str>, rng: &mut ChaCha8Rng) -> DiskFault {
    let well = DiskConditions::default();
    let share = |rng: &mut ChaCha8Rng| amount.unwrap_or_else(|| log_uniform(rng, 0.001, 0.1));
    let files = files.unwrap_or("**").to_owned();
    match variety {
        "lose-unsynced" | LOSE_NAMES => DiskFault::PowerFailure(PowerFailure::LoseUnsynced),
        "torn" => DiskFault::PowerFailure(PowerFailure::Torn),
        "reordered" => DiskFault::PowerFailure(PowerFailure::Reordered),
        "slow-fsync" => {
            let fsync_delay_ms = amount.unwrap_or_else(|| log_uniform(rng, 5.0, 500.0)).abs() as u64;
            DiskFault::Conditions(DiskConditions { fsync_delay_ms, ..well })
        }
        "hang-fsync" => DiskFault::Conditions(DiskConditions { fsync_hangs: true, ..well }),
        "full" => DiskFault::Conditions(DiskConditions { full: true, ..well }),
        "write-error" => DiskFault::Conditions(DiskConditions { write_error: share(rng), ..well }),
        "read-error" => DiskFault::Conditions(DiskConditions { read_error: share(rng), ..well }),
        "fsync-error" => DiskFault::Conditions(DiskConditions { fsync_error: FsyncError::Once, ..well }),
        "flip-on-read" => DiskFault::Conditions(DiskConditions { flip_on_read: share(rng), ..well }),
        "flip" => {
            let bits = amount.map_or_else(|| rng.random_range(1..=8), |bits| bits as u32);
            DiskFault::Damage(Damage::Flip { files, bits })
        }
        "truncate" => {
            let bytes = amount.map_or_else(|| log_uniform(rng, 1.0, 10_000.0) as u64, |bytes| bytes as u64);
            DiskFault::Damage(Damage::Truncate { files, bytes })
        }
        _ => DiskFault::Damage(Damage::Restore { files }),
    }
}
