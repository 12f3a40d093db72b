//! Notices that the latest errors come from something that the load itself uses up. No fault is to blame for that.

use std::collections::VecDeque;

use checkers::Extra;

use crate::evidence::thresholds::shares::{MANY_FAILURES, MIN_FAILURES, SAMPLE};
use crate::evidence::wording::Wording;
use crate::record::recovery_wait::Exhausted;

/// These faults take space away, so it may be their doing that the system stays full.
const FAULTS_OF_SPACE: [&str; 2] = ["disk", "limit"];
/// A gateway that passes changes on has reached its server, so with this status it may refuse that server's answer.
const BAD_GATEWAY: u16 = 502;

#[derive(Default)]
pub(super) struct Exhaustion {
    /// The latest errors, each with the time at which its request was sent.
    errors: VecDeque<(u64, Option<Exhausted>)>,
    has_lost_space: bool,
    has_had_fault: bool,
    /// Whether a list was read on the healed system, so that the latest fault has not broken those reads.
    has_calm_listing: bool,
    /// Whether a list was read after such an error, since the latest fault. A list that is too long stays so.
    is_intermittent: bool,
    /// Of the reads since the last one that returned a list, those with an HTTP error that its length can explain.
    failed_listings: Option<u64>,
    /// Whether the latest change has succeeded.
    takes_changes: bool,
}

impl Exhaustion {
    pub(super) fn note_fault(&mut self, class: &str) {
        self.has_had_fault = true;
        self.has_calm_listing = false;
        self.is_intermittent = false;
        self.has_lost_space |= FAULTS_OF_SPACE.contains(&class);
    }

    pub(super) fn note_success(&mut self, is_change: bool, is_list: bool) {
        if is_change {
            self.takes_changes = true;
        } else {
            self.is_intermittent |= self.failed_listings > Some(0);
            self.failed_listings = is_list.then_some(0);
        }
    }

    pub(super) fn note_calm_listing(&mut self) {
        self.has_calm_listing = true;
    }

    pub(super) fn note_error(&mut self, sent_at: u64, is_change: bool, fields: Option<&Extra>) {
        let wording = Wording::of(fields);
        if is_change {
            self.takes_changes = false;
        } else if let Some(count) = &mut self.failed_listings {
            let is_of_gateway = self.takes_changes && wording.status() == Some(BAD_GATEWAY);
            let may_be_of_length = !self.is_intermittent && (self.has_calm_listing || is_of_gateway);
            *count += u64::from(wording.status().is_some() && (!self.has_had_fault || may_be_of_length));
        }
        let is_full = wording.is_lack_of_space() && !self.has_lost_space;
        let named = wording.is_rate_limit().then_some(Exhausted::RateLimit);
        self.errors.push_back((sent_at, named.or(is_full.then_some(Exhausted::Space))));
        self.errors.drain(..self.errors.len().saturating_sub(SAMPLE as usize));
    }

    pub(super) fn since(&self, time: u64) -> Option<Exhausted> {
        // A gateway refuses an answer that is too long with an error that names no cause.
        let is_too_long = self.takes_changes && self.failed_listings.is_some_and(|it| it >= MIN_FAILURES);
        self.named_since(time).or(is_too_long.then_some(Exhausted::Listing))
    }

    /// Returns what three quarters of the errors name, of the requests that were sent since this time.
    fn named_since(&self, time: u64) -> Option<Exhausted> {
        let errors = || self.errors.iter().filter(|(sent_at, _)| *sent_at >= time);
        [Exhausted::RateLimit, Exhausted::Space].into_iter().find(|kind| {
            let count = errors().filter(|(_, named)| *named == Some(*kind)).count();
            count as u64 >= MANY_FAILURES && 4 * count >= 3 * errors().count()
        })
    }
}

#[cfg(test)]
mod tests {
    use model::answer::ErrorCause;

    use super::*;

    #[test]
    fn only_mostly_errors_of_a_rate_limit_or_of_space_that_no_fault_took_count() {
        for (fault, errors, expected) in [
            ("kill", &["HTTP 429"][..], Some(Exhausted::RateLimit)),
            ("kill", &["HTTP 429", "HTTP 503"], None),
            (
                "kill",
                &["HTTP 507", "HTTP 413", "HTTP 500: response too large", "HTTP 503"],
                Some(Exhausted::Space),
            ),
            ("kill", &["HTTP 403: Quota exceeded for this project"], Some(Exhausted::RateLimit)),
            ("kill", &["HTTP 400: maximum number of items reached"], Some(Exhausted::Space)),
            ("kill", &["HTTP 403: log in first"], None),
            ("kill", &["HTTP 503: the pool is full"], None),
            ("disk", &["HTTP 507"], None),
        ] {
            let mut exhaustion = Exhaustion::default();
            exhaustion.note_fault(fault);
            for (time, error) in (0..100).zip(errors.iter().cycle()) {
                exhaustion.note_error(time, true, Some(&ErrorCause::Unserved.error(*error).into_fields()));
            }
            assert_eq!(exhaustion.since(0), expected, "{fault} {errors:?}");
            assert_eq!(exhaustion.since(95), None);
        }
    }

    #[test]
    fn a_list_is_too_long_only_if_its_reads_alone_fail_at_a_gateway_or_began_to_without_a_fault() {
        for (error, has_fault, takes_changes, expected) in [
            ("HTTP 502", false, true, Some(Exhausted::Listing)),
            ("HTTP 502", true, true, Some(Exhausted::Listing)),
            ("HTTP 500", false, true, Some(Exhausted::Listing)),
            ("HTTP 500", true, true, None),
            ("HTTP 502", true, false, None),
            ("HTTP 502", false, false, None),
            ("timeout", false, true, None),
        ] {
            let fields = ErrorCause::Unserved.error(error).into_fields();
            let mut exhaustion = Exhaustion::default();
            exhaustion.note_success(true, false);
            exhaustion.note_success(false, true);
            if has_fault {
                exhaustion.note_fault("kill");
            }
            (0..5).for_each(|time| exhaustion.note_error(time, time == 4 && !takes_changes, Some(&fields)));
            assert_eq!(exhaustion.since(0), expected, "{error} {has_fault} {takes_changes}");
        }
    }

    #[test]
    fn a_fault_that_a_list_has_outlived_does_not_explain_its_errors_unless_they_come_and_go() {
        let fields = ErrorCause::Unserved.error("HTTP 500").into_fields();
        let mut exhaustion = Exhaustion::default();
        exhaustion.note_fault("kill");
        exhaustion.note_success(true, false);
        exhaustion.note_success(false, true);
        exhaustion.note_calm_listing();
        (0..5).for_each(|time| exhaustion.note_error(time, false, Some(&fields)));
        assert_eq!(exhaustion.since(0), Some(Exhausted::Listing));

        exhaustion.note_success(false, true);
        (5..10).for_each(|time| exhaustion.note_error(time, false, Some(&fields)));
        assert_eq!(exhaustion.since(0), None);
    }
}
