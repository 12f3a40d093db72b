//! Turns refutations into evidence that quotes the history.

use super::explain::Refutation;
use crate::checking::model::{Call, Model};
use crate::objects::fast_linearizability::Contradiction;
use crate::record::history::{History, OpStatus};
use crate::record::value::Value;
use crate::verdicts::evidence::{Finding, LinearizabilityEvidence, QuotedOperation};

/// Only the last this many operations of a window are quoted.
const MAX_QUOTED: usize = 256;

pub(super) fn report<M: Model>(
    model: &M,
    history: &History,
    key: Option<&Value>,
    refutation: &Refutation<M>,
) -> LinearizabilityEvidence {
    let whole = if refutation.window.is_empty() { &refutation.around } else { &refutation.window };
    let window = &whole[whole.len().saturating_sub(MAX_QUOTED)..];
    let quoted: Vec<QuotedOperation> = window.iter().map(|call| quote(model, history, key, call)).collect();
    let texts = |states: &[M::State]| states.iter().map(|state| model.describe_state(state)).collect();
    let blocked = describe_call(history, key, refutation.blocked);
    let end = history
        .partner(refutation.blocked)
        .map(|ret| format!("-{}", history.origin(ret)))
        .unwrap_or_default();
    let of = key.map(|key| format!("key {key}: ")).unwrap_or_default();
    LinearizabilityEvidence {
        key: key.cloned(),
        sentence: if refutation.located {
            let events = history.origin(refutation.blocked);
            format!("{of}{blocked} (events {events}{end}) cannot be explained: {}", refutation.why)
        } else {
            format!("{of}{}", refutation.why)
        },
        blocked: refutation.blocked,
        prefix_length: refutation.prefix_length,
        prefix: refutation.prefix.clone(),
        final_states: texts(&refutation.final_states),
        steps: steps(model, history, key, refutation),
        window_optional: window.iter().filter(|call| call.ret.is_none()).map(|call| call.call).collect(),
        window_omitted: whole.len() - quoted.len(),
        window: quoted,
        window_start_states: texts(&refutation.window_start_states),
    }
}

/// Turns a specialized checker's contradiction into a finding.
pub(super) fn report_contradiction(history: &History, key: Option<&Value>, found: &Contradiction) -> Finding {
    let name = |call: u32| name_with_events(history, key, call as usize);
    let of = key.map(|key| format!("key {key}: ")).unwrap_or_default();
    let calls: Vec<usize> = found.operations.iter().map(|&call| call as usize).collect();
    let sentence = format!("{of}{}", found.finding.write(name));
    let finding = Finding::new(history, "not-linearizable", sentence, &calls)
        .because(found.steps.iter().map(|step| step.write(name)).collect());
    match key {
        Some(key) => finding.about(history, key.clone(), true),
        None => finding,
    }
}

/// Formats an operation as `process 3's write 7 (events 4-9)`.
pub(super) fn name_with_events(history: &History, key: Option<&Value>, call: usize) -> String {
    let end = history.partner(call).map(|ret| format!("-{}", history.origin(ret))).unwrap_or_default();
    format!("{} (events {}{end})", describe_call(history, key, call), history.origin(call))
}

/// Explains why each transition from a final state does not help.
fn steps<M: Model>(
    model: &M,
    history: &History,
    key: Option<&Value>,
    refutation: &Refutation<M>,
) -> Vec<String> {
    let mut steps = vec![refutation.why.clone()];
    if !refutation.located {
        return steps;
    }
    for transition in &refutation.ways_on {
        if transition.call == refutation.blocked {
            continue;
        }
        let from = model.describe_state(&transition.from);
        let what = describe_call(history, key, transition.call);
        steps.push(if transition.to.is_empty() {
            format!("from {from}: {what} is also impossible")
        } else if transition.to.iter().all(|to| *to == transition.from) {
            format!("from {from}: {what} may come first, but changes nothing")
        } else {
            let to: Vec<String> = transition.to.iter().map(|to| model.describe_state(to)).collect();
            format!(
                "from {from}: {what} may come first, but results in {}, which does not help",
                to.join(" or ")
            )
        });
    }
    // `ways_on` omits unanswered writes that cannot help, so others may have been in flight.
    if steps.len() == 1 {
        steps.push("no concurrent or unanswered operation could have made it possible".to_owned());
    }
    steps
}

fn quote<M: Model>(
    model: &M,
    history: &History,
    key: Option<&Value>,
    call: &Call<M::Input, M::Output>,
) -> QuotedOperation {
    let mut quoted = QuotedOperation::at(history, call.call, key.is_some());
    let what = model.describe(&call.input, call.output.as_ref());
    quoted.text = format!("process {}: {what}", quoted.process);
    if quoted.fate == OpStatus::Info.as_str() {
        quoted.text.push_str(" (may or may not have happened)");
    }
    quoted
}

/// Formats an operation as `process 3's write 7`.
fn describe_call(history: &History, key: Option<&Value>, call: usize) -> String {
    let quoted = QuotedOperation::at(history, call, key.is_some());
    let value = match &quoted.output {
        Some(output) if !output.is_nil() || quoted.input.is_nil() => output,
        _ => &quoted.input,
    };
    let info = quoted.fate == OpStatus::Info.as_str();
    let caveat = if info { " (which may or may not have happened)" } else { "" };
    format!("process {}'s {} {value}{caveat}", quoted.process, quoted.f)
}
