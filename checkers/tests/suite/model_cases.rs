//! Small histories with known verdicts for each model.

use checkers::models::{CasRegister, FailedCas};
use checkers::registry::linearizable_by_name;
use checkers::{Budget, CheckResult, Checker, Evidence, Linearizability, Verdict};

use crate::text::history;
use crate::untested::by_definition;

fn check(model: &str, text: &str) -> CheckResult {
    linearizable_by_name(model).unwrap().check(&history(text), &Budget::default())
}

/// Checks sequential histories given as `[f, argument, result]` triples.
fn verdicts(model: &str, cases: &[(&str, Verdict, &[[&str; 3]])]) {
    for (name, expected, operations) in cases {
        let text: String = operations
            .iter()
            .map(|[f, asked, answered]| format!("0 :invoke :{f} {asked}\n0 :ok :{f} {answered}\n"))
            .collect();
        let result = check(model, &text);
        assert_eq!(by_definition(&result), *expected, "{model}: {name}: {}", result.reason);
        assert_eq!(result.evidence.is_empty(), *expected != Verdict::Invalid, "{model}: {name}");
    }
}

#[test]
fn append_or_increment_of_wrong_type_is_invalid() {
    let put = |value: &str| format!("0 :invoke :put [7 {value}]\n0 :ok :put [7 {value}]\n");
    let then = |f: &str, value: &str| format!("0 :invoke :{f} [7 {value}]\n0 :ok :{f} [7 {value}]\n");
    for (text, sentence) in [
        (
            put("1") + &then("append", "\"b\""),
            "appending needs the key to be absent or hold text, but it can only be 1 at that point",
        ),
        (
            put("[1]") + &then("append", "\"b\""),
            "appending needs the key to be absent or hold text, but it can only be [1] at that point",
        ),
        (
            put("\"a\"") + &then("increment", "2"),
            "incrementing by 2 needs the key to be absent or hold a number that does not overflow, but \
             it can only be \"a\" at that point",
        ),
        (
            put("9223372036854775807") + &then("increment", "1"),
            "incrementing by 1 needs the key to be absent or hold a number that does not overflow, but \
             it can only be 9223372036854775807 at that point",
        ),
        (
            then("append", "\"b\"") + "0 :invoke :increment-and-get [7 1]\n0 :ok :increment-and-get [7 1]\n",
            "incrementing by 1 to 1 needs the key to hold 0 or be absent, but it can only be \"b\" at \
             that point",
        ),
    ] {
        let result = check("kv", &text);
        assert_eq!(result.verdict, Verdict::Invalid, "{text}: {}", result.reason);
        let Evidence::Linearizability(evidence) = &result.evidence[0] else { panic!("{result:?}") };
        assert!(evidence.sentence.ends_with(sentence), "{}", evidence.sentence);
    }
    // If the two overlap, the append can come first, and it counts as an observation.
    let beside =
        "0 :invoke :put [7 1]\n1 :invoke :append [7 \"b\"]\n1 :ok :append [7 \"b\"]\n0 :ok :put [7 1]\n";
    assert_eq!(check("kv", beside).verdict, Verdict::Valid);
}

#[test]
fn update_that_cannot_fail_is_not_an_observation() {
    let blind = "0 :invoke :put [7 \"a\"]\n0 :ok :put [7 \"a\"]\n0 :invoke :append [7 \"b\"]\n0 :ok :append [7 \"b\"]\n";
    let counts =
        "0 :invoke :put [7 1]\n0 :ok :put [7 1]\n0 :invoke :increment [7 2]\n0 :ok :increment [7 2]\n";
    for text in [blind, counts] {
        let result = check("kv", text);
        assert_eq!(result.verdict, Verdict::Unknown);
        assert!(result.reason.starts_with("nothing was observed"), "{}", result.reason);
    }
}

