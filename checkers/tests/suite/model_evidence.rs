//! Verifies evidence against the reference models.

use checkers::evidence::{Evidence, Finding, LinearizabilityEvidence};
use checkers::linearizability::{Answer, Refutation, check_operations, fails_from};
use checkers::model::{Calls, Model};
use checkers::models::AnyModel;
use checkers::registry::model_by_name;
use checkers::{Budget, CheckResult, History, Linearizability};

use crate::models::linearizable;
use crate::plain::Plain;
use crate::text::lines;

/// Asserts that all evidence is correct, including the search's refutation of each object.
pub fn evidence_holds(plain: &Plain, history: &History, result: &CheckResult) {
    assert!(!result.evidence.is_empty(), "{}", lines(history));
    for evidence in &result.evidence {
        match evidence {
            Evidence::Finding(finding) => finding_holds(plain, history, finding),
            Evidence::Linearizability(evidence) => quoted_is_recorded(history, evidence),
            other => panic!("{other:?}"),
        }
    }
    let model = model_by_name(plain.model).unwrap();
    for object in Linearizability::new(model.clone()).objects(history).unwrap() {
        let recorded = object.calls.clone();
        match check_operations(&model, object.calls, &Budget::default()) {
            Answer::NotLinearizable(refutation) => window_fails(&model, &recorded, &refutation, history),
            Answer::Linearizable => {}
            Answer::Unknown { reason, .. } => panic!("{reason}\n{}", lines(history)),
        }
    }
}

/// Asserts that the quoted operations are not linearizable on their own.
fn finding_holds(plain: &Plain, history: &History, finding: &Finding) {
    let positions: Vec<usize> = finding.operations.iter().map(|op| op.call).collect();
    assert!(!positions.is_empty() && !finding.sentence.is_empty(), "{}", lines(history));
    let mut events: Vec<usize> = history
        .operations()
        .filter(|op| positions.contains(&op.call))
        .flat_map(|op| [Some(op.call), op.completion.map(|(at, _)| at)])
        .flatten()
        .collect();
    events.sort_unstable();
    let events: Vec<_> = events.into_iter().map(|at| history.event(at).to_event()).collect();
    let part = History::new(events).unwrap();
    assert!(!linearizable(plain, &part), "{} {:?}\n{}", finding.sentence, finding.steps, lines(history));
}

/// Asserts that the quoted operations match the history and include the blocked one.
fn quoted_is_recorded(history: &History, evidence: &LinearizabilityEvidence) {
    let quoted: Vec<usize> = evidence.window.iter().map(|quoted| quoted.call).collect();
    assert!(quoted.contains(&evidence.blocked), "{}\n{}", evidence.sentence, lines(history));
    for quoted in &evidence.window {
        let event = history.event(quoted.call);
        assert!(event.is_invoke() && event.f == quoted.f.as_str(), "{quoted:?}\n{}", lines(history));
    }
    assert!(evidence.window_optional.iter().all(|call| quoted.contains(call)));
    assert!(!evidence.window_start_states.is_empty() && !evidence.steps.is_empty(), "{}", lines(history));
}

/// Asserts that the window fails from its start states and matches the history, except for omitted reads
/// and optional updates.
fn window_fails(
    model: &AnyModel,
    recorded: &Calls<AnyModel>,
    refutation: &Refutation<AnyModel>,
    history: &History,
) {
    let (window, states) = (&refutation.window, &refutation.window_start_states);
    let text = || format!("{}\n{window:?} from {states:?}\n{}", refutation.why, lines(history));
    assert!(!window.is_empty() && !states.is_empty(), "{}", text());
    assert_eq!(fails_from(model, window, states, u64::MAX), Some(true), "{}", text());
    assert_eq!(fails_from(model, recorded, &[model.initial()], u64::MAX), Some(true), "{}", text());
    assert!(window.iter().any(|call| call.call == refutation.blocked), "{}", text());
    for call in window {
        let same = recorded.iter().find(|recorded| recorded.call == call.call).unwrap();
        assert!((&same.input, &same.output) == (&call.input, &call.output), "{}", text());
        assert!(call.ret.is_none() || call.ret == same.ret, "{}", text());
    }
    // An omitted call must lie outside the window or be read-only.
    let begins = window.iter().filter_map(|call| call.ret).min().unwrap();
    let ends = window.iter().filter_map(|call| call.ret).max().unwrap();
    for call in recorded.iter().filter(|call| window.iter().all(|there| there.call != call.call)) {
        let outside = call.call > ends || call.ret.is_none_or(|ret| ret < begins);
        let reads = model.is_read_only(&call.input, call.output.as_ref());
        assert!(outside || reads, "{call:?} is missing\n{}", text());
    }
}
