use rand::{Rng, SeedableRng};

use super::*;

const GO_STACK: &str = "\n\ngoroutine 1 [running]:\nmain.main()\n\t/app/main.go:21 +0x1d";
const PYTHON_TOP: &str =
    "Traceback (most recent call last):\n  File \"/app/w.py\", line 9, in <module>\n    connect()\n";
const PYTHON_INNER: &str =
    "Traceback (most recent call last):\n  File \"/app/w.py\", line 4, in job\n    connect()\n";
const NODE_TOP: &str = "/app/w.js:3\n  socket.connect(to);\n  ^\n\n";
const NODE_END: &str = "\n    at f (/app/w.js:3:3)\n\nNode.js v20.20.2";

/// An exit code, a log, the start of the message, and whether that is a connection error.
fn reports() -> Vec<(i32, String, &'static str, bool)> {
    let rust = |message: &str| {
        format!("thread 'main' panicked at src/connection.rs:4:9:\n{message}\nnote: run with")
    };
    let chain = |last: &str| {
        format!(
            "{PYTHON_INNER}ConnectionRefusedError: [Errno 111]\n\n\
             During handling of the above exception, another exception occurred:\n\n{PYTHON_TOP}{last}"
        )
        .replace(
            "<module>\n    connect()",
            "<module>\n    job()\n  File \"/app/w.py\", line 6, in job\n    raise error",
        )
    };
    let emitted = |file: &str| {
        format!(
            "{NODE_TOP}Error: No pong\n    at Heart.beat ({file}:4:2)\nEmitted 'error' event on Model instance at:{NODE_END}"
        )
    };
    let java = |first: &str, cause: &str| format!("{first}\n\tat a.W.main(W.java:5)\n{cause}\n\t... 3 more");
    let group = |members: &[&str]| {
        let margin = |text: &str, indent: &str| -> String {
            text.lines().map(|line| format!("{indent}| {line}\n")).collect()
        };
        let member = |last: &&str| {
            format!(
                "    +---------------- 1 ----------------\n{}",
                margin(&format!("{PYTHON_INNER}{last}"), "    ")
            )
        };
        format!(
            "  + Exception Group Traceback (most recent call last):\n{}{}    +------------------------------------",
            margin(
                "  File \"w.py\", line 7, in <module>\nExceptionGroup: unhandled errors in a TaskGroup",
                "  "
            ),
            members.iter().map(member).collect::<String>()
        )
    };
    vec![
        (1, chain("RuntimeError: giving up"), "RuntimeError", true),
        (1, chain("LockError: not owned").replace("6, in job", "6, in release"), "LockError", false),
        (1, chain("RuntimeError: release unlocked lock").replace("raise error", "lock.release()"), "RuntimeError", false),
        (1, format!("{PYTHON_TOP}pika.exceptions.AMQPHeartbeatTimeout: No activity"), "pika", true),
        (1, emitted("/app/node_modules/amqplib/lib/connection.js"), "Error: No pong", true),
        (1, emitted("/app/node_modules/amqplib/lib/codec.js"), "Error: No pong", false),
        (1, emitted("/app/connection.js"), "Error: No pong", false),
        (1, group(&["ConnectionResetError: by peer"]), "ConnectionResetError", true),
        (1, group(&["ConnectionResetError: by peer", "KeyError: 'x'"]), "KeyError", false),
        (1, format!("panic: no such job{GO_STACK}\nexit status 2"), "panic: no such", false),
        (1, rust("slot out of range"), "slot out of range", false),
        (101, rust("slot out of range"), "slot out of range", false),
        (
            101,
            rust("called `Result::unwrap()` on an `Err` value: Os { kind: ConnectionRefused }"),
            "called",
            true,
        ),
        (101, rust("called `Option::unwrap()` on a `None` value"), "called", false),
        (134, rust("slot out of range"), "slot out of range", false),
        (
            2,
            format!("panic: dial tcp 10.0.0.2:6379: connect: connection refused{GO_STACK}"),
            "panic: dial",
            true,
        ),
        (2, format!("panic: EOF{GO_STACK}"), "panic: EOF", true),
        (
            2,
            format!(
                "dial tcp: connection refused\npanic: runtime error: invalid memory address or nil pointer{GO_STACK}"
            ),
            "panic: runtime error",
            false,
        ),
        (
            2,
            format!("panic: no such job{GO_STACK}\nflushing events"),
            "panic: no such",
            false,
        ),
        (2, GO_STACK.to_owned(), CUT_PANIC, false),
        (1, format!("{PYTHON_TOP}ValueError: no such job"), "ValueError", false),
        (1, format!("{PYTHON_TOP}ValueError: two\nlines\nflushing events"), "ValueError", false),
        (1, format!("{PYTHON_TOP}redis.exceptions.ConnectionError: closed by server"), "redis.", true),
        (1, chain("RuntimeError: giving up"), "RuntimeError", true),
        (
            1,
            chain("AttributeError: 'NoneType' object has no attribute 'connection'"),
            "AttributeError",
            false,
        ),
        (
            1,
            format!("{PYTHON_INNER}ConnectionError: 1\nretrying\n{PYTHON_TOP}ValueError: 2"),
            "ValueError",
            false,
        ),
        (1, format!("{NODE_TOP}Error: no such job{NODE_END}"), "Error: no such job", false),
        (1, format!("{NODE_TOP}Error: read ECONNRESET{NODE_END}"), "Error: read", true),
        (
            1,
            format!("{NODE_TOP}TypeError: Cannot read properties of null (reading 'socket'){NODE_END}"),
            "TypeError",
            false,
        ),
        (
            1,
            format!(
                "{NODE_TOP}TypeError: fetch failed\n    at f (a.js:1:1) {{\n  [cause]: Error: connect ECONNREFUSED\n}}{NODE_END}"
            ),
            "TypeError: fetch",
            true,
        ),
        (
            1,
            java("Exception in thread \"main\" a.Failure", "Caused by: java.net.ConnectException"),
            "Exception in",
            true,
        ),
        (
            1,
            java("Exception in thread \"main\" java.lang.NullPointerException: \"socket\" is null", ""),
            "Exception in",
            false,
        ),
        (1, java("Application run failed\na.Failure: no bean", "Caused by: a.Missing"), "a.Failure", false),
        (
            1,
            "w.rb:3:in `f': Connection refused (Errno::ECONNREFUSED)\n\tfrom w.rb:9:in `<main>'".to_owned(),
            "w.rb:3",
            true,
        ),
        (
            134,
            "terminate called after throwing an instance of 'E'\n  what():  connect: refused".to_owned(),
            "terminate",
            true,
        ),
        (
            1,
            "==7==ERROR: AddressSanitizer: heap-use-after-free in connect\n==7==ABORTING".to_owned(),
            "==7==ERROR",
            false,
        ),
        (1, "  Right alloca redzone: cb\n==7==ABORTING".to_owned(), CUT_SANITIZER, false),
        (
            1,
            "w.rb:2: undefined method `id' for nil (NoMethodError)\n\nnil.id\n   ^^^\n\tfrom w.rb:9\nw.rb:1: (EOFError)\n\tfrom w.rb:9".to_owned(),
            "w.rb:2",
            false,
        ),
        (255, "PHP Fatal error:  Uncaught Error: Call to a member function connect() on null".to_owned(), "PHP", false),
    ]
}

