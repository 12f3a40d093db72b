//! No checker or model passes a history in which no change succeeded, or no read could have seen one.

use checkers::internal::is_untested;
use checkers::registry::{self, CHECKERS, MODELS, TRANSACTION_CONSISTENCY};
use checkers::sequential::Scope;
use checkers::transactions::history::Holds;
use checkers::{Budget, CheckResult, Checker, History, Verdict};

use crate::invariants::script;

/// Returns the verdict without the rule of this module, for comparing it with the definition of a guarantee.
pub fn by_definition(result: &CheckResult) -> Verdict {
    if is_untested(result) { Verdict::Valid } else { result.verdict }
}

/// The names, then `f request answer` of changes, of reads before them and of reads after them. `;` separates
/// operations.
type Row = [&'static str; 4];

const REGISTER: [&str; 3] = ["write 1 1", "read null null", "read null 1"];
const LISTS: [&str; 3] = [
    r#"txn [["append",1,1]] [["append",1,1]]"#,
    r#"txn [["r",1,null]] [["r",1,[]]]"#,
    r#"txn [["r",1,null]] [["r",1,[1]]]"#,
];
const REGISTERS: [&str; 3] = [
    r#"txn [["w",1,1]] [["w",1,1]]"#,
    r#"txn [["r",1,null],["r",2,null]] [["r",1,null],["r",2,null]]"#,
    r#"txn [["r",1,null],["r",2,null]] [["r",1,1],["r",2,null]]"#,
];

const fn row(names: &'static str, [change, before, after]: [&'static str; 3]) -> Row {
    [names, change, before, after]
}

const OF_MODELS: &[Row] = &[
    row("register cas-register", REGISTER),
    ["register cas-register", "set 1 1", "get null null", "get null 1"],
    [
        "per-key-register per-key-cas-register kv",
        "write [1,1] [1,1]",
        "read [1,null] [1,null]",
        "read [1,null] [1,1]",
    ],
    row("multi-register", REGISTERS),
    ["versioned-kv", "put [1,1] null", "get 1 [1,null]", "get 1 [1,1]"],
    [
        "mutex owned-mutex semaphore-2",
        "acquire null null",
        "",
        "release null null; acquire null null; release null null",
    ],
    ["fenced-lock", "acquire null 1", "", "release null null; acquire null 2; release null null"],
    ["set multiset", "add 1 1", "read null []", "read null [1]"],
    ["fifo-queue unordered-queue priority-queue", "enqueue 1 1", "dequeue null null", "dequeue null 1"],
    ["stack", "push 1 1", "pop null null", "pop null 1"],
    ["log", "append 7 7", "poll 0 []", "poll 0 [[0,7]]"],
    ["counter", "add 1 1", "read null 0", "read null 1"],
];

