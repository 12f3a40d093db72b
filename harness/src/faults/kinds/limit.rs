//! Varieties of the `limit` fault.

use machines::nodes::Limits;
use rand_chacha::ChaCha8Rng;

use super::variety::{Definition, Draw, Unit, Variety, effect, log_uniform, varieties};

/// The varieties of `limit`.
pub const VARIETIES: &[Variety] = &varieties::<_, { TABLE.len() }>(TABLE);

const TABLE: &[Definition<Draw<Limits>>] = &[
    Definition::fair(
        "memory",
        "allows only the given number of additional megabytes of address space",
        Some(Unit::Count),
        |amount, rng| Limits { more_memory_mb: Some(count(amount, rng)), ..Limits::default() },
    ),
    Definition::fair(
        "files",
        "allows only the given number of additional open files and connections",
        Some(Unit::Count),
        |amount, rng| Limits { more_files: Some(count(amount, rng)), ..Limits::default() },
    ),
];

/// Draws limits of the given variety, with a random amount if `amount` is `None`.
///
/// # Panics
/// Panics if `variety` is not in [`VARIETIES`].
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> Limits {
    effect(TABLE, variety)(amount, rng)
}

/// Returns whether a correct server may crash under these limits.
pub(crate) fn may_crash(limits: &Limits) -> bool {
    // No `..` here, so that a new limit does not compile until it is classified.
    let Limits { more_memory_mb, more_files } = limits;
    more_memory_mb.is_some() || more_files.is_some()
}

fn count(amount: Option<f64>, rng: &mut ChaCha8Rng) -> u64 {
    amount.unwrap_or_else(|| log_uniform(rng, 1.0, 64.0)) as u64
}
