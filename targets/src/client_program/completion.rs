//! Turns the `ok` answer of a client program or an HTTP target into the value that the history records.
//!
//! A checker must not blame the system for an answer that has the wrong shape, so each operation of
//! `targets/helpers/README.md` has a rule here. The runner then compares the content with the request.

mod rules;
mod types;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use checkers::Value;
use workloads::Op;
use workloads::internal::{OpError, Outcome};
use workloads::lock::{STALL_AFTER, STALL_MS};

use crate::clients::lock_service::perceived_lease;
use crate::clients::store::{Request, Step};
pub(crate) use rules::Rules;

/// What a valid answer looks like, for the error message.
type Expected = &'static str;

/// Returns the argument to send to the program. The harness applies slow clocks and stalls itself, so it
/// omits those fields.
fn argument(op: &Op) -> Cow<'_, Value> {
    let is_own = |name: &Value| matches!(name.as_str(), Some("clock_slow_percent" | STALL_AFTER | STALL_MS));
    let Value::Map(fields) = &op.value else { return Cow::Borrowed(&op.value) };
    let mut rest = fields.iter().filter(|(name, _)| !is_own(name)).cloned().peekable();
    Cow::Owned(if rest.peek().is_some() { Value::Map(rest.collect()) } else { Value::Nil })
}

