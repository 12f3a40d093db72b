//! Varieties of the `clock` fault.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::{log_uniform, random_sign};
use crate::clock::ClockFault;
use crate::nemesis::class::{Unit, Variety};

const fn variety(name: &'static str, summary: &'static str, amount: Option<Unit>) -> Variety {
    Variety { name, summary, amount, fair: true }
}

/// The varieties of `clock`.
pub const VARIETIES: &[Variety] = &[
    variety("offset", "sets the clock ahead or behind by the amount", Some(Unit::Time)),
    variety("jump", "steps the clock by the amount repeatedly", Some(Unit::Time)),
    variety("drift", "makes the clock run too fast or too slow", Some(Unit::PartsPerMillion)),
    variety("strobe", "alternates between the correct time and an offset of the amount", Some(Unit::Time)),
    variety("freeze", "stops the clock", None),
];

/// Draws a fault of the given variety, with a random amount if `amount` is `None`.
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> ClockFault {
    let mut some = |min: f64, max: f64| {
        amount.unwrap_or_else(|| {
            let size = log_uniform(rng, min, max);
            random_sign(rng, size)
        }) as i64
    };
    match variety {
        "offset" => ClockFault::Offset { offset_ms: some(50.0, 3_600_000.0) },
        "jump" => {
            let by_ms = some(20.0, 60_000.0);
            ClockFault::Jump { by_ms, every_ms: rng.random_range(100..=1000) }
        }
        "drift" => ClockFault::Drift { ppm: some(1000.0, 500_000.0) },
        "strobe" => {
            let delta_ms = some(20.0, 60_000.0);
            ClockFault::Strobe { delta_ms, period_ms: rng.random_range(2..=50) }
        }
        _ => ClockFault::Freeze,
    }
}

/// Returns the name of the variety that `fault` belongs to.
pub const fn name(fault: &ClockFault) -> &'static str {
    match fault {
        ClockFault::Offset { .. } => "offset",
        ClockFault::Jump { .. } => "jump",
        ClockFault::Drift { .. } => "drift",
        ClockFault::Strobe { .. } => "strobe",
        ClockFault::Freeze => "freeze",
    }
}