#[test]
fn failed_cas_is_an_observation_if_configured() {
    let observing = CasRegister { failed_cas: FailedCas::SawOtherValue };
    for (text, verdict) in [
        ("0 :invoke :cas [nil 1]\n0 :fail :cas [nil 1]", Verdict::Invalid),
        ("0 :invoke :cas [2 1]\n0 :fail :cas [2 1]", Verdict::Unknown),
        (
            "0 :invoke :write 2\n0 :info :write 2\n1 :invoke :cas [nil 1]\n1 :fail :cas [nil 1]",
            Verdict::Valid,
        ),
        ("0 :invoke :write 2\n0 :ok :write 2\n1 :invoke :cas [2 1]\n1 :fail :cas [2 1]", Verdict::Invalid),
    ] {
        for checker in [Linearizability::new(observing), Linearizability::new(observing).general_only()] {
            let result = checker.check(&history(text), &Budget::default());
            assert_eq!(result.verdict, verdict, "{text}: {}", result.reason);
        }
        // By default, a failed cas is ignored.
        let silent = Linearizability::new(CasRegister::default()).check(&history(text), &Budget::default());
        assert_eq!(silent.verdict, Verdict::Unknown);
    }
}

#[test]
fn explanation_respects_budget() {
    let mut text = String::new();
    for process in 0..9 {
        text += &format!("{process} :invoke :enqueue {}\n", process % 3);
    }
    text += "9 :invoke :dequeue nil\n9 :ok :dequeue 7\n";
    let check = |max_steps| {
        let budget = Budget { max_steps, ..Budget::default() };
        // Use only the search. Otherwise the unwritten 7 is reported without states.
        let search =
            Linearizability::new(checkers::registry::model_by_name("fifo-queue").unwrap()).general_only();
        let result = search.check(&history(&text), &budget);
        assert_eq!(result.verdict, Verdict::Invalid, "{}", result.reason);
        let Evidence::Linearizability(evidence) = &result.evidence[0] else { panic!("{result:?}") };
        (result.details["steps"].as_int().unwrap() as u64, evidence.window_start_states.len())
    };
    let (steps, explained) = check(1_000_000);
    assert!(explained > 0);
    // This budget is enough for the verdict but not for the explanation.
    assert_eq!(check(steps + 1), (steps, 0));
}

