//! What a process was seen to be shown.

use serde::Serialize;

/// The clocks of a process, read in its place and compared with the machine's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Reading {
    /// The wall clock shown minus the true one, ns.
    pub offset_ns: i64,
    /// The monotonic clock shown minus the true one, ns: 0 within the uncertainty, or we did harm.
    pub monotonic_offset_ns: i64,
    /// How far either may be off, ns: a clock cannot be read at the same moment as another.
    pub uncertainty_ns: i64,
    /// How far ahead the wall clock was to be, ns: just before it was read, and just after.
    pub expected_ns: [i64; 2],
}

impl Reading {
    /// Whether both clocks were as they were to be, as exactly as that can be known.
    pub fn is_as_expected(&self) -> bool {
        let [least, most] = self.expected();
        (least..=most).contains(&self.offset_ns) && self.monotonic_offset_ns.abs() <= self.uncertainty_ns
    }

    /// Whether a clock that nobody has touched would have been read differently. One that drifts is right
    /// at first, and one that flips every other time.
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
    fn a_right_clock_is_never_taken_for_a_wrong_one() {
        // What was expected of a drift or a standstill: right after it began, and later.
        for (expected, proves) in [([-40, -240], false), ([-150, -350], false), ([-900, -1100], true)] {
            let (faulty, healthy) = (reading(expected[0] - 50, expected), reading(0, expected));
            assert!(faulty.is_as_expected());
            assert_eq!(faulty.proves_fault(), proves, "{expected:?}");
            assert!(!(healthy.is_as_expected() && healthy.proves_fault()), "{expected:?}");
        }
        // A millisecond is plenty.
        assert!(reading(1_000_050, [1_000_000; 2]).proves_fault());
        assert!(!reading(0, [1_000_000; 2]).is_as_expected());
        // A clock that flips while it is read may be here or there.
        let flips = reading(1_000_000, [1_000_000, 0]);
        assert!(flips.is_as_expected() && !flips.proves_fault());
        let harmed = Reading { monotonic_offset_ns: 101, ..reading(0, [0; 2]) };
        assert!(!harmed.is_as_expected());
    }
}
