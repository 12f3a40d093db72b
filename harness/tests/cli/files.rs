//! Input file encodings, compression and size limits.

use std::fs::{self, File};
use std::io::Write;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::program::{Ended, TestDir, finish, stormglass};

/// Runs the program in `dir`, limited to 512 MiB of data and 20 s of CPU time.
fn capped(dir: &TestDir, words: &str) -> Ended {
    let mut command = Command::new("sh");
    command.args([
        "-c",
        r#"ulimit -d 524288 && ulimit -t 20 && exec "$@""#,
        "sh",
        env!("CARGO_BIN_EXE_stormglass"),
    ]);
    command.args(words.split(' ')).current_dir(dir.path());
    finish(command)
}

/// Runs a command on the file `input` with this content.
#[track_caller]
fn expect(content: impl AsRef<[u8]>, words: &str, code: i32, message: &str) {
    let dir = TestDir::new();
    fs::write(dir.path().join("input"), content).unwrap();
    let ended = capped(&dir, words).with_code(code);
    let output = ended.stdout + &ended.stderr;
    assert!(output.contains(message), "{words}: `{message}` is missing in\n{output}");
}

/// Operations (process, function, key, value, start) as CSV, EDN, JSON and JSON lines.
fn formats(operations: &[(u32, &str, &str, u32, u32)]) -> [String; 4] {
    let (mut csv, mut edn, mut json) =
        ("process,type,f,key,value,time\n".to_owned(), String::new(), Vec::new());
    for (process, f, key, value, start) in operations {
        for (kind, time) in [("invoke", *start), ("ok", start + 5)] {
            let value = if (kind, *f) == ("invoke", "read") { "nil".to_owned() } else { value.to_string() };
            csv += &format!("{process},{kind},{f},{key},{value},{time}\n");
            edn += &format!(
                "{{:process {process} :type :{kind} :f :{f} :key :{key} :value {value} :time {time}}}\n"
            );
            let line = format!(
                r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"{key}","value":{value},"time":{time}}}"#
            );
            json.push(line.replace(r#""value":nil,"#, ""));
        }
    }
    [csv, edn, format!("[{}]", json.join(",\n")), json.join("\n")]
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

const REGISTER: &str = "check input --model register";
const CASE: &str = "title = 't'\n[[case]]\nname = 'a'\nrun = 'raft-kv'\nexpect = 'valid'\n";

#[test]
fn several_keys_are_checked_separately_or_rejected() {
    for (read, code) in [(7, 0), (8, 1)] {
        for text in formats(&[(0, "write", "a", 7, 0), (1, "write", "b", 8, 10), (0, "read", "a", read, 20)])
        {
            expect(&text, "check input --model per-key-register", code, "");
            expect(&text, "check input --workload register", code, "");
            expect(&text, REGISTER, 254, "choose `--model per-key-register`");
        }
    }
    let [_, queues, ..] = formats(&[(0, "enqueue", "a", 7, 0), (0, "dequeue", "b", 7, 10)]);
    expect(queues, "check input --checker queue", 254, "line 3: the `key` field differs");
}

#[test]
fn concatenated_client_logs_are_sorted_by_time() {
    for (read, code) in [(8, 0), (7, 1)] {
        for text in formats(&[(0, "write", "a", 7, 0), (0, "read", "a", read, 20), (1, "write", "a", 8, 10)])
        {
            expect(text, REGISTER, code, "sorted by time");
        }
    }
}

#[test]
fn saved_and_compressed_forms_are_read() {
    let texts = formats(&[(0, "write", "a", 7, 0), (1, "read", "a", 7, 10)]);
    let dir = TestDir::new();
    dir.file("input", &texts[0]);
    let recorded = capped(&dir, "convert input --key a --to jsonl").with_code(0).stdout;
    for text in texts.iter().chain([&recorded]) {
        expect(text.trim_end().replace('\n', "\r"), REGISTER, 0, "");
        expect(format!("\u{feff}{}\n\n", text.replace('\n', "\n\n")), REGISTER, 0, "");
        expect(gzip(&utf16(text)), REGISTER, 0, "");
    }
    expect(format!("# export\n{}", texts[0].replace(',', ";")), REGISTER, 0, "");
    let packed = gzip(recorded.as_bytes());
    expect(&packed[..packed.len() - 4], REGISTER, 254, "damaged or incomplete");
    expect(b"PK\x03\x04", REGISTER, 254, "save the sheet as CSV");
    expect(utf16(CASE), "suite input --list", 0, "a: 1 runs");
    expect(b"\n# \xe4\n", "suite input --list", 254, "line 2 is not UTF-8");
    expect(utf16(r#"{"format":99,"steps":[]}"#), "run raft-kv --schedule input", 254, "99");
}

#[test]
fn convert_ends_quietly_when_its_reader_has_closed_the_pipe() {
    let dir = TestDir::new();
    let file = dir.file("input", &formats(&[(0, "write", "a", 7, 0)])[0]);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = stormglass(["convert", &file, "--to", "edn"]).stdout(writer).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}

#[test]
fn rejects_oversized_files() {
    let dir = TestDir::new();
    File::create(dir.path().join("big.toml")).unwrap().set_len(2 << 30).unwrap();
    for words in [
        "suite big.toml",
        "suite /dev/zero",
        "run ./big.toml",
        "run raft-kv --schedule big.toml",
        &format!("merge big.toml --out {}", TestDir::new().out().display()),
    ] {
        let ended = capped(&dir, words).with_code(254);
        assert!(ended.stderr.contains("exceeds the limit of"), "{words}: {}", ended.stderr);
    }
    expect(gzip(&vec![b' '; 1 << 18]).repeat(4096), REGISTER, 254, "expands beyond the limit");
}

#[test]
fn rejects_oversized_counts() {
    for flags in ["--runs 4000000000", "--repeat 4000000000", "--runs 2000 --repeat 2000"] {
        expect(CASE, &format!("suite input --list {flags}"), 254, "runs exceed the limit of 1000000");
    }
    expect(CASE, "suite input --list --runs 1000000", 0, "1000000 runs");
    expect(CASE, "suite input --list --jobs 4000000000", 254, "1024");
    expect(CASE, "suite input --list --shard 1/4000000000", 254, "10000");
    let matrix = |count: usize| {
        let list = "'x',".repeat(count);
        format!("[[matrix]]\ntargets = [{list}]\nfaults = [{list}]\noptions = [{list}]\n")
    };
    for (more, what) in [
        ("runs = 4000000000".to_owned(), "runs"),
        ("control = 'raft-kv'\ncontrols = 4000000000".to_owned(), "runs"),
        ("[[bugs]]\nnames = ['*']\nruns = 400000".to_owned(), "runs"),
        (matrix(1000), "cases"),
        (matrix(20) + "runs = 100000", "runs"),
        (matrix(20) + &format!("run = '{}'", "a ".repeat(10_000)), "text"),
    ] {
        expect(CASE.to_owned() + &more, "suite input --list", 254, &format!("{what} exceed the limit"));
    }
}

#[test]
fn bank_balances_may_be_a_list() {
    for (from, last, code) in
        [(0, "[3 7]", 0), (0, "[3 6]", 1), (0, "[7 3]", 1), (1, "[3 7]", 0), (0, "ten", 254)]
    {
        let transfer = format!("{{:from {from} :to {} :amount 2}}", from + 1);
        let text = format!("op,value,start,end\nread,[5 5],1,2\ntransfer,{transfer},3,4\nread,{last},5,6\n");
        expect(text, "check input --checker bank", code, "");
    }
}
