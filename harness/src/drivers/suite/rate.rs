//! How often a scenario fails, and what clean runs then prove.

use std::fmt;
use std::str::FromStr;

/// Limits the runs that a rare failure can demand.
const MAX_CLEAN_RUNS: u32 = 100_000;
/// An estimate weighs as much as this many runs, or as one failure if that takes more.
const ESTIMATE_RUNS: f64 = 20.0;
const NOT_TRIED: &str = "not tried";

/// A number of failures among a number of runs, written as `9/10`. The default is `not tried`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rate {
    pub(crate) failures: u32,
    pub(crate) runs: u32,
    /// Whether no such runs took place. It is then written as `about 5%`.
    pub(crate) is_estimate: bool,
}

impl Rate {
    /// Assumes that this share of the runs fails.
    pub(crate) fn estimate(share: f64) -> Self {
        let runs = share.recip().round().max(ESTIMATE_RUNS);
        Rate { failures: (share * runs).floor().max(1.0) as u32, runs: runs as u32, is_estimate: true }
    }

    /// Completes a sentence that begins with the name of a case.
    pub(crate) fn describe(self) -> String {
        match self {
            Rate { runs: 0, .. } => "has no measured rate".to_owned(),
            Rate { is_estimate: true, .. } => {
                format!("has no measured rate, and is assumed to fail in {self} of runs")
            }
            Rate { failures, runs, .. } => format!("failed in {failures} of {runs} runs"),
        }
    }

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
        if self.runs == 0 {
            return f.write_str(NOT_TRIED);
        }
        if !self.is_estimate {
            return write!(f, "{}/{}", self.failures, self.runs);
        }
        let percent = 100.0 * f64::from(self.failures) / f64::from(self.runs);
        let two_digits: f64 = format!("{percent:.1e}").parse().unwrap_or(percent);
        write!(f, "about {two_digits}%")
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == NOT_TRIED {
            return Ok(Rate::default());
        }
        let percent =
            text.strip_prefix("about ").and_then(|rest| rest.strip_suffix('%')?.trim().parse::<f64>().ok());
        if let Some(percent) = percent.filter(|percent| *percent > 0.0 && *percent <= 100.0) {
            return Ok(Rate::estimate(percent / 100.0));
        }
        let parse = |(failures, runs): (&str, &str)| {
            Some(Rate {
                failures: failures.trim().parse().ok()?,
                runs: runs.trim().parse().ok()?,
                is_estimate: false,
            })
        };
        let rate =
            text.split_once('/').and_then(parse).filter(|rate| rate.runs > 0 && rate.failures <= rate.runs);
        rate.ok_or_else(|| {
            format!(
                "invalid rate `{text}`; write the failures and the runs, such as \"9/10\", or \"about 5%\""
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_runs_that_took_place_are_told_as_a_count() {
        for text in ["about 5%", "about 35%", "about 100%", "about 0.012%", "not tried", "1/20"] {
            let rate: Rate = text.parse().unwrap();
            assert_eq!(rate.to_string(), text);
            assert_eq!(rate.describe().contains("failed"), text == "1/20");
        }
    }

    #[test]
    fn rarer_and_less_certain_failures_need_more_clean_runs() {
        let needed = |rate: &str| rate.parse::<Rate>().unwrap().clean_runs_for(0.01);
        assert_eq!(["10/10", "5/10", "500/1000", "1/10"].map(needed), [3, 10, 7, 95]);
        assert!((Rate { failures: 1, runs: 1, is_estimate: false }.luck(2) - 1.0 / 6.0).abs() < 1e-12);
        for bad in ["", "0/0", "11/10", "90%", "1/2/3", "-1/5", "about 0%", "about 101%", "about NaN%"] {
            assert!(bad.parse::<Rate>().is_err(), "{bad}");
        }
    }
}
