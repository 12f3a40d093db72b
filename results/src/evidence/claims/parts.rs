//! Whatever worked before a fault must be seen to work after it, by its share of successes and not by its speed.
//!
//! While a part is open, the run keeps asking. When the recovery limit has passed, the part stands as it is.

use crate::evidence::ledger::Ledger;
use crate::evidence::sample::Sample;
use crate::evidence::thresholds::shares::{
    DECLINE, FULL_STREAK, LIKELY, MANY_FAILURES, MIN_FAILURES, MISSED, MOSTLY, NO_PROOF_POSSIBLE,
    ODDS_AGAINST_LUCK, OFTEN, PROOF_OF_SHARE, PROOF_OF_SILENCE, SAMPLE, STREAK_OF_SUSPECT, SUSPICION,
};
use crate::record::recovery_wait::{ClientsSeen, Counts, PartSeen};
use crate::text::words::{clean, counted, number};

pub(crate) const CHANGES: &str = "changes";
pub(super) const READS: &str = "reads";
const MAX_NAME_BYTES: usize = 100;
const MAX_ERROR_BYTES: usize = 200;

/// What a run shows about a part at the end of its wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// It works, or nothing is claimed about it.
    Shown,
    /// It has not worked, but the requests were too few.
    TooFew,
    /// It fails often, but that began before the faults, or the requests before them were too few to compare.
    NoBaseline,
    /// It fails with errors that may be refusals.
    Unmarked,
    /// It works, but so slowly that some of its requests time out.
    Slow,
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

impl Ledger {
    /// Returns whether more requests could settle the recovery of a part, or show that an assertion has stopped failing.
    pub fn is_open(&self, demands: Demands, exempt: &[String], now: u64) -> bool {
        let is_open =
            |part: &PartSeen| part.is_open(demands) || demands != Demands::NoSymptom && part.may_relapse();
        now < self.assertions_stop_at() || self.judged_parts(exempt, now).iter().any(is_open)
    }

    /// Adds the requests on new connections, unless another part fails. That one says more about the defect.
    fn judged_parts(&self, exempt: &[String], now: u64) -> Vec<PartSeen> {
        let mut parts = self.parts(exempt, now);
        if worst(&parts).is_none() {
            parts.extend(self.see_own_connections(exempt, now));
        }
        parts
    }

    /// Puts the parts whose recovery is not plain to see into `seen`, and what these counts could have shown.
    pub(super) fn conclude(&self, exempt: &[String], now: u64, seen: &mut ClientsSeen) {
        let parts = self.judged_parts(exempt, now);
        seen.least_percent = parts.first().and_then(PartSeen::least_percent);
        seen.parts = Some(parts.into_iter().filter(|part| part.is_open(Demands::Answer)).collect());
    }

    /// Returns whether some reads have failed, and further changes would say nothing more.
    pub fn has_only_reads_in_doubt(&self, exempt: &[String], now: u64) -> bool {
        let parts = self.parts(exempt, now);
        let is_open =
            |changes, demands| parts.iter().any(|it| it.changes == Some(changes) && it.is_open(demands));
        is_open(false, Demands::NoSymptom) && !is_open(true, Demands::Streak)
    }

    /// Returns whether the reads at an address seem to work, but are too few to rule out luck.
    pub(super) fn has_few_good_reads(&self, exempt: &[String]) -> bool {
        self.reads_by_address(exempt).any(|reads| {
            let has_just_failed = reads.streak == 0 && reads.since_healing.total() > 0;
            reads.has_worked() && !has_just_failed && reads.streak < STREAK_OF_SUSPECT
        })
    }

    /// Returns whether the verdict may depend on a part that has had too few requests, as one whose requests hang.
    pub(super) fn lacks_requests(&self, exempt: &[String], now: u64) -> bool {
        let parts = self.judged_parts(exempt, now);
        let is_suspect = |part: &PartSeen| part.is_open(Demands::Answer) && part.is_suspect();
        let mut broken = parts.iter().filter(|part| part.standing() == Standing::Broken).peekable();
        match broken.peek() {
            Some(_) => broken.all(|part| part.may_have_come_back() || part.may_be_unlucky()),
            None => parts.iter().any(is_suspect),
        }
    }

    /// Returns the share of successes if the failures are spread as evenly as those of a rate limit.
    pub(super) fn share_under_overload(&self, exempt: &[String], now: u64) -> Option<f64> {
        let whole = self.parts(exempt, now).into_iter().next()?;
        let failed = Sample::of_failed(whole.lately).share();
        let is_even = whole.streak.max(whole.streak_between_relapses) < FULL_STREAK;
        (whole.standing() >= Standing::Slow && is_even && (OFTEN..1.0).contains(&failed))
            .then_some(1.0 - failed)
    }

    /// Returns the number of answers since the last failure of any part.
    pub(super) fn streak(&self, exempt: &[String], now: u64) -> u64 {
        self.parts(exempt, now).first().map_or(0, |whole| whole.streak)
    }