const OF_CHECKERS: &[Row] = &[
    row("staleness durability convergence", REGISTER),
    ["read-your-writes", "write [1,1] [1,1]", "read [1,null] [1,null]", "read [1,null] [1,1]"],
    [
        "set set-full set-full-per-element set-full-linearizable causal-order",
        "add 1 1",
        "read null []",
        "read null [1]",
    ],
    ["queue total-queue", "enqueue 1 1", "dequeue null null", "dequeue null 1"],
    ["counter final-counter", "add 1 1", "read null 0", "read null 1"],
    ["counter-order", r#"inc 1 {"1":1}"#, r#"read null {"1":0,"2":0}"#, r#"read null {"1":1,"2":0}"#],
    ["unique-ids", "generate null 1", "", "generate null 2"],
    [
        "bank growing-bank",
        r#"transfer {"from":0,"to":1,"amount":1} null"#,
        "read null [5,5]",
        "read null [4,6]",
    ],
    row("long-fork rw-register", REGISTERS),
    row("list-append", LISTS),
    [
        "closed-predicate",
        r#"txn [["w","1",2]] [["w","1",2]]"#,
        r#"txn [["rp",true,null]] [["rp",true,{"1":1}]]"#,
        r#"txn [["r","1",null]] [["r","1",2]]"#,
    ],
    ["causal", "write 1 1", "read null 0", "read null 1"],
    ["causal-reverse comments", "write 1 1; write 2 2", "read null []", "read null [1,2]"],
    ["adya-g2", "insert [1,[1,null]] null", "", "!insert [1,[null,2]] null"],
    [
        "monotonic",
        r#"add {"val":1,"sts":1} {"val":1,"sts":1}"#,
        "read null []",
        r#"read null [{"val":1,"sts":1}]"#,
    ],
    ["sequential-writes", "write 1 1", "read 1 [1,[null,null]]", r#"read 1 [1,["b","a"]]"#],
    [
        "kafka",
        r#"send [["send",1,5]] [["send",1,[0,5]]]"#,
        r#"poll [["poll"]] [["poll",{}]]"#,
        r#"poll [["poll"]] [["poll",{"1":[[0,5]]}]]"#,
    ],
    ["lock-safety", "acquire null null", "", "release null null; acquire null null; release null null"],
    [
        "atomic-commit commit-termination",
        "commit 1 1",
        r#"outcome null [{"txn":0,"outcome":"aborted"}]"#,
        r#"outcome null [{"txn":1,"outcome":"committed"}]"#,
    ],
    ["watch", "write 7 1", "watch null []", "watch null [[1,7]]"],
];

/// These check that requests are answered, and read nothing back. They need one that succeeded.
const OF_PROGRESS: [(&str, &str); 6] = [
    // The tests of its workload have scenarios whose looks show nothing.
    ("scenarios", "do null null"),
    // Workers report what became of a job. `invariants/jobs.rs` tests histories without their reports.
    ("jobs", "submit 1 1"),
    ("lock-progress", "acquire null null"),
    ("lock-waits", "acquire [1,null] [1,null]"),
    ("leader-election", "leader null null"),
    ("stats", "write 1 1"),
];

/// Builds a history from `(outcome, operations)`, one after the other. An operation with `!` fails.
fn history(name: &str, parts: &[(&str, &str)]) -> History {
    let init = (name == "closed-predicate").then_some(("ok", r#"init {"1":1} {"1":1}"#));
    let (mut text, mut process) = (String::new(), 0);
    for (outcome, operations) in init.iter().chain(parts) {
        for operation in operations.split("; ").filter(|operation| !operation.is_empty()) {
            let (outcome, operation) =
                operation.strip_prefix('!').map_or((*outcome, operation), |it| ("fail", it));
            let [f, request, answer] = operation.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{operation}")
            };
            let answer = if outcome == "ok" { answer } else { request };
            text += &format!("{process} invoke {f} {request} @n1\n{process} {outcome} {f} {answer} @n1\n");
            process += u32::from(outcome == "info");
        }
    }
    script(&text)
}

#[track_caller]
fn assert_verdict(checker: &dyn Checker, name: &str, parts: &[(&str, &str)], expected: Verdict) {
    let history = history(name, parts);
    assert_eq!(checker.understands(&history), Ok(()), "{name}: {parts:?}");
    let result = checker.check(&history, &Budget::default());
    assert_eq!(result.verdict, expected, "{name}, {}: {parts:?}: {result}", checker.name());
}

fn assert_row(checker: &dyn Checker, name: &str, [_, change, before, after]: Row) {
    // `convergence` needs reads at several nodes to be valid.
    if name != "convergence" {
        assert_verdict(checker, name, &[("ok", before), ("ok", change), ("ok", after)], Verdict::Valid);
    }
    for outcome in ["fail", "info"] {
        assert_verdict(checker, name, &[(outcome, change), ("ok", before), ("ok", before)], Verdict::Unknown);
    }
    assert_verdict(checker, name, &[("ok", before), ("ok", before)], Verdict::Unknown);
    assert_verdict(checker, name, &[("ok", before), ("ok", before), ("ok", change)], Verdict::Unknown);
}

fn rows(table: &'static [Row], name: &str) -> Vec<Row> {
    let rows: Vec<Row> = table.iter().copied().filter(|row| row[0].split(' ').any(|it| it == name)).collect();
    assert!(!rows.is_empty(), "add a row for `{name}`");
    rows
}

#[test]
fn every_model_needs_a_read_after_a_change() {
    for name in MODELS.iter().map(|listed| listed.name) {
        let sequential = [Scope::Whole, Scope::PerKey].map(|scope| registry::sequential_by_name(name, scope));
        for checker in sequential.into_iter().chain([registry::linearizable_by_name(name)]).flatten() {
            rows(OF_MODELS, name).into_iter().for_each(|row| assert_row(checker.as_ref(), name, row));
        }
    }
}

#[test]
fn every_checker_needs_a_read_after_a_change() {
    for name in CHECKERS.iter().map(|listed| listed.name) {
        let Some(checker) = registry::checker_by_name(name) else { continue };
        match OF_PROGRESS.iter().find(|(known, _)| *known == name) {
            Some((_, request)) => ["fail", "info"].into_iter().for_each(|outcome| {
                assert_verdict(
                    checker.as_ref(),
                    name,
                    &[(outcome, request), (outcome, request)],
                    Verdict::Unknown,
                );
            }),
            None => {
                rows(OF_CHECKERS, name).into_iter().for_each(|row| assert_row(checker.as_ref(), name, row))
            }
        }
    }
}

#[test]
fn every_isolation_level_needs_a_read_after_a_change() {
    for name in TRANSACTION_CONSISTENCY.iter().map(|listed| listed.name) {
        for (holds, operations) in [(Holds::Lists, LISTS), (Holds::Registers, REGISTERS)] {
            assert_row(registry::isolation_by_name(name, holds).unwrap().as_ref(), name, row("", operations));
        }
    }
}

#[test]
fn a_read_of_something_else_or_a_change_without_effect_tests_nothing() {
    let other_list = r#"txn [["append",1,1]] [["append",1,1]]; txn [["r",2,null]] [["r",2,[]]]"#;
    let own_list = r#"txn [["append",1,1],["r",1,null]] [["append",1,1],["r",1,[1]]]"#;
    let other_register = r#"txn [["w",1,1]] [["w",1,1]]; txn [["r",2,null]] [["r",2,null]]"#;
    let other_key = "write [1,1] [1,1]; read [2,null] [2,null]";
    let zero = "add 0 0; read null 0";
    for (name, operations) in [
        ("per-key-register", other_key),
        ("kv", other_key),
        ("versioned-kv", "put [1,1] null; get 2 [2,null]"),
        ("multi-register", other_register),
        ("set", "add 1 1; contains 2 false"),
        ("register", "write null null; read null null"),
        ("cas-register", "cas [null,1] [null,1]"),
        ("counter", zero),
    ] {
        let checker = registry::linearizable_by_name(name).unwrap();
        assert_verdict(checker.as_ref(), name, &[("ok", operations)], Verdict::Unknown);
    }
    for (name, operations) in [
        ("staleness", other_key),
        ("list-append", other_list),
        ("list-append", own_list),
        ("rw-register", other_register),
        ("counter", zero),
        ("per-key-counter", "add [1,0] [1,0]; read [1,null] [1,0]"),
        ("bank", r#"transfer {"from":0,"to":1,"amount":0} null; read null [5,5]"#),
    ] {
        let checker = registry::checker_by_name(name).unwrap();
        assert_verdict(checker.as_ref(), name, &[("ok", operations)], Verdict::Unknown);
    }
}

#[test]
fn one_tested_key_or_one_unacknowledged_change_that_was_seen_is_enough() {
    let counters = registry::checker_by_name("per-key-counter").unwrap();
    let operations = "add [1,1] [1,1]; read [1,null] [1,1]; read [2,null] [2,0]; add [2,1] [2,1]";
    assert_verdict(counters.as_ref(), "", &[("ok", operations)], Verdict::Valid);
    for (checker, [change, _, after]) in [
        (registry::linearizable_by_name("register"), REGISTER),
        (registry::checker_by_name("list-append"), LISTS),
        (registry::checker_by_name("counter"), ["add 1 1", "", "read null 1"]),
    ] {
        assert_verdict(checker.unwrap().as_ref(), "", &[("info", change), ("ok", after)], Verdict::Valid);
    }
}