/// Returns the outcome of an operation that the program answered with `ok`. `startup` is how long the
/// operation waited for the program to start.
fn of_success(op: &Op, answer: Option<&Value>, startup: Duration) -> Outcome {
    let value = match op.f.as_str() {
        "release" | "submit" => Ok(op.value.clone()),
        "pending" | "effects" => {
            require(answer, |ids| is_list_of(ids, |id| id.as_int().is_some()), "a list of integers")
        }
        "write" if op.value.get("token").is_some() => Ok(op.value.clone()),
        "acquire" | "renew" => of_lock(op, answer.unwrap_or(&Value::Nil), startup),
        "leader" => require(answer, is_leader_report, r#"{"leader": name or null, "term": integer}"#),
        _ => of_store(op, answer),
    };
    value.map_or_else(|expected| mistake(op, answer, expected), Outcome::Ok)
}

fn mistake(op: &Op, answer: Option<&Value>, expected: &str) -> Outcome {
    let answer = answer.map_or_else(|| "no value".to_owned(), quote);
    Outcome::mistake(format!(
        "the client answered `{}` {} with {answer}; expected {expected}",
        op.f,
        quote(&op.value)
    ))
}

fn quote(value: &Value) -> String {
    const MAX_CHARS: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Returns the outcome of an operation that the program answered with `fail`.
fn of_failure(op: &Op, error: OpError) -> Outcome {
    // Jepsen's clients report an empty queue this way. It is an observation that the checker needs.
    let is_empty = op.f == *"dequeue" && error.value.as_str() == Some("empty");
    if is_empty { Outcome::Ok(Value::Nil) } else { Outcome::Fail(error) }
}

fn require(
    answer: Option<&Value>,
    fits: impl Fn(&Value) -> bool,
    expected: Expected,
) -> Result<Value, Expected> {
    answer.filter(|value| fits(value)).cloned().ok_or(expected)
}

fn is_list_of(value: &Value, fits: impl Fn(&Value) -> bool) -> bool {
    value.as_list().is_some_and(|items| items.iter().all(fits))
}

/// Returns the events in an answer to `watch`.
fn watched_events(answer: &Value) -> &Value {
    if answer["compacted"].as_int().is_some() { &answer["events"] } else { answer }
}

fn is_leader_report(value: &Value) -> bool {
    let fits = |report: &Value| {
        report["term"].as_int().is_some()
            && matches!(report["leader"], Value::Nil | Value::Str(_) | Value::Int(_))
    };
    fits(value) || is_list_of(value, fits)
}

fn of_store(op: &Op, answer: Option<&Value>) -> Result<Value, Expected> {
    match Request::of(op) {
        Some(Request::Elements) => require(answer, |all| all.as_list().is_some(), "a list of all elements"),
        Some(Request::Dequeue) => require(answer, |_| true, "an element, or null if the queue is empty"),
        Some(Request::Publish { .. }) => {
            require(answer, |revision| revision.as_int().is_some(), "the revision of the write, an integer")
        }
        Some(Request::Watch { .. }) => {
            let is_event = |event: &Value| event.as_pair().is_some_and(|(at, _)| at.as_int().is_some());
            let expected = r#"a list of [revision, value], or {"compacted": revision, "events": that list}"#;
            require(answer, |answer| is_list_of(watched_events(answer), is_event), expected)
        }
        Some(Request::Transact { steps }) => {
            let reads = steps.iter().any(|step| matches!(Step::of(step), Some(Step::Read { .. })));
            if !reads && answer.is_none_or(Value::is_nil) {
                return Ok(op.value.clone());
            }
            let expected = "every step of the request in order, with a list as the result of each read";
            require(answer, |done| is_list_of(done, is_step), expected)
        }
        // Null in a request is a placeholder for the value to read.
        _ => match op.value.as_pair() {
            // Protocol 1 allows a bare null for a key that was never written.
            Some((_, Value::Nil)) if answer.is_some_and(Value::is_nil) => Ok(op.value.clone()),
            Some((key, Value::Nil)) => {
                let has_key = |found: &Value| found.as_pair().is_some_and(|(other, _)| other == key);
                require(answer, has_key, "[key, value] with the key of the request")
            }
            Some((key, _)) if answer.is_some_and(|answer| names_another_key(answer, key)) => {
                Err("no value, or the key of the request")
            }
            // Protocol 1 allows any other answer to a plain change, such as the old value or the new sum.
            _ => Ok(op.value.clone()),
        },
    }
}

/// Returns whether the answer is a pair with another of the workload's keys. Keys differ only in their
/// numeric suffix.
fn names_another_key(answer: &Value, key: &Value) -> bool {
    let other = answer.as_pair().and_then(|(other, _)| other.as_str());
    other.zip(key.as_str()).is_some_and(|(other, key)| {
        other != key && other.trim_end_matches(char::is_numeric) == key.trim_end_matches(char::is_numeric)
    })
}

fn is_step(step: &Value) -> bool {
    match (Step::of(step), step.as_list()) {
        (Some(Step::Read { .. }), Some([.., found])) => found.is_nil() || found.as_list().is_some(),
        (step, _) => step.is_some(),
    }
}

fn of_lock(op: &Op, answer: &Value, startup: Duration) -> Result<Value, Expected> {
    let Some((name, _)) = op.value.as_pair() else { return grant(op, answer, startup) };
    let inner = match answer.as_pair() {
        Some((other, _)) if other != name => return Err("[lock, grant] with the lock of the request"),
        Some((_, inner)) => inner,
        None => answer,
    };
    Ok(Value::pair(name.clone(), grant(op, inner, startup)?))
}

fn grant(op: &Op, answer: &Value, startup: Duration) -> Result<Value, Expected> {
    let mut fields: BTreeMap<Value, Value> = match answer {
        Value::Map(fields) => fields.iter().cloned().collect(),
        Value::Bool(false) => return Err("the type `fail` if the client does not hold the lock"),
        Value::List(_) => return Err(r#"a grant such as {"lease_ms": 900}"#),
        _ => return Ok(answer.clone()),
    };
    if !matches!(answer["token"], Value::Nil | Value::Int(_)) {
        return Err("an integer as `token`, or no `token` if the lock has no fencing tokens");
    }
    let (lease, waited) = (duration(&answer["lease_ms"])?, duration(&answer["waited_ms"])?);
    duration(&answer["kept_ms"])?;
    let mut set = |name: &str, time: Duration| {
        fields.insert(Value::from(name), Value::Int(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)));
    };
    if let Some(lease) = lease.filter(|_| op.value.get("clock_slow_percent").is_some()) {
        set("lease_ms", perceived_lease(lease, op));
    }
    // The lease cannot have started before the program received the request.
    if lease.is_some() && startup.as_millis() > 0 {
        set("waited_ms", waited.unwrap_or_default() + startup);
    }
    Ok(Value::Map(fields.into_iter().collect()))
}

fn duration(ms: &Value) -> Result<Option<Duration>, Expected> {
    match ms {
        Value::Nil => Ok(None),
        _ => workloads::lock::duration_ms(ms)
            .map(Some)
            .ok_or("numbers as `lease_ms`, `waited_ms` and `kept_ms`"),
    }
}

#[cfg(test)]
mod tests {
    use workloads::internal::ErrorCause::Unserved;

    use super::*;

    fn json(text: &str) -> Value {
        serde_json::from_str(text).unwrap()
    }

    fn outcome(f: &str, asked: &str, answer: &str) -> Outcome {
        let answer = (!answer.is_empty()).then(|| json(answer));
        of_success(&Op::new(f, json(asked)), answer.as_ref(), Duration::ZERO)
    }

    const TXN: &str = r#"[["r","a",null],["append","a",2]]"#;

    #[test]
    fn well_formed_answers_are_recorded() {
        let read = r#"[["r","a",[1]],["append","a",2]]"#;
        let compacted = r#"{"compacted":5,"events":[[1,7]]}"#;
        for (f, asked, answer, recorded) in [
            ("read", r#"["k",null]"#, r#"["k",5]"#, r#"["k",5]"#),
            ("write", r#"["k",5]"#, r#""OK""#, r#"["k",5]"#),
            ("read", r#"["k",null]"#, "null", r#"["k",null]"#),
            ("write", r#"["r1",5]"#, r#"["OK",1]"#, r#"["r1",5]"#),
            ("increment", r#"["c1",5]"#, r#"["c1",12]"#, r#"["c1",5]"#),
            ("write", "5", "17", "17"),
            ("write", r#"{"token":1,"value":2}"#, "", r#"{"token":1,"value":2}"#),
            ("txn", TXN, read, read),
            ("txn", r#"[["append","a",2]]"#, "", r#"[["append","a",2]]"#),
            ("dequeue", "null", "null", "null"),
            ("watch", r#"{"from":1}"#, compacted, compacted),
            ("submit", "7", r#"{"id":"c0ffee"}"#, "7"),
            ("pending", "null", "[7]", "[7]"),
            ("release", "null", "", "null"),
            ("release", "null", "null", "null"),
            ("release", r#"["a",null]"#, "true", r#"["a",null]"#),
            ("renew", "null", "", "null"),
            ("acquire", "null", r#"{"lease_ms":-0.5}"#, r#"{"lease_ms":-0.5}"#),
            ("acquire", r#"["a",null]"#, r#"{"token":1}"#, r#"["a",{"token":1}]"#),
            (
                "acquire",
                r#"{"clock_slow_percent":50}"#,
                r#"{"lease_ms":400,"token":3}"#,
                r#"{"lease_ms":800,"token":3}"#,
            ),
        ] {
            assert_eq!(outcome(f, asked, answer), Outcome::Ok(json(recorded)), "{f} {asked} {answer}");
        }
    }

    #[test]
    fn malformed_answers_are_client_mistakes() {
        for (f, asked, answers) in [
            ("read", r#"["k",null]"#, &["", "5", r#"["other",5]"#][..]),
            ("write", r#"["r1",5]"#, &[r#"["r2",5]"#, r#"["r10",5]"#]),
            ("cas", r#"["r1",[1,2]]"#, &[r#"["r2",[1,2]]"#]),
            ("read", "null", &["", "null", "5"]),
            ("txn", TXN, &["", "[[1],null]", r#"[["r","a",1],["append","a",2]]"#]),
            ("pending", "null", &["", "null", r#"["7"]"#]),
            ("dequeue", "null", &[""]),
            ("write", "5", &["", r#""17""#]),
            (
                "watch",
                r#"{"from":1}"#,
                &["", "[1,2]", r#"{"compacted":5}"#, r#"{"compacted":"5","events":[]}"#],
            ),
            ("leader", "null", &["", r#"{"leader":"n1"}"#, r#"{"leader":[],"term":1}"#]),
            ("acquire", "null", &["false", r#"{"lease_ms":"9"}"#, r#"{"token":"c0ffee"}"#]),
            ("acquire", r#"["a",null]"#, &[r#"["b",null]"#]),
        ] {
            for answer in answers {
                let Outcome::Info(reason) = outcome(f, asked, answer) else { panic!("{f} {answer}") };
                assert!(reason.value.as_str().unwrap().starts_with(workloads::client::MISTAKE), "{reason:?}");
            }
        }
    }

    #[test]
    fn startup_time_does_not_count_against_the_lease() {
        let answer = json(r#"{"lease_ms":100,"waited_ms":5}"#);
        let outcome = of_success(&Op::new("acquire", Value::Nil), Some(&answer), Duration::from_millis(300));
        assert_eq!(outcome, Outcome::Ok(json(r#"{"lease_ms":100,"waited_ms":305}"#)));
    }

    #[test]
    fn only_the_exact_error_empty_means_an_empty_queue() {
        let failed = |error: &str| of_failure(&Op::new("dequeue", Value::Nil), Unserved.error(error));
        assert_eq!(failed("empty"), Outcome::Ok(Value::Nil));
        assert!(matches!(failed("empty reply from server"), Outcome::Fail(_)));
    }
}
