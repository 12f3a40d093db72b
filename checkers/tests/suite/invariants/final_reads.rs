//! Which reads are final, and how the checkers judge them node by node.

use checkers::Verdict::{self, Invalid, Unknown, Valid};
use checkers::initial::Initial;
use checkers::internal::{LastRound, Particulars};
use checkers::invariants::{Convergence, CounterBounds};
use checkers::{Budget, Checker, History, Value};

use super::{assert_cases, problems, run_checker, script};

const PHASE: &str = "nemesis info phase {\"phase\":\"final-reads\"}\n";
const ROUND: &str = "nemesis info settle {\"seconds\":1,\"missing\":null}\n";
const SILENT: &str = "nemesis info settle {\"missing\":\"n3 gave no final read\"}\n";

/// A checker, two changes, the answer of a replica that has both, and that of one without the second.
const KINDS: [(&str, &str, &str, &str); 5] = [
    ("set", "add", "[1,2]", "[1]"),
    ("set-full", "add", "[1,2]", "[1]"),
    ("monotonic", "add", "[1,2]", "[1]"),
    ("durability", "write", "2", "1"),
    ("convergence", "write", "2", "1"),
];

fn changes(f: &str) -> String {
    format!("0 invoke {f} 1\n0 ok {f} 1\n0 invoke {f} 2\n0 ok {f} 2\n")
}

/// `rest` has the node and the time.
fn read(process: u32, answer: &str, rest: &str) -> String {
    format!("{process} invoke read null {rest}\n{process} ok read {answer} {rest}\n")
}

/// Asserts the verdict of every checker on the reads that `ending` makes of a current and of an old answer.
#[track_caller]
fn assert_all(verdict: Verdict, ending: impl Fn(&str, &str) -> String) {
    for (checker, f, new, old) in KINDS {
        let text = changes(f) + &ending(new, old);
        let result = run_checker(checker, &script(&text));
        assert_eq!(result.verdict, verdict, "{checker}: {}\n{text}", result.reason);
        let anomaly = if checker == "convergence" { "diverged" } else { "lost" };
        assert!(problems(&result).iter().all(|it| *it == anomaly), "{checker}: {}", result.reason);
        // The marks of a run must reach each key.
        let keyed = script(&text).events().map(|event| event.to_event()).collect::<Vec<_>>();
        let keyed = keyed.into_iter().map(|mut event| {
            if !event.process.is_nemesis() {
                event.value = Value::pair("k", event.value);
            }
            event
        });
        let result = run_checker(&format!("per-key-{checker}"), &History::new(keyed).unwrap());
        assert_eq!(result.verdict, verdict, "per-key-{checker}: {}\n{text}", result.reason);
    }
}

#[test]
fn one_replica_does_not_excuse_another_in_any_order() {
    for start in ["", PHASE] {
        for [one, two] in [["", ""], ["@n1", "@n2"]] {
            assert_all(Invalid, |new, old| start.to_owned() + &read(1, old, one) + &read(2, new, two));
            assert_all(Invalid, |new, old| start.to_owned() + &read(1, new, one) + &read(2, old, two));
            assert_all(Invalid, |new, old| {
                format!("{start}1 invoke read\n2 invoke read\n1 ok read {old} {one}\n2 ok read {new} {two}")
            });
            assert_all(Valid, |new, _| start.to_owned() + &read(1, new, one) + &read(2, new, two));
        }
        assert_all(Invalid, |new, old| start.to_owned() + &read(1, old, "@n1") + &read(1, new, "@n2"));
    }
}

#[test]
fn only_the_last_read_of_a_replica_counts() {
    assert_all(Valid, |new, old| read(1, old, "") + &read(2, new, "") + &read(1, new, ""));
    assert_all(Valid, |new, old| read(1, old, "@n1") + &read(2, new, "@n2") + &read(3, new, "@n1"));
    assert_all(Unknown, |new, old| read(1, old, "") + &read(2, new, "") + "1 invoke read\n1 fail read");
}

#[test]
fn reads_before_a_wait_for_the_replicas_are_not_final() {
    let late = |new: &str, one: &str, two: &str| {
        read(2, new, &format!("{one} +9000")) + &read(3, new, &format!("{two} +9001"))
    };
    assert_all(Valid, |new, old| read(1, old, "+5") + &late(new, "", ""));
    assert_all(Valid, |new, old| read(1, old, "@n1 +5") + &late(new, "@n1", "@n2"));
    assert_all(Unknown, |new, old| read(1, old, "@n3 +5") + &late(new, "@n1", "@n2"));
    // Slow reads are no wait.
    assert_all(Invalid, |new, old| read(1, old, "+4500") + &late(new, "", ""));
}

