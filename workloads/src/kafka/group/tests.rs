//! Small histories of transactions and groups, with the checkers of the whole workload.

use checkers::history::{HistoryBuilder, Rules};
use checkers::{Budget, Event, EventType, Evidence, Process, Value, Verdict};

use crate::kafka::Kafka;
use crate::workload::Workload;

const SENT: &str = r#"0 transact {"sends":[["k",1],["k",2]]} ok [0,1]"#;
const READ: &str = r#"9 poll {"key":"k","from":0,"pass":"again"} ok [[0,1],[1,2]]"#;

/// Checks lines of the form `process f request type answer`, and returns the anomalies or the verdict.
fn judge(promise: &str, lines: &[&str]) -> String {
    let mut history = HistoryBuilder::new(Rules::LENIENT);
    for line in lines {
        let [process, f, request, end, answer] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let process = Process::client(process.parse().unwrap()).unwrap();
        let end = match end {
            "ok" => EventType::Ok,
            "fail" => EventType::Fail,
            _ => EventType::Info,
        };
        for (kind, value) in [(EventType::Invoke, request), (end, answer)] {
            let value: Value = serde_json::from_str(value).unwrap();
            history.push_event(&Event::new(0, process, kind, f, value)).unwrap();
        }
    }
    let history = history.finish();
    let mut workload = Kafka::default();
    workload.set("promise", promise).unwrap();
    let results: Vec<_> =
        workload.checkers_of_others().iter().map(|it| it.check(&history, &Budget::default())).collect();
    let invalid = results.iter().find(|it| it.verdict == Verdict::Invalid);
    match invalid.map(|it| &it.evidence[0]) {
        Some(Evidence::Finding(finding)) => finding.problem.to_string(),
        _ if results.iter().all(|it| it.is_valid()) => "valid".to_owned(),
        _ => "unknown".to_owned(),
    }
}

