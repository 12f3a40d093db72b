//! Whether a failure that rests on a wait counts in a hunt, which may itself have overloaded the system.
//!
//! A race need not recur to be real. Only the end of an outage, seen on the same cluster, clears it.

use serde::{Deserialize, Serialize};

use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;

/// Whether a finding counts against the system. The heaviest comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weight {
    /// It does.
    #[default]
    Counts,
    /// It may: the hunt has seen neither its end nor that it lasts, or a fault has outlasted its promise. The hunt does
    /// not pass.
    Unresolved,
    /// The system does not promise to survive a fault of the run.
    Unpromised,
    /// The outage ended in a longer wait, or the harness did not fail in a run alone.
    OnlyUnderLoad,
}

/// What a hunt has done about the failures of a run that rest on a wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FollowUp {
    /// Nothing, because the hunt did not burden the run, or the same failures have counted before.
    Needless,
    /// The run had the machine to itself, and waited longer.
    WaitedLonger,
    /// The same simulation with a longer wait had failures of these kinds.
    Continued(Vec<FailureKind>),
    /// A fresh run alone had failures of these kinds.
    Repeated(Vec<FailureKind>),
    /// The hunt ended first.
    Missed,
}

impl Weight {
    /// Weighs a failure under faults that the system promises to survive.
    pub fn of(failure: &Failure, follow_up: &FollowUp) -> Self {
        match follow_up {
            _ if !failure.rests_on_wait => Weight::Counts,
            FollowUp::Needless | FollowUp::WaitedLonger => Weight::Counts,
            FollowUp::Continued(kinds) | FollowUp::Repeated(kinds) if kinds.contains(&failure.kind) => {
                Weight::Counts
            }
            FollowUp::Continued(_) => Weight::OnlyUnderLoad,
            FollowUp::Repeated(_) => Weight::without_recurrence(failure.kind),
            FollowUp::Missed => Weight::Unresolved,
        }
    }

    /// Weighs a failure that a fresh run has not shown. Only one that says nothing about the system is cleared.
    pub(crate) fn without_recurrence(kind: FailureKind) -> Self {
        if kind == FailureKind::HarnessFailure { Weight::OnlyUnderLoad } else { Weight::Unresolved }
    }
}

impl Failure {
    /// Returns whether it counts although a search has shortened its run. Such a run may be too short to judge.
    pub fn stands_in_cut_off_run(&self) -> bool {
        self.kind.blames_system() || self.kind == FailureKind::NotJudged && self.rests_on_wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_end_clears_an_outage() {
        use FailureKind::{FailedStart, HarnessFailure, NotJudged, NotRecovered};
        let late = |kind| Failure { rests_on_wait: true, ..Failure::new(kind, "", String::new()) };
        for kind in [NotRecovered, NotJudged, FailedStart] {
            for (follow_up, weight) in [
                (FollowUp::WaitedLonger, Weight::Counts),
                (FollowUp::Repeated(vec![kind]), Weight::Counts),
                (FollowUp::Repeated(Vec::new()), Weight::Unresolved),
                (FollowUp::Missed, Weight::Unresolved),
                (FollowUp::Continued(vec![kind]), Weight::Counts),
                (FollowUp::Continued(Vec::new()), Weight::OnlyUnderLoad),
            ] {
                assert_eq!(Weight::of(&late(kind), &follow_up), weight, "{kind:?} {follow_up:?}");
            }
        }
        assert_eq!(Weight::of(&late(HarnessFailure), &FollowUp::Repeated(Vec::new())), Weight::OnlyUnderLoad);
    }
}
