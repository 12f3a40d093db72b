//! Applies the checkers of a workload to each of its copies, if a run has spread it over shards.

use checkers::invariants::PerKeyChecker;
use checkers::{Checker, StatsChecker};
use model::key_group::Marking;
use results::internal::ShardsEvent;
use results::nemesis::NemesisLog;

pub(crate) fn has_wrapped_values(log: &NemesisLog) -> bool {
    ShardsEvent::at(log, u64::MAX).is_some_and(|event| event.marking == Some(Marking::AroundValue))
}

pub(crate) fn for_each_group(checkers: Vec<Box<dyn Checker>>, log: &NemesisLog) -> Vec<Box<dyn Checker>> {
    if !has_wrapped_values(log) {
        return checkers;
    }
    let per_group = |checker: Box<dyn Checker>| match checker.name() == StatsChecker.name() {
        true => checker,
        false => Box::new(PerKeyChecker::of_copies(checker)),
    };
    checkers.into_iter().map(per_group).collect()
}