    /// Returns whether a part would count as broken if the wait ended now.
    pub fn has_broken_part(&self, now: u64) -> bool {
        self.parts(&[], now).iter().any(|part| part.standing() == Standing::Broken)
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

    /// Returns the smallest share of failures that its requests since healing would have met, and that those before
    /// the faults could prove to be new.
    fn least_percent(&self) -> Option<u8> {
        let earlier = Sample::of_failed(self.before_faults);
        let is_found = |percent: &u8| {
            let later = Sample { good: f64::from(100 - percent), bad: f64::from(*percent) };
            let passes = (1.0 - later.share()).powf(self.since_healing.total() as f64);
            passes <= MISSED
                && later.exceeds(earlier)
                && later.possible_evidence_against(earlier) >= PROOF_OF_SHARE
        };
        (1..100).find(is_found).filter(|_| !self.is_shard && !self.is_new_connections)
    }

    fn has_worked(&self) -> bool {
        self.before_faults.answers() > 0 || self.before_healing.answers() > 0
    }

    /// Returns whether it never failed before the faults, and often does now. A rare part, or one whose requests hang,
    /// has too few of its own to compare, so the whole service says how usual a failure was.
    fn has_turned(&self) -> bool {
        // One operation may often fail by its nature, and have had a lucky start.
        let has_address_turned = self.operation.is_none() && self.fails_unlike_service(OFTEN, PROOF_OF_SHARE);
        self.before_faults.failed == 0
            && (has_address_turned || self.fails_unlike_service(MOSTLY, PROOF_OF_SILENCE))
    }

    fn fails_unlike_service(&self, share: f64, proof: f64) -> bool {
        Sample::of_failed(self.since_healing).exceeds(Sample::of_failed(self.before_faults))
            && self.fails_more_than(self.service_before_faults, share, proof)
    }

    /// The other parts have many requests also where few came before the faults. It may always have differed from them.
    fn fails_unlike_others(&self, share: f64, proof: f64) -> bool {
        let before = Sample::of_failed(self.before_faults);
        let others = Sample::of_failed(self.others_since_healing);
        let has_differed = before.exceeds(others) && before.evidence_against(others) >= SUSPICION;
        !has_differed && self.fails_more_than(self.others_since_healing, share, proof)
    }

    fn fails_more_than(&self, usual: Counts, share: f64, proof: f64) -> bool {
        let since = Sample::of_failed(self.since_healing);
        let usual = Sample::of_failed(usual);
        // A suspicion only asks for more requests. Still, a first failure can be a connection that the fault has broken.
        let least = if proof > SUSPICION { MIN_FAILURES } else { MIN_FAILURES - 1 };
        self.before_faults.answers() > 0
            && self.since_healing.failed >= least
            && since.share().min(Sample::of_failed(self.lately).share()) >= share
            && since.exceeds(usual)
            && since.evidence_against(usual) >= proof
    }

    /// Returns whether its few requests since healing have failed too often to pass without more of them.
    fn is_suspect(&self) -> bool {
        let share = OFTEN / 2.0;
        self.lately.total() < SAMPLE
            && (self.fails_unlike_service(share, SUSPICION) || self.fails_unlike_others(share, SUSPICION))
    }

    /// Returns whether its failures seem to have ended, too recently for its counts to show that.
    fn may_have_come_back(&self) -> bool {
        self.streak >= STREAK_OF_SUSPECT && self.outlasts(self.streak_between_relapses)
    }

    /// Returns whether it answers too, and has so few failures that one of many rare parts can have them by chance.
    fn may_be_unlucky(&self) -> bool {
        self.since_healing.answers() > 0 && self.since_healing.failed < MANY_FAILURES
    }

    /// Frequent failures pass as steady errors only if the run saw them from its start.
    fn fails_often_without_precedent(&self) -> bool {
        let is_often = |counts: Counts| 3 * counts.failed >= counts.total();
        let was_flawless = self.before_faults.answers() > 0 && self.service_before_faults.failed == 0;
        let is_new = is_often(self.lately) && is_often(self.since_healing)
            || self.has_declined_since(self.before_faults);
        let has_grown = is_often(self.lately) && self.has_declined_since(self.at_first)
            || self.fails_unlike_service(MOSTLY, PROOF_OF_SILENCE)
            || self.fails_unlike_service(OFTEN, PROOF_OF_SHARE);
        // New connections are too few for those numbers.
        let keeps_failing =
            self.is_new_connections && self.lately.failed > 0 && self.relapses.failed >= MIN_FAILURES;
        let are_many = self.since_healing.failed >= MANY_FAILURES;
        keeps_failing
            || self.fails_unlike_others(OFTEN, PROOF_OF_SHARE)
            || are_many && (was_flawless && is_new || has_grown)
    }

    fn has_declined_since(&self, earlier: Counts) -> bool {
        let first = Sample::of_failed(earlier);
        // One of the many narrower parts may have had a lucky start.
        let is_whole = self.operation.is_none() && self.changes.is_none() && self.address.is_none();
        let needed = if is_whole { NO_PROOF_POSSIBLE } else { PROOF_OF_SHARE };
        let lately = Sample::of_failed(self.lately);
        lately.share() >= DECLINE * first.share()
            && lately.possible_evidence_against(first) >= needed
            && lately.exceeds(first)
    }

    /// Returns whether wider parts speak for it: one failure of one operation at one address can be a dead connection.
    fn is_covered(&self) -> bool {
        match self.since_healing.failures() {
            failures if self.is_shard => failures == 0,
            failures => self.operation.is_some() && self.address.is_some() && failures < 2,
        }
    }

    /// Returns whether the answers since the last failure are too many to be luck.
    pub(super) fn has_lasting_streak(&self) -> bool {
        let failures = self.relapses.failures() as f64;
        if failures == 0.0 {
            return self.streak > 0;
        }
        let share = failures / (self.relapses.total() as f64 + 1.0);
        let needed = (ODDS_AGAINST_LUCK * failures).ln() / -(1.0 - share).ln();
        self.streak as f64 >= needed.max(FULL_STREAK as f64 / 2.0)
            && self.outlasts(self.streak_between_relapses)
    }

    /// A part that comes and goes has had long streaks before.
    fn outlasts(&self, earlier_streak: u64) -> bool {
        2 * self.streak > 3 * earlier_streak
    }

    /// Returns whether it has failed outside an outage, and may only not have done so again yet.
    fn may_relapse(&self) -> bool {
        let is_claimed = self.is_asked && self.has_worked() && !self.is_covered();
        let Some(earlier) = self.streak_before_relapse.filter(|_| is_claimed) else {
            return false;
        };
        match self.service_before_faults.failures() {
            0 => self.streak < STREAK_OF_SUSPECT || !self.outlasts(earlier),
            _ => self.since_healing.total() < STREAK_OF_SUSPECT,
        }
    }

    pub(crate) fn is_open(&self, demands: Demands) -> bool {
        if !self.has_worked() || !self.is_asked {
            return false;
        }
        let is_as_before = |(earlier, lately): (Sample, Sample)| {
            !lately.exceeds(earlier) || lately.possible_evidence_against(earlier) < NO_PROOF_POSSIBLE
        };
        let has_sample = self.lately.total() >= SAMPLE && self.lately.answers() > 0;
        let has_changed = self.has_turned() || self.fails_often_without_precedent();
        if has_sample && !has_changed && self.comparisons(Counts::failures).all(is_as_before) {
            return false;
        }
        match demands {
            Demands::NoSymptom if self.since_healing.failures() == 0 => false,
            Demands::Streak if self.streak < FULL_STREAK => true,
            _ => !self.has_lasting_streak(),
        }
    }

    /// Returns whether it fails more often than before the faults, which chance may explain.
    pub(super) fn seems_worse(&self) -> bool {
        let is_worse =
            |counts| Sample::of_failed(counts).exceeds(Sample::of_failed(self.service_before_faults));
        self.since_healing.failed >= MANY_FAILURES && is_worse(self.since_healing) && is_worse(self.lately)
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
            if self.is_slow || self.is_outgrown { Standing::Slow } else { Standing::Broken }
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
            _ if self.is_new_connections => "new connections".to_owned(),
            _ if self.has_own_connections => "requests on new connections".to_owned(),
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
        let began_early = self.standing() == Standing::NoBaseline
            && self.before_faults.failed > self.at_first.failed
            && self.has_declined_since(self.at_first);
        let (earlier, when) = match self.before_faults.answers() {
            _ if began_early => (self.at_first, "at the start"),
            count if count == 0 || self.is_new_connections => (self.before_healing, "earlier"),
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
            Standing::Slow | Standing::NoBaseline if self.is_outgrown => format!(
                "{} of the last {} {} failed, after reads had become slower as the load added data; raise \
                 --op-timeout, or lower --rate or --time-limit",
                unserved(self.lately),
                number(self.lately.total()),
                self.name(),
            ),
            Standing::Slow => format!(
                "{counts}. The others were slow too; raise --op-timeout, or lower --rate or the machine's load"
            ),
            Standing::Broken if self.is_shard => {
                format!("the last {} {} all failed", number(self.lately.total()), self.name())
            }
            Standing::NoBaseline if self.is_new_connections => format!("{counts}, with `{error}`"),
            Standing::NoBaseline if began_early => {
                format!("{counts}. That began without a fault; lower --rate if `{error}` comes from the load")
            }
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

/// Says which requests fail, in words that are the same in every run of a defect.
pub(crate) fn extent(parts: &[PartSeen]) -> &'static str {
    let fails = |changes| {
        let mut of_kind = parts.iter().filter(|part| part.changes == Some(changes));
        of_kind.any(|it| Sample::of_failed(it.lately).exceeds(Sample::of_failed(it.service_before_faults)))
    };
    match (fails(true), fails(false)) {
        (true, false) => CHANGES,
        (false, true) => READS,
        _ => "some requests",
    }
}

#[cfg(test)]
mod tests;
