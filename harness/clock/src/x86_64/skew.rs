//! What a clock that goes wrong shows at each moment, as plain arithmetic.
//!
//! The instructions in [`code`](super::code) do the same with the same numbers, so a fault is
//! written down once and then needs nobody to drive it: it flips and jumps on time however busy
//! the machine is.

use super::super::ClockFault;

/// Farther from the truth than this no clock is led, ns: a hundred years, so that sums stay within
/// 64 bits.
const MAX_OFFSET_NS: i64 = 100 * 365 * 86_400 * 1_000_000_000;
/// A hundred times too fast is as fast as it gets; slower than standing still is backwards.
const MAX_PPM: i64 = 100_000_000;
const FROZEN_PPM: i64 = -1_000_000;

/// How a clock goes, as a function of the true time.
///
/// `shown = true + t × rate + step × steps`, where `t` is the time since it began to go wrong, and
/// `steps` counts periods: it begins with 1, so that the clock is wrong at once.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Skew {
    /// When it began, ns since 1970.
    pub since_ns: i64,
    /// What it gains per ns, in units of 2⁻³².
    pub rate: i64,
    /// Periods per ns, in units of 2⁻⁶⁴; 0 for one period that never ends.
    pub periods_per_ns: u64,
    /// Which bits of the number of steps count: the last one alone makes the clock flip.
    pub steps_mask: u64,
    /// No more steps than that.
    pub max_steps: u64,
    /// How far each step leads, ns.
    pub step_ns: i64,
}

impl Skew {
    /// The course of a clock that goes wrong from `now_ns` on.
    ///
    /// # Errors
    /// A reason, for numbers that no clock can follow.
    pub fn new(fault: ClockFault, now_ns: i64) -> Result<Skew, &'static str> {
        let healthy = Skew { since_ns: now_ns, steps_mask: u64::MAX, ..Skew::default() };
        Ok(match fault {
            ClockFault::Offset { offset_ms } => {
                Skew { step_ns: distance_ns(offset_ms)?, max_steps: 1, ..healthy }
            }
            ClockFault::Jump { by_ms, every_ms } => {
                let step_ns = distance_ns(by_ms)?;
                // Then it stays where it is, instead of running over.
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

    /// What is shown at a moment, ns since 1970, and never less than 0.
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
        .ok_or("it would be more than a hundred years away; choose a smaller offset")
}

/// Rounded up, so that the end of a period belongs to the next one.
fn per_ns(period_ms: u64) -> Result<u64, &'static str> {
    match period_ms.checked_mul(1_000_000) {
        None => Err("its period is longer than five hundred years; choose a shorter one"),
        Some(0) => Err("its period is 0; from 1 ms on it can be done"),
        Some(period_ns) => Ok(u64::MAX / period_ns + 1),
    }
}

fn rate(ppm: i64) -> Result<i64, &'static str> {
    match ppm {
        ..FROZEN_PPM => Err("below -1000000 ppm it would run backwards; let it jump backwards instead"),
        FROZEN_PPM..=MAX_PPM => Ok(((i128::from(ppm) << 32) / 1_000_000) as i64),
        _ => Err("it would be more than a hundred times too fast; choose at most 100000000 ppm"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEGAN: i64 = 1_700_000_000_000_000_000;
    const MS: i64 = 1_000_000;

    /// How far ahead the clock is so many ms after it began to go wrong, ms.
    fn ahead_ms(fault: ClockFault, after_ms: &[i64]) -> Vec<i64> {
        let skew = Skew::new(fault, BEGAN).expect("a fault that makes sense");
        let ahead = |after: &i64| {
            let now = BEGAN + after * MS;
            (skew.shown_ns(now) - now) / MS
        };
        after_ms.iter().map(ahead).collect()
    }

    #[test]
    fn each_fault_takes_its_course() {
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
    fn no_clock_runs_over() {
        let century = 100 * 365 * 86_400_000;
        let years = ClockFault::Jump { by_ms: 86_400_000, every_ms: 1 };
        assert_eq!(ahead_ms(years, &[60_000, 600_000]), [century; 2]);
        let back = ClockFault::Offset { offset_ms: -century };
        let skew = Skew::new(back, BEGAN).expect("a fault that makes sense");
        assert_eq!(skew.shown_ns(BEGAN), 0, "there is no time before 1970");
        assert_eq!(ahead_ms(ClockFault::Jump { by_ms: 0, every_ms: 1 }, &[5]), [0]);
    }

    #[test]
    fn what_no_clock_can_follow_is_refused() {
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