#[test]
fn a_run_is_judged_by_its_last_round() {
    let round = |one: &str, two: &str| read(1, one, "@n1") + &read(2, two, "@n2");
    assert_all(Valid, |new, old| [PHASE, &round(new, old), ROUND, &round(new, new)].concat());
    assert_all(Invalid, |new, old| [PHASE, &round(new, new), ROUND, &round(old, new)].concat());
    assert_all(Unknown, |new, old| [PHASE, &round(new, old), ROUND, &read(1, new, "@n1")].concat());
    assert_all(Unknown, |new, _| [PHASE, &round(new, new), SILENT].concat());
    assert_all(Invalid, |new, old| [PHASE, &round(new, old), SILENT].concat());
    // Two replicas behind one address.
    assert_all(Invalid, |new, old| [PHASE, &read(1, old, "@n1"), &read(2, new, "@n1")].concat());
    // A deposed primary answered during the recovery.
    let deposed = [changes("add").as_str(), &read(1, "[1]", "@n3"), PHASE, &round("[1,2]", "[1,2]")].concat();
    assert_eq!(run_checker("set-full", &script(&deposed)).verdict, Valid);

    let counter = |last: &str| {
        let text =
            ["0 invoke add 2\n0 ok add 2\n", PHASE, &round("2", "0"), ROUND, &round("2", last)].concat();
        LastRound(Box::new(CounterBounds::default())).check(&script(&text), &Budget::default()).verdict
    };
    assert_eq!([counter("2"), counter("0")], [Valid, Invalid]);
}

#[test]
fn flagged_reads_are_the_final_ones() {
    let history = script(&(changes("add") + &read(1, "[]", "") + &read(2, "[1,2]", "")));
    let mut events: Vec<_> = history.events().map(|event| event.to_event()).collect();
    events[6].extra.get_or_insert_default().other.insert("final?".to_owned(), Value::Bool(true));
    assert_eq!(run_checker("set-full", &History::new(events).unwrap()).verdict, Valid);
}

