use super::*;

/// Each line has a time in ms, a process, a type, an operation, a value without spaces, and maybe an error.
fn missing_with(plan: &StoredPlan, events: &str) -> Option<Conflict> {
    let event = |line: &str| {
        let words: Vec<&str> = line.trim().splitn(6, ' ').collect();
        let [ms, process, status, f, value, error @ ..] = &words[..] else { panic!("{line}") };
        let error = error.first().map_or_else(String::new, |error| format!(r#","error":"{error}""#));
        let time = ms.parse::<u64>().unwrap() * 1_000_000;
        format!(r#"{{"time":{time},"process":{process},"type":"{status}","f":"{f}","value":{value}{error}}}"#)
    };
    let lines: Vec<String> = events.split(';').map(event).collect();
    Conflicts::missing_in(&crate::testing::history(&lines.join("\n")), plan)
}

fn missing(events: &str) -> Option<Conflict> {
    missing_with(&StoredPlan::default(), events)
}

const HELD: &str = r#"0 0 invoke acquire null; 1 0 ok acquire {"lease_ms":100}"#;

#[test]
fn an_acquire_meets_a_hold_if_it_is_refused_or_waits() {
    let ask = |rest: &str| missing(&format!("{HELD}; {rest}"));
    let release = "20 0 invoke release null; 21 0 ok release null";
    assert_eq!(ask("5 1 invoke acquire null; 6 1 fail acquire null busy"), None);
    assert_eq!(ask(&format!("5 1 invoke acquire null; {release}; 22 1 ok acquire null")), None);
    for apart in [
        format!("{release}; 30 1 invoke acquire null; 31 1 ok acquire null"),
        format!("19 1 invoke acquire null; {release}; 21 1 ok acquire null"),
        "150 1 invoke acquire null; 190 1 ok acquire null".to_owned(),
        "5 1 invoke acquire null; 6 1 fail acquire null the client is still starting".to_owned(),
        "5 1 invoke acquire null; 6 1 fail acquire null connection refused".to_owned(),
        "5 1 invoke acquire null; 6 1 info acquire null TypeError".to_owned(),
    ] {
        assert_eq!(ask(&apart), Some(Conflict::Lock), "{apart}");
    }
}

#[test]
fn a_client_that_was_starting_has_not_waited_for_the_lock() {
    let run = StoredPlan { concurrency: Some(2), ..StoredPlan::default() };
    let events = format!("{HELD}; 5 1 invoke acquire null; 20 0 invoke release null; 50 1 ok acquire null");
    assert_eq!(missing_with(&run, &events), Some(Conflict::Lock));
}

#[test]
fn readers_free_permits_and_other_locks_are_no_conflict() {
    let both = |first: &str, second: &str| {
        format!(
            "0 0 invoke acquire {first}; 1 0 ok acquire {first}; 5 1 invoke acquire {second}; \
             9 1 fail acquire {second} busy"
        )
    };
    let reader = r#"{"mode":"read"}"#;
    assert_eq!(missing(&both(reader, reader)), Some(Conflict::Lock));
    assert_eq!(missing(&both(reader, "null")), None);
    assert_eq!(missing(&both(r#"["a",null]"#, r#"["b",null]"#)), Some(Conflict::Lock));
    let semaphore = StoredPlan { workload_options: vec!["permits=2".to_owned()], ..StoredPlan::default() };
    assert_eq!(missing_with(&semaphore, &both("null", "null")), Some(Conflict::Lock));
}

#[test]
fn requests_conflict_if_they_overlap_and_one_changes_what_the_other_reads() {
    use Conflict::{CompareAndSet, Dequeues, Ids, Increments, Sends, Transactions};
    let transfer = |from: u8, to: u8| format!(r#"transfer {{"from":{from},"to":{to}}}"#);
    for (conflict, one, rival, bystander) in [
        (CompareAndSet, "cas [1,[1,2]]", "write [1,3]", Some("write [2,3]")),
        (CompareAndSet, "cas [1,2]", "write 3", None),
        (Increments, "increment [1,1]", "increment [1,2]", Some("increment [2,1]")),
        (Transactions, r#"txn [["r",1,null]]"#, r#"txn [["w",1,1]]"#, Some(r#"txn [["r",1,null]]"#)),
        (Transactions, r#"txn [["append",1,1]]"#, r#"txn [["append",1,2]]"#, Some(r#"txn [["append",2,1]]"#)),
        (Transactions, transfer(1, 2).as_str(), transfer(2, 3).as_str(), Some(transfer(3, 4).as_str())),
        (Transactions, "insert [1,[1,null]]", "insert [1,[null,2]]", Some("insert [2,[3,null]]")),
        (Transactions, "add null", "add null", None),
        (
            Ids,
            r#"generate ["group-1",null]"#,
            r#"generate ["group-1",null]"#,
            Some(r#"generate ["group-2",null]"#),
        ),
        (Dequeues, "dequeue 1", "dequeue null", Some("enqueue 2")),
        (Sends, r#"send {"key":"a"}"#, r#"send {"key":"a"}"#, Some(r#"send {"key":"b"}"#)),
    ] {
        let together = |other: &str| {
            missing(&format!("0 0 invoke {one}; 1 1 invoke {other}; 2 0 ok {one}; 3 1 ok {other}"))
        };
        assert_eq!(together(rival), None, "{one}");
        assert!(bystander.is_none_or(|other| together(other) == Some(conflict)), "{one}");
        let in_turn = format!("0 0 invoke {one}; 1 0 ok {one}; 2 1 invoke {rival}; 3 1 ok {rival}");
        assert_eq!(missing(&in_turn), Some(conflict), "{one}");
    }
}

#[test]
fn a_race_needs_a_winner() {
    let empty = "0 0 invoke dequeue null; 1 1 invoke dequeue null; 2 0 ok dequeue null; 3 1 ok dequeue null";
    assert_eq!(missing(empty), Some(Conflict::Dequeues));
    let race = |first: &str, second: &str| {
        missing(&format!(
            "0 0 invoke add null; 1 1 invoke add null; 2 0 {first} add null; 3 1 {second} add null"
        ))
    };
    assert_eq!(race("fail", "ok"), None);
    assert_eq!(race("fail", "fail"), Some(Conflict::Transactions));
    assert_eq!(race("ok", "info"), Some(Conflict::Transactions));
}

#[test]
fn an_election_needs_two_views_of_one_term() {
    let views = |process: u8, term: u8| {
        format!(
            r#"0 0 invoke leader null; 1 0 ok leader {{"term":1,"leader":"a"}};
               2 {process} invoke leader null; 3 {process} ok leader {{"term":{term},"leader":"a"}}"#
        )
    };
    assert_eq!(missing(&views(1, 1)), None);
    assert_eq!(missing(&views(0, 1)), Some(Conflict::Election));
    assert_eq!(missing(&views(1, 2)), Some(Conflict::Election));
    let cluster = StoredPlan { nodes: vec!["n1".to_owned(), "n2".to_owned()], ..StoredPlan::default() };
    assert_eq!(missing_with(&cluster, &views(1, 1)), Some(Conflict::Election));
}

#[test]
fn writes_and_sets_have_no_conflict_to_miss() {
    assert_eq!(missing("0 0 invoke write [1,1]; 1 0 ok write [1,1]"), None);
    assert_eq!(missing("0 0 invoke add 1; 1 0 ok add 1"), None);
}