#[test]
fn each_runtime_gives_its_message_and_tells_a_lost_connection_from_a_mistake() {
    for (code, log, message, is_connection_error) in reports() {
        let named: String =
            log.lines().map(|line| format!("[agent] {line}\nthe server logs too\n")).collect();
        for (log, process) in [(format!("ready\n{log}"), None), (named, Some("agent"))] {
            let words = LastWords::of(&CrashCause::Exit { code }, &log, process).expect(&log);
            assert!(words.message.starts_with(message), "{words:?}\n{log}");
            assert_eq!(words.is_connection_error(), is_connection_error, "{words:?}\n{log}");
        }
    }
}

#[test]
fn a_deliberate_exit_has_no_last_words() {
    for (code, log) in [
        (1, "the broker is down".to_owned()),
        (1, "Error: Os { code: 111, kind: ConnectionRefused }".to_owned()),
        (1, format!("{PYTHON_INNER}ValueError: a bad job\nthe broker is down")),
        (1, "FATAL leader election lost\nmain.main\n\t/app/main.go:12".to_owned()),
        (1, "Error: a bad job\n    at f (/app/w.js:3:3)\nthe broker is down".to_owned()),
        (1, "thread 'job' panicked at a.rs:1:1:\na bad job\nthe broker is down".to_owned()),
        (1, format!("panic: a bad job{GO_STACK}\nthe broker is down")),
        (2, "usage: worker ADDRESS".to_owned()),
        (3, format!("{PYTHON_INNER}ValueError: a bad job")),
    ] {
        assert_eq!(LastWords::of(&CrashCause::Exit { code }, &log, None), None, "{log}");
    }
}

#[test]
fn a_refused_connection_names_its_host() {
    let words =
        |message: &str| LastWords::of(&CrashCause::Exit { code: 1 }, &format!("{PYTHON_TOP}{message}"), None);
    let refused =
        words("redis.ConnectionError: Error 111 connecting to queue:6379. Connection refused.").unwrap();
    assert_eq!(refused.refusing_hosts(), ["queue"]);
    assert!(words("ConnectionError: proxy:5432 closed the connection").unwrap().refusing_hosts().is_empty());
}

#[test]
fn any_mixture_of_reports_is_read_without_a_panic() {
    let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
    let reports = reports();
    let lines: Vec<&str> = reports.iter().flat_map(|(_, log, ..)| log.lines()).collect();
    for _ in 0..5000 {
        let length = random.random_range(0..8);
        let log: Vec<&str> = (0..length).map(|_| lines[random.random_range(0..lines.len())]).collect();
        let log = log.join("\n");
        let code = [1, 2, 101, 134][random.random_range(0..4)];
        if let Some(words) = LastWords::of(&CrashCause::Exit { code }, &log, None) {
            assert!(words.whole_message().is_none_or(|message| log.contains(message)), "{words:?}\n{log}");
        }
    }
}
