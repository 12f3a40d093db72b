//! `stormglass check` on other tools' histories: final reads, outcomes in CSV columns, and names of anomalies.

use crate::program::{TestDir, finish, stormglass};

/// Writes operations such as `0|read|nil|[1]|:node "n1"`, one after the other. The answers `fail` and `info` are
/// outcomes, and `wait` is a pause.
fn edn(operations: &str) -> String {
    let mut text = String::new();
    let mut time = 0_u64;
    for operation in operations.split(';').map(str::trim) {
        let [process, f, request, answer, ref fields @ ..] = operation.split('|').collect::<Vec<_>>()[..]
        else {
            assert_eq!(operation, "wait");
            time += 10_000_000_000;
            continue;
        };
        let completion = if matches!(answer, "fail" | "info") { (answer, request) } else { ("ok", answer) };
        for (kind, value) in [("invoke", request), completion] {
            time += 1_000;
            let fields = fields.join(" ").replace("final", ":final? true");
            text += &format!(
                "{{:time {time} :type :{kind} :process {process} :f :{f} :value {value} {fields}}}\n"
            );
        }
    }
    text
}

/// Returns all that the command printed.
#[track_caller]
fn check(name: &str, text: &str, flags: &str, code: i32) -> String {
    println!("{flags}\n{text}");
    let dir = TestDir::new();
    let mut command = stormglass(["check", &dir.file(name, text), "--json"]);
    command.args(flags.split(' '));
    let ended = finish(command).with_code(code);
    format!("{}{}", ended.stdout, ended.stderr)
}

#[track_caller]
fn assert_endings(flags: &str, start: &str, endings: &[(&str, i32, &str)]) {
    for (ending, code, expected) in endings {
        let output = check("h.edn", &edn(&format!("{start}; {ending}")), flags, *code);
        assert!(output.contains(expected), "{expected}: {output}");
    }
}

