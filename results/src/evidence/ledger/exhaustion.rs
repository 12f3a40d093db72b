//! Notices that the latest errors come from something that the load itself uses up. No fault is to blame for that.

use std::collections::VecDeque;

use checkers::Extra;

use crate::evidence::thresholds::shares::{MANY_FAILURES, SAMPLE};
use crate::evidence::wording::Wording;
use crate::record::recovery_wait::Exhausted;

/// These faults take space away, so it may be their doing that the system stays full.
const FAULTS_OF_SPACE: [&str; 2] = ["disk", "limit"];

#[derive(Default)]
pub(super) struct Exhaustion {
    /// The latest errors, each with the time at which its request was sent.
    errors: VecDeque<(u64, Option<Exhausted>)>,
    has_lost_space: bool,
}

impl Exhaustion {
    pub(super) fn note_fault(&mut self, class: &str) {
        self.has_lost_space |= FAULTS_OF_SPACE.contains(&class);
    }

    pub(super) fn note_error(&mut self, sent_at: u64, is_change: bool, fields: Option<&Extra>) {
        let wording = Wording::of(fields);
        let named = if wording.is_rate_limit() {
            Some(Exhausted::RateLimit)
        } else if fields.is_some_and(model::answer::is_connect_timeout) {
            Some(Exhausted::Listener)
        } else {
            // A run without faults shows whether a list is too long to read.
            (is_change && wording.is_lack_of_space() && !self.has_lost_space).then_some(Exhausted::Space)
        };
        self.errors.push_back((sent_at, named));
        self.errors.drain(..self.errors.len().saturating_sub(SAMPLE as usize));
    }

    /// Returns what three quarters of the errors name, of the requests that were sent since this time.
    pub(super) fn since(&self, time: u64) -> Option<Exhausted> {
        let errors = || self.errors.iter().filter(|(sent_at, _)| *sent_at >= time);
        [Exhausted::RateLimit, Exhausted::Space, Exhausted::Listener].into_iter().find(|kind| {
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
}
