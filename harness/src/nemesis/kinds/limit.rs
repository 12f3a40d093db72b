//! Processes that may have little more than they have.

use rand_chacha::ChaCha8Rng;

use super::log_uniform;
use crate::nemesis::class::{Unit, Variety};
use crate::nodes::Limits;

/// What can be limited.
pub const VARIETIES: &[Variety] = &[
    Variety {
        name: "memory",
        summary: "so many more megabytes of address space, and no more",
        amount: Some(Unit::Count),
        fair: true,
    },
    Variety {
        name: "files",
        summary: "so many more open files and connections, and no more",
        amount: Some(Unit::Count),
        fair: true,
    },
];

/// Limits of this variety, drawn where no amount was given.
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> Limits {
    let count = amount.unwrap_or_else(|| log_uniform(rng, 1.0, 64.0)) as u64;
    match variety {
        "memory" => Limits { more_memory_mb: Some(count), more_files: None },
        _ => Limits { more_memory_mb: None, more_files: Some(count) },
    }
}
