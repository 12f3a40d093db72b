use results::suite::SuiteRun;

use crate::commands::check::results_of;

/// Returns EDN for operations of the form `PROCESS|F|REQUEST|ANSWER|FIELDS`, which follow each other by a
/// millisecond. The answer `?` is a timeout, and `wait` takes ten seconds.
fn edn(operations: &str) -> String {
    let mut text = "{:time 0, :type :info, :process :nemesis, :f :start-partition, \
                    :value [:isolated {\"n0\" #{\"n1\"}}]}\n"
        .to_owned();
    let mut time = 0_u64;
    for operation in operations.split(';').map(str::trim) {
        let [process, f, request, answer, ref fields @ ..] = operation.split('|').collect::<Vec<_>>()[..]
        else {
            time += 10_000_000_000;
            continue;
        };
        let completion = if answer == "?" { ("info", request) } else { ("ok", answer) };
        for (kind, value) in [("invoke", request), completion] {
            time += 500_000;
            let fields = fields.concat();
            text += &format!(
                "{{:time {time}, :type :{kind}, :process {process}, :f :{f}, :value {value} {fields}}}\n"
            );
        }
    }
    text
}

/// Checks a store directory, and returns the verdict with the anomalies. `command` is the one in Maelstrom's log.
fn check(operations: &str, command: Option<&str>, flags: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("history.edn"), edn(operations)).unwrap();
    if let Some(command) = command {
        let log = format!("INFO jepsen.core: Command line:\nlein run test --bin ./node {command}\n");
        std::fs::write(dir.path().join("jepsen.log"), log).unwrap();
    }
    let flags = flags.split_whitespace().map(str::to_owned);
    let words: Vec<_> = std::iter::once(dir.path().display().to_string()).chain(flags).collect();
    match results_of(&words) {
        Ok(results) => format!("{} {}", results.verdict, SuiteRun::from(&results).anomalies.join(" ")),
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn assert_verdict(found: &str, expected: &str) {
    let is_met = if expected == "valid" { found == "valid " } else { found.contains(expected) };
    assert!(is_met, "`{found}` should be `{expected}`");
}

const BROADCAST: &str = "0|broadcast|0|0; 1|read|nil|[]; 1|broadcast|1|1; wait; \
                         0|read|nil|X|:final? true; 1|read|nil|[1 0]|:final? true";
const G_COUNTER: &str = "0|add|2|2; 1|read|nil|99; 2|add|3|?; wait; 0|read|nil|X|:final? true";
const REGISTERS: &str = "0|txn|[[:w 1 1]]|[[:w 1 1]]; 1|txn|[[:r 1 nil]]|[[:r 1 1]]; 1|txn|[[:w 1 2]]|[[:w 1 2]]; \
                         0|txn|[[:r 1 nil]]|[[:r 1 X]]";
const KAFKA: &str = r#"0|send|[[:send "1" 7]]|[[:send "1" [0 7]]]; 0|send|[[:send "1" 8]]|[[:send "1" [3 8]]];
    0|crash|nil|?; 2|assign|["1"]|["1"]|:seek-to-beginning? true; 2|poll|[[:poll]]|[[:poll {"1" [X]}]]"#;

#[test]
fn each_workload_is_checked_by_its_name_by_its_log_and_by_its_operations() {
    // Each has a right and a wrong value for `X`, and the anomaly of the wrong one.
    for (workload, operations, right, wrong, anomaly) in [
        (
            "echo",
            r#"0|echo|"a"|{:echo X, :type "echo_ok", :in_reply_to 1}"#,
            r#""a""#,
            r#""b""#,
            "wrong-echo",
        ),
        ("unique-ids", r#"0|generate|nil|["n0" 1]; 1|generate|nil|["n0" X]"#, "2", "1", "duplicated"),
        ("broadcast", BROADCAST, "[0 1 0]", "[0]", "lost"),
        (
            "g-set",
            "0|add|0|0; 1|read|nil|[]; wait; 0|read|nil|[0]; 1|read|nil|X",
            "[0]",
            "[0 9]",
            "never-added",
        ),
        ("g-counter", G_COUNTER, "5", "1", "below-lower-bound"),
        ("g-counter", G_COUNTER, "2", "3", "impossible-sum"),
        (
            "pn-counter",
            "0|add|2|2; 1|add|-5|-5; wait; 0|read|nil|X|:final? true",
            "-3",
            "2",
            "impossible-sum",
        ),
        (
            "lin-kv",
            "0|write|[0 1]|[0 1]; 1|cas|[0 [1 2]]|[0 [1 2]]; 0|read|[0 nil]|[0 X]",
            "2",
            "1",
            "invalid",
        ),
        (
            "txn-list-append",
            "0|txn|[[:append 9 1]]|[[:append 9 1]]; 1|txn|[[:r 9 nil]]|[[:r 9 X]]",
            "[1]",
            "[1 1]",
            "duplicate-elements",
        ),
        ("txn-rw-register", REGISTERS, "2", "7", "garbage-read"),
        ("kafka", KAFKA, "[0 7] [3 8]", "[3 8]", "lost-write"),
    ] {
        let named = format!("-w {workload}");
        for (command, flags) in [(None, named.as_str()), (Some(named.as_str()), ""), (None, "")] {
            assert_verdict(&check(&operations.replace('X', right), command, flags), "valid");
            assert_verdict(&check(&operations.replace('X', wrong), command, flags), anomaly);
        }
    }
}

#[test]
fn stricter_checks_are_opt_in() {
    let repeated = BROADCAST.replace('X', "[0 1 0]");
    assert_verdict(&check(&repeated, None, "--opt duplicates=false"), "duplicated");
    assert_verdict(&check(&repeated, None, "--opt promise=linearizable"), "stale");
    assert_verdict(&check(&G_COUNTER.replace('X', "5"), None, "--opt promise=current"), "above-upper-bound");
}

#[test]
fn the_log_gives_the_isolation_level_unless_a_flag_does() {
    let stale = "0|txn|[[:append 9 1]]|[[:append 9 1]]; 0|txn|[[:r 9 nil]]|[[:r 9 nil]]; 1|txn|[[:r 9 nil]]|[[:r 9 [1]]]";
    let command = Some("-w txn-list-append --consistency-models read-uncommitted");
    assert_verdict(&check(stale, command, ""), "valid");
    assert_verdict(&check(stale, command, "-c strict-serializable"), "invalid");
    assert_verdict(&check(stale, None, ""), "invalid");
}

#[test]
fn the_log_gives_the_required_availability() {
    let operations = "0|generate|nil|1; 0|generate|nil|2; 0|generate|nil|?";
    assert_verdict(&check(operations, Some("-w unique-ids --availability 0.5"), ""), "valid");
    assert_verdict(&check(operations, Some("-w unique-ids --availability total"), ""), "low-availability");
}

#[test]
fn a_message_that_maelstroms_final_polls_miss_is_a_violation() {
    assert_verdict(&check(&KAFKA.replace('X', "[0 7]"), Some("-w kafka"), ""), "unseen");
}

#[test]
fn operations_that_fit_several_workloads_need_a_flag() {
    assert_verdict(&check("0|add|1|1", None, ""), "specify what to check");
}
