//! Checks the answer "the value differs" of a `cas` like a read.
//!
//! Any other `fail`, such as that of a server without a leader, still says nothing about the register.

use checkers::evidence::Finding;
use checkers::model::FailedCas;
use checkers::registry::per_key_cas_register;
use checkers::{Budget, CheckResult, Checker, Event, EventType, Evidence, History, Value, Verdict};

use crate::adapted::{Adapted, Adapter, Editor};
use crate::client::CAS_MISMATCH;

const ANOMALY: &str = "false-mismatch";
/// The error of the built-in clients, and the names of the codes 22 and 20 in Maelstrom's protocol.
const MISMATCHES: [&str; 3] = [CAS_MISMATCH, "precondition-failed", "key-does-not-exist"];

pub(super) fn checker() -> Box<dyn Checker> {
    Adapted::with_state(Mismatches(per_key_cas_register(FailedCas::SawOtherValue)))
}

struct Mismatches(Box<dyn Checker>);

/// Maelstrom itself records `[name, text]`.
fn is_mismatch(error: &Value) -> bool {
    let name = error.as_pair().map_or(error, |(name, _)| name);
    name.as_str().is_some_and(|name| MISMATCHES.iter().any(|known| name.starts_with(known)))
}

/// Returns whether the event belongs to a `cas` that failed for another reason.
fn is_refused(history: &History, position: usize) -> bool {
    let end = history.event(history.partner(position).unwrap_or(position).max(position));
    end.f == "cas" && end.event_type == EventType::Fail && !end.error().is_some_and(is_mismatch)
}

impl Adapter for Mismatches {
    fn name(&self) -> &str {
        "mismatches"
    }

    fn inner(&self) -> &dyn Checker {
        self.0.as_ref()
    }

    fn editor<'a>(&'a self, history: &'a History) -> Option<Editor<'a>> {
        let edit = |position, event: &mut Event| {
            if is_refused(history, position) {
                // The inner checker ignores a failed write.
                event.f = "write".into();
            }
        };
        (0..history.len()).any(|position| is_refused(history, position)).then(|| Box::new(edit) as _)
    }

    fn check(&self, edited: &History, budget: &Budget<'_>) -> CheckResult {
        let result = self.0.check(edited, budget);
        let without_them = || per_key_cas_register(FailedCas::SaysNothing).check(edited, budget).verdict;
        if result.verdict == Verdict::Invalid && without_them() == Verdict::Invalid {
            return CheckResult::unknown(result.algorithm, "the other operations are not linearizable");
        }
        result
    }

    /// Names the anomaly, because the explanations of `not-linearizable` take every `fail` as silent.
    fn revise(&self, history: &History, result: CheckResult) -> CheckResult {
        if result.verdict != Verdict::Invalid {
            return result;
        }
        let as_finding = |evidence| match evidence {
            Evidence::Linearizability(found) => {
                let finding = Finding::new(history, ANOMALY, found.sentence, &[found.blocked]);
                Evidence::Finding(finding.about(history, found.key.unwrap_or_default(), true))
            }
            Evidence::Finding(found) => Evidence::Finding(Finding { problem: ANOMALY.to_owned(), ..found }),
            other => other,
        };
        CheckResult::invalid(result.algorithm, result.evidence.into_iter().map(as_finding).collect())
    }
}

#[cfg(test)]
mod tests {
    use checkers::jsonl::{self, TruncatedTail};

    use super::*;

    #[test]
    fn only_a_mismatch_that_no_order_explains_is_a_violation() {
        for (rival, error, verdict) in [
            ("fail", format!("{CAS_MISMATCH:?}"), Verdict::Invalid),
            ("fail", r#"["key-does-not-exist", "no"]"#.to_owned(), Verdict::Invalid),
            ("fail", r#""no leader""#.to_owned(), Verdict::Valid),
            ("info", format!("{CAS_MISMATCH:?}"), Verdict::Valid),
        ] {
            let lines = format!(
                r#"{{"time":1,"process":0,"type":"invoke","f":"write","value":["r0",1]}}
{{"time":2,"process":0,"type":"ok","f":"write","value":["r0",1]}}
{{"time":3,"process":0,"type":"invoke","f":"read","value":["r0",null]}}
{{"time":4,"process":0,"type":"ok","f":"read","value":["r0",1]}}
{{"time":5,"process":1,"type":"invoke","f":"write","value":["r0",2]}}
{{"time":6,"process":1,"type":"{rival}","f":"write","value":["r0",2]}}
{{"time":7,"process":0,"type":"invoke","f":"cas","value":["r0",[1,3]]}}
{{"time":8,"process":0,"type":"fail","f":"cas","value":["r0",[1,3]],"error":{error}}}
"#
            );
            let history = jsonl::read(lines.as_bytes(), TruncatedTail::Refuse).unwrap().history;
            assert_eq!(checker().check(&history, &Budget::default()).verdict, verdict, "{rival} {error}");
        }
    }
}