#[test]
fn final_balances_must_show_the_transfers() {
    let transfer = "0|transfer|{:from 0 :to 1 :amount 3}|{:from 0 :to 1 :amount 3}";
    let endings = [
        ("1|read|nil|{0 7 1 3}|final", 0, ""),
        ("1|read|nil|{0 10 1 0}|final", 1, "wrong-final-balance"),
        ("wait; 1|read|nil|[10 0]; 2|read|nil|[7 3]", 1, "process 1 only"),
        (r#"wait; 1|read|nil|{"0" 10 "1" 0}"#, 1, "wrong-final-balance"),
        ("wait; 1|read|nil|[10 0]; 1|read|nil|[7 3]", 0, ""),
        ("wait; 1|read|nil|[10 0]; 1|read|nil|fail", 2, "caught up"),
        ("wait; 1|read|nil|[7 3]; 2|read|nil|fail", 2, "did not succeed"),
        ("3|transfer|{:from 1 :to 0 :amount 3}|info; wait; 1|read|nil|[10 0]", 0, ""),
        // Without a wait, a snapshot may be old.
        ("1|read|nil|[10 0]; 2|read|nil|[7 3]", 0, ""),
        ("1|read|nil|[10 0]", 2, "the transfers leave 7"),
    ];
    assert_endings("-w bank", &format!("0|read|nil|{{0 10 1 0}}; {transfer}"), &endings);
    assert_endings(r#"-w bank --initial {"0":10,"1":0}"#, transfer, &endings[..2]);
}

#[test]
fn a_replica_that_answers_no_final_read_is_not_valid() {
    for (flags, f, all) in [
        ("-w g-set", "add", "[4]"),
        ("-w g-counter", "add", "4"),
        ("--checker set", "add", "[4]"),
        ("--checker monotonic", "add", "[4]"),
        ("--checker durability", "write", "4"),
    ] {
        for (ending, code) in [
            ("1|OK|:node :a|final; 2|read|nil|fail|:node :b|final", 2),
            ("1|OK|:node :a; 2|read|nil|info|:node :b", 2),
            ("wait; 2|read|nil|fail; 1|OK", 2),
            ("wait; 1|OK; 2|read|nil|info", 2),
            ("2|read|nil|info|:node :b|final; 1|OK|:node :b|final", 0),
            ("wait; 2|read|nil|info; 7|OK", 0),
            ("wait; 2|read|nil|fail; 2|OK|:node :b", 0),
            // These failures belong to the load.
            ("2|read|nil|fail; wait; 1|OK", 0),
            ("1|OK; 2|read|nil|fail", 0),
        ] {
            let ending = ending.replace("OK", &format!("read|nil|{all}"));
            let expected = if code == 2 { "did not succeed" } else { "" };
            assert_endings(flags, &format!("0|{f}|4|4"), &[(&ending, code, expected)]);
        }
    }
}

#[test]
fn the_last_read_of_each_replica_must_be_a_possible_sum() {
    let endings = [
        ("wait; 1|read|nil|2; 2|read|nil|9", 0, ""),
        ("wait; 1|read|nil|4; 2|read|nil|9", 1, "impossible-sum"),
        ("1|read|nil|4; wait; 2|read|nil|9", 0, ""),
        ("1|read|nil|0|final; 2|read|nil|2|final; 1|read|nil|2|final", 0, ""),
        ("1|read|nil|2|final; 1|read|nil|7|final", 1, "impossible-sum"),
        ("1|read|nil|7|final; 2|read|nil|9|final; 1|read|nil|fail|final", 2, "caught up"),
    ];
    for flags in ["-w g-counter", "-w pn-counter"] {
        assert_endings(flags, "0|add|2|2; 5|add|7|info", &endings);
    }
}

#[test]
fn a_column_of_any_name_that_reports_failures_is_not_ignored() {
    for (name, usual, odd, code) in [
        ("timeout", "false", "true", 254),
        ("hasTimedOut", "0", "1", 254),
        ("code", "200", "503", 254),
        ("grpc_code", "0", "14", 254),
        ("state", "done", "unknown", 254),
        ("is_ok", "T", "F", 254),
        ("last_error", "", "EOF", 254),
        ("remark", "", "i/o timeout", 254),
        ("x", "fine", "FAILED", 254),
        ("timeout", "500", "2000", 1),
        ("timeout_s", "5", "1", 1),
        ("latency", "200", "503", 1),
        ("code", "200", "204", 1),
        ("state", "leader", "follower", 1),
        ("cached", "false", "true", 1),
        ("scenario", "timeouts", "timeouts", 1),
    ] {
        let table = format!(
            "op,value,start,end,{name}\nwrite,7,1,2,{usual}\nwrite,8,3,4,{odd}\nread,7,5,6,{usual}\n"
        );
        let output = check("h.csv", &table, "--model register", code);
        assert!(output.contains(if code == 1 { "stale-read" } else { "add a column `type`" }), "{output}");
    }
    let typed = "op,value,start,end,type,code\nwrite,7,1,2,ok,200\nwrite,8,3,4,info,503\nread,7,5,6,ok,200\n";
    let absent = "op,value,start,end,code\nread,,1,2,404\nwrite,8,3,4,200\nread,8,5,6,200\n";
    for table in [typed, absent] {
        check("h.csv", table, "--model register", 0);
    }
}

#[test]
fn anomalies_have_their_names_and_hints_when_values_repeat() {
    let endings = [
        ("1|read|nil|4; 0|write|4|4", 1, "\"stale-read\""),
        ("1|read|nil|4", 1, "allowed values: 3"),
        ("1|read|nil|nil; 0|write|nil|nil", 1, "\"stale-read\""),
        ("2|write|4|info; 1|read|nil|4; 1|read|nil|3", 1, "\"stale-read\""),
        ("2|write|4|info; 1|read|nil|4", 0, ""),
        ("0|write|5|fail; 1|read|nil|5; 0|write|5|5", 1, "\"aborted-read\""),
    ];
    assert_endings("--model cas-register", "0|write|3|3; 0|write|4|4; 0|write|3|3", &endings);
    for (model, read, write) in [("cas-register", "read", "write"), ("fifo-queue", "dequeue", "enqueue")] {
        let writes = format!("0|{write}|6|6; 0|{write}|6|6");
        assert_endings(&format!("--model {model}"), &format!("1|{read}|nil|6"), &[(&writes, 1, "--initial")]);
    }
}

#[test]
fn one_client_cannot_disagree_with_others() {
    let start = "0|txn|[[:w :x 1]]|[[:w :x 1]]; 0|txn|[[:w :x 2]]|[[:w :x 2]]";
    let read = "0|txn|[[:r :x nil]]|[[:r :x 1]]";
    assert_endings(
        "-w rw-register -c causal",
        start,
        &[(read, 1, "\"stale-own-write\""), (read, 1, "\"cyclic-cf\"")],
    );
}
