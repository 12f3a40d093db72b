//! What can be wrong with a clock, as data.

use serde::{Deserialize, Serialize};

/// How the wall clock of a process goes wrong for as long as the fault lasts. Monotonic clocks are
/// never touched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClockFault {
    /// It shows another time, and runs as fast as it should.
    Offset {
        /// Ahead of the machine's clock, or behind it if negative.
        offset_ms: i64,
    },
    /// It jumps again and again, further each time, and at once for the first time.
    Jump {
        /// How far each time; backwards if negative.
        by_ms: i64,
        /// How often.
        every_ms: u64,
    },
    /// It runs too fast, or too slow if negative.
    Drift {
        /// Parts per million: 1,000,000 is twice as fast.
        ppm: i64,
    },
    /// It flips between the right time and another, beginning with the other.
    Strobe {
        /// How far the other time is ahead; behind if negative.
        delta_ms: i64,
        /// From one flip to the next.
        period_ms: u64,
    },
    /// It stands still.
    Freeze,
}
