//! Regression cases found by random histories.

use checkers::Evidence;
use checkers::Verdict::{Invalid, Unknown, Valid};

use super::{assert_cases, run_checker, script};

#[test]
fn indeterminate_retry_may_have_taken_effect() {
    assert_cases(
        "watch",
        &[
            (
                "a failed write is retried",
                Valid,
                "",
                "0 invoke write \"a\"\n0 fail write \"a\"\n0 invoke write \"a\"\n0 info write \"a\"\n1 invoke watch\n1 ok watch [[1,\"a\"]]",
            ),
            (
                "a write succeeds and its repetition fails",
                Valid,
                "",
                "0 invoke write \"a\"\n0 ok write 1\n0 invoke write \"a\"\n0 fail write \"a\"\n1 invoke watch\n1 ok watch [[1,\"a\"]]",
            ),
            (
                "all of them failed",
                Invalid,
                "aborted-event",
                "0 invoke write \"a\"\n0 fail write \"a\"\n0 invoke write \"a\"\n0 fail write \"a\"\n1 invoke watch\n1 ok watch [[1,\"a\"]]",
            ),
        ],
    );
    let outcome =
        "2 invoke outcome\n2 ok outcome {\"txn\":7,\"participant\":\"p\",\"outcome\":\"committed\"}";
    let rejected = "0 invoke commit 7\n0 fail commit 7\n";
    assert_cases(
        "atomic-commit",
        &[
            ("refused, but committed", Invalid, "refused-but-committed", &format!("{rejected}{outcome}")),
            (
                "retried with an unknown outcome",
                Valid,
                "",
                &format!("{rejected}0 invoke commit 7\n0 info commit 7\n{outcome}"),
            ),
            ("asked again, and still running", Valid, "", &format!("{rejected}0 invoke commit 7\n{outcome}")),
        ],
    );
    let failed = "0 invoke add 1\n0 fail add 1\n";
    let read = "2 invoke read\n2 ok read [1]";
    assert_cases(
        "monotonic",
        &[
            ("a row whose add failed", Invalid, "revived", &format!("{failed}{read}")),
            ("another add of it is not over", Valid, "", &format!("{failed}1 invoke add 1\n{read}")),
            ("an open add of an unknown row", Valid, "", &format!("{failed}1 invoke add\n{read}")),
            ("an add that began too late", Invalid, "revived", &format!("{failed}{read}\n1 invoke add")),
        ],
    );
}

#[test]
fn reads_before_the_last_update_are_not_final() {
    let write = "0 invoke write 1\n0 ok write 1\n";
    assert_cases(
        "convergence",
        &[
            (
                "a node that was read before the last update",
                Unknown,
                "n2 was not read after the last update",
                &format!(
                    "2 invoke final-read @n2\n2 ok final-read 0 @n2\n{write}1 invoke final-read @n1\n1 ok final-read 1 @n1\n3 invoke final-read @n3\n3 ok final-read 1 @n3"
                ),
            ),
            (
                "two nodes read after the last update",
                Invalid,
                "diverged",
                &format!(
                    "{write}1 invoke final-read @n1\n1 ok final-read 1 @n1\n2 invoke final-read @n2\n2 ok final-read 0 @n2"
                ),
            ),
        ],
    );
    assert_cases(
        "durability",
        &[("a read without any write", Invalid, "never-written", "1 invoke read\n1 ok read 3")],
    );
}

#[test]
fn evidence_cites_all_required_operations() {
    let quoted = |checker: &str, text: &str| -> Vec<usize> {
        let result = run_checker(checker, &script(text));
        assert_eq!(result.verdict, Invalid, "{checker}: {}", result.reason);
        result.evidence[0].positions()
    };
    // The element becomes known through the first read that contains it, not the last.
    let seen = "0 invoke add 1\n0 info add 1\n1 invoke read\n1 ok read [1]\n1 invoke read\n1 ok read [1]\n1 invoke read\n1 ok read []";
    assert_eq!(quoted("set-full", seen), [0, 2, 4, 6]);
    // Cites the add that completed first, not the one that began first.
    let twice = "0 invoke add 1\n1 invoke add 1\n1 ok add 1\n2 invoke read\n2 ok read []\n0 ok add 1";
    assert_eq!(quoted("set-full", twice), [1, 3]);
    // Enqueued twice and dequeued once: cites all three operations and the last dequeue.
    let queue = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 1\n0 ok enqueue 1\n1 invoke dequeue\n1 ok dequeue 1\n1 invoke dequeue\n1 ok dequeue";
    assert_eq!(quoted("total-queue", queue), [0, 2, 4, 6]);
    // Cites the watch that determines the resume point.
    let watch = "0 invoke write \"a\"\n0 ok write 1\n1 invoke watch\n1 ok watch [[1,\"a\"]]\n0 invoke write \"b\"\n0 ok write 2\n1 invoke watch\n1 ok watch [[3,\"c\"]]";
    assert_eq!(quoted("watch", watch), [2, 4, 6]);
    // The summary of a long read says how often it contains the row.
    let rows: Vec<String> = (0..40).map(|n| format!("{{\"val\":{n},\"sts\":{n}}}")).collect();
    let text = format!("0 invoke read\n0 ok read [{},{{\"val\":7,\"sts\":99}}]", rows.join(","));
    let result = run_checker("monotonic", &script(&text));
    let Evidence::Finding(finding) = &result.evidence[0] else { panic!() };
    assert_eq!(finding.operations[0].output, Some("41 elements, with 7 2 times".into()));
}
