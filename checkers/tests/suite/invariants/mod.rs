//! Tests of the invariant checkers: example cases, oracles, mutations and third-party histories.

use checkers::registry::checker_by_name;
use checkers::{Budget, CheckResult, Event, EventType, Evidence, Extra, History, Process, Value, Verdict};

mod cases;
mod cases_configured;
mod cases_coordination;
mod cases_kafka;
mod cases_leases;
mod cases_regression;
mod corpus;
mod differences;
pub mod evidence;
mod final_reads;
mod jobs;
mod malformed;
mod mutation;
pub mod oracle;
mod oracle_coordination;
mod oracle_counters;
mod oracle_databases;
mod oracle_locks;
mod oracle_sets;

/// Returns the number of random histories per test.
pub fn rounds() -> u64 {
    if std::env::var_os("STORMGLASS_NIGHTLY").is_some() { 100_000 } else { 5_000 }
}

/// Parses lines of the form `process type f [JSON value] [@node] [!error] [+time in ms]`.
pub fn script(text: &str) -> History {
    let mut events = Vec::new();
    let mut time = 0;
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (line, at) = match line.rsplit_once(" +") {
            Some((line, ms)) => (line, ms.parse::<u64>().ok().map(|ms| ms * 1_000_000)),
            None => (line, None),
        };
        let (line, error) = line.rsplit_once(" !").map_or((line, None), |(line, error)| (line, Some(error)));
        let (line, node) = line.rsplit_once(" @").map_or((line, None), |(line, node)| (line, Some(node)));
        let mut words = line.splitn(4, ' ');
        let process = match words.next().expect("a process") {
            "nemesis" => Process::NEMESIS,
            number => Process::client(number.parse().expect("a process")).unwrap(),
        };
        let event_type = match words.next() {
            Some("invoke") => EventType::Invoke,
            Some("ok") => EventType::Ok,
            Some("fail") => EventType::Fail,
            Some("info") => EventType::Info,
            other => panic!("no such type: {other:?} in {line}"),
        };
        let f = words.next().expect("a function");
        let value: Value = words.next().map_or(Value::Nil, |json| {
            serde_json::from_str(json).unwrap_or_else(|error| panic!("{line}: {error}"))
        });
        time = at.unwrap_or(time + 1);
        let mut event = Event::new(time, process, event_type, f, value);
        event.node = node.map(Into::into);
        event.extra = error.map(|error| Box::new(Extra { error: Some(error.into()), ..Extra::default() }));
        events.push(event);
    }
    History::new(events).unwrap_or_else(|error| panic!("{error} in\n{text}"))
}

pub fn run_checker(checker: &str, history: &History) -> CheckResult {
    checker_by_name(checker).expect(checker).check(history, &Budget::default())
}

/// Returns the anomaly of each finding, in order.
pub fn problems(result: &CheckResult) -> Vec<&str> {
    let name = |evidence: &'_ Evidence| match evidence {
        Evidence::Finding(finding) => Some(finding.problem.clone()),
        _ => None,
    };
    result
        .evidence
        .iter()
        .map(|evidence| match evidence {
            Evidence::Finding(finding) => finding.problem.as_str(),
            Evidence::SetElement(element) => element.problem.as_str(),
            other => panic!("{:?}", name(other)),
        })
        .collect()
}

/// A name, the expected verdict, the first anomaly (or part of the reason for `unknown`), and the
/// history.
pub type Case<'a> = (&'a str, Verdict, &'a str, &'a str);

pub fn assert_cases(checker: &str, cases: &[Case<'_>]) {
    for (name, verdict, problem, text) in cases {
        let result = run_checker(checker, &script(text));
        assert_eq!(result.verdict, *verdict, "{checker}, {name}: {} {:?}", result.reason, result.evidence);
        match verdict {
            Verdict::Valid => assert!(result.evidence.is_empty() && result.reason.is_empty()),
            Verdict::Unknown => {
                assert!(result.reason.contains(problem), "{checker}, {name}: {}", result.reason);
                assert!(!result.reason.is_empty());
            }
            Verdict::Invalid => {
                assert_eq!(problems(&result)[0], *problem, "{checker}, {name}: {}", result.reason);
                evidence::assert_sound_by_name(checker, &script(text), &result);
            }
        }
    }
    let nothing = run_checker(checker, &script(""));
    assert_eq!(nothing.verdict, Verdict::Unknown, "{checker} on an empty history");
    let lines = "0 invoke no-such-function 1\n0 ok no-such-function 1";
    assert_ne!(
        run_checker(checker, &script(lines)).verdict,
        Verdict::Valid,
        "{checker} on an unsupported function"
    );
}
