//! The lines that a program got and its answers, to find the event at which two runs of a seed part.

use std::cell::RefCell;

use serde_json::value::RawValue;

use super::effect::{Effect, Kind};

thread_local! {
    static TRANSCRIPT: RefCell<Option<Vec<(String, String)>>> = const { RefCell::new(None) };
}

/// Runs a simulation, and also returns each line that a stepped program got, with its answer.
pub fn transcribe<T>(simulate: impl FnOnce() -> T) -> (T, Vec<(String, String)>) {
    TRANSCRIPT.set(Some(Vec::new()));
    (simulate(), TRANSCRIPT.take().unwrap_or_default())
}

pub(super) fn note(line: &str, answer: &str) {
    TRANSCRIPT.with_borrow_mut(|all| all.iter_mut().for_each(|all| all.push((line.into(), answer.into()))));
}

/// Leaves out logs, which may have real times and addresses without harm.
fn effects(answer: &str) -> Vec<&str> {
    let all: Vec<&RawValue> = serde_json::from_str(answer).unwrap_or_default();
    let is_log = |text: &str| serde_json::from_str::<Effect<'_>>(text).is_ok_and(|it| it.kind == Kind::Log);
    all.into_iter().map(RawValue::get).filter(|text| !is_log(text)).collect()
}

/// Describes the first effect in which two runs of a seed differ.
pub fn first_difference(one: &[(String, String)], other: &[(String, String)]) -> Option<String> {
    one.iter().zip(other).filter(|(one, other)| one.1 != other.1).find_map(|((line, first), (_, second))| {
        let (first, second) = (effects(first), effects(second));
        let at = (0..first.len().max(second.len())).find(|at| first.get(*at) != second.get(*at))?;
        let [first, second] = [first, second].map(|all| all.get(at).copied().unwrap_or("nothing more"));
        let common = first.bytes().zip(second.bytes()).take_while(|(one, other)| one == other).count();
        let from = first.floor_char_boundary(common.saturating_sub(100));
        let (cut, first, second) = (if from > 0 { "…" } else { "" }, &first[from..], &second[from..]);
        Some(format!(
            "at {}, the program first answered `{cut}{first:.160}` and then `{cut}{second:.160}`",
            occasion(line)
        ))
    })
}

/// Names the node, the time and the events of a line.
pub(super) fn occasion(line: &str) -> String {
    let step: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
    let (node, seconds) =
        (step["node"].as_str().unwrap_or("a node"), step["now"].as_f64().unwrap_or(0.0) / 1e6);
    let events = line.split_once(r#""events":["#).and_then(|(_, rest)| rest.trim_end().strip_suffix("]}"));
    format!("{node}, {seconds:.3} s after its start, with the event `{:.200}`", events.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_difference_is_never_a_log() {
        let run = |log: &str, rest: &str| {
            let line = |name| format!(r#"{{"node":"{name}","now":1500,"events":[{{"event":"timer"}}]}}"#);
            [(line("n1"), format!(r#"[{{"do":"log","text":"{log}"}}]"#)), (line("n2"), format!("[{rest}]"))]
        };
        assert_eq!(first_difference(&run("a", ""), &run("b", "")), None);
        let found = first_difference(&run("a", r#"{"do":"fsync"}"#), &run("b", "")).unwrap();
        assert!(found.starts_with("at n2") && found.ends_with(r#"`{"do":"fsync"}` and then `nothing more`"#));
    }
}
