//! Withdraws the losses that the wait at the end of a run could not prove.

use std::collections::HashSet;
use std::time::Duration;

use checkers::internal::{Facts, Standing, UndoneBy};
use checkers::{CheckResult, EventType, Evidence, History, ValueRef, Verdict};
use serde_json::Value as Json;

use super::replicas::NAME as REPLICAS;
use crate::judgement::kind::Gap;
use crate::record::check_results::{CheckerResult, CheckerResults};
use crate::record::evidence::anomaly;
use crate::record::final_wait::{FinalWaitEvent, Unproven};
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;

/// Removes the evidence that late data could refute. A result without other evidence becomes `unknown`.
pub(crate) fn retract(history: &History, log: &NemesisLog, checker_results: &mut CheckerResults) {
    let Some(wait) = FinalWaitEvent::of(log) else { return };
    let Some(why) = wait.unproven() else { return };
    if why == Unproven::DeliveryStopped && has_vanished_element(history) {
        return;
    }
    for (name, result) in checker_results.0.iter_mut().filter(|(_, it)| it.verdict == Verdict::Invalid) {
        let before = result.evidence.len();
        let are_digests_changing = name == REPLICAS && wait.still_progressing;
        result.evidence.retain(|evidence| !are_digests_changing && !wait.could_refute(log, name, evidence));
        if result.evidence.len() == before {
            continue;
        }
        let Some(proven) = result.evidence.first() else {
            let unknown = CheckResult::unknown("none", wait.reason(why)).with(Unproven::DETAIL, why);
            let unknown =
                if why == Unproven::StillProgressing { Gap::Undecided.attach(unknown) } else { unknown };
            *result = CheckerResult::new(unknown, Duration::from_millis(result.millis));
            continue;
        };
        result.reason = proven.sentence().to_owned();
        recount(result);
    }
}

/// Returns whether the last read of a set lacks an element that its node had returned. That one is in no queue.
fn has_vanished_element(history: &History) -> bool {
    let reads = || history.events().filter(|it| it.event_type == EventType::Ok && it.f == "read");
    let Some(last) = reads().next_back() else { return false };
    let present: HashSet<i64> =
        last.value.as_list().into_iter().flatten().filter_map(ValueRef::as_int).collect();
    let earlier = reads().filter(|read| read.node == last.node).filter_map(|read| read.value.as_list());
    earlier.flatten().filter_map(ValueRef::as_int).any(|element| !present.contains(&element))
}

/// Removes the totals of the anomalies whose evidence was withdrawn.
pub(super) fn recount(result: &mut CheckerResult) {
    if let Some(Json::Object(totals)) = result.details.get_mut(checkers::violations::DETAIL) {
        totals.retain(|name, _| result.evidence.iter().any(|evidence| anomaly(evidence) == name));
    }
}

impl FinalWaitEvent {
    /// Returns whether data that arrives after the wait could refute this evidence of `checker`.
    pub fn could_refute(&self, log: &NemesisLog, checker: &str, evidence: &Evidence) -> bool {
        let name = anomaly(evidence);
        let standing = Standing::of(name);
        if standing.needs_final_reads && Facts::by_name(checker).undone_by == UndoneBy::FinalReads {
            return standing.may_be_lag;
        }
        if self.settling_checkers.iter().any(|it| it == checker) {
            let finals = log.phases.iter().find(|it| it.name == phase::FINAL_READS);
            let is_final = |position: &usize| finals.is_some_and(|phase| *position > phase.position);
            return standing.may_be_lag && evidence.positions().iter().any(is_final);
        }
        // The final polls of a log have no rounds.
        name == "unseen" && self.unproven().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_element_has_vanished_only_if_the_same_node_had_returned_it() {
        let read = |node: &str, elements: &str| {
            format!(
                "{{\"time\":0,\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}}\n\
                 {{\"time\":0,\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":{elements},\"node\":\"{node}\"}}\n"
            )
        };
        for (node, elements, expected) in [("n1", "[]", true), ("n2", "[]", false), ("n1", "[2,1]", false)] {
            let history = crate::testing::history(&(read("n1", "[1]") + &read(node, elements)));
            assert_eq!(has_vanished_element(&history), expected, "{node} {elements}");
        }
    }
}
