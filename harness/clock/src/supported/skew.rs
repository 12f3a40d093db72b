//! Clock faults as functions of the true time.
//!
//! The hooks in [`code`](super::code) evaluate the same formula. A fault is written once and needs no
//! driver thread, so jumps and strobes stay on time on a busy machine.

use super::super::ClockFault;

/// The maximum offset, 100 years, which keeps sums within 64 bits.
const MAX_OFFSET_NS: i64 = 100 * 365 * 86_400 * 1_000_000_000;
/// The maximum drift, 100 seconds gained per second.
const MAX_PPM: i64 = 100_000_000;
const FROZEN_PPM: i64 = -1_000_000;

/// A mapping from the true time to the time that the process sees.
///
/// `shown = true + t × rate + step × steps`, where `t` is the time since injection and `steps` counts
/// periods. The count starts at 1, so the fault takes effect immediately.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Skew {
    /// The time of injection, in nanoseconds since the Unix epoch.
    pub since_ns: i64,
    /// The time gained per nanosecond, in units of 2⁻³² ns.
    pub rate: i64,
    /// Periods per ns, in units of 2⁻⁶⁴; 0 for one period that never ends.
    pub periods_per_ns: u64,
    /// A mask for the step count. A mask of 1 produces a strobe.
    pub steps_mask: u64,
    pub max_steps: u64,
    /// The offset added by each step.
    pub step_ns: i64,
}

impl Skew {
    /// Returns the skew for a fault injected at `now_ns`.
    ///
    /// # Errors
    /// Returns the reason if a parameter is out of range.
    pub fn new(fault: ClockFault, now_ns: i64) -> Result<Skew, &'static str> {
        let healthy = Skew { since_ns: now_ns, steps_mask: u64::MAX, ..Skew::default() };
        Ok(match fault {
            ClockFault::Offset { offset_ms } => {
                Skew { step_ns: distance_ns(offset_ms)?, max_steps: 1, ..healthy }
            }
            ClockFault::Jump { by_ms, every_ms } => {
                let step_ns = distance_ns(by_ms)?;
                // Stop jumping at the maximum offset to avoid overflow.
                let max_steps = (MAX_OFFSET_NS / step_ns.abs().max(1)).unsigned_abs();
                Skew { step_ns, max_steps, periods_per_ns: per_ns(every_ms)?, ..healthy }
            }
            ClockFault::Strobe { delta_ms, period_ms } => Skew {
                step_ns: distance_ns(delta_ms)?,
                steps_mask: 1,
                max_steps: 1,
                periods_per_ns: per_ns(period_ms)?,
                ..healthy
            },
            ClockFault::Drift { ppm } => Skew { rate: rate(ppm)?, ..healthy },
            ClockFault::Freeze => Skew { rate: rate(FROZEN_PPM)?, ..healthy },
        })
    }

    /// Returns the faulty time in nanoseconds since the Unix epoch, clamped at 0.
    pub fn shown_ns(&self, true_ns: i64) -> i64 {
        let elapsed = true_ns.wrapping_sub(self.since_ns).max(0);
        let gained = (i128::from(elapsed) * i128::from(self.rate)) >> 32;
        let periods = (u128::from(elapsed.unsigned_abs()) * u128::from(self.periods_per_ns)) >> 64;
        let steps = ((periods as u64 + 1) & self.steps_mask).min(self.max_steps);
        let stepped = self.step_ns.wrapping_mul(steps as i64);
        true_ns.wrapping_add(gained as i64).wrapping_add(stepped).max(0)
    }
}

fn distance_ns(ms: i64) -> Result<i64, &'static str> {
    ms.checked_mul(1_000_000)
        .filter(|ns| ns.abs() <= MAX_OFFSET_NS)
        .ok_or("the offset exceeds 100 years; choose a smaller one")
}

/// Rounded up, so that the end of a period belongs to the next one.
fn per_ns(period_ms: u64) -> Result<u64, &'static str> {
    match period_ms.checked_mul(1_000_000) {
        None => Err("the period exceeds 500 years; choose a shorter one"),
        Some(0) => Err("the period is 0; choose at least 1 ms"),
        Some(period_ns) => Ok(u64::MAX / period_ns + 1),
    }
}

fn rate(ppm: i64) -> Result<i64, &'static str> {
    match ppm {
        ..FROZEN_PPM => Err("below -1000000 ppm, the clock would run backwards; use a negative jump instead"),
        FROZEN_PPM..=MAX_PPM => Ok(((i128::from(ppm) << 32) / 1_000_000) as i64),
        _ => Err("the drift is too large; choose at most 100000000 ppm"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEGAN: i64 = 1_700_000_000_000_000_000;
    const MS: i64 = 1_000_000;

    /// Returns the clock's offset at each of the given times after injection.
    fn ahead_ms(fault: ClockFault, after_ms: &[i64]) -> Vec<i64> {
        let skew = Skew::new(fault, BEGAN).expect("a valid fault");
        let ahead = |after: &i64| {
            let now = BEGAN + after * MS;
            (skew.shown_ns(now) - now) / MS
        };
        after_ms.iter().map(ahead).collect()
    }

    #[test]
    fn each_fault_produces_expected_offsets() {
        let after = [0, 1, 99, 100, 199, 200, 1000, 86_400_000];
        let offset = ClockFault::Offset { offset_ms: -5000 };
        assert_eq!(ahead_ms(offset, &after), [-5000; 8]);
        let jump = ClockFault::Jump { by_ms: 10, every_ms: 100 };
        assert_eq!(ahead_ms(jump, &after), [10, 10, 10, 20, 20, 30, 110, 8_640_010]);
        let strobe = ClockFault::Strobe { delta_ms: 7, period_ms: 100 };
        assert_eq!(ahead_ms(strobe, &after), [7, 7, 7, 0, 0, 7, 7, 7]);
        let drift = ClockFault::Drift { ppm: 1_000_000 };
        assert_eq!(ahead_ms(drift, &after), after);
        let slow = ClockFault::Drift { ppm: -500_000 };
        assert_eq!(ahead_ms(slow, &[0, 2, 1000]), [0, -1, -500]);
        assert_eq!(ahead_ms(ClockFault::Freeze, &after), after.map(|ms| -ms));
    }

    #[test]
    fn offsets_do_not_overflow() {
        let century = 100 * 365 * 86_400_000;
        let years = ClockFault::Jump { by_ms: 86_400_000, every_ms: 1 };
        assert_eq!(ahead_ms(years, &[60_000, 600_000]), [century; 2]);
        let back = ClockFault::Offset { offset_ms: -century };
        let skew = Skew::new(back, BEGAN).expect("a valid fault");
        assert_eq!(skew.shown_ns(BEGAN), 0, "the time is clamped at the Unix epoch");
        assert_eq!(ahead_ms(ClockFault::Jump { by_ms: 0, every_ms: 1 }, &[5]), [0]);
    }

    #[test]
    fn rejects_out_of_range_faults() {
        for fault in [
            ClockFault::Offset { offset_ms: i64::MAX },
            ClockFault::Offset { offset_ms: i64::MIN },
            ClockFault::Jump { by_ms: 1, every_ms: 0 },
            ClockFault::Strobe { delta_ms: 1, period_ms: 0 },
            ClockFault::Strobe { delta_ms: 1, period_ms: u64::MAX },
            ClockFault::Drift { ppm: -1_000_001 },
            ClockFault::Drift { ppm: i64::MAX },
        ] {
            assert!(Skew::new(fault, BEGAN).is_err(), "{fault:?}");
        }
    }
}
