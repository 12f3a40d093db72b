//! A violation that a client program or a worker reports makes the run invalid. So does a plain assertion of theirs,
//! unless a failed request can explain it.

use std::collections::BTreeMap;

use checkers::{CheckResult, EventType, History};

use super::{distinct_failures, violation};
use crate::judgement::disturbances::Disturbances;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::judgement::observation::{Excuse, ExcuseRule, Observation, ObservationKind};
use crate::record::nemesis::events::{BrokenRuleEvent, phase};
use crate::record::nemesis::{Mark, NemesisLog};
use crate::record::stored_plan::StoredPlan;
use crate::text::shorten;
use crate::text::words::{clean, counted};

pub(crate) const NAME: &str = "client-rules";
pub(super) const WARNING: &str = "warning";
/// For a plan that does not state its operation timeout, in ms.
const USUAL_OP_TIMEOUT_MS: u64 = 2_000;
/// How much of a message after its first line is in the sentence.
const MAX_DETAIL_CHARS: usize = 300;
const MAX_WARNING_BYTES: usize = 200;

/// `operations` is the part of the history that the checkers judge. Returns `None` if nothing was reported.
pub(crate) fn check(
    history: &History,
    operations: &History,
    log: &NemesisLog,
    plan: &StoredPlan,
) -> Option<CheckResult> {
    let marks = log.marks_of::<BrokenRuleEvent>();
    let reports: Vec<_> =
        marks.filter_map(|mark| Some((mark, BrokenRuleEvent::read(&mark.value)?))).collect();
    if reports.is_empty() {
        return None;
    }
    let circumstances = Circumstances {
        disturbances: Disturbances::of(history, log, plan),
        invocations: invocations(history),
        op_timeout: plan.op_timeout_ms.unwrap_or(USUAL_OP_TIMEOUT_MS).saturating_mul(1_000_000),
        judged_events: operations.len(),
        done: log.start_of(phase::DONE).unwrap_or(u64::MAX),
    };
    let mut failures = Vec::new();
    let mut observations: Vec<Observation> = Vec::new();
    let mut listed_at = BTreeMap::new();
    for (mark, event) in &reports {
        let excuse = circumstances.excuse(mark, event);
        let key = (event.rule(), excuse.as_ref().map(|excuse| excuse.reason.clone()));
        let at = *listed_at.entry(key).or_insert(observations.len());
        if let Some(listed) = observations.get_mut(at) {
            listed.count += 1;
            continue;
        }
        if excuse.is_none() {
            failures.push(failure(mark, event));
        }
        observations.push(observation(mark, event, excuse));
    }
    let failures = distinct_failures(failures);
    let result = match failures.first() {
        Some(first) => Failure::attach(&failures, violation(first)),
        None => CheckResult::valid("none").with(WARNING, warning(&observations)),
    };
    Some(Observation::attach(&observations, result))
}

struct Circumstances {
    disturbances: Disturbances,
    /// The position and the time of each invocation, by process.
    invocations: BTreeMap<u32, Vec<(usize, u64)>>,
    op_timeout: u64,
    /// Fewer than all if the harness lost a node.
    judged_events: usize,
    /// When the run ended, after which it stops the servers.
    done: u64,
}

impl Circumstances {
    fn excuse(&self, mark: &Mark, event: &BrokenRuleEvent) -> Option<Excuse> {
        if mark.position >= self.judged_events {
            return Some(ExcuseRule::Fault.because("the harness had lost a node"));
        }
        if !event.is_assertion {
            return None;
        }
        let began = self.began(mark, event);
        if self.disturbances.has_fault(began, mark.time) {
            Some(ExcuseRule::Fault.because("a fault or the recovery from it was in progress"))
        } else if self.disturbances.has_exit(began, mark.time) {
            Some(ExcuseRule::PartOfExit.because("a process had exited"))
        } else if event.is_late {
            Some(ExcuseRule::Abandoned.because("its operation had timed out"))
        } else if mark.time >= self.done {
            Some(ExcuseRule::Abandoned.because("the run had ended"))
        } else {
            None
        }
    }

    /// Returns when the operation or the job began. A thread of the program's own may have waited as long as one.
    fn began(&self, mark: &Mark, event: &BrokenRuleEvent) -> u64 {
        let invoked = event.process.and_then(|process| {
            let all = self.invocations.get(&process)?;
            let earlier = all.partition_point(|(position, _)| *position < mark.position);
            Some(all[..earlier].last()?.1)
        });
        event.began.or(invoked).unwrap_or_else(|| mark.time.saturating_sub(self.op_timeout))
    }
}

