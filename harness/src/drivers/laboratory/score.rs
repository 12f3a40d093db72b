//! Counts the grades of many trials.

use std::collections::BTreeMap;
use std::fmt;

use super::case::{Habit, Part};
use super::oracle::VALID;
use super::trial::{Grade, Trial};

/// So many of so many.
#[derive(Clone, Copy, Default)]
struct Rate(u32, u32);

impl Rate {
    fn add(&mut self, is_counted: bool) {
        self.0 += u32::from(is_counted);
        self.1 += 1;
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} ({} %)", self.0, self.1, (100 * self.0).checked_div(self.1).unwrap_or(0))
    }
}

#[derive(Default)]
pub(super) struct Score {
    grades: BTreeMap<Grade, u32>,
    pub(super) defects: Vec<u64>,
    unknown_without_harm: Rate,
    /// For each share of a broken part that did harm, how often the run failed, and how often it passed.
    by_percent: BTreeMap<u32, (Rate, Rate)>,
    /// Of the passes of a service that fails a share of all requests, those that say they would have found it.
    overstated: Rate,
    outages: Rate,
    latencies: Rate,
}

impl Score {
    pub(super) fn add(&mut self, trial: &Trial) {
        let grade = trial.grade();
        *self.grades.entry(grade).or_default() += 1;
        self.defects.extend(trial.is_defect().then_some(trial.case.seed));
        self.defects.sort_unstable();
        if trial.truth.harms.is_empty() {
            self.unknown_without_harm.add(grade == Grade::Unknown);
        }
        if let Some(flaw) = trial.case.flaw.filter(|flaw| flaw.breaks_part() && trial.truth.is_harmed()) {
            let (found, passed) = self.by_percent.entry(flaw.percent).or_default();
            found.add(grade == Grade::Right);
            passed.add(trial.results.exit_code == VALID);
            let is_of_all = flaw.is_everywhere && matches!(flaw.part, Part::Node | Part::Pool);
            if is_of_all && grade == Grade::WrongPass {
                self.overstated.add(trial.least_percent().is_some_and(|least| least <= flaw.percent.into()));
            }
        }
        // The independent client does not meet the rate limit.
        if !trial.case.has(Habit::RateLimit) {
            trial.agrees_on_outage().into_iter().for_each(|agrees| self.outages.add(agrees));
            trial.agrees_on_p99().into_iter().for_each(|agrees| self.latencies.add(agrees));
        }
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (grade, count) in &self.grades {
            writeln!(f, "{grade:?}: {count}")?;
        }
        writeln!(f, "{} defects, in the seeds {:?}", self.defects.len(), self.defects)?;
        writeln!(f, "unknown without any harm: {}", self.unknown_without_harm)?;
        for (percent, (found, passed)) in &self.by_percent {
            writeln!(f, "a part that fails {percent} %: found in {found}, passed in {passed}")?;
        }
        writeln!(f, "wrong passes that name their share as one that would have shown: {}", self.overstated)?;
        writeln!(f, "longest outage within tolerance: {}", self.outages)?;
        writeln!(f, "p99 latency within tolerance: {}", self.latencies)
    }
}