#[test]
fn revisions_follow_etcd_semantics() {
    let put = ["put", "[\"a\" 1]", "{\"revision\":5}"];
    verdicts(
        "versioned-kv",
        &[
            (
                "revisions are consecutive from any start",
                Verdict::Valid,
                &[put, ["put", "[\"a\" 2]", "{\"revision\":6}"]],
            ),
            ("a put creates a revision", Verdict::Invalid, &[put, ["put", "[\"a\" 2]", "{\"revision\":5}"]]),
            (
                "deleting an absent key keeps the revision",
                Verdict::Valid,
                &[put, ["delete", "\"b\"", "{\"revision\":5,\"deleted\":0}"]],
            ),
            (
                "deleting an absent key cannot create a revision",
                Verdict::Invalid,
                &[put, ["delete", "\"b\"", "{\"revision\":6,\"deleted\":0}"]],
            ),
            (
                "deleting a present key creates a revision",
                Verdict::Valid,
                &[put, ["delete", "\"a\"", "{\"revision\":6,\"deleted\":1}"]],
            ),
            (
                "a transaction creates one revision",
                Verdict::Valid,
                &[
                    put,
                    [
                        "txn",
                        "{\"then\":[[\"put\",\"a\",2],[\"put\",\"b\",3]]}",
                        "{\"succeeded\":true,\"revision\":6}",
                    ],
                    [
                        "get",
                        "\"b\"",
                        "[\"b\",{\"value\":3,\"create-revision\":6,\"mod-revision\":6,\"version\":1}]",
                    ],
                    [
                        "get",
                        "\"a\"",
                        "[\"a\",{\"value\":2,\"create-revision\":5,\"mod-revision\":6,\"version\":2}]",
                    ],
                ],
            ),
            (
                "a read-only transaction creates no revision",
                Verdict::Invalid,
                &[put, ["txn", "{\"then\":[[\"get\",\"a\"]]}", "{\"succeeded\":true,\"revision\":6}"]],
            ),
            (
                "a recreated key starts at version 1",
                Verdict::Valid,
                &[
                    put,
                    ["delete", "\"a\"", "null"],
                    ["put", "[\"a\" 2]", "null"],
                    [
                        "get",
                        "\"a\"",
                        "[\"a\",{\"value\":2,\"create-revision\":7,\"mod-revision\":7,\"version\":1}]",
                    ],
                ],
            ),
            (
                "a recreated key has a new creation revision",
                Verdict::Invalid,
                &[
                    put,
                    ["delete", "\"a\"", "null"],
                    ["put", "[\"a\" 2]", "null"],
                    ["get", "\"a\"", "[\"a\",{\"value\":2,\"create-revision\":5,\"version\":1}]"],
                ],
            ),
            (
                "an absent key has zero counters and fails value comparisons",
                Verdict::Valid,
                &[
                    [
                        "txn",
                        "{\"compare\":[[\"version\",\"b\",\"=\",0]],\"then\":[]}",
                        "{\"succeeded\":true}",
                    ],
                    [
                        "txn",
                        "{\"compare\":[[\"mod-revision\",\"b\",\"<\",1]],\"then\":[]}",
                        "{\"succeeded\":true}",
                    ],
                    [
                        "txn",
                        "{\"compare\":[[\"value\",\"b\",\"!=\",1]],\"then\":[]}",
                        "{\"succeeded\":false}",
                    ],
                ],
            ),
            (
                "!= fails for an equal value",
                Verdict::Invalid,
                &[
                    put,
                    ["txn", "{\"compare\":[[\"value\",\"a\",\"!=\",1]],\"then\":[]}", "{\"succeeded\":true}"],
                ],
            ),
            (
                "the other branch is taken if one of two conditions does not hold",
                Verdict::Valid,
                &[
                    put,
                    [
                        "txn",
                        "{\"compare\":[[\"value\",\"a\",\"=\",1],[\"mod-revision\",\"a\",\">\",5]],\"then\":[],\"else\":[[\"delete\",\"a\"]]}",
                        "{\"succeeded\":false,\"revision\":6,\"results\":[1]}",
                    ],
                    ["get", "\"a\"", "[\"a\" nil]"],
                ],
            ),
        ],
    );
}

