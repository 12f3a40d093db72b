//! Compares Stormglass with other checkers on the same files, one process at a time.
//!
//! Run `ci/measure/peers`, or `cargo bench -p checkers --bench peers [-- WORDS]` with the paths of the peer
//! programs in `PORCUPINE` and `AWDIT`. A peer whose variable is unset is skipped.
//! `WORDS` selects the rows whose names contain all the words.
//!
//! | peer | called as | input | expected output | time limit |
//! |---|---|---|---|---|
//! | Porcupine | `PORCUPINE FILE` | `histgen` | `Ok` or `Illegal` | 10 s; 20 s for etcd logs |
//! | AWDIT | `AWDIT check -i LEVEL FILE` | `plume` | `Consistent.` or `Inconsistent.` | 20 s; 60 s for a million transactions |
//!
//! Porcupine is a library, so `PORCUPINE` is the driver in `porcupine.go`, which defines its register model.
//!
//! Each check runs in its own process with 8 GiB of address space. The bench reports CPU time across all
//! threads and peak resident memory, including parsing. It takes the best of three runs, but runs a peer only
//! once if it needs a second or more.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use checkers::formats::{self, Format};
use checkers::models::{CasRegister, PerKey};
use checkers::transactions::history::Holds;
use checkers::transactions::isolation::{Isolation, Level};
use checkers::{Budget, Checker, EventType, History, Linearizability};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

#[path = "../../tests/suite/corpus_path.rs"]
mod corpus_path;
#[path = "../../tests/suite/isolation_database.rs"]
#[allow(dead_code, reason = "shared with the tests")]
mod isolation_database;
#[path = "../../tests/suite/simulate.rs"]
mod simulate;

use isolation_database::Load;
use simulate::{Plan, make_stale, simulate};

fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with("--bench")).collect();
    match &words[..] {
        [mode, what, file] if mode == "check" => check(what, Path::new(file)),
        [mode, command @ ..] if mode == "measure" => measure(command),
        _ => rows(&words),
    }
}

/// Checks a file with Stormglass. Runs in a child process.
fn check(what: &str, file: &Path) {
    let text = std::fs::File::open(file).expect("the file that the bench wrote");
    let text = std::io::BufReader::with_capacity(1 << 16, text);
    let (format, checker): (Format, Box<dyn Checker>) = match Level::by_name(what) {
        Some(level) => (Format::Plume, Box::new(Isolation::new(level, Holds::Registers))),
        None => (Format::Histgen, Box::new(Linearizability::new(PerKey::new(CasRegister::default())))),
    };
    let history = formats::read(format, text).expect("a history of this format");
    println!("{}", checker.check(&history, &Budget::default()).verdict);
}

/// Runs a command and prints its resource usage and verdict. Runs in a child process.
fn measure(command: &[String]) {
    let output = Command::new(&command[0]).args(&command[1..]).output().expect("a program that can be run");
    let used = getrusage(UsageWho::RUSAGE_CHILDREN).expect("Linux provides getrusage");
    let cpu = used.user_time().num_microseconds() + used.system_time().num_microseconds();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let printed = |words: [&str; 3]| stdout.lines().any(|line| words.contains(&line.trim()));
    let verdict = match output.status.code() {
        Some(124) => "timed out",
        Some(_) if printed(["valid", "Ok", "Consistent."]) => "valid",
        Some(_) if printed(["invalid", "Illegal", "Inconsistent."]) => "invalid",
        _ => "no answer",
    };
    println!("{cpu} {} {verdict}", used.max_rss());
}

/// The resource usage and verdict of a child process.
struct Usage {
    millis: f64,
    megabytes: f64,
    verdict: String,
}

fn run(seconds: u32, program: &Path, arguments: &[&str]) -> Usage {
    let this_program = std::env::current_exe().expect("this program");
    let mut command = Command::new(this_program);
    command.arg("measure").args(["prlimit", "--as=8589934592", "timeout", &seconds.to_string()]);
    let output = command
        .arg(program)
        .args(arguments)
        .env("GOMEMLIMIT", "4GiB")
        .output()
        .expect("the bench can start itself");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let mut fields = text.trim().splitn(3, ' ');
    let mut number = || fields.next().and_then(|word| word.parse::<f64>().ok()).unwrap_or(f64::NAN);
    let (millis, megabytes) = (number() / 1e3, number() / 1e3);
    Usage { millis, megabytes, verdict: fields.next().unwrap_or("no answer").to_owned() }
}

struct Peers {
    words: Vec<String>,
    scratch: PathBuf,
    /// The number of comparisons, and the number in which the peer was faster.
    rows: std::cell::Cell<(u32, u32)>,
}

impl Peers {
    /// Checks one file with Stormglass and with the peer.
    fn row(
        &self,
        name: &str,
        what: &str,
        peer: &str,
        arguments: &[&str],
        seconds: u32,
        write: impl FnOnce() -> String,
    ) {
        let Some(program) = std::env::var_os(peer).map(PathBuf::from) else { return };
        if !self.words.iter().all(|word| name.contains(word.as_str())) {
            return;
        }
        let path = self.scratch.join("history.txt");
        std::fs::write(&path, write()).expect("a writable temporary directory");
        let file = path.to_string_lossy();
        let this_program = std::env::current_exe().expect("this program");
        // Alternate between the two programs. Repeat the peer only if it is fast.
        let mut stormglass: Vec<Usage> = Vec::new();
        let mut other: Vec<Usage> = Vec::new();
        for round in 0..3 {
            stormglass.push(run(60, &this_program, &["check", what, &file]));
            if round == 0 || other[0].millis < 1_000.0 {
                let mut all = arguments.to_vec();
                all.push(&file);
                other.push(run(seconds, &program, &all));
            }
        }
        let best =
            |used: Vec<Usage>| used.into_iter().min_by(|a, b| a.millis.total_cmp(&b.millis)).expect("one");
        let (stormglass, other) = (best(stormglass), best(other));
        let (rows, slower) = self.rows.get();
        self.rows.set((rows + 1, slower + u32::from(stormglass.millis > other.millis)));
        println!(
            "{:>9.1} {:>8.1} {:>9.1} {:>8.1} {:>7.1}  {name}: {} and {}",
            stormglass.millis,
            stormglass.megabytes,
            other.millis,
            other.megabytes,
            other.millis / stormglass.millis,
            stormglass.verdict,
            other.verdict,
        );
    }
}