fn consume(process: u32, entries: &str) -> String {
    format!(r#"{process} consume {{"keys":["k"],"rewind":true}} ok {{"k":[{entries}]}}"#)
}

fn commit(process: u32, entries: &str, more: &str, end: &str) -> String {
    format!(r#"{process} transact {{"consumed":{{"k":[{entries}]}},{more}}} {end} null"#)
}

#[test]
fn a_message_counts_twice_only_if_both_transactions_have_committed() {
    let both = "[0,1],[1,2]";
    let sends = r#""sends":[["o",3]]"#;
    let seen = r#"8 poll {"key":"o","from":0} ok [[0,3]]"#;
    for (promise, more, end, last, expected) in [
        ("once", r#""sends":[]"#, "ok", READ, "processed-twice"),
        ("group", r#""sends":[]"#, "ok", READ, "valid"),
        ("once", r#""sends":[],"abort":true"#, "ok", READ, "valid"),
        ("once", sends, "fail", READ, "valid"),
        ("once", sends, "info", READ, "valid"),
        ("once", sends, "info", seen, "processed-twice"),
    ] {
        let first = commit(1, both, more, end);
        let second = commit(2, both, r#""sends":[]"#, "ok");
        let lines = [SENT, &consume(1, both), &first, &consume(2, both), &second, last];
        assert_eq!(judge(promise, &lines), expected, "{promise} {more} {end}");
    }
}

#[test]
fn an_aborted_batch_must_come_again() {
    let second = commit(1, "[1,2]", r#""sends":[]"#, "ok");
    for (more, end, rewind, expected) in [
        (r#""sends":[],"abort":true"#, "ok", "true", "group-skip"),
        (r#""sends":[]"#, "fail", "true", "group-skip"),
        (r#""sends":[]"#, "fail", "false", "valid"),
    ] {
        let next = consume(1, "[1,2]").replace("true", rewind);
        let lines = [SENT, &consume(1, "[0,1]"), &commit(1, "[0,1]", more, end), &next, &second, READ];
        assert_eq!(judge("group", &lines), expected, "{more} {end} {rewind}");
    }
    let lines = [
        SENT,
        &consume(2, "[0,1]"),
        &commit(2, "[0,1]", r#""sends":[]"#, "info"),
        &consume(1, "[1,2]"),
        &second,
    ];
    assert_eq!(judge("once", &lines), "valid");
}

#[test]
fn without_transactions_a_delivery_is_enough() {
    let sent = [r#"0 send {"key":"k","message":1} ok 0"#, r#"0 send {"key":"k","message":2} ok 1"#];
    for (first, second, expected) in [
        ("[0,1],[1,2]", "[0,1]", "valid"),
        ("[1,2]", "", "group-skip"),
        ("[0,1]", "", "unknown"),
        (r#"[0,"1"]"#, "", "unknown"),
    ] {
        assert_eq!(
            judge("group", &[sent[0], sent[1], &consume(1, first), &consume(1, second), READ]),
            expected
        );
    }
}

#[test]
fn a_transaction_is_visible_whole_or_not_at_all() {
    let last = r#"9 poll {"key":"k","from":0,"pass":"last"} ok"#;
    for (more, end, found, expected) in [
        ("", "info", "[[0,1],[1,2],[2,3],[3,4]]", "valid"),
        ("", "info", "[[0,1],[1,2]]", "valid"),
        ("", "fail", "[[0,1],[1,2],[2,3]]", "G1a"),
        (r#","abort":true"#, "ok", "[[0,1],[1,2]]", "valid"),
        (r#","abort":true"#, "ok", "[[0,1],[1,2],[2,3]]", "G1a"),
        (r#","abort":true"#, "info", "[[0,1],[1,2],[2,3]]", "G1a"),
        (r#","abort":true"#, "ok", "[]", "lost"),
        // A transaction that is still open hides the later ones.
        ("", "info", "[]", "unknown"),
    ] {
        let other = format!(r#"1 transact {{"sends":[["k",3],["k",4]]{more}}} {end} null"#);
        assert_eq!(
            judge("messages", &[&other, SENT, &format!("{last} {found}")]),
            expected,
            "{more} {end} {found}"
        );
    }
}

#[test]
fn a_part_of_a_transaction_is_lost_once_a_later_message_is_visible() {
    let other = r#"1 transact {"sends":[["o",3],["k",4]]} info null"#;
    let witness = r#"8 poll {"key":"o","from":0} ok [[0,3]]"#;
    assert_eq!(judge("messages", &[other, witness, SENT, READ]), "lost");
    assert_eq!(judge("messages", &[other, SENT, witness, READ]), "unknown");
}

#[test]
fn a_transaction_that_has_moved_the_group_must_have_its_messages() {
    let open = commit(1, "[0,1]", r#""sends":[["o",3]]"#, "info");
    let later = r#"0 transact {"sends":[["o",4]]} ok [null]"#;
    for (second, found, expected) in
        [("[1,2]", "[1,4]", "lost"), ("[1,2]", "[0,3],[1,4]", "unknown"), ("[0,1],[1,2]", "[1,4]", "unknown")]
    {
        let next = commit(2, second, r#""sends":[]"#, "ok");
        let last = format!(r#"9 poll {{"key":"o","from":0,"pass":"last"}} ok [{found}]"#);
        let lines = [SENT, &consume(1, "[0,1]"), &open, &consume(2, second), &next, later, READ, &last];
        // The group has not consumed the log `o`, which is `unknown`.
        assert_eq!(judge("once", &lines), expected, "{second} {found}");
    }
}

#[test]
fn jepsens_members_commit_what_they_poll() {
    let sent = r#"0 txn [["send",0,1],["send",0,2]] ok [["send",0,[0,1]],["send",0,[1,2]]]"#;
    let poll = |process: u32, entries: &str| {
        format!(r#"{process} txn [["poll"]] ok [["poll",{{"0":[{entries}]}}]]"#)
    };
    let start = [sent, "1 subscribe [0] ok [0]", "2 subscribe [0] ok [0]", "3 assign [0] ok [0]"];
    let all = poll(3, "[0,1],[1,2]");
    for (promise, first, expected) in [
        ("once", poll(1, "[0,1]"), "valid"),
        ("once", poll(1, "[0,1],[1,2]"), "processed-twice"),
        ("group", poll(1, ""), "group-skip"),
        ("group", r#"1 txn [["poll"]] info [["poll"]]"#.to_owned(), "unknown"),
    ] {
        assert_eq!(
            judge(promise, &[&start[..], &[&first, &poll(2, "[1,2]"), &all]].concat()),
            expected,
            "{first}"
        );
    }
}

#[test]
fn a_transaction_of_jepsen_that_has_moved_the_group_must_have_its_messages() {
    let start = [
        "1 subscribe [0] ok [0]",
        "2 subscribe [0] ok [0]",
        "3 assign [1] ok [1]",
        r#"0 txn [["send",0,1],["send",0,2]] ok [["send",0,[0,1]],["send",0,[1,2]]]"#,
    ];
    for (sent, second, found, expected) in [
        ("[0,3]", "[1,2]", "[1,4]", "lost"),
        ("3", "[1,2]", "[1,4]", "lost"),
        ("[0,3]", "[1,2]", "[0,3],[1,4]", "valid"),
        ("[0,3]", "[0,1],[1,2]", "[1,4]", "valid"),
    ] {
        let open =
            format!(r#"1 txn [["poll"],["send",1,3]] info [["poll",{{"0":[[0,1]]}}],["send",1,{sent}]]"#);
        let next = format!(r#"2 txn [["poll"]] ok [["poll",{{"0":[{second}]}}]]"#);
        let later = r#"0 txn [["send",1,4]] ok [["send",1,[1,4]]]"#;
        let last = format!(r#"3 txn [["poll"]] ok [["poll",{{"1":[{found}]}}]]"#);
        assert_eq!(
            judge("once", &[&start[..], &[&open, &next, later, &last]].concat()),
            expected,
            "{sent} {second} {found}"
        );
    }
}
