//! Small histories with known verdicts for the checkers that Jepsen also has.

use checkers::Verdict::{Invalid, Unknown, Valid};

use super::assert_cases;

const ADD_1: &str = "0 invoke add 1\n0 ok add 1\n";

fn after(start: &str, rest: &str) -> String {
    format!("{start}{rest}")
}

#[test]
fn set() {
    let read = |list: &str| after(ADD_1, &format!("0 invoke read\n0 ok read {list}"));
    assert_cases(
        "set",
        &[
            ("no read", Unknown, "no read", ADD_1),
            ("there", Valid, "", &read("[1]")),
            ("lost", Invalid, "lost", &read("[]")),
            ("never added", Invalid, "unexpected", &read("[1,2]")),
            ("twice in one read", Invalid, "duplicated", &read("[1,1]")),
            (
                "an indeterminate add may be there or not",
                Valid,
                "",
                "1 invoke add 2\n1 info add 2\n0 invoke add 1\n0 ok add 1\n0 invoke read\n0 ok read [1,2]",
            ),
            (
                "no element was read",
                Unknown,
                "none of 1",
                "0 invoke add 1\n0 info add 1\n1 invoke read\n1 ok read []",
            ),
            (
                "a failed add that was read",
                Invalid,
                "unexpected",
                "0 invoke add 1\n0 fail add 1\n0 invoke read\n0 ok read [1]",
            ),
            (
                "tried again",
                Valid,
                "",
                "0 invoke add 1\n0 fail add 1\n0 invoke add 1\n0 ok add 1\n0 invoke read\n0 ok read [1]",
            ),
            (
                "added after the final read",
                Unknown,
                "never observed",
                &after(&read("[1]"), "\n0 invoke add 2\n0 ok add 2"),
            ),
            (
                "an early read need not have it",
                Valid,
                "",
                &after("1 invoke read\n1 ok read []\n", &read("[1]")),
            ),
            (
                "only one of two overlapping final reads has it",
                Invalid,
                "lost",
                &after(ADD_1, "1 invoke read\n2 invoke read\n2 ok read []\n1 ok read [1]"),
            ),
            (
                "lost in the last although an earlier read had it",
                Invalid,
                "lost",
                &after(&read("[1]"), "\n0 invoke read\n0 ok read []"),
            ),
            (
                "elements of any shape",
                Valid,
                "",
                "0 invoke add {\"a\":[1]}\n0 ok add {\"a\":[1]}\n0 invoke read\n0 ok read [{\"a\":[1]}]",
            ),
            ("the answer is not a list", Unknown, "needs a list", &read("7")),
        ],
    );
}

