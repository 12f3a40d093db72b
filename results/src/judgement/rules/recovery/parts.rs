//! Whatever worked before a fault must be seen to work after it, by its share of successes and not by its speed.
//!
//! While a part is open, the run keeps asking. When the recovery limit has passed, the part stands as it is.

use crate::judgement::service::shares::Shares;
use crate::record::recovery_wait::{Counts, PartSeen};
use crate::text::words::{clean, counted, number};

/// So many answers in a row show that a part works. One that fails a fifth of its requests gives them once in 800.
const FULL_STREAK: u64 = 30;
/// After a relapse, a streak must be this many times too long to be luck.
const ODDS_AGAINST_LUCK: f64 = 1000.0;
/// So many requests show a share of failures.
const SAMPLE: u64 = 40;
/// A part is worse if its share of failures has grown by this factor, and by this much more.
const GROWTH: f64 = 1.5;
const MARGIN: f64 = 0.04;
/// The logarithms of the likelihood ratios that prove a change. A steady share reaches the first once in 10,000.
const PROOF_OF_SHARE: f64 = 7.0;
const PROOF_OF_SILENCE: f64 = 5.0;
/// Below this, more requests after the faults cannot make up for too few before them.
const NO_PROOF_POSSIBLE: f64 = 5.0;
/// Fewer failures of a part can be the tail of a recovery.
const MIN_FAILURES: u64 = 3;
/// So many failures, and a third of the requests, do not pass as steady errors that nobody saw before the faults.
const MANY_FAILURES: u64 = 10;
/// A part that is as likely as this to have no success was too rare to claim anything.
const LIKELY: f64 = 0.2;
const MAX_NAME_BYTES: usize = 100;
const MAX_ERROR_BYTES: usize = 200;

/// What a run shows about a part at the end of its wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// It works, or nothing is claimed about it.
    Shown,
    /// It has not worked, but the requests were too few.
    TooFew,
    /// It fails often, but the requests before the faults were too few to call that a change.
    NoBaseline,
    /// It fails with errors that may be refusals.
    Unmarked,
    Broken,
}

/// How much a wait asks of the parts that have not failed since healing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demands {
    /// A streak that a partly broken one is unlikely to give.
    Streak,
    /// One answer.
    Answer,
    /// Nothing.
    NoSymptom,
}

impl Shares {
    /// Returns whether more requests could settle the recovery of a part, or show that an assertion has stopped failing.
    pub fn is_open(&self, demands: Demands, exempt: &[String], now: u64) -> bool {
        self.has_failing_assertion(now) || self.parts(exempt, now).iter().any(|part| part.is_open(demands))
    }

    /// Returns whether a part would count as broken if the wait ended now.
    pub fn has_broken_part(&self, now: u64) -> bool {
        self.parts(&[], now).iter().any(|part| part.standing() == Standing::Broken)
    }
}

/// Answers and failures.
#[derive(Clone, Copy)]
struct Sample {
    good: f64,
    bad: f64,
}

impl Sample {
    fn share(self) -> f64 {
        self.bad / (self.good + self.bad).max(1.0)
    }

    /// Returns the logarithm of its likelihood, if requests fail with this probability.
    fn likelihood(self, share: f64) -> f64 {
        let term = |count: f64, probability: f64| if count > 0.0 { count * probability.ln() } else { 0.0 };
        term(self.bad, share) + term(self.good, 1.0 - share)
    }

    fn exceeds(self, earlier: Sample) -> bool {
        self.share() >= (GROWTH * earlier.share() + MARGIN).min(earlier.share().midpoint(1.0))
    }

    /// Returns the logarithm of how much better two shares explain the samples than one.
    fn evidence_against(self, earlier: Sample) -> f64 {
        let both = Sample { good: self.good + earlier.good, bad: self.bad + earlier.bad };
        self.likelihood(self.share()) + earlier.likelihood(earlier.share()) - both.likelihood(both.share())
    }

    /// Returns the most evidence that any number of requests with this share could give.
    fn possible_evidence_against(self, earlier: Sample) -> f64 {
        earlier.likelihood(earlier.share()) - earlier.likelihood(self.share())
    }
}

impl PartSeen {
    /// Returns the earlier samples in which it worked, each with the recent one. `bad` counts the failures.
    fn comparisons(&self, bad: fn(Counts) -> u64) -> impl Iterator<Item = (Sample, Sample)> {
        let sample = |counts: Counts| Sample { good: counts.answers() as f64, bad: bad(counts) as f64 };
        let earlier = [self.before_faults, self.before_healing].map(sample);
        let lately = sample(self.lately);
        earlier.into_iter().filter(|earlier| earlier.good > 0.0).map(move |earlier| (earlier, lately))
    }

    fn has_worked(&self) -> bool {
        self.before_faults.answers() > 0 || self.before_healing.answers() > 0
    }

    /// Returns whether it never failed before the faults, and mostly does now. A rare part, or one whose requests hang,
    /// has too few of its own to compare, so the whole service says how usual a failure was.
    fn has_turned(&self) -> bool {
        let sample = |counts: Counts| Sample { good: counts.answers() as f64, bad: counts.failed as f64 };
        let since = sample(self.since_healing);
        let was_flawless = self.before_faults.answers() > 0 && self.before_faults.failed == 0;
        was_flawless
            && self.since_healing.failed >= MIN_FAILURES
            && since.share().min(sample(self.lately).share()) >= 0.5
            && since.exceeds(sample(self.service_before_faults))
            && since.evidence_against(sample(self.service_before_faults)) >= PROOF_OF_SILENCE
    }

