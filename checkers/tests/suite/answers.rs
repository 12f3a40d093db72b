//! Checkers reject an answer that does not match its request.

use checkers::sequential::Scope;
use checkers::transactions::history::Holds;
use checkers::{Budget, Checker, History, Verdict, answers, registry};

use crate::invariants::script;

/// Builds one client's history from `f request answer; …`, adding `key` to every value if given.
pub fn serial(operations: &str, key: Option<&str>) -> History {
    let keyed = |value: &str| key.map_or_else(|| value.to_owned(), |key| format!("[\"{key}\",{value}]"));
    let lines = operations.split_terminator("; ").map(|operation| {
        let words: Vec<&str> = operation.split(' ').collect();
        format!("0 invoke {0} {1}\n0 ok {0} {2}", words[0], keyed(words[1]), keyed(words[2]))
    });
    script(&lines.collect::<Vec<_>>().join("\n"))
}

fn assert_rejected(checker: Box<dyn Checker>, history: &History) {
    let (request, answer) = (history.event(0).to_event(), history.event(1).to_event());
    let case = format!("{}: {} {} answered with {}", checker.name(), request.f, request.value, answer.value);
    let error = checker.understands(history).expect_err(&case);
    assert_eq!(error.position, 1, "{case}: {error}");
    let result = checker.check(history, &Budget::default());
    assert!(
        result.verdict == Verdict::Unknown && result.reason.contains(&error.problem),
        "{case}: {result:?}"
    );
    answers::compare(&[checker], &request.f, &request.value, &answer.value).expect_err(&case);
}

#[test]
fn transaction_answer_must_match_every_step() {
    let request = r#"[["W","a",256],["W","a",2],["r","b",null]]"#;
    for answer in [
        "[]",
        "null",
        r#"[["W","a",256],["r","b",null]]"#,
        r#"[["W","a",256],["W","a",2]]"#,
        r#"[["W","a",2],["W","a",256],["r","b",null]]"#,
        r#"[["W","a",256],["W","a",3],["r","b",null]]"#,
        r#"[["W","a",256],["W","b",2],["r","b",null]]"#,
        r#"[["W","a",256],["W","a",2],["r","c",null]]"#,
        r#"[["W","a",256],["W","a",2],["W","b",1]]"#,
        r#"[["W","a",256],["W","a",2],["r","b",null],["W","c",1]]"#,
    ] {
        for (name, write, holds) in [
            ("list-append", "append", Holds::Lists),
            ("rw-register", "w", Holds::Registers),
            ("closed-predicate", "w", Holds::Registers),
        ] {
            let history = serial(&format!("txn {request} {answer}").replace('W', write), None);
            assert_rejected(registry::checker_by_name(name).unwrap(), &history);
            assert_rejected(registry::isolation_by_name("read-committed", holds).unwrap(), &history);
        }
    }
}

#[test]
fn indeterminate_transaction_uses_its_request() {
    let history = script(
        r#"0 invoke txn [["w","a",1]]
           0 info txn [["w","a",2]]
           1 invoke txn [["r","a",null]]
           1 ok txn [["r","a",2]]"#,
    );
    assert_eq!(crate::invariants::run_checker("rw-register", &history).verdict, Verdict::Invalid);
}

#[test]
fn every_checker_compares_answer_and_request() {
    for (names, operation) in [
        ("set set-full set-full-linearizable counter monotonic", "add 1 2"),
        ("queue total-queue", "enqueue 1 2"),
        ("jobs", "submit 1 2"),
        ("causal causal-reverse sequential-writes convergence durability staleness", "write 1 2"),
        ("sequential-writes", "read 1 [2,[1]]"),
        ("bank", r#"transfer {"from":0,"to":1,"amount":1} {"from":0,"to":2,"amount":1}"#),
        ("bank growing-bank", r#"transfer {"from":0,"to":1,"amount":1} {"from":2,"to":1,"amount":1}"#),
        ("counter-order", r#"inc 1 {"2":1}"#),
        ("long-fork", r#"read [["r",1,null],["r",2,null]] [["r",1,1]]"#),
        // When encoded, 200 ends like nil and 456 begins like 200.
        ("long-fork rw-register", r#"txn [["w",1,200]] [["w",1,456]]"#),
        ("adya-g2", "insert [1,[1,null]] [2,[1,null]]"),
        ("kafka", r#"send [["send","x",1]] [["send","x",[0,2]]]"#),
        ("kafka", r#"txn [["send","x",1],["poll"]] [["poll",{}]]"#),
        ("lock-safety lock-progress", r#"write {"token":1} {"token":2}"#),
        ("lock-waits", r#"acquire ["a",null] ["b",1]"#),
        ("leader-election", r#"leader {"node":"n1"} {"node":"n2","term":1}"#),
        ("atomic-commit", "commit 1 2"),
        ("atomic-commit", r#"outcome {"txn":1} {"txn":2,"outcome":"aborted"}"#),
        ("watch", "write 1 [5,2]"),
        ("unique-ids", "generate null null"),
    ] {
        for name in names.split(' ') {
            assert_rejected(registry::checker_by_name(name).unwrap(), &serial(operation, None));
            assert_rejected(
                registry::checker_by_name(&format!("per-key-{name}")).unwrap(),
                &serial(operation, Some("k")),
            );
        }
    }
}

#[test]
fn every_model_with_arguments_compares_answer_and_request() {
    for (names, operation) in [
        ("register cas-register", "write 1 2"),
        ("cas-register", "cas [1,2] [1,3]"),
        ("per-key-register per-key-cas-register kv versioned-kv", "read [1,null] [2,5]"),
        ("per-key-register per-key-cas-register kv versioned-kv", "write [1,5] [1,6]"),
        ("multi-register", r#"read ["x"] {"y":1}"#),
        ("multi-register", r#"txn [["w","x",1]] []"#),
        ("semaphore-2 fenced-lock", "release 1 2"),
        ("set multiset counter", "add 1 2"),
        ("fifo-queue unordered-queue priority-queue", "enqueue 1 2"),
        ("stack", "push 1 2"),
        ("log", "append 1 [2,0]"),
    ] {
        for name in names.split(' ') {
            assert_rejected(registry::linearizable_by_name(name).unwrap(), &serial(operation, None));
            assert_rejected(
                registry::sequential_by_name(name, Scope::Whole).unwrap(),
                &serial(operation, None),
            );
        }
    }
}