#[test]
fn queues() {
    let both: &[super::Case<'_>] = &[
        ("nothing dequeued", Unknown, "", "0 invoke enqueue 1\n0 ok enqueue 1"),
        (
            "enqueued and dequeued",
            Valid,
            "",
            "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke dequeue\n0 ok dequeue 1",
        ),
        (
            "dequeue overlaps enqueue",
            Valid,
            "",
            "0 invoke enqueue 1\n1 invoke dequeue\n1 ok dequeue 1\n0 ok enqueue 1",
        ),
        ("never enqueued", Invalid, "unexpected", "0 invoke dequeue\n0 ok dequeue 1"),
        (
            "dequeued before the enqueue",
            Invalid,
            "unexpected",
            "1 invoke dequeue\n1 ok dequeue 1\n0 invoke enqueue 1\n0 ok enqueue 1",
        ),
        (
            "a failed enqueue comes out",
            Invalid,
            "unexpected",
            "0 invoke enqueue 1\n0 fail enqueue 1\n0 invoke dequeue\n0 ok dequeue 1",
        ),
        (
            "an indeterminate enqueue comes out",
            Valid,
            "",
            "0 invoke enqueue 1\n0 info enqueue 1\n1 invoke dequeue\n1 ok dequeue 1",
        ),
        (
            "a drain has all",
            Valid,
            "",
            "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n0 invoke drain\n0 ok drain [2,1]",
        ),
        (
            "an empty queue answers nil",
            Valid,
            "",
            "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke dequeue\n0 ok dequeue 1\n0 invoke dequeue\n0 ok dequeue null",
        ),
    ];
    assert_cases("queue", both);
    assert_cases("total-queue", both);
    let twice = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke dequeue\n0 ok dequeue 1\n1 invoke dequeue\n1 ok dequeue 1";
    assert_cases(
        "queue",
        &[
            ("dequeued twice", Invalid, "duplicated", twice),
            (
                "remaining elements are allowed",
                Valid,
                "",
                "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n0 invoke dequeue\n0 ok dequeue 2",
            ),
            ("twice in, twice out", Valid, "", &after("2 invoke enqueue 1\n2 info enqueue 1\n", twice)),
        ],
    );
    let kept = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n0 invoke dequeue\n0 ok dequeue 2\n";
    assert_cases(
        "total-queue",
        &[
            ("duplicates are allowed", Valid, "", twice),
            ("never dequeued", Invalid, "lost", kept),
            ("not in the drain either", Invalid, "lost", &after(kept, "0 invoke drain\n0 ok drain []")),
            (
                "an indeterminate dequeue may have had it",
                Unknown,
                "may have removed",
                &after(kept, "1 invoke dequeue\n1 info dequeue"),
            ),
            (
                "a crashed drain may have had all",
                Unknown,
                "a drain with an unknown outcome",
                &after(kept, "1 invoke drain\n1 info drain"),
            ),
            (
                "one indeterminate dequeue cannot have had two",
                Invalid,
                "lost",
                &after(
                    "2 invoke enqueue 3\n2 ok enqueue 3\n",
                    &after(kept, "1 invoke dequeue\n1 info dequeue"),
                ),
            ),
            (
                "enqueued after the last drain",
                Unknown,
                "never observed",
                "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke drain\n0 ok drain [1]\n0 invoke enqueue 2\n0 ok enqueue 2",
            ),
        ],
    );
}

#[test]
fn counter() {
    let read = |n: i64| {
        format!("0 invoke add 5\n0 ok add 5\n1 invoke add 3\n1 info add 3\n0 invoke read\n0 ok read {n}")
    };
    let down = |n: i64| {
        format!(
            "0 invoke add 5\n0 ok add 5\n1 invoke decrement 3\n1 info decrement 3\n0 invoke read\n0 ok read {n}"
        )
    };
    let idle_key = "0 invoke add [1,5]\n0 ok add [1,5]\n0 invoke read [1,null]\n0 ok read [1,5]\n\
                    0 invoke read [2,null]\n0 ok read [2,0]";
    assert_cases("per-key-counter", &[("a key without additions", Valid, "", idle_key)]);
    assert_cases(
        "counter",
        &[
            ("no read", Unknown, "no read", "0 invoke add 1\n0 ok add 1"),
            ("nothing added", Unknown, "nothing was added", "0 invoke read\n0 ok read 0"),
            ("lower bound", Valid, "", &read(5)),
            ("upper bound", Valid, "", &read(8)),
            ("too little", Invalid, "below-lower-bound", &read(4)),
            ("too much", Invalid, "above-upper-bound", &read(9)),
            ("an indeterminate decrement", Valid, "", &down(2)),
            ("an indeterminate decrement without effect", Valid, "", &down(5)),
            ("below an indeterminate decrement", Invalid, "below-lower-bound", &down(1)),
            (
                "a negative add is a decrement",
                Invalid,
                "above-upper-bound",
                "0 invoke add 5\n0 ok add 5\n0 invoke add -2\n0 ok add -2\n0 invoke read\n0 ok read 4",
            ),
            (
                "a failed add does not count",
                Invalid,
                "above-upper-bound",
                "0 invoke add 5\n0 ok add 5\n0 invoke add 2\n0 fail add 2\n0 invoke read\n0 ok read 7",
            ),
            (
                "an add in flight may count",
                Valid,
                "",
                "0 invoke add 5\n1 invoke read\n1 ok read 5\n0 ok add 5",
            ),
            (
                "an add invoked after the read does not count",
                Invalid,
                "above-upper-bound",
                "1 invoke read\n1 ok read 5\n0 invoke add 5\n0 ok add 5",
            ),
            (
                "no number",
                Unknown,
                "integer",
                "0 invoke add 5\n0 ok add 5\n0 invoke read\n0 ok read \"five\"",
            ),
        ],
    );
}