#[test]
fn the_result_says_which_nodes_lack_the_data() {
    for checker in ["set", "set-full", "monotonic"] {
        let reads = read(1, "[]", "@n1") + &read(2, "[1]", "@n2") + &read(3, "[1]", "@n3");
        let result = run_checker(checker, &script(&(changes("add") + &reads)));
        let all = Particulars::of_each(&result.evidence, &result.details[Particulars::DETAIL]);
        let sentences: Vec<_> = all.iter().filter_map(|it| it.whereabouts(&|n| n.to_string())).collect();
        assert!(result.evidence.iter().zip(&sentences).all(|(it, end)| it.sentence().ends_with(end)));
        let expected = [
            "the replicas diverge: n1 lacks it, and n2 and n3 have it",
            "it is lost everywhere: n1, n2 and n3 lack it",
        ];
        assert_eq!(sentences, expected, "{checker}");
        let details = ["diverged_count", "lost_everywhere_count", "missing_by_node"];
        let details = details.map(|name| result.details[name].to_string());
        assert_eq!(details, ["1", "1", r#"{"n1":2,"n2":1,"n3":1}"#], "{checker}");
    }
}

#[test]
fn null_is_an_empty_collection() {
    for checker in ["set", "set-full", "set-full-linearizable", "monotonic"] {
        let first = read(1, "null", "") + &changes("add") + &read(1, "[1,2]", "");
        let last = changes("add") + &read(1, "null", "");
        assert_cases(checker, &[("at first", Valid, "", &first), ("at last", Invalid, "lost", &last)]);
    }
}

#[test]
fn the_rows_of_the_monotonic_workload_are_counted_and_may_come_in_any_order() {
    let add = |value: u32| format!("0 invoke add\n0 ok add {value}\n");
    let rows =
        |node: u32, rows: &str| format!("{node} invoke read \"rows\"\n{node} ok read {rows} @n{node}\n");
    let stamped = |first: u32, second: u32| {
        add(1) + &add(2) + &rows(1, &format!(r#"[{{"val":2,"sts":{second}}},{{"val":1,"sts":"{first}"}}]"#))
    };
    assert_cases(
        "monotonic",
        &[
            ("any order", Valid, "", &stamped(9, 10)),
            ("one timestamp", Valid, "", &stamped(9, 9)),
            ("against the timestamps", Invalid, "value-order", &stamped(10, 9)),
            ("a row without an add", Invalid, "unexpected", &(add(1) + &rows(1, "[1,2]"))),
            ("the row of a timeout", Valid, "", &(add(1) + "2 invoke add\n2 info add\n" + &rows(1, "[1,2]"))),
            ("a value that was created again", Invalid, "lost", &(add(1) + &add(1) + &rows(1, "[1]"))),
        ],
    );
    let one_node = script(&(add(1) + &add(1) + &rows(1, "[1]") + &rows(2, "[1,1]")));
    assert_eq!(problems(&run_checker("monotonic", &one_node)), ["duplicated", "lost"]);
}

#[test]
fn replicas_must_agree_on_a_value_that_the_updates_explain() {
    let both =
        |updates: &str, value: &str| format!("{updates}{}{}", read(1, value, "@n1"), read(2, value, "@n2"));
    let (writes, adds) = (changes("write"), changes("add"));
    let also =
        |f: &str, value: &str, end: &str| format!("{writes}5 invoke {f} {value}\n5 {end} {f} {value}\n");
    assert_cases(
        "convergence",
        &[
            ("an older write may win", Valid, "", &both(&writes, "1")),
            ("siblings", Valid, "", &both(&writes, "[1,2]")),
            ("a timeout may win", Valid, "", &both(&also("write", "3", "info"), "3")),
            ("a delete may win", Valid, "", &both(&also("write", "null", "info"), "null")),
            ("another kind of removal", Valid, "", &both(&also("remove", "2", "ok"), "null")),
            ("merged writes", Valid, "", &both(&also("write", "[3]", "ok"), "[3,4]")),
            ("a sum", Valid, "", &both(&adds, "3")),
            ("a sum of zero", Valid, "", &both(&format!("{adds}0 invoke add -3\n0 ok add -3\n"), "0")),
            ("all writes lost", Invalid, "lost", &both(&writes, "null")),
            ("no sibling left", Invalid, "lost", &both(&writes, "[]")),
            ("a delete that failed", Invalid, "lost", &both(&also("write", "null", "fail"), "null")),
            ("an empty set", Invalid, "lost", &both(&adds, "[]")),
            ("a counter at zero", Invalid, "lost", &both(&adds, "0")),
            ("all puts lost", Invalid, "lost", &both(&changes("put"), "null")),
            ("a cas may win", Valid, "", &both(&also("cas", "[2,3]", "ok"), "3")),
            ("a cas may delete", Valid, "", &both(&also("cas", "[2,null]", "ok"), "null")),
            ("writes and a cas lost", Invalid, "lost", &both(&also("cas", "[2,3]", "ok"), "null")),
            ("a get removes nothing", Invalid, "lost", &both(&also("get", "null", "ok"), "null")),
            ("no amount", Invalid, "lost", &both("0 invoke increment\n0 ok increment\n", "0")),
            ("never written", Invalid, "unwritten-value", &both(&writes, "7")),
            ("a sibling never written", Invalid, "unwritten-value", &both(&writes, "[1,7]")),
            ("a failed write", Invalid, "aborted-read", &both(&also("write", "3", "fail"), "3")),
            ("only timeouts", Unknown, "no update", &both("0 invoke write 1\n0 info write 1\n", "null")),
        ],
    );
}

#[test]
fn every_node_must_be_read_for_every_key() {
    let key = |key: &str, end: &str, nodes: u32| {
        let reads = (1..=nodes)
            .map(|n| format!("{n} invoke final-read [{key},null]\n{n} ok final-read [{key},1] @n{n}\n"));
        format!("{key} invoke write [{key},1]\n{key} {end} write [{key},1] @n1\n")
            + &reads.collect::<String>()
    };
    let check = |text: String| run_checker("per-key-convergence", &script(&text));
    assert_eq!(check(key("7", "ok", 3) + &key("8", "info", 3)).verdict, Valid);
    assert_eq!(check(key("7", "info", 3) + &key("8", "info", 3)).verdict, Unknown);
    let unread = check(key("7", "ok", 2) + &key("8", "ok", 3));
    assert_eq!((unread.verdict, &*unread.reason), (Unknown, "key 7: n3 was not read after the last update"));
}

#[test]
fn the_initial_value_does_not_survive_an_acknowledged_update() {
    for (updates, last, expected) in [
        (changes("write"), "5", Invalid),
        (changes("write"), "[5]", Invalid),
        (changes("add"), "5", Invalid),
        (changes("add"), "8", Valid),
        (changes("write"), "[5,2]", Valid),
        (changes("write") + "5 invoke write 5\n5 info write 5\n", "5", Valid),
        ("0 invoke write 1\n0 info write 1\n".to_owned(), "5", Unknown),
    ] {
        let text = updates + &read(1, last, "@n1") + &read(2, last, "@n2");
        let result = Initial::of(5).check(&Convergence::default(), &script(&text), &Budget::default());
        assert_eq!(result.verdict, expected, "{}\n{text}", result.reason);
    }
}

#[test]
fn a_replica_that_was_stale_before_the_last_change_needs_a_final_read() {
    for (checker, f, new, _) in KINDS {
        let (first, empty) = if f == "add" { ("[1]", "[]") } else { ("1", "null") };
        let check = |seen: &str, node: &str, phase: &str, end: &str| {
            let change = |value: u32| format!("0 invoke {f} {value}\n0 ok {f} {value}\n");
            let finals = read(1, new, "@n1") + &read(2, new, "@n2");
            let text = change(1) + &read(3, seen, node) + &change(2) + phase + &finals + end;
            run_checker(checker, &script(&text)).verdict
        };
        assert_eq!(check(empty, "@n3", "", ""), Unknown, "{checker}");
        assert_eq!(check(empty, "@n3", "", "3 invoke read null @n3\n3 fail read"), Unknown, "{checker}");
        assert_eq!(check(empty, "", "", "3 invoke read\n3 fail read"), Unknown, "{checker}");
        assert_eq!(check(empty, "@n3", "", &read(3, new, "@n3")), Valid, "{checker}");
        assert_eq!(check(empty, "", "", ""), Valid, "{checker}");
        if checker != "convergence" {
            assert_eq!(check(first, "@n3", "", ""), Valid, "{checker}");
            assert_eq!(check(empty, "@n3", PHASE, ""), Valid, "{checker}");
        }
    }
}
