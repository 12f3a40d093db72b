//! Varieties of the `disk` fault.

use disk::internal::Fate;
use disk::{Damage, DiskConditions, FsyncError, PowerFailure};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::variety::{Definition, Draw, Unit, Variety, current_name, effect, log_uniform, varieties};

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

/// How a variety produces its [`DiskFault`].
enum Effect {
    PowerFailure(PowerFailure),
    Conditions(Draw<DiskConditions>),
    /// Like [`Draw`], but also receives the glob of the files to damage.
    Damage(fn(String, Option<f64>, &mut ChaCha8Rng) -> Damage),
}

/// The name of the variety that requires POSIX durability rules from the start of the run.
pub const LOSE_NAMES: &str = "lose-names";

/// The varieties that act on the one call at which their trigger has stopped the server.
pub(crate) const FAIL_CALL: &str = "fail-call";
pub(crate) const STALL_CALL: &str = "stall-call";

/// The varieties of `disk`.
pub const VARIETIES: &[Variety] = &varieties::<_, { TABLE.len() }>(TABLE);

const TABLE: &[Definition<Effect>] = &[
    Definition::fair(
        "lose-unsynced",
        "power failure: all data that was not fsynced is lost",
        None,
        Effect::PowerFailure(PowerFailure::LoseUnsynced),
    ),
    Definition::opt_in(
        LOSE_NAMES,
        "power failure with strict POSIX rules: unsynced directory entries are lost too",
        None,
        Effect::PowerFailure(PowerFailure::LoseUnsynced),
    ),
    Definition::fair(
        "torn",
        "power failure: a prefix of the unsynced writes survives, the last one partially",
        None,
        Effect::PowerFailure(PowerFailure::Torn),
    ),
    Definition::fair(
        "reordered",
        "power failure: an arbitrary subset of the unsynced writes survives",
        None,
        Effect::PowerFailure(PowerFailure::Reordered),
    ),
    Definition::fair(
        "slow-fsync",
        "delays each fsync by the amount",
        Some(Unit::Time),
        Effect::Conditions(|amount, rng| DiskConditions {
            fsync_delay_ms: amount.unwrap_or_else(|| log_uniform(rng, 5.0, 500.0)).abs() as u64,
            ..DiskConditions::default()
        }),
    ),
    Definition::fair(
        "hang-fsync",
        "blocks fsync until the fault is healed",
        None,
        Effect::Conditions(|_, _| DiskConditions { fsync_hangs: true, ..DiskConditions::default() }),
    ),
    Definition::fair(
        "full",
        "fails writes that need more space",
        None,
        Effect::Conditions(|_, _| DiskConditions { full: true, ..DiskConditions::default() }),
    ),
    Definition::fair(
        "write-error",
        "fails the given share of writes",
        Some(Unit::Share),
        Effect::Conditions(|amount, rng| DiskConditions {
            write_error: share(amount, rng),
            ..DiskConditions::default()
        }),
    ),
    Definition::fair(
        "read-error",
        "fails the given share of reads",
        Some(Unit::Share),
        Effect::Conditions(|amount, rng| DiskConditions {
            read_error: share(amount, rng),
            ..DiskConditions::default()
        }),
    ),
    Definition::fair(
        "fsync-error",
        "fails one fsync, drops its data and reports success afterwards, as Linux does",
        None,
        Effect::Conditions(|_, _| DiskConditions {
            fsync_error: FsyncError::Once,
            ..DiskConditions::default()
        }),
    ),
    Definition::opt_in(
        "flip-on-read",
        "flips a bit in the given share of reads",
        Some(Unit::Share),
        Effect::Conditions(|amount, rng| DiskConditions {
            flip_on_read: share(amount, rng),
            ..DiskConditions::default()
        }),
    ),
    Definition::opt_in(
        "flip",
        "flips the given number of bits in each file while the server is down",
        Some(Unit::Count),
        Effect::Damage(|files, amount, rng| Damage::Flip {
            files,
            bits: amount.map_or_else(|| rng.random_range(1..=8), |bits| bits as u32),
        }),
    ),
    Definition::opt_in(
        "truncate",
        "cuts up to the given number of bytes off each file while the server is down",
        Some(Unit::Count),
        Effect::Damage(|files, amount, rng| Damage::Truncate {
            files,
            bytes: amount.unwrap_or_else(|| log_uniform(rng, 1.0, 10_000.0)) as u64,
        }),
    ),
    Definition::opt_in(
        "rollback",
        "replaces the data with an older copy while the server is down",
        None,
        Effect::Damage(|files, _, _| Damage::Restore { files }),
    ),
    Definition::opt_in(
        FAIL_CALL,
        "fails the one call that --when names, and restarts the server at healing",
        None,
        Effect::Conditions(|_, _| DiskConditions::default()),
    ),
    Definition::opt_in(
        STALL_CALL,
        "blocks the one call that --when names until the fault is healed",
        None,
        Effect::Conditions(|_, _| DiskConditions::default()),
    ),
];

