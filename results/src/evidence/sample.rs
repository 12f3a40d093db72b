//! Compares two shares of failures.

use crate::evidence::thresholds::shares::{GROWTH, MARGIN};
use crate::record::recovery_wait::Counts;

/// Answers and failures.
#[derive(Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) good: f64,
    pub(crate) bad: f64,
}

impl Sample {
    /// Counts only the certain failures.
    pub(crate) fn of_failed(counts: Counts) -> Self {
        Sample { good: counts.answers() as f64, bad: counts.failed as f64 }
    }

    pub(crate) fn total(self) -> f64 {
        self.good + self.bad
    }

    pub(crate) fn share(self) -> f64 {
        self.bad / self.total().max(1.0)
    }

    /// Returns the evidence that more than this share of such requests fail.
    pub(crate) fn evidence_above(self, share: f64) -> f64 {
        if self.share() > share { self.likelihood(self.share()) - self.likelihood(share) } else { 0.0 }
    }

    /// Returns the logarithm of its likelihood, if requests fail with this probability.
    fn likelihood(self, share: f64) -> f64 {
        let term = |count: f64, probability: f64| if count > 0.0 { count * probability.ln() } else { 0.0 };
        term(self.bad, share) + term(self.good, 1.0 - share)
    }

    pub(crate) fn exceeds(self, earlier: Sample) -> bool {
        self.share() >= (GROWTH * earlier.share() + MARGIN).min(earlier.share().midpoint(1.0))
    }

    /// Returns the logarithm of how much better two shares explain the samples than one.
    pub(crate) fn evidence_against(self, earlier: Sample) -> f64 {
        let both = Sample { good: self.good + earlier.good, bad: self.bad + earlier.bad };
        self.likelihood(self.share()) + earlier.likelihood(earlier.share()) - both.likelihood(both.share())
    }

    /// Returns the most evidence that any number of requests with this share could give.
    pub(crate) fn possible_evidence_against(self, earlier: Sample) -> f64 {
        earlier.likelihood(earlier.share()) - earlier.likelihood(self.share())
    }
}
