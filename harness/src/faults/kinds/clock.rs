//! Varieties of the `clock` fault.

use clock::ClockFault;
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::variety::{Definition, Draw, Unit, Variety, effect, log_uniform, varieties};

/// The varieties of `clock`.
pub const VARIETIES: &[Variety] = &varieties::<_, { TABLE.len() }>(TABLE);

const TABLE: &[Definition<Draw<ClockFault>>] = &[
    Definition::fair(
        "offset",
        "sets the clock ahead or behind by the amount",
        Some(Unit::Time),
        |amount, rng| ClockFault::Offset { offset_ms: signed(amount, 50.0, 3_600_000.0, rng) },
    ),
    Definition::fair("jump", "steps the clock by the amount repeatedly", Some(Unit::Time), |amount, rng| {
        ClockFault::Jump {
            by_ms: signed(amount, 20.0, 60_000.0, rng),
            every_ms: rng.random_range(100..=1000),
        }
    }),
    Definition::fair(
        "drift",
        "makes the clock run too fast or too slow",
        Some(Unit::PartsPerMillion),
        |amount, rng| ClockFault::Drift { ppm: signed(amount, 1000.0, 500_000.0, rng) },
    ),
    Definition::fair(
        "strobe",
        "alternates between the correct time and an offset of the amount",
        Some(Unit::Time),
        |amount, rng| ClockFault::Strobe {
            delta_ms: signed(amount, 20.0, 60_000.0, rng),
            period_ms: rng.random_range(2..=50),
        },
    ),
    Definition::fair("freeze", "stops the clock", None, |_, _| ClockFault::Freeze),
];

/// Draws a fault of the given variety, with a random amount if `amount` is `None`.
///
/// # Panics
/// Panics if `variety` is not in [`VARIETIES`].
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> ClockFault {
    effect(TABLE, variety)(amount, rng)
}

/// Returns `amount`, or else a magnitude from `min` to `max` with a random sign.
fn signed(amount: Option<f64>, min: f64, max: f64, rng: &mut ChaCha8Rng) -> i64 {
    amount.unwrap_or_else(|| {
        let size = log_uniform(rng, min, max);
        if rng.random() { size } else { -size }
    }) as i64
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