/// Returns what a variety does to a caught call, if it needs one.
pub(crate) fn fate(variety: &str) -> Option<Fate> {
    match variety {
        FAIL_CALL => Some(Fate::Fail),
        STALL_CALL => Some(Fate::Stall),
        _ => None,
    }
}

impl DiskFault {
    /// Returns whether a correct server may crash, or refuse to start, because of this fault.
    ///
    /// This follows from the effect and not from the variety's name, because a schedule file can combine
    /// conditions under any name. Every case is listed, so a new one does not compile until it is classified.
    pub(crate) fn may_crash(&self) -> bool {
        match *self {
            DiskFault::PowerFailure(
                PowerFailure::LoseUnsynced | PowerFailure::Torn | PowerFailure::Reordered,
            )
            | DiskFault::Damage(Damage::Restore { .. }) => false,
            DiskFault::Damage(Damage::Flip { .. } | Damage::Truncate { .. }) => true,
            DiskFault::Conditions(DiskConditions {
                read_error,
                write_error,
                flip_on_read,
                fsync_error,
                fsync_hangs,
                full,
                // A slow disk is no reason to crash.
                fsync_delay_ms: _,
            }) => {
                let fsync_fails = match fsync_error {
                    FsyncError::None => false,
                    FsyncError::Once | FsyncError::Always => true,
                };
                fsync_fails || fsync_hangs || full || [read_error, write_error, flip_on_read] != [0.0; 3]
            }
        }
    }
}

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
    let damaging = TABLE.iter().filter(|row| matches!(row.effect, Effect::Damage(_)));
    let names: Vec<&str> = damaging.map(|row| row.variety.name).collect();
    if !variety.is_some_and(|variety| names.contains(&current_name(variety))) {
        let names = names.join("`, `disk:");
        return Some(format!("only `disk:{names}` take a glob, as in `disk:flip(**/*.log)=3`"));
    }
    let error = glob::Pattern::new(files).err()?;
    Some(format!("invalid glob `{files}` ({error}); for example, `**/*.log` matches logs in all directories"))
}

/// Draws a fault of the given variety, with a random amount if `amount` is `None`. The glob `files`,
/// relative to the data directory, restricts damage to the matching files.
///
/// # Panics
/// Panics if `variety` is not in [`VARIETIES`].
pub fn draw(variety: &str, amount: Option<f64>, files: Option<&str>, rng: &mut ChaCha8Rng) -> DiskFault {
    match effect(TABLE, variety) {
        Effect::PowerFailure(failure) => DiskFault::PowerFailure(*failure),
        Effect::Conditions(draw) => DiskFault::Conditions(draw(amount, rng)),
        Effect::Damage(draw) => DiskFault::Damage(draw(files.unwrap_or("**").to_owned(), amount, rng)),
    }
}

fn share(amount: Option<f64>, rng: &mut ChaCha8Rng) -> f64 {
    amount.unwrap_or_else(|| log_uniform(rng, 0.001, 0.1))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn only_failing_or_corrupting_varieties_explain_a_crash() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let names = VARIETIES.iter().map(|variety| variety.name);
        let crashing: Vec<_> = names.filter(|name| draw(name, None, None, &mut rng).may_crash()).collect();
        assert_eq!(
            crashing.join(" "),
            "hang-fsync full write-error read-error fsync-error flip-on-read flip truncate"
        );
    }
}
