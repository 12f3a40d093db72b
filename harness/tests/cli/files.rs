//! Input file encodings, compression and size limits.

use std::fs::{self, File};
use std::io::Write;
use std::process::Command;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use nix::sys::signal::Signal;

use crate::program::{Ended, Running, TestDir, finish, is_ok, schedule, stormglass};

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
    expect(utf16(CASE), "suite input --list", 0, "a: 1 run,");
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

/// Runs a command on the file `name` with this content, and returns its output.
#[track_caller]
fn output(name: &str, content: &str, words: &str, code: i32) -> String {
    let dir = TestDir::new();
    dir.file(name, content);
    let ended = capped(&dir, words).with_code(code);
    ended.stdout + &ended.stderr
}

const SIMULATED: &str = "run raft-kv --backend simulated --seed 1 -r 50 -t 1s";

fn kills(count: usize) -> String {
    let kill = serde_json::json!({"class": "kill", "aim": "one", "nodes": ["n2"]});
    let step = |id| serde_json::json!({"id": id, "at_ms": 100, "for_ms": 200, "fault": kill});
    schedule(&(0..count).map(step).collect::<Vec<_>>())
}

#[test]
fn numbers_may_be_in_quotes_or_end_with_a_point_and_zero() {
    let steps = kills(1).replace("100", "\"100\"").replace("200", "200.0");
    expect(&steps, &format!("{SIMULATED} --schedule input"), 0, "kill");
    expect(steps.replace("200.0", "200.5"), &format!("{SIMULATED} --schedule input"), 254, "`200.5`");

    let target =
        "max_nodes = \"2\"\n[node]\ncommand = \"true\"\n[client]\nprotocol = \"redis\"\naddress = \"a:1\"";
    assert!(output("t.toml", target, "run t.toml -n 3", 254).contains("supports 1 to 2 nodes"));

    let workload = "extends = \"register\"\nload = [{ inherit = true, weight = \"2\" }]";
    output("w.toml", workload, &format!("{SIMULATED} -f none -w w.toml"), 0);
}

#[test]
fn a_suite_with_quoted_numbers_gets_a_summary_without_markup() {
    let dir = TestDir::new();
    let run = "raft-kv --backend simulated -r 50 -t 1s -f none";
    let case = format!("name = \"a\"\nrun = \"{run}\"\nexpect = \"VALID\"\nseeds = [\"7\"]\nat_least = 1.0");
    dir.file("s.toml", &format!("title = \"**a** `b` _c_d\"\n[[case]]\n{case}"));
    let _ = capped(&dir, "suite s.toml").with_code(0);
    let summary = fs::read_to_string(dir.path().join("runs/suite-s/summary.md")).unwrap();
    assert!(summary.starts_with(r"# \*\*a\*\* \`b\` \_c_d"), "{summary}");
    let error = capped(&dir, "report runs/suite-s").with_code(254).stderr;
    assert!(error.contains("holds the results of a suite") && !error.contains("damaged"), "{error}");
}

#[test]
fn long_chains_in_templates_are_refused() {
    let chains =
        [("", "+1"), ("", "|int"), ("not ", ""), ("-", ""), ("", ".a"), ("", "[0]"), ("1 if 1 else ", "")];
    let templates = |links: usize| {
        let chain =
            |(before, after): (&str, &str)| format!("{}(1){}", before.repeat(links), after.repeat(links));
        let branches = format!("{{% if 0 %}}{}{{% endif %}}", "{% elif 0 %}".repeat(links));
        let disguised = format!("{{# ' #}}{{{{ {{1: {{1: '}}}}'}}}} and {} }}}}", chain(chains[0]));
        chains.map(|it| format!("{{{{ {} }}}}", chain(it))).into_iter().chain([branches, disguised])
    };
    let error = |template: String| {
        let node = format!("[node]\ncommand = \"true\"\nargs = [\"{template}\", \"{{{{ end }}}}\"]");
        output(
            "t.toml",
            &format!("{node}\n[client]\nprotocol = \"redis\"\naddress = \"a:1\""),
            "run t.toml -n 1",
            254,
        )
    };
    assert!(
        templates(50_000).map(error).all(|error| error.contains("t.toml:3: node.args[0]: more than 500"))
    );
    let list = format!("{{{{ [{}] }}}}", "{'a': 1 + 1}, ".repeat(1_000));
    assert!(templates(490).chain([list]).map(error).all(|error| !error.contains("more than 500")));
}

#[test]
fn input_that_would_take_too_long_is_refused_with_its_limit() {
    expect(
        kills(1_001),
        &format!("{SIMULATED} --schedule input"),
        254,
        "more than 1000 steps overlap at 100 ms",
    );
    expect("", "run raft-kv --backend simulated --rate 0.000001", 254, "use at least 0.01 operations");
    let with_workload = format!("{SIMULATED} -w w.toml");
    assert!(output("w.toml", &"#".repeat(5 << 20), &with_workload, 254).contains("limit of 1 MiB"));
    for deep in [format!("a = {}", "[".repeat(200)), format!("{}a = 1", "a.".repeat(200))] {
        for words in [&with_workload, "run w.toml", "suite w.toml", "run redis --opt-file w.toml"] {
            assert!(output("w.toml", &deep, words, 254).contains("nested too deeply"), "{words}");
        }
    }
}

#[test]
fn a_bad_value_of_an_option_is_reported_with_its_name() {
    for (target, option) in
        [("patroni", "ttl=30s"), ("rabbitmq", "net-ticktime=x"), ("galera", "suspect-timeout=1S;a=1")]
    {
        expect("", &format!("run {target} --opt {option}"), 254, &format!("--opt {option} ("));
    }
}

#[test]
fn run_again_keeps_a_line_break_in_an_argument() {
    let words = format!("{SIMULATED} -f none --out a\nb");
    assert!(output("unused", "", &words, 0).contains(r"'a'$'\n''b'"));
}

#[test]
fn a_simulation_ends_at_the_first_sigterm() {
    let dir = TestDir::new();
    let mut running = Running::start(dir.run("raft-kv --backend simulated -t 24h -r 50"));
    running.await_some("operations", |_| dir.history().iter().any(is_ok).then_some(()));
    running.signal(Signal::SIGTERM);
    let _ = running.end_within(Duration::from_secs(60)).with_code(130);
}
