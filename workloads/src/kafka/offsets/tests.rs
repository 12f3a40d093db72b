use checkers::{Event, EventType, Process, Value, Verdict};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

/// Checks events such as `0 invoke write 3; 1 ok read -`, and returns the first anomaly or the verdict.
fn check(events: &str) -> String {
    let event = |(time, line): (usize, &str)| {
        let [process, kind, f, offset] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let kinds = [EventType::Invoke, EventType::Ok, EventType::Fail, EventType::Info];
        let kind = kinds.into_iter().find(|it| it.as_str() == kind).unwrap();
        let value = Value::pair("offset-k0", offset.parse::<i64>().map_or(Value::Nil, Value::from));
        Event::new(time as u64, Process::client(process.parse().unwrap()).unwrap(), kind, f, value)
    };
    let history = History::new(events.split_terminator(';').enumerate().map(event)).unwrap();
    let result = CommittedOffsets.check(&history, &Budget::default());
    match result.evidence.first() {
        Some(Evidence::Finding(finding)) => finding.problem.clone(),
        _ => if result.verdict == Verdict::Valid { "valid" } else { "unknown" }.to_owned(),
    }
}

fn commit(process: u32, outcome: &str, offset: i64) -> String {
    format!("{process} invoke write {offset}; {process} {outcome} write {offset};")
}

fn read(offset: &str) -> String {
    format!("9 invoke read -; 9 ok read {offset};")
}

#[test]
fn a_read_is_wrong_only_if_neither_the_last_nor_the_highest_commit_explains_it() {
    let (three, five) = (commit(0, "ok", 3), commit(1, "ok", 5));
    for (events, expected) in [
        (format!("{five}{three}{}", read("3")), "valid"),
        (format!("{five}{three}{}", read("5")), "valid"),
        (format!("{}{five}{}", commit(0, "info", 3), read("3")), "valid"),
        (format!("{}{}{five}{}", read("-"), read("0"), read("5")), "valid"),
        (format!("{three} 9 invoke read -; {five} 9 ok read 3;"), "valid"),
        (format!("{three}{five}{}", read("3")), "stale-read"),
        (format!("{five}{}", read("-")), "stale-read"),
        (format!("{five}{}", read("0")), "stale-read"),
        (format!("{}{five}{}", read("-1"), read("5")), "valid"),
        (format!("{five}{}", read("-1")), "stale-read"),
        (format!("{five}{}", read("6")), "unwritten-value"),
        (format!("{}{}", commit(0, "fail", 3), read("3")), "unwritten-value"),
        (format!("{}{five}", read("5")), "unwritten-value"),
        (format!("{}{five}", read("-")), "unknown"),
    ] {
        assert_eq!(check(&events), expected, "{events}");
    }
}

#[test]
fn an_answer_to_another_request_is_refused() {
    let process = Process::client(0).unwrap();
    for (f, answer, problem) in [
        ("read", Value::pair("offset-k9", 1), "needs"),
        ("read", Value::pair("offset-k0", "1"), "needs"),
        ("write", Value::pair("offset-k0", 2), "must repeat"),
        ("cas", Value::pair("offset-k0", 1), "has no `cas`"),
    ] {
        let call = Event::new(0, process, EventType::Invoke, f, Value::pair("offset-k0", 1));
        let history = History::new([call, Event::new(1, process, EventType::Ok, f, answer)]).unwrap();
        assert!(CommittedOffsets.understands(&history).unwrap_err().problem.contains(problem), "{f}");
    }
}

#[test]
fn random_histories_get_the_verdict_of_the_definition() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut invalid = 0;
    for _ in 0..2_000 {
        // Whether it is a commit, its offset, its invocation and its completion.
        let (mut done, mut open, mut text) = (Vec::new(), [None; 4], String::new());
        for at in 0..24 {
            let process = rng.random_range(0..open.len());
            let begun = (rng.random_ratio(5, 6), rng.random_range(1..5), at);
            let (kind, (is_commit, offset, call)) =
                open[process].take().map_or(("invoke", begun), |it| ("ok", it));
            text += &format!("{process} {kind} {} {offset};", if is_commit { "write" } else { "read" });
            match kind {
                "ok" => done.push((is_commit, offset, call, at)),
                _ => open[process] = Some(begun),
            }
        }
        let pending = open.iter().flatten().filter(|it| it.0).map(|it| (true, it.1, it.2, usize::MAX));
        let (commits, reads): (Vec<_>, Vec<_>) = done.into_iter().chain(pending).partition(|it| it.0);
        let is_valid = reads.iter().all(|&(_, found, call, ret)| {
            let is_replaced = |end| commits.iter().any(|it| it.1 > found && it.2 > end && it.3 < call);
            commits.iter().any(|it| it.1 == found && it.2 < ret && !is_replaced(it.3))
        });
        invalid += usize::from(!is_valid);
        assert_eq!(["valid", "unknown"].contains(&check(&text).as_str()), is_valid, "{text}");
    }
    assert!((200..1_800).contains(&invalid), "{invalid}");
}