#[test]
fn model_histories_have_expected_verdicts() {
    verdicts(
        "log",
        &[
            ("offsets have no gaps", Verdict::Invalid, &[["append", "7", "[7 0]"], ["append", "8", "[8 2]"]]),
            (
                "a range ends where the log ends",
                Verdict::Valid,
                &[["append", "7", "[7 0]"], ["range", "[0 5]", "[7]"], ["range", "[1 5]", "[]"]],
            ),
            (
                "a range cannot end early",
                Verdict::Invalid,
                &[["append", "7", "7"], ["append", "8", "8"], ["range", "[0 2]", "[7]"]],
            ),
            (
                "a poll may end early",
                Verdict::Valid,
                &[
                    ["append", "7", "[7 0]"],
                    ["append", "8", "8"],
                    ["poll", "0", "[[0 7]]"],
                    ["poll", "0", "[]"],
                ],
            ),
            (
                "an empty range observes nothing",
                Verdict::Unknown,
                &[["append", "7", "7"], ["range", "[2 2]", "[]"]],
            ),
            (
                "a range returns too many entries",
                Verdict::Invalid,
                &[["append", "7", "7"], ["append", "8", "8"], ["range", "[0 1]", "[7 8]"]],
            ),
        ],
    );
    verdicts(
        "multi-register",
        &[
            (
                "reading its own write observes nothing",
                Verdict::Unknown,
                &[["txn", "[[\"w\" \"x\" 1] [\"r\" \"x\" nil]]", "[[\"w\" \"x\" 1] [\"r\" \"x\" 1]]"]],
            ),
            (
                "a transaction must see its own write",
                Verdict::Invalid,
                &[["txn", "[[\"w\" \"x\" 1] [\"r\" \"x\" nil]]", "[[\"w\" \"x\" 1] [\"r\" \"x\" 2]]"]],
            ),
            (
                "wrong value in a partial read",
                Verdict::Invalid,
                &[["write", "{\"x\":1,\"y\":2}", "null"], ["read", "[\"y\"]", "{\"y\":1}"]],
            ),
        ],
    );
    verdicts(
        "semaphore-3",
        &[
            (
                "all permits can be taken",
                Verdict::Valid,
                &[["acquire", "3", "nil"], ["release", "2", "nil"], ["acquire", "2", "nil"]],
            ),
            ("more than are free", Verdict::Invalid, &[["acquire", "2", "nil"], ["acquire", "2", "nil"]]),
            ("more than there are", Verdict::Invalid, &[["acquire", "4", "nil"]]),
            ("more than were taken", Verdict::Invalid, &[["acquire", "1", "nil"], ["release", "2", "nil"]]),
        ],
    );
    verdicts(
        "fenced-lock",
        &[
            (
                "tokens grow, with gaps",
                Verdict::Valid,
                &[["acquire", "nil", "3"], ["release", "3", "nil"], ["acquire", "nil", "9"]],
            ),
            (
                "tokens cannot repeat",
                Verdict::Invalid,
                &[["acquire", "nil", "3"], ["release", "3", "nil"], ["acquire", "nil", "3"]],
            ),
            (
                "release with the wrong token",
                Verdict::Invalid,
                &[["acquire", "nil", "3"], ["release", "2", "nil"]],
            ),
            ("held already", Verdict::Invalid, &[["acquire", "nil", "3"], ["acquire", "nil", "4"]]),
        ],
    );
    verdicts(
        "priority-queue",
        &[
            (
                "equal priorities in any order",
                Verdict::Valid,
                &[
                    ["insert", "[1 7]", "nil"],
                    ["insert", "[1 8]", "nil"],
                    ["insert", "[2 9]", "nil"],
                    ["dequeue-max", "nil", "[2 9]"],
                    ["dequeue", "nil", "[1 8]"],
                    ["dequeue-min", "nil", "[1 7]"],
                    ["dequeue", "nil", "nil"],
                ],
            ),
            (
                "the larger one first",
                Verdict::Invalid,
                &[["insert", "[1 7]", "nil"], ["insert", "[2 9]", "nil"], ["dequeue", "nil", "[2 9]"]],
            ),
        ],
    );
    verdicts(
        "kv",
        &[
            (
                "an absent key counts as 0 or \"\"",
                Verdict::Valid,
                &[
                    ["increment-and-get", "[1 2]", "[1 2]"],
                    ["append", "[2 \"a\"]", "[2 \"a\"]"],
                    ["get", "[2 nil]", "[2 \"a\"]"],
                ],
            ),
            (
                "a cas from absent succeeds only once",
                Verdict::Invalid,
                &[["cas", "[1 [nil 2]]", "[1 [nil 2]]"], ["cas", "[1 [nil 3]]", "[1 [nil 3]]"]],
            ),
            (
                "a delete reports whether the key existed",
                Verdict::Invalid,
                &[["put", "[1 2]", "[1 2]"], ["delete", "[1 nil]", "[1 false]"]],
            ),
        ],
    );
    verdicts(
        "multiset",
        &[
            (
                "the count reflects adds and removes",
                Verdict::Valid,
                &[["add", "1", "nil"], ["add", "1", "nil"], ["remove", "1", "true"], ["count", "1", "[1 1]"]],
            ),
            (
                "more removes than adds",
                Verdict::Invalid,
                &[["add", "1", "nil"], ["remove", "1", "true"], ["remove", "1", "true"]],
            ),
        ],
    );
}
