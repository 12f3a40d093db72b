//! Varieties of the `limit` fault.

use rand_chacha::ChaCha8Rng;

use super::log_uniform;
use crate::nemesis::class::{Unit, Variety};
use crate::nodes::Limits;

/// The varieties of `limit`.
pub const VARIETIES: &[Variety] = &[
    Variety {
        name: "memory",
        summary: "allows only the given number of additional megabytes of address space",
        amount: Some(Unit::Count),
        fair: true,
    },
    Variety {
        name: "files",
        summary: "allows only the given number of additional open files and connections",
        amount: Some(Unit::Count),
        fair: true,
    },
];

/// Draws limits of the given variety, with a random amount if `amount` is `None`.
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> Limits {
    let count = amount.unwrap_or_else(|| log_uniform(rng, 1.0, 64.0)) as u64;
    match variety {
        "memory" => Limits { more_memory_mb: Some(count), more_files: None },
        _ => Limits { more_memory_mb: None, more_files: Some(count) },
    }
}
