//! Varieties of the `disk` fault.

use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::log_uniform;
use crate::disk::{Damage, DiskConditions, FsyncError, PowerFailure};
use crate::nemesis::class::{Unit, Variety};

#[doc(hidden)]
pub use crate::compat::faults::disk::*;

/// The effect of a disk fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskFault {
    /// Kills the server and leaves its disk as a power failure would.
    PowerFailure(PowerFailure),
    /// Applies these conditions while the fault is active.
    Conditions(DiskConditions),
    /// Kills the server and damages its files.
    Damage(Damage),
}

const fn fair(name: &'static str, summary: &'static str, amount: Option<Unit>) -> Variety {
    Variety { name, summary, amount, fair: true }
}

const fn unfair(name: &'static str, summary: &'static str, amount: Option<Unit>) -> Variety {
    Variety { name, summary, amount, fair: false }
}

/// The name of the variety that requires POSIX durability rules from the start of the run.
pub const LOSE_NAMES: &str = "lose-names";

/// The varieties of `disk`.
pub const VARIETIES: &[Variety] = &[
    fair("lose-unsynced", "power failure: all data that was not fsynced is lost", None),
    unfair(
        LOSE_NAMES,
        "power failure with strict POSIX rules: entries of directories that were not fsynced are lost too",
        None,
    ),
    fair("torn", "power failure: a prefix of the unsynced writes survives, the last one partially", None),
    fair("reordered", "power failure: an arbitrary subset of the unsynced writes survives", None),
    fair("slow-fsync", "delays each fsync by the amount", Some(Unit::Time)),
    fair("hang-fsync", "blocks fsync until the fault is healed", None),
    fair("full", "fails writes that need more space", None),
    fair("write-error", "fails the given share of writes", Some(Unit::Share)),
    fair("read-error", "fails the given share of reads", Some(Unit::Share)),
    fair(
        "fsync-error",
        "fails one fsync, drops its data and reports success afterwards, as Linux does",
        None,
    ),
    unfair("flip-on-read", "flips a bit in the given share of reads", Some(Unit::Share)),
    unfair("flip", "flips the given number of bits in each file while the server is down", Some(Unit::Count)),
    unfair(
        "truncate",
        "cuts up to the given number of bytes off each file while the server is down",
        Some(Unit::Count),
    ),
    unfair("restore", "replaces the data with an older copy while the server is down", None),
];

/// The varieties that damage files at rest and accept a glob.
const AT_REST: [&str; 3] = ["flip", "truncate", "restore"];

/// Splits a fault such as `disk:flip(**/*.log)=3` into the text without the glob and the glob.
pub fn split_files(text: &str) -> (String, Option<&str>) {
    let parts = text.split_once('(').and_then(|(before, rest)| {
        let (files, after) = rest.rsplit_once(')')?;
        Some((format!("{before}{after}"), Some(files)))
    });
    parts.unwrap_or_else(|| (text.to_owned(), None))
}

/// Returns an error message if the variety accepts no glob or the glob is invalid.
pub fn files_error(variety: Option<&str>, files: &str) -> Option<String> {
    if !variety.is_some_and(|variety| AT_REST.contains(&variety)) {
        let [flip, truncate, restore] = AT_REST;
        return Some(format!(
            "files can be chosen for `disk:{flip}`, `disk:{truncate}` and `disk:{restore}` only, such as `disk:flip(**/*.log)=3`"
        ));
    }
    let error = glob::Pattern::new(files).err()?;
    Some(format!("invalid glob `{files}` ({error}); for example, `**/*.log` matches logs in all directories"))
}

/// Draws a fault of the given variety, with a random amount if `amount` is `None`. The glob `files`,
/// relative to the data directory, restricts damage to the matching files.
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
