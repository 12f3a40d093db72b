use std::path::Path;
use std::time::{Duration, Instant};

use super::*;

const LONG: Duration = Duration::from_secs(60);

fn shell(script: &str) -> Child {
    let command = command_in(&["sh", "-c", script].map(str::to_owned), Path::new("."));
    Child::start(command, Errors::Log(ErrorLog::default()), 1).unwrap()
}

fn await_end_of(pid: &[u8]) {
    let stat = format!("/proc/{}/stat", str::from_utf8(pid).unwrap().trim());
    let began = Instant::now();
    while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
        assert!(began.elapsed() < LONG, "{stat} still runs");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn a_line_larger_than_the_pipes_makes_a_round_trip() {
    let mut child = shell("exec cat");
    let line = [&vec![b'x'; 10 * CHUNK_BYTES][..], b"\n"].concat();
    assert!(child.ask(&line, LONG).unwrap() == line);
    assert_eq!(child.ask(b"a\nb\n", LONG).unwrap(), b"a\n");
    assert_eq!(child.ask(b"", LONG).unwrap(), b"b\n");
}

#[test]
fn a_request_has_no_character_that_a_reader_takes_for_its_end() {
    let text = "a\u{2028}\\\u{2029}–é";
    let request = format!("{}\n", serde_json::json!(text));
    let received = shell("exec cat").ask(request.as_bytes(), LONG).unwrap();
    assert_eq!(str::from_utf8(&received).unwrap(), concat!(r#""a\u2028\\\u2029–é""#, "\n"));
    assert_eq!(serde_json::from_slice::<String>(&received).unwrap(), text);
}

#[test]
fn the_last_answer_precedes_the_status() {
    let mut child = shell("echo last; echo why >&2; exit 3");
    assert_eq!(child.ask(b"", LONG).unwrap(), b"last\n");
    assert_eq!(child.ask(b"more\n", LONG).unwrap_err().to_string(), "ended (exit status: 3)");
    assert_eq!(child.errors.last_lines(), ["why"]);
}

#[test]
fn each_way_not_to_answer_has_its_error() {
    for (script, limit, expected) in [
        ("printf half; exec sleep 600", Duration::from_millis(30), "did not answer within 30ms"),
        ("exec yes 3>&1 >&2", Duration::from_millis(30), "did not answer within 30ms"),
        ("exec sleep 600 >&-", LONG, "closed its standard output"),
        ("exec cat /dev/zero", LONG, "printed more than the limit of 1 MiB for an answer"),
        ("sleep 600 & exit 0", LONG, "ended (exit status: 0)"),
    ] {
        assert_eq!(shell(script).ask(b"{}\n", limit).unwrap_err().to_string(), expected, "{script}");
    }
}

#[test]
fn descendants_end_with_the_child() {
    let mut child = shell("sleep 600 & echo $!; wait");
    let descendant = child.ask(b"", LONG).unwrap();
    drop(child);
    await_end_of(&descendant);
}

#[tokio::test]
async fn descendants_end_with_a_child_of_a_runtime() {
    let command = command_in(&["sh", "-c", "sleep 600 & echo $!; wait"].map(str::to_owned), Path::new("."));
    let (group, streams) = ProcessGroup::with_streams(command).unwrap();
    let mut descendant = Vec::new();
    assert!(read_line(&mut tokio::io::BufReader::new(streams.stdout), &mut descendant).await.unwrap());
    drop(group);
    await_end_of(&descendant);
}
