//! Measurements of the time that a process sees.

use serde::Serialize;

/// A process's clocks, read from inside the process and compared with the host's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Reading {
    /// The process's wall clock minus the host's.
    pub offset_ns: i64,
    /// The process's monotonic clock minus the host's. This must be 0 within the uncertainty.
    pub monotonic_offset_ns: i64,
    /// The maximum error of either offset, since two clocks cannot be read at the same instant.
    pub uncertainty_ns: i64,
    /// The expected wall clock offset just before and just after the reading.
    pub expected_ns: [i64; 2],
}

impl Reading {
    /// Returns whether both clocks had the expected offset, within the uncertainty.
    pub fn is_as_expected(&self) -> bool {
        let [least, most] = self.expected();
        (least..=most).contains(&self.offset_ns) && self.monotonic_offset_ns.abs() <= self.uncertainty_ns
    }

    /// Returns whether a healthy clock would have given a different reading. This is false at the start
    /// of a drift and during every second period of a strobe.
    pub fn proves_fault(&self) -> bool {
        let [least, most] = self.expected();
        least > self.uncertainty_ns || most < -self.uncertainty_ns
    }

    fn expected(&self) -> [i64; 2] {
        let [before, after] = self.expected_ns;
        [before.min(after) - self.uncertainty_ns, before.max(after) + self.uncertainty_ns]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(offset_ns: i64, expected_ns: [i64; 2]) -> Reading {
        Reading { offset_ns, monotonic_offset_ns: 0, uncertainty_ns: 100, expected_ns }
    }

    #[test]
    fn healthy_clock_is_never_evidence_of_a_fault() {
        // The expected offsets of a drift or freeze, right after injection and later.
        for (expected, proves) in [([-40, -240], false), ([-150, -350], false), ([-900, -1100], true)] {
            let (faulty, healthy) = (reading(expected[0] - 50, expected), reading(0, expected));
            assert!(faulty.is_as_expected());
            assert_eq!(faulty.proves_fault(), proves, "{expected:?}");
            assert!(!(healthy.is_as_expected() && healthy.proves_fault()), "{expected:?}");
        }
        // A millisecond is plenty.
        assert!(reading(1_000_050, [1_000_000; 2]).proves_fault());
        assert!(!reading(0, [1_000_000; 2]).is_as_expected());
        // If a strobe flips during the reading, either offset is acceptable.
        let flips = reading(1_000_000, [1_000_000, 0]);
        assert!(flips.is_as_expected() && !flips.proves_fault());
        let harmed = Reading { monotonic_offset_ns: 101, ..reading(0, [0; 2]) };
        assert!(!harmed.is_as_expected());
    }
}