fn invocations(history: &History) -> BTreeMap<u32, Vec<(usize, u64)>> {
    let mut all: BTreeMap<u32, Vec<_>> = BTreeMap::new();
    for (position, event) in history.events().enumerate() {
        if let Some(process) = event.process.number().filter(|_| event.event_type == EventType::Invoke) {
            all.entry(process).or_default().push((position, event.time));
        }
    }
    all
}

fn failure(mark: &Mark, event: &BrokenRuleEvent) -> Failure {
    let later_lines = event.text.trim().lines().skip(1);
    let detail = later_lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
    let sentence = match detail.is_empty() {
        true => event.to_string(),
        false => format!("{event}: {}", shorten(&detail, MAX_DETAIL_CHARS)),
    };
    Failure {
        nodes: Vec::from_iter(event.node.clone()),
        subject: Some(event.subject().to_owned()),
        file: Some(event.file.clone()),
        line: event.line,
        time: Some(mark.time),
        ..Failure::new(FailureKind::Assertion, &event.rule(), sentence)
    }
}

fn observation(mark: &Mark, event: &BrokenRuleEvent, excuse: Option<Excuse>) -> Observation {
    Observation {
        kind: ObservationKind::Assertion,
        node: event.node.clone(),
        time: Some(mark.time),
        text: event.to_string(),
        count: 1,
        excuse,
    }
}

/// Names the first excused assertion, and the call whose reports no fault excuses.
fn warning(excused: &[Observation]) -> String {
    let Some((Observation { text, excuse: Some(excuse), .. }, others)) = excused.split_first() else {
        return String::new();
    };
    let more = match others.len() as u64 {
        0 => String::new(),
        count => format!(" ({} in results.json)", counted(count, "more observation")),
    };
    format!(
        "{}, which does not count because {}{more}. If the rule must always hold, report it with \
         `violation(message)`",
        clean(text, MAX_WARNING_BYTES),
        excuse.reason
    )
}

#[cfg(test)]
mod tests {
    use checkers::Verdict;
    use checkers::jsonl::{self, TruncatedTail};
    use serde_json::{Value as Json, json};

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn nemesis(second: u64, f: &str, value: &Json, outcome: Option<&str>) -> Json {
        json!({"time": second * SECOND, "process": "nemesis", "type": "info", "f": f, "value": value, "outcome": outcome})
    }

    /// A pause lasts from second 10 to 20, its recovery until 25, and the run until 60. Process 0 invokes an operation
    /// at `invoked`, and `report` arrives at `reported`.
    fn verdict(invoked: u64, reported: u64, report: &Json) -> Verdict {
        let mut events = [
            nemesis(10, "pause", &json!({"id": 1, "action": "install", "nodes": ["n1"]}), Some("installed")),
            nemesis(20, "pause", &json!({"id": 1, "action": "heal"}), Some("healed")),
            nemesis(60, "phase", &json!({"phase": "done"}), None),
            json!({"time": invoked * SECOND, "process": 0, "type": "invoke", "f": "add", "value": 1}),
            nemesis(reported, "broken-rule", report, None),
        ];
        events.sort_by_key(|event| event["time"].as_u64());
        let lines = events.map(|event| format!("{event}\n")).concat();
        let history = jsonl::read(lines.as_bytes(), TruncatedTail::Refuse).unwrap().history;
        let plan = StoredPlan::read(&json!({"recovery_limit_ms": 5_000, "op_timeout_ms": 3_000}));
        check(&history, &history, &NemesisLog::of(&history), &plan).unwrap().verdict
    }

    #[test]
    fn an_assertion_counts_only_if_its_whole_operation_was_undisturbed() {
        let of_operation = json!({"assertion": true, "process": 0});
        let of_thread = json!({"assertion": true});
        let of_job = |second: u64| json!({"assertion": true, "began": second * SECOND});
        for (invoked, reported, report, counts) in [
            (1, 2, &of_operation, true),
            (9, 11, &of_operation, false),
            (22, 23, &of_operation, false),
            (24, 40, &of_operation, false),
            (26, 27, &of_operation, true),
            (26, 27, &of_thread, false),
            (26, 29, &of_thread, true),
            (1, 40, &of_job(19), false),
            (1, 27, &of_job(26), true),
            (1, 4, &json!({"assertion": true, "process": 0, "late": true}), false),
            (59, 61, &of_operation, false),
            (11, 12, &json!({"process": 0, "late": true}), true),
        ] {
            let expected = if counts { Verdict::Invalid } else { Verdict::Valid };
            assert_eq!(verdict(invoked, reported, report), expected, "{invoked} {reported} {report}");
        }
    }
}
