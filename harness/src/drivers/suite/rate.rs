//! How often a scenario fails, and what clean runs then prove.

use std::fmt;
use std::str::FromStr;

/// Limits the runs that a rare failure can demand.
const MAX_CLEAN_RUNS: u32 = 100_000;

/// A number of failures among a number of runs, written as `9/10`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rate {
    pub(crate) failures: u32,
    pub(crate) runs: u32,
}

impl Rate {
    pub(crate) fn add(&mut self, has_failed: bool) {
        self.failures += u32::from(has_failed);
        self.runs += 1;
    }

    /// Returns the probability of this many clean runs in a row if nothing has changed.
    ///
    /// The rate is itself an estimate, so this averages (1 − p)ⁿ over the values of p that the measurement allows,
    /// from a uniform prior. Taking 10/10 as p = 1 would let one clean run prove a fix.
    pub(crate) fn luck(self, clean: u32) -> f64 {
        (0..clean).map(|before| self.next_is_clean(before)).product()
    }

    fn next_is_clean(self, before: u32) -> f64 {
        let (runs, before) = (f64::from(self.runs), f64::from(before));
        (runs - f64::from(self.failures) + 1.0 + before) / (runs + 2.0 + before)
    }

    /// Returns after how many clean runs in a row the probability of luck is at most `limit`.
    pub(crate) fn clean_runs_for(self, limit: f64) -> u32 {
        let mut luck = 1.0;
        let is_enough = |clean: &u32| {
            luck *= self.next_is_clean(clean - 1);
            luck <= limit
        };
        (1..MAX_CLEAN_RUNS).find(is_enough).unwrap_or(MAX_CLEAN_RUNS)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.failures, self.runs)
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |(failures, runs): (&str, &str)| {
            Some(Rate { failures: failures.trim().parse().ok()?, runs: runs.trim().parse().ok()? })
        };
        let rate =
            text.split_once('/').and_then(parse).filter(|rate| rate.runs > 0 && rate.failures <= rate.runs);
        rate.ok_or_else(|| {
            format!("invalid rate `{text}`; write the failures and the runs, such as \"9/10\"")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rarer_and_less_certain_failures_need_more_clean_runs() {
        let needed = |rate: &str| rate.parse::<Rate>().unwrap().clean_runs_for(0.01);
        assert_eq!(["10/10", "5/10", "500/1000", "1/10"].map(needed), [3, 10, 7, 95]);
        assert!((Rate { failures: 1, runs: 1 }.luck(2) - 1.0 / 6.0).abs() < 1e-12);
        for bad in ["", "0/0", "11/10", "90%", "1/2/3", "-1/5"] {
            assert!(bad.parse::<Rate>().is_err(), "{bad}");
        }
    }
}