#[test]
fn unique_ids() {
    assert_cases(
        "unique-ids",
        &[
            ("none", Unknown, "no id", "0 invoke generate\n0 info generate"),
            ("two", Valid, "", "0 invoke generate\n0 ok generate 1\n0 invoke generate\n0 ok generate \"1\""),
            (
                "the same",
                Invalid,
                "duplicated",
                "0 invoke generate\n0 ok generate [1,2]\n1 invoke generate\n1 ok generate [1,2]",
            ),
            ("no id", Unknown, "an id", "0 invoke generate\n0 ok generate"),
        ],
    );
}

#[test]
fn bank() {
    let first = "0 invoke read\n0 ok read {\"0\":10,\"1\":0}\n";
    let moved = "1 invoke transfer {\"from\":0,\"to\":1,\"amount\":4}\n1 info transfer {\"from\":0,\"to\":1,\"amount\":4}\n";
    let then = |balances: &str| format!("{first}{moved}0 invoke read\n0 ok read {balances}");
    assert_cases(
        "bank",
        &[
            ("no read", Unknown, "no read", moved),
            ("unchanged", Unknown, "no change", &then("{\"0\":10,\"1\":0}")),
            ("moved", Valid, "", &then("{\"0\":6,\"1\":4}")),
            ("half moved", Invalid, "wrong-total", &then("{\"0\":6,\"1\":0}")),
            ("a new account", Invalid, "unexpected-key", &then("{\"0\":6,\"1\":0,\"2\":4}")),
            ("no balance", Invalid, "nil-balance", &then("{\"0\":10,\"1\":null}")),
            ("below zero", Invalid, "negative-value", &then("{\"0\":11,\"1\":-1}")),
            ("no transfer explains it", Invalid, "unexplained-balance", &then("{\"0\":3,\"1\":7}")),
            (
                "a failed transfer moves nothing",
                Invalid,
                "unexplained-balance",
                &after(
                    first,
                    "1 invoke transfer {\"from\":0,\"to\":1,\"amount\":4}\n1 fail transfer\n0 invoke read\n0 ok read {\"0\":6,\"1\":4}",
                ),
            ),
            (
                "an account created by a transfer",
                Valid,
                "",
                "0 invoke read\n0 ok read {\"0\":10}\n1 invoke transfer {\"from\":0,\"to\":1,\"amount\":4}\n1 ok transfer\n0 invoke read\n0 ok read [[0,6],[1,4]]",
            ),
            ("non-numeric balances", Unknown, "integer balances", "0 invoke read\n0 ok read {\"0\":\"ten\"}"),
        ],
    );
}

#[test]
fn long_fork() {
    let writes = "0 invoke write [[\"w\",1,1]]\n0 ok write [[\"w\",1,1]]\n1 invoke write [[\"w\",2,1]]\n1 ok write [[\"w\",2,1]]\n";
    let reads = |one: &str, two: &str| {
        format!(
            "{writes}2 invoke read [[\"r\",1,null],[\"r\",2,null]]\n2 ok read {one}\n3 invoke read [[\"r\",2,null],[\"r\",1,null]]\n3 ok read {two}"
        )
    };
    assert_cases(
        "long-fork",
        &[
            ("only writes", Unknown, "no two", writes),
            ("one order", Valid, "", &reads("[[\"r\",1,1],[\"r\",2,null]]", "[[\"r\",2,1],[\"r\",1,1]]")),
            (
                "two orders",
                Invalid,
                "long-fork",
                &reads("[[\"r\",1,1],[\"r\",2,null]]", "[[\"r\",2,1],[\"r\",1,null]]"),
            ),
            (
                "a value that was never written",
                Invalid,
                "unwritten-value",
                &reads("[[\"r\",1,1],[\"r\",2,null]]", "[[\"r\",2,7],[\"r\",1,1]]"),
            ),
            (
                "two writes of one key",
                Unknown,
                "written once",
                &after(
                    "4 invoke write [[\"w\",1,2]]\n4 ok write [[\"w\",1,2]]\n",
                    &reads("[[\"r\",1,1],[\"r\",2,null]]", "[[\"r\",2,1],[\"r\",1,null]]"),
                ),
            ),
            (
                "a failed write is read",
                Invalid,
                "aborted-read",
                "0 invoke write [[\"w\",1,1]]\n0 fail write [[\"w\",1,1]]\n2 invoke read [[\"r\",1,null],[\"r\",2,null]]\n2 ok read [[\"r\",1,1],[\"r\",2,null]]",
            ),
            (
                "another kind of transaction",
                Unknown,
                "one write",
                "0 invoke txn [[\"w\",1,1],[\"w\",2,1]]\n0 ok txn [[\"w\",1,1],[\"w\",2,1]]",
            ),
        ],
    );
}