    fn fails_often_without_precedent(&self) -> bool {
        let is_often = |counts: Counts| 3 * counts.failed >= counts.total();
        self.before_faults.answers() > 0
            && self.service_before_faults.failed == 0
            && self.since_healing.failed >= MANY_FAILURES
            && is_often(self.since_healing)
            && is_often(self.lately)
    }

    /// Returns whether wider parts speak for it: one failure of one operation at one address can be a dead connection.
    fn is_covered(&self) -> bool {
        self.operation.is_some() && self.address.is_some() && self.since_healing.failures() < 2
    }

    /// Returns whether the answers since the last failure are too many to be luck.
    fn has_lasting_streak(&self) -> bool {
        let failures = self.relapses.failures() as f64;
        if failures == 0.0 {
            return self.streak > 0;
        }
        let share = failures / (self.relapses.total() as f64 + 1.0);
        let needed = (ODDS_AGAINST_LUCK * failures).ln() / -(1.0 - share).ln();
        self.streak as f64 >= needed.max(FULL_STREAK as f64 / 2.0)
    }

    pub(crate) fn is_open(&self, demands: Demands) -> bool {
        if !self.has_worked() || !self.is_asked {
            return false;
        }
        let is_as_before = |(earlier, lately): (Sample, Sample)| {
            !lately.exceeds(earlier) || lately.possible_evidence_against(earlier) < NO_PROOF_POSSIBLE
        };
        let has_sample = self.lately.total() >= SAMPLE && self.lately.answers() > 0;
        let is_suspect = self.has_turned() || self.fails_often_without_precedent();
        if has_sample && !is_suspect && self.comparisons(Counts::failures).all(is_as_before) {
            return false;
        }
        match demands {
            Demands::NoSymptom if self.since_healing.failures() == 0 => false,
            Demands::Streak if self.streak < FULL_STREAK => true,
            _ => !self.has_lasting_streak(),
        }
    }

    /// Returns whether the record of a run should keep the counts.
    pub fn is_notable(&self) -> bool {
        self.is_open(Demands::Answer)
    }

    pub(crate) fn standing(&self) -> Standing {
        if !self.is_open(Demands::Answer) {
            return Standing::Shown;
        }
        let is_silent = self.lately.answers() == 0;
        let proof = if is_silent { PROOF_OF_SILENCE } else { PROOF_OF_SHARE };
        let is_worse = |bad| {
            let mut comparisons = self.comparisons(bad);
            comparisons
                .any(|(earlier, lately)| lately.exceeds(earlier) && lately.evidence_against(earlier) >= proof)
        };
        let unserved = |counts: Counts| counts.total() - counts.answers();
        let is_unlikely = |(earlier, lately): (Sample, Sample)| earlier.share().powf(lately.bad) < LIKELY;
        if self.has_turned() || self.since_healing.failed >= MIN_FAILURES && is_worse(|counts| counts.failed)
        {
            Standing::Broken
        } else if self.lately.unmarked + self.lately.usual > 0
            && is_worse(if is_silent { unserved } else { Counts::failures })
        {
            Standing::Unmarked
        } else if self.fails_often_without_precedent() {
            Standing::NoBaseline
        } else if self.since_healing.answers() == 0
            && !self.is_covered()
            && self.comparisons(unserved).any(is_unlikely)
        {
            Standing::TooFew
        } else {
            Standing::Shown
        }
    }

    /// Returns a plural such as `changes at api-2`.
    pub(crate) fn name(&self) -> String {
        let requests = match (&self.operation, self.changes) {
            (Some(f), _) => format!("`{}` requests", clean(f, MAX_NAME_BYTES)),
            (None, Some(true)) => "changes".to_owned(),
            (None, Some(false)) => "reads".to_owned(),
            (None, None) => "requests".to_owned(),
        };
        match &self.address {
            Some(node) => format!("{requests} at {}", clean(node, MAX_NAME_BYTES)),
            None => requests,
        }
    }

    /// Says why it is not shown to work.
    pub(crate) fn reason(&self) -> String {
        let unserved = |counts: Counts| number(counts.total() - counts.answers());
        let (earlier, when) = match self.before_faults.answers() {
            0 => (self.before_healing, "earlier"),
            _ => (self.before_faults, "before the faults"),
        };
        let counts = format!(
            "{} of the last {} {} failed, against {} of {} {when}",
            unserved(self.lately),
            number(self.lately.total()),
            self.name(),
            unserved(earlier),
            number(earlier.total()),
        );
        let error = clean(self.error.as_deref().unwrap_or_default(), MAX_ERROR_BYTES);
        match self.standing() {
            Standing::Unmarked => format!(
                "{counts}, and `{error}` may be a refusal by the application's rules; if it is, mark it as contention"
            ),
            Standing::TooFew => format!(
                "none of the {} succeeded after healing, but clients sent only {}; raise --recovery-limit or --rate",
                self.name(),
                counted(self.since_healing.total(), "request")
            ),
            Standing::NoBaseline => {
                format!("{counts}, which are too few to compare; raise --rate or --fault-interval")
            }
            Standing::Broken | Standing::Shown => counts,
        }
    }
}

/// Returns the part that says most against a recovery. Of two that fail alike, it is the wider one.
pub(crate) fn worst(parts: &[PartSeen]) -> Option<&PartSeen> {
    let quarters = |part: &PartSeen| {
        (part.lately.failures() as f64 / part.lately.total().max(1) as f64 * 4.0).round() as u8
    };
    let open = parts.iter().rev().filter(|part| part.standing() != Standing::Shown);
    open.max_by_key(|part| (part.standing(), quarters(part)))
}

#[cfg(test)]
mod tests;