fn rows(words: &[String]) {
    let scratch = std::env::temp_dir().join(format!("stormglass-peers-{}", std::process::id()));
    std::fs::create_dir_all(&scratch).expect("a writable temporary directory");
    let peers = Peers { words: words.to_vec(), scratch, rows: std::cell::Cell::new((0, 0)) };
    println!(
        "{:>9} {:>8} {:>9} {:>8} {:>7}  row: verdicts of Stormglass and the peer",
        "CPU ms", "MB", "peer ms", "MB", "ratio"
    );
    registers(&peers);
    etcd(&peers);
    isolation(&peers);
    let (rows, slower) = peers.rows.get();
    println!("{rows} rows; Stormglass was slower in {slower}");
    let _ = std::fs::remove_dir_all(&peers.scratch);
}

fn registers(peers: &Peers) {
    for operations in [1_000, 10_000] {
        for cas in [false, true] {
            // With a thousand keys, a small history has too few operations per key for a stale read.
            for keys in [1, 10, 1_000].into_iter().filter(|keys| keys * 10 <= operations as u64) {
                for clients in [5, 25, 100] {
                    for info in [0, 1, 5] {
                        for bad in [false, true] {
                            let what = if cas { "cas" } else { "rw" };
                            let kind = if bad { "invalid" } else { "valid" };
                            let name = format!(
                                "porcupine, {operations} operations, {what}, {keys} keys, {clients} clients, {info} % unanswered, {kind}"
                            );
                            peers.row(&name, "linearizable", "PORCUPINE", &[], 10, || {
                                let plan = Plan { keys, clients, info, cas, ..Plan::register(operations) };
                                let history = simulate(plan);
                                match bad {
                                    true => histgen(&make_stale(&history, 90).0),
                                    false => histgen(&history),
                                }
                            });
                        }
                    }
                }
            }
        }
    }
}

fn etcd(peers: &Peers) {
    let Some(corpus) = corpus_path::corpus() else { return println!("etcd logs: corpus not found") };
    let index = std::fs::read_to_string(corpus.join("INDEX.tsv")).unwrap_or_default();
    let names =
        index.lines().filter(|row| row.contains("\tjepsen-log\t")).filter_map(|row| row.split('\t').next());
    for name in names {
        let Ok(log) = std::fs::File::open(corpus.join(name)) else { continue };
        let history = formats::read(Format::JepsenLog, std::io::BufReader::new(log));
        let history = history.expect("the corpus can be read");
        let row = format!("porcupine, {name}");
        peers.row(&row, "linearizable", "PORCUPINE", &[], 20, || histgen(&history));
    }
}

fn isolation(peers: &Peers) {
    for txns in [10_000, 100_000, 1_000_000] {
        let history = std::cell::OnceCell::new();
        for level in ["read-committed", "read-atomic", "causal"] {
            let name = format!("awdit, {txns} transactions, {level}");
            let seconds = if txns == 1_000_000 { 60 } else { 20 };
            peers.row(&name, level, "AWDIT", &["check", "-i", level], seconds, || {
                plume(history.get_or_init(|| isolation_database::run(Load::registers(txns))))
            });
        }
    }
}

/// Writes a register history in the `histgen` format.
fn histgen(history: &History) -> String {
    let mut text = String::new();
    for (index, event) in history.events().enumerate().filter(|(_, event)| !event.process.is_nemesis()) {
        let (key, value) = match event.value.as_pair() {
            Some((key, value)) if event.f != "cas" || value.as_list().is_some() => {
                (key.as_int().unwrap_or(0), value)
            }
            _ => (0, event.value),
        };
        let kind = match event.event_type {
            EventType::Invoke => "invoke",
            EventType::Ok => "ok",
            EventType::Fail => "fail",
            EventType::Info => "info",
        };
        let f = match event.f.as_str() {
            "read" => "r",
            "write" => "w",
            other => other,
        };
        let value = value.to_value().to_string().replace("nil", "null");
        writeln!(
            text,
            r#"{{"i":{index},"t":{},"p":{},"type":"{kind}","f":"{f}","k":{key},"v":{value}}}"#,
            event.time,
            event.process.number().unwrap_or(0)
        )
        .expect("writing to a string cannot fail");
    }
    text
}

/// Writes a history in Plume's format, omitting reads of the initial state.
fn plume(history: &History) -> String {
    let mut text = String::new();
    for (number, operation) in history.operations().enumerate() {
        let Some(done) = operation.completion_event().filter(|event| event.event_type == EventType::Ok)
        else {
            continue;
        };
        for mop in done.value.as_list().into_iter().flatten() {
            let Some((f, key, value)) = mop.as_triple() else { continue };
            if let (Some(f), Some(key), Some(value)) = (f.as_str(), key.as_int(), value.as_int()) {
                let session = operation.process().number().unwrap_or(0);
                writeln!(text, "{f}({key},{value},{session},{number})")
                    .expect("writing to a string cannot fail");
            }
        }
    }
    text
}