#[test]
fn causal() {
    assert_cases(
        "causal",
        &[
            (
                "in order",
                Valid,
                "",
                "0 invoke read-init\n0 ok read-init 0\n0 invoke write 1\n0 ok write 1\n0 invoke read\n0 ok read 1\n0 invoke write 2\n0 ok write 2\n0 invoke read\n0 ok read 2",
            ),
            (
                "non-zero initial value",
                Invalid,
                "wrong-initial-value",
                "0 invoke read-init\n0 ok read-init 1",
            ),
            (
                "its own write is not there",
                Invalid,
                "wrong-value",
                "0 invoke read-init\n0 ok read-init 0\n0 invoke write 1\n0 ok write 1\n0 invoke read\n0 ok read 0",
            ),
            (
                "an indeterminate write shows",
                Valid,
                "",
                "0 invoke write 1\n0 info write 1\n1 invoke read\n1 ok read 0\n1 invoke read\n1 ok read 1",
            ),
            (
                "an observed write disappears",
                Invalid,
                "wrong-value",
                "0 invoke write 1\n0 info write 1\n1 invoke read\n1 ok read 1\n1 invoke read\n1 ok read 0",
            ),
            ("the client skipped a write", Invalid, "unexpected-write", "0 invoke write 2\n0 ok write 2"),
            ("no read", Unknown, "no read", "0 invoke write 1\n0 ok write 1"),
        ],
    );
}

#[test]
fn causal_operations_are_linked_to_the_one_before() {
    let problems = |link: &str| {
        let line = |index: usize, rest: &str| format!("{{:index {index} :time {index} :process 0 {rest}}}\n");
        let text = line(0, ":type :invoke :f :read-init :value nil")
            + &line(1, ":type :ok :f :read-init :value 0 :position 10 :link :init")
            + &line(2, ":type :invoke :f :write :value 1")
            + &line(3, ":type :ok :f :write :value 1 :position 11 :link 10")
            + &line(4, ":type :invoke :f :read :value nil")
            + &line(5, &format!(":type :ok :f :read :value 1 :position 12 :link {link}"));
        let history = checkers::formats::read(checkers::formats::Format::Edn, text.as_bytes()).unwrap();
        super::problems(&super::run_checker("causal", &history)).join(" ")
    };
    assert_eq!(problems("11"), "");
    assert_eq!(problems("10"), "broken-link");
}

#[test]
fn causal_reverse() {
    let writes = "0 invoke write 1\n0 ok write 1\n0 invoke write 2\n0 ok write 2\n";
    let read = |list: &str| format!("{writes}1 invoke read\n1 ok read {list}");
    let cases: &[super::Case<'_>] = &[
        ("no read", Unknown, "no read", writes),
        ("both", Valid, "", &read("[2,1]")),
        ("the later without the earlier", Invalid, "causal-reverse", &read("[2]")),
        ("the earlier alone says nothing", Unknown, "no read saw", &read("[1]")),
        (
            "writes that overlap have no order",
            Unknown,
            "no read saw",
            "0 invoke write 1\n1 invoke write 2\n0 ok write 1\n1 ok write 2\n2 invoke read\n2 ok read [2]",
        ),
        (
            "an indeterminate write need not show",
            Unknown,
            "no read saw",
            "0 invoke write 1\n0 info write 1\n1 invoke write 2\n1 ok write 2\n2 invoke read\n2 ok read [2]",
        ),
        (
            "a visible indeterminate write requires earlier writes",
            Invalid,
            "causal-reverse",
            "0 invoke write 1\n0 ok write 1\n1 invoke write 2\n1 info write 2\n2 invoke read\n2 ok read [2]",
        ),
        ("pre-existing elements", Valid, "", &read("[1,2,99]")),
        (
            "a failed write",
            Invalid,
            "aborted-read",
            "0 invoke write 1\n0 fail write 1\n2 invoke read\n2 ok read [1]",
        ),
    ];
    assert_cases("causal-reverse", cases);
    assert_cases("comments", cases);
}

