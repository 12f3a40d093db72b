//! Parses `--initial`, and stores it in and loads it from `plan.json`.

use std::collections::BTreeMap;

use checkers::initial::{Initial, State};
use checkers::{Checker, Value};
use results::internal::StoredPlan;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use workloads::Workload;

use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;

/// Parses the `--initial` values of a run and validates them against its target and workload.
pub(super) fn for_run(
    args: &RunArgs,
    values: &[String],
    workload: &dyn Workload,
) -> Result<Initial, PlanError> {
    if values.is_empty() {
        return Ok(Initial::default());
    }
    if args.endpoint.is_empty()
        && targets::internal::built_in_targets().iter().any(|target| target.name() == args.target)
    {
        return Err(bad(format_args!(
            "`{}` always starts empty; the option is for target files and --endpoint",
            args.target
        )));
    }
    let initial = parse(values)?;
    validate(&initial, &workload.checkers(), &format!("workload `{}`", workload.name()))?;
    Ok(initial)
}

pub(crate) fn bad(problem: impl std::fmt::Display) -> PlanError {
    PlanError::Bad(format!("--initial: {problem}"))
}

/// Parses the values of `--initial`, each either `VALUE` or `KEY=VALUE`.
pub(crate) fn parse(typed: &[String]) -> Result<Initial, PlanError> {
    let mut values = BTreeMap::new();
    for text in typed {
        let keyed = text.split_once('=').filter(|_| serde_json::from_str::<Json>(text).is_err());
        let (key, text) = keyed.map_or((None, text.as_str()), |(key, text)| (Some(key_name(key)), text));
        if values.insert(key, value(text)?).is_some() {
            let what =
                key.map_or_else(|| "a value without a key".to_owned(), |key| format!("the key `{key}`"));
            return Err(bad(format_args!(
                "{what} is given twice; write several elements as a list, such as [1,2]"
            )));
        }
    }
    let all = Initial::of(values.remove(&None).unwrap_or_default());
    Ok(values.into_iter().fold(all, |all, (key, value)| all.with_key(key.unwrap_or_default(), value)))
}

/// Strips quotes or a leading colon, because the history readers treat the keyword `:x` as the string
/// `x`.
fn key_name(typed: &str) -> &str {
    let typed = typed.trim();
    let quoted = typed.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    quoted.or_else(|| typed.strip_prefix(':')).unwrap_or(typed)
}

/// Parses JSON, or a bare word as a string. Anything else is probably a typo and is rejected.
fn value(text: &str) -> Result<Value, PlanError> {
    let word = text.strip_prefix(':').unwrap_or(text);
    let is_word = word.starts_with(char::is_alphabetic)
        && word.chars().all(|c| c.is_alphanumeric() || "-_./".contains(c));
    match serde_json::from_str(text) {
        Ok(value) => Ok(value),
        Err(_) if text == "nil" => Ok(Value::Nil),
        Err(_) if is_word => Ok(word.into()),
        Err(error) => Err(bad(format_args!(
            "`{text}` is not JSON ({error}); write 0, [1,2] or '\"some text\"', and --initial KEY=VALUE once per key"
        ))),
    }
}

/// Verifies that at least one checker has a state and that `initial` fits every such checker. `chosen`
/// describes the checkers in error messages.
pub(crate) fn validate(
    initial: &Initial,
    checkers: &[Box<dyn Checker>],
    chosen: &str,
) -> Result<(), PlanError> {
    let states: Vec<State> = checkers.iter().filter_map(|checker| checker.state()).collect();
    if states.is_empty() {
        return Err(bad(format_args!(
            "the {chosen} has no initial state that can be set; remove the option"
        )));
    }
    states.iter().try_for_each(|state| initial.fits(state)).map_err(bad)
}

/// Returns the initial state recorded in a plan.
pub(crate) fn recorded(plan: &StoredPlan) -> Result<Initial, PlanError> {
    let Some(initial) = &plan.initial else { return Ok(Initial::default()) };
    Initial::deserialize(initial)
        .map_err(|error| PlanError::Bad(format!("plan.json: `initial` is damaged: {error}")))
}

/// Returns the initial state as a plan records it. An empty state is omitted.
pub(crate) fn record(initial: &Initial) -> Option<Json> {
    (!initial.is_empty()).then(|| json!(initial))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(texts: &[&str]) -> Result<Initial, PlanError> {
        parse(&texts.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn initial_state_round_trips_through_the_plan() {
        let initial = parsed(&["\"a=b\"", ":x=-1", "7=free", "y=nil"]).unwrap();
        assert_eq!(initial, Initial::of("a=b").with_key("x", -1).with_key("7", "free").with_key("y", ()));
        let plan = StoredPlan { initial: record(&initial), ..StoredPlan::default() };
        assert_eq!(recorded(&StoredPlan::read(&plan.to_json())).unwrap(), initial);
    }

    #[test]
    fn rejects_malformed_values() {
        for texts in [&["[1 2]"][..], &["1,2"], &["x=1,y=2"], &[""], &["x="], &["1", "2"], &["x=1", "x=2"]] {
            assert!(parsed(texts).is_err(), "{texts:?}");
        }
    }
}
