//! Descriptions of clock faults.

use serde::{Deserialize, Serialize};

/// How a process's wall clock behaves while a fault is active. Monotonic clocks are never affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClockFault {
    /// The clock has a constant offset and runs at the normal rate.
    Offset {
        /// The offset from the host's clock. Negative values are in the past.
        offset_ms: i64,
    },
    /// The clock jumps immediately and then at regular intervals. The jumps accumulate.
    Jump {
        /// The size of each jump. Negative values jump backwards.
        by_ms: i64,
        /// The interval between jumps.
        every_ms: u64,
    },
    /// The clock runs too fast or too slow.
    Drift {
        /// The rate error in parts per million. 1,000,000 is twice as fast, and negative values are
        /// slow.
        ppm: i64,
    },
    /// The clock alternates between an offset time and the true time, starting with the offset.
    Strobe {
        /// The offset from the host's clock. Negative values are in the past.
        delta_ms: i64,
        /// The interval between changes.
        period_ms: u64,
    },
    /// The clock stops.
    Freeze,
}