#[test]
fn adya_g2() {
    let pair = |one: &str, other: &str| {
        format!(
            "0 invoke insert [7,[1,null]]\n1 invoke insert [7,[null,2]]\n0 {one} insert [7,[1,null]]\n1 {other} insert [7,[null,2]]"
        )
    };
    assert_cases(
        "adya-g2",
        &[
            ("one", Valid, "", &pair("ok", "fail")),
            ("both", Invalid, "g2", &pair("ok", "ok")),
            ("perhaps both", Valid, "", &pair("ok", "info")),
            ("none", Unknown, "no acknowledged insert competed", &pair("fail", "fail")),
            (
                "no competing insert",
                Unknown,
                "no acknowledged insert competed",
                "0 invoke insert [7,[1,null]]\n0 ok insert [7,[1,null]]",
            ),
        ],
    );
}

#[test]
fn monotonic() {
    let add = |val: i64, sts: &str, process: i64| {
        format!(
            "{process} invoke add\n{process} ok add {{\"val\":{val},\"sts\":\"{sts}\",\"proc\":{process}}}\n"
        )
    };
    let adds = format!("{}{}", add(1, "10", 0), add(2, "20.5", 1));
    let read = |rows: &str| format!("{adds}0 invoke read\n0 ok read {rows}");
    let row = |val: i64, sts: &str| format!("{{\"val\":{val},\"sts\":\"{sts}\",\"proc\":0}}");
    assert_cases(
        "monotonic",
        &[
            ("no read", Unknown, "no read", &adds),
            ("in order", Valid, "", &read(&format!("[{},{}]", row(1, "10"), row(2, "20.5")))),
            (
                "values against timestamps",
                Invalid,
                "value-order",
                &read(&format!("[{},{}]", row(2, "10"), row(1, "20.5"))),
            ),
            (
                "timestamps out of order",
                Invalid,
                "timestamp-order",
                &read(&format!("[{},{}]", row(1, "100"), row(2, "20.5"))),
            ),
            ("lost", Invalid, "lost", &read(&format!("[{}]", row(1, "10")))),
            (
                "twice",
                Invalid,
                "duplicated",
                &read(&format!("[{},{},{}]", row(1, "10"), row(1, "10"), row(2, "20.5"))),
            ),
            (
                "plain numbers",
                Valid,
                "",
                "0 invoke add 1\n0 ok add 1\n0 invoke add 2\n0 ok add 2\n0 invoke read\n0 ok read [1,2]",
            ),
            (
                "plain numbers that go back",
                Invalid,
                "value-order",
                "0 invoke add 1\n0 ok add 1\n0 invoke add 2\n0 ok add 2\n0 invoke read\n0 ok read [2,1]",
            ),
            (
                "a failed add",
                Invalid,
                "revived",
                "0 invoke add 1\n0 fail add 1\n0 invoke read\n0 ok read [1]",
            ),
        ],
    );
}

#[test]
fn sequential_writes() {
    let read = |rows: &str| format!("0 invoke write 7\n0 ok write 7\n1 invoke read 7\n1 ok read [7,{rows}]");
    assert_cases(
        "sequential-writes",
        &[
            ("no read", Unknown, "no read", "0 invoke write 7\n0 ok write 7"),
            ("nothing yet", Unknown, "any row", &read("[null,null]")),
            ("all", Valid, "", &read("[\"7_1\",\"7_0\"]")),
            ("the first only", Valid, "", &read("[null,\"7_0\"]")),
            ("the last without the first", Invalid, "out-of-order", &read("[\"7_1\",null]")),
        ],
    );
}
