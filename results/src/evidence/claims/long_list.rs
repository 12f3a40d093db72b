//! Tells reads that a fault has broken from those of a list that the load has made too long.
//!
//! Both leave the same history. So the run repeats as many operations on a fresh system without faults.

use std::time::Duration;

use checkers::{EventType, History};

use super::parts::{self, Standing};
use super::unseen::last_healing;
use crate::evidence::answers::is_served;
use crate::evidence::ledger::entries::Seen;
use crate::evidence::thresholds::shares::{MIN_FAILURES, OFTEN};
use crate::evidence::wording::Wording;
use crate::record::experiments::ControlEvent;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::recovery_wait::{ClientsSeen, PartSeen};
use crate::text::words::{counted, number};

/// The reads of a list, which alone keep failing.
pub struct FailingList {
    f: String,
    /// So many operations had succeeded when they failed for good. More would fill a fresh list further than this one
    /// was, and could excuse a real defect.
    pub operations: u64,
    /// How long the load took for those.
    pub took: Duration,
    /// Whether the list's length can explain the last error. That decides only where there is no fresh system.
    pub may_be_too_long: bool,
}

impl FailingList {
    /// Returns `None` unless the run would be `not recovered` only because of such reads.
    pub fn of(history: &History, log: &NemesisLog) -> Option<Self> {
        let seen = ClientsSeen::of(log)?;
        let f = seen.failing_reads()?.operation.as_deref()?;
        let of_clients = || history.events().filter(|event| !event.process.is_nemesis());
        let reads = || of_clients().filter(|event| event.f.as_str() == f);
        let last_success = reads().rfind(|read| read.event_type == EventType::Ok)?;
        let since = last_success.time.max(last_healing(log));
        if !Seen::from(last_success).is_list() {
            return None;
        }
        let mut failures = reads().filter(|read| read.event_type != EventType::Invoke && read.time > since);
        let until = failures.nth(MIN_FAILURES as usize).or_else(|| reads().next_back())?.time;
        let successes = of_clients().filter(|event| event.event_type == EventType::Ok && event.time <= until);
        let operations = successes.count() as u64;
        let took = Duration::from_nanos(until.saturating_sub(log.start_of(phase::LOAD)?));
        let last = reads().rfind(|read| read.event_type != EventType::Invoke)?;
        let may_be_too_long = Wording::of(last.extra).may_be_of_length();
        Some(FailingList { f: f.to_owned(), operations, took, may_be_too_long })
    }

    /// Counts the same reads in the history of the fresh system, if there is one.
    pub fn compare(&self, control: Option<&History>) -> ControlEvent {
        let mut outcome = ControlEvent { operations: self.operations, ..ControlEvent::default() };
        let mut successes = 0;
        for event in control.into_iter().flat_map(History::events) {
            if event.process.is_nemesis() || event.event_type == EventType::Invoke {
                continue;
            }
            if successes >= self.operations && event.f.as_str() == self.f {
                outcome.reads += 1;
                outcome.failed += u64::from(!is_served(&event));
            }
            successes += u64::from(event.event_type == EventType::Ok);
        }
        outcome
    }
}

impl ClientsSeen {
    /// Returns the operation that fails most, if only reads are broken.
    fn failing_reads(&self) -> Option<&PartSeen> {
        let all = self.parts.as_deref().filter(|_| self.are_served())?;
        self.worst_part().filter(|part| part.standing() == Standing::Broken)?;
        let operations = all.iter().filter(|part| part.operation.is_some() && part.address.is_none());
        let worst = operations.max_by_key(|part| (part.lately.answers() == 0, part.lately.failures()))?;
        // Long reads keep a server busy, so that some changes time out too.
        let mut changes = all.iter().filter(|part| part.changes == Some(true));
        let most_changes_work = changes.all(|part| part.lately.answers() > part.lately.failures());
        let is_only_failure = parts::extent(all) == parts::READS;
        (is_only_failure || most_changes_work && worst.lately.answers() == 0).then_some(worst)
    }

    /// Says why the length of the list may explain the failed reads, if it may.
    pub(super) fn doubt_of_length(&self, log: &NemesisLog) -> Option<String> {
        let ControlEvent { operations, reads, failed } = log.first()?;
        if reads == 0 {
            let doubt = "the load may have made the list too long, and the run had no fresh system to compare with; \
                         if the reads work in a run with `--faults none`, a fault has broken them";
            // A list that is too long is so for every read.
            return (self.failing_reads()?.lately.answers() == 0).then(|| doubt.to_owned());
        }
        (failed as f64 >= OFTEN * reads as f64).then(|| {
            format!(
                "so did {} of {} on a fresh system without faults, after the same {}. The load has made the list \
                 too long; lower --rate or --time-limit",
                number(failed),
                number(reads),
                counted(operations, "operation")
            )
        })
    }
}
