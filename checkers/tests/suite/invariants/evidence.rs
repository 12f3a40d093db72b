//! Verifies evidence: quoted operations match the history, every event in the message is quoted, and the
//! quoted operations alone violate the invariant.

use std::collections::BTreeSet;

use checkers::evidence::QuotedOperation;
use checkers::history::{HistoryBuilder, Rules};
use checkers::internal::GrowingBank;
use checkers::invariants::Bank;
use checkers::registry::checker_by_name;
use checkers::{Budget, CheckResult, Checker, EventRef, Evidence, History, Operation, Value, Verdict};

use crate::text::lines;

/// The other operations that are needed to reproduce a violation from the quoted ones.
enum Needs {
    /// None, because every subhistory of a valid history is valid.
    Nothing,
    /// The operations whose sum or order the finding depends on.
    Others(fn(&Operation<'_>) -> bool),
    /// Practically the whole history.
    Everything,
}

fn needs(checker: &str, problem: &str) -> Needs {
    match (checker, problem) {
        // The bounds of a counter depend on all updates.
        ("counter" | "final-counter", _) => Needs::Others(|operation| operation.invocation.f != "read"),
        ("bank" | "growing-bank", "unexpected-key" | "unexplained-balance") => Needs::Everything,
        ("causal", _) => Needs::Everything,
        // Unwritten values are only reported if the history has a write.
        ("long-fork", "unwritten-value") => Needs::Others(|operation| operation.invocation.f != "read"),
        // Unissued tokens are only reported if some token was issued.
        ("lock-safety", "unissued-token") => Needs::Others(|operation| operation.invocation.f == "acquire"),
        ("kafka", "never-sent" | "unseen") => Needs::Everything,
        // Distances in the log depend on the other sends.
        ("kafka", problem) if problem.contains("skip") || problem.contains("nonmonotonic") => {
            Needs::Everything
        }
        _ => Needs::Nothing,
    }
}

/// Asserts that all evidence in the result is true of the history.
pub fn assert_sound(checker: &dyn Checker, history: &History, result: &CheckResult) {
    let (name, keyed) = match checker.name().strip_prefix("per-key-") {
        Some(name) => (name, true),
        None => (checker.name(), false),
    };
    for evidence in &result.evidence {
        let (problem, operations) = match evidence {
            Evidence::Finding(finding) => (&finding.problem, &finding.operations),
            Evidence::SetElement(element) => (&element.problem, &element.operations),
            other => panic!("{name} has evidence of another kind: {other:?}"),
        };
        let wrong = |what: &str| -> String {
            format!("{name}, {problem}: {what}\n{}\n{operations:#?}\n{}", evidence.sentence(), lines(history))
        };
        assert!(!operations.is_empty(), "{}", wrong("nothing is quoted"));
        let ascend = operations.windows(2).all(|pair| pair[0].call < pair[1].call);
        assert!(ascend, "{}", wrong("not in the order of the history"));
        for quoted in operations {
            if let Some(difference) = difference(history, quoted, keyed) {
                panic!("{}", wrong(&format!("event {}: {difference}", quoted.call)));
            }
        }
        let quoted: BTreeSet<usize> =
            operations.iter().flat_map(|op| [Some(op.call), op.ret]).flatten().collect();
        for event in events_named(evidence.sentence()) {
            assert!(quoted.contains(&event), "{}", wrong(&format!("names event {event}, unquoted")));
        }
        let others = match needs(name, problem) {
            Needs::Nothing => |_: &Operation<'_>| false,
            Needs::Others(others) => others,
            Needs::Everything => continue,
        };
        let kept = |operation: &Operation<'_>| quoted.contains(&operation.call) || others(operation);
        let part = part(history, kept);
        let again = if problem == "wrong-total" {
            let total = result.details["total"].as_int();
            GrowingBank(Bank { total, ..Bank::default() }).check(&part, &Budget::default())
        } else {
            checker.check(&part, &Budget::default())
        };
        let found = super::problems(&again);
        // Without the operations that follow it, a stale read is the final one of its process.
        let is_found = found.contains(&problem.as_str()) || problem == "stale" && found.contains(&"lost");
        assert!(
            again.verdict == Verdict::Invalid && is_found,
            "{}",
            wrong(&format!("the quoted operations alone are {}: {} {found:?}", again.verdict, again.reason))
        );
    }
}

/// Like [`assert_sound`], for a checker given by name.
pub fn assert_sound_by_name(checker: &str, history: &History, result: &CheckResult) {
    assert_sound(checker_by_name(checker).expect(checker).as_ref(), history, result);
}

/// Returns the subhistory of the operations that `kept` accepts.
fn part(history: &History, kept: impl Fn(&Operation<'_>) -> bool) -> History {
    let mut positions: Vec<usize> = history
        .operations()
        .filter(|operation| kept(operation))
        .flat_map(|operation| [Some(operation.call), operation.completion.map(|(at, _)| at)])
        .flatten()
        .collect();
    positions.sort_unstable();
    positions.dedup();
    let mut builder = HistoryBuilder::new(Rules::LENIENT);
    for position in positions {
        builder.push_event(&history.event(position).to_event()).expect("a subhistory is well-formed");
    }
    builder.finish()
}

/// Describes how a quoted operation differs from the history, if it does.
fn difference(history: &History, quoted: &QuotedOperation, keyed: bool) -> Option<String> {
    let Some(call) = history.get(quoted.call) else { return Some("no such event".into()) };
    if call.process.is_nemesis() || !(call.is_invoke() || history.completions_only()) {
        return Some("not a client invocation".into());
    }
    let end = if history.completions_only() { Some(quoted.call) } else { history.partner(quoted.call) };
    let end = end.map(|at| (at, history.event(at)));
    let status = end.map_or("info", |(_, event)| event.event_type.as_str());
    let ended = end.filter(|_| status != "info");
    let same = [
        ("process", Some(quoted.process) == call.process.number()),
        ("function", *call.f == *quoted.f),
        ("fate", quoted.fate == status),
        ("end", quoted.ret == ended.map(|(at, _)| at)),
        ("time", quoted.call_time == call.time),
        ("completion time", quoted.ret_time == ended.map(|(_, event)| event.time)),
        ("argument", matches_event(call, &quoted.input, keyed)),
    ];
    if let Some((what, _)) = same.iter().find(|(_, same)| !same) {
        return Some(format!("wrong {what}"));
    }
    let answer = end.filter(|_| status == "ok");
    let claim = match (answer, &quoted.output) {
        (Some((_, event)), Some(output)) => matches_event(event, output, keyed),
        (None, None) => true,
        _ => false,
    };
    (!claim).then(|| "wrong answer".into())
}

/// Returns whether `claim` is the event's value or a correct summary of it.
fn matches_event(event: EventRef<'_>, claim: &Value, keyed: bool) -> bool {
    let mut value = event.value.to_value();
    if let (true, Some((_, inner))) = (keyed, value.as_pair()) {
        value = inner.clone();
    }
    summarizes(claim, &value)
}

fn summarizes(claim: &Value, value: &Value) -> bool {
    if claim == value {
        return true;
    }
    // `[key, elements]` with the elements summarised.
    if let (Some((key, claim)), Some((same, inner))) = (claim.as_pair(), value.as_pair()) {
        return key == same && summarizes(claim, inner);
    }
    let list = if value.is_nil() { Some(&[][..]) } else { value.as_list() };
    let (Some(claim), Some(list)) = (claim.as_str(), list) else {
        let entries =
            |value: &Value| if let Value::Map(entries) = value { Some(entries.len()) } else { None };
        return entries(value).is_some_and(|n| claim.as_str() == Some(&format!("{n} entries")));
    };
    let mut parts = claim.split(", with");
    let length = parts.next().is_some_and(|size| size == format!("{} elements", list.len()));
    length
        && parts.all(|part| {
            let (element, times) = match part.strip_prefix("out ") {
                Some(element) => (element, 0),
                None => match part.trim().strip_suffix(" times").and_then(|part| part.rsplit_once(' ')) {
                    Some((element, n)) => (element, n.parse().expect("a count")),
                    None => (part.trim(), 1),
                },
            };
            let is = |item: &&Value| {
                // An item is identified by itself, its first element or its `val`, formatted as in
                // evidence.
                let parts = [Some(*item), item.as_list().and_then(<[_]>::first), item.get("val")];
                parts.into_iter().flatten().any(|part| format!("{part}") == element)
            };
            list.iter().filter(is).count() == times
        })
}

/// Returns the event numbers in `event N`, `events N and M` and `from event N to M`.
fn events_named(sentence: &str) -> Vec<usize> {
    let words: Vec<&str> = sentence.split_whitespace().collect();
    let number = |at: usize| -> Option<usize> {
        words.get(at)?.trim_matches(|c: char| !c.is_ascii_digit()).parse().ok()
    };
    let mut events = Vec::new();
    for (at, word) in words.iter().enumerate() {
        match *word {
            "event" => events.extend(number(at + 1)),
            "events" => events.extend([number(at + 1), number(at + 3)].into_iter().flatten()),
            _ => {}
        }
        if *word == "event" && at > 0 && words[at - 1] == "from" && words.get(at + 2) == Some(&"to") {
            events.extend(number(at + 3));
        }
    }
    events
}

#[test]
fn false_evidence_is_detected() {
    let history = super::script("0 invoke generate\n0 ok generate 7\n1 invoke generate\n1 ok generate 7");
    let result = super::run_checker("unique-ids", &history);
    assert_sound_by_name("unique-ids", &history, &result);
    let assert_detected = |change: &dyn Fn(&mut checkers::evidence::Finding)| {
        let mut falsified = result.clone();
        let Evidence::Finding(finding) = &mut falsified.evidence[0] else { panic!() };
        change(finding);
        let claim = std::panic::catch_unwind(|| assert_sound_by_name("unique-ids", &history, &falsified));
        assert!(claim.is_err(), "{falsified:?}");
    };
    assert_detected(&|finding| finding.operations[0].output = Some(8.into()));
    assert_detected(&|finding| finding.operations[0].call = 1);
    assert_detected(&|finding| finding.operations[1].call = 9);
    assert_detected(&|finding| finding.operations[1].process = 5);
    assert_detected(&|finding| drop(finding.operations.pop()));
    assert_detected(&|finding| finding.operations.clear());
    assert_detected(&|finding| finding.operations.swap(0, 1));
    assert_detected(&|finding| finding.sentence = "the read at event 77 is wrong".into());
    assert_detected(&|finding| finding.operations[0].fate = "info".into());
}
