//! Writes a history with the operations in Maelstrom's shapes.
//!
//! The nemesis events stay, and a last one names the workload and its options. `stormglass check` needs both to
//! repeat the run's verdict.

use checkers::value::to_value;
use checkers::{EventRef, EventType, History, Value};

use super::edn::{self, Entries};
use crate::record::run_results::RunResults;

/// The nemesis event with the `name` and the `options` of the workload, and any required `availability`.
pub const WORKLOAD_EVENT: &str = "workload";
/// The field of a poll's invocation that has its key and offset, which Maelstrom's shape omits.
pub const POLL_REQUEST: &str = "position";

/// Returns Maelstrom's name for a function of the run's workload.
pub(super) fn function<'a>(workload: &str, f: &'a str) -> &'a str {
    if f == "add" && workload == "broadcast" { "broadcast" } else { f }
}

/// Returns the contents of `history.edn`.
pub fn history_edn(results: &RunResults, history: &History) -> String {
    let plan = results.plan();
    let workload = plan.workload.as_str();
    let final_phase = super::final_phase(history);
    let mut text = String::new();
    for (at, event) in history.events().enumerate() {
        let mut entries = head(at, event.time, event.event_type, event.process.number());
        let (f, value) = (event.f.as_str(), event.value.to_value());
        if event.process.is_nemesis() {
            entries.extend([("f", edn::keyword(f)), ("value", edn::value(&value))]);
        } else {
            let call = history.partner(at).map_or(at, |partner| partner.min(at));
            let request = history.event(call).value;
            let shaped = match (workload, event.event_type == EventType::Ok) {
                ("kafka", is_ok) => log_step(f, &request.to_value(), is_ok.then_some(&value)),
                ("echo", true) => {
                    Some(edn::record(&[("echo", edn::value(&value)), ("type", "\"echo_ok\"".into())]))
                }
                ("register", _) => {
                    value.as_pair().map(|(key, rest)| edn::vector([number(key), edn::value(rest)]))
                }
                ("append" | "rw-register", _) => transaction(&value),
                _ => None,
            };
            entries.push(("f", edn::keyword(function(workload, f))));
            entries.push(("value", shaped.unwrap_or_else(|| edn::value(&value))));
            entries.extend((f == "poll" && event.is_invoke()).then(|| (POLL_REQUEST, edn::value(&value))));
            entries.extend((call > final_phase).then(|| ("final?", true.to_string())));
        }
        entries.extend(rare_fields(&event));
        text += &(edn::record(&entries) + "\n");
    }
    let end = history.events().next_back().map_or(0, |event| event.time);
    let options = edn::value(&to_value(&plan.workload_options));
    let mut entries = head(history.len(), end, EventType::Info, None);
    entries.push(("f", edn::keyword(WORKLOAD_EVENT)));
    let mut test = vec![("name", edn::value(&workload.into())), ("options", options)];
    test.extend(plan.option("availability").map(|share| ("availability", edn::value(&share.into()))));
    entries.push(("value", edn::record(&test)));
    text + &edn::record(&entries) + "\n"
}

fn head(index: usize, time: u64, event_type: EventType, process: Option<u32>) -> Entries {
    vec![
        ("index", index.to_string()),
        ("time", time.to_string()),
        ("type", edn::keyword(event_type.as_str())),
        ("process", process.map_or_else(|| edn::keyword("nemesis"), |number| number.to_string())),
    ]
}

fn rare_fields(event: &EventRef<'_>) -> Entries {
    let fields = [
        ("node", event.node.map(|node| Value::from(node.as_str()))),
        ("error", event.error().cloned()),
        ("outcome", event.extra.and_then(|extra| extra.outcome.as_deref()).map(Value::from)),
        ("evidence", event.extra.and_then(|extra| extra.evidence.clone())),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name, edn::value(&value?)))).collect()
}

/// Writes a key such as `"r3"` as its number.
fn number(key: &Value) -> String {
    let number = key.as_str().and_then(|name| name.strip_prefix(['r', 'a'])?.parse::<u64>().ok());
    number.map_or_else(|| edn::value(key), |number| number.to_string())
}

fn transaction(steps: &Value) -> Option<String> {
    let step = |step: &Value| {
        let (f, key, value) = step.as_triple()?;
        Some(edn::vector([edn::keyword(f.as_str()?), number(key), edn::value(value)]))
    };
    steps.as_list()?.iter().map(step).collect::<Option<Vec<_>>>().map(edn::vector)
}

/// Writes a send or a poll as a list of one micro-operation.
fn log_step(f: &str, request: &Value, answer: Option<&Value>) -> Option<String> {
    let (key, answer) = (edn::value(request.get("key")?), answer.map(edn::value));
    let arguments = match (request.get("message").map(edn::value), answer) {
        (Some(message), Some(offset)) => vec![key, edn::vector([offset, message])],
        (Some(message), None) => vec![key, message],
        (None, Some(messages)) => vec![edn::map([(key, messages)])],
        (None, None) => Vec::new(),
    };
    Some(edn::vector([edn::vector(std::iter::once(edn::keyword(f)).chain(arguments))]))
}
