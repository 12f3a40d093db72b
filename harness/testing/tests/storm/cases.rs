//! Tests as a user writes them. Many fail or hang on purpose, so only a `Runner` starts them.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;
use std::{env, fs, panic, process, thread};

use stormglass_test::{Options, Shared, Storm, Trial};

use crate::runner::read;

const PATIENCE: Duration = Duration::from_secs(120);

static REDIS: Shared = Shared::new(|| Options::new("redis").not_strict());
static LEDGER: Shared = Shared::new(|| {
    let program = env::current_exe().unwrap();
    let args = ["--ignored", "--nocapture", "cases::ledger_server"];
    fs::write("ledger.toml", format!("[role.api]\ncommand = {program:?}\nargs = {args:?}\nport = 8000\n"))
        .unwrap();
    Options::new("ledger.toml")
});

fn read_line(stream: &TcpStream) -> io::Result<String> {
    BufReader::new(stream).lines().next().ok_or(io::ErrorKind::UnexpectedEof)?
}

fn ask(address: &str, command: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    write!(stream, "{command}\r\n")?;
    read_line(&stream)
}

fn ping(storm: &Storm) {
    assert_eq!(ask(&storm.address(), "PING").unwrap(), "+PONG");
}

#[test]
#[ignore = "a case"]
fn ledger_server() {
    for mut stream in TcpListener::bind("0.0.0.0:8000").unwrap().incoming().flatten() {
        let line = read_line(&stream).unwrap_or_default();
        if let Err(panic) = panic::catch_unwind(|| assert!(line != "PANIC", "the ledger is corrupt")) {
            drop(stream);
            // Like a server on a busy machine, it still listens for a moment.
            thread::sleep(Duration::from_millis(200));
            panic::resume_unwind(panic);
        }
        let _ = writeln!(stream, "+PONG");
    }
}

#[test]
#[ignore = "a case"]
fn passes_with_a_guard_and_threads() {
    let storm = Storm::start(Options::new("redis").option("appendfsync", "always"));
    let address = storm.endpoint("n1").address;
    assert!(storm.url().contains(&address));
    let kill = storm.fault("kill");
    assert_eq!(kill.nodes, storm.nodes());
    assert!(kill.evidence.is_object());
    assert!(ask(&address, "PING").is_err());
    drop(kill);
    storm.eventually(PATIENCE, || ask(&address, "PING").is_ok());
    storm.recover();
    thread::scope(|scope| {
        for _ in 0..20 {
            scope.spawn(|| ping(&storm));
        }
    });
}

#[test]
#[ignore = "a case"]
fn passes_with_a_verdict() {
    let storm = Storm::start(Options::new("redis").workload("register").nodes(1));
    storm.eventually(PATIENCE, || ask(&storm.address(), "DBSIZE").unwrap() != ":0");
    storm.inject("pause=100ms").heal();
    assert!(storm.verdict().valid);
}

#[test]
#[ignore = "a case"]
fn passes_in_turns() {
    let tests = ["pause", "kill", "pause=1h"].map(|fault| {
        thread::spawn(move || {
            let storm = REDIS.begin();
            ping(&storm);
            storm.inject(fault);
        })
    });
    for test in tests {
        test.join().unwrap();
    }
}

#[test]
#[ignore = "a case"]
fn assertion() {
    let storm = Storm::start("redis");
    let _pause = storm.fault("pause=1h");
    assert!(storm.nodes().is_empty(), "price {}", 7); // fails assertion
}

#[test]
#[ignore = "a case"]
fn checked_error() -> Result<(), std::num::ParseIntError> {
    let storm = Storm::start("redis");
    let _pause = storm.fault("pause=1h");
    storm.check("seven".parse::<u8>())?; // fails checked_error
    Ok(())
}

#[test]
#[ignore = "a case"]
fn refusal() {
    let storm = REDIS.begin();
    storm.inject("pause=1h");
    let _kill = storm.fault_when("kill", "soon"); // fails refusal
}

#[test]
#[ignore = "a case"]
fn bare_error() -> io::Result<()> {
    let storm = Storm::start("redis");
    storm.inject("pause");
    Err(io::Error::other("no price"))
}

#[test]
#[ignore = "a case"]
fn caught_panic() {
    let storm = Storm::start("redis");
    let _ = panic::catch_unwind(panic::AssertUnwindSafe(|| {
        let _pause = storm.fault("pause");
        panic!("expected");
    }));
    panic!("another");
}

#[test]
#[ignore = "a case"]
fn no_traffic() {
    let storm = Storm::start("redis");
    let _reset = storm.fault("network:reset=100%");
}

#[test]
#[ignore = "a case"]
fn handled_error() {
    let storm = Storm::start("redis");
    let _reset = storm.fault("network:reset=100%");
    assert!(storm.check("seven".parse::<u8>()).is_err());
}

#[test]
#[ignore = "a case"]
fn never_dropped() {
    let storm = Box::leak(Box::new(Storm::start("redis")));
    storm.inject("network:reset=100%");
}

#[test]
#[ignore = "a case"]
fn unknown_flag() {
    let _storm = Storm::start(Options::new("redis").args(["--colour-me"]));
}

#[test]
#[ignore = "a case"]
fn no_program() {
    let _storm = Storm::start(Options::new("redis").program("./missing"));
}

#[test]
#[ignore = "a case"]
fn second_begin() {
    let _first = REDIS.begin();
    let _second = REDIS.begin();
}

#[test]
#[ignore = "a case"]
fn shared_1() {
    ping(&LEDGER.begin());
}

#[test]
#[ignore = "a case"]
fn shared_2() {
    let storm = LEDGER.begin();
    assert!(ask(&storm.address(), "PANIC").is_err());
}

#[test]
#[ignore = "a case"]
fn shared_3() {
    ping(&LEDGER.begin());
}

#[test]
#[ignore = "a case"]
fn outside() {
    assert!(ask(&LEDGER.endpoint(None).address, "PANIC").is_err());
}

#[test]
#[ignore = "a case"]
fn own_ending() {
    await_order(&Storm::start("redis"));
}

#[test]
#[ignore = "a case"]
fn static_ending() {
    await_order(&REDIS.begin());
}

fn await_order(storm: &Storm) {
    let address = storm.address();
    let _pause = storm.fault("pause=1h");
    fs::write("ready", format!("{address}\n")).unwrap();
    storm.eventually(PATIENCE, || match read("order").as_str() {
        "fail" => panic!("as ordered"),
        "exit" => process::exit(1),
        order => order == "heal",
    });
}

fn check_pair(write: fn(&str) -> io::Result<String>) {
    let storm = Storm::start("redis");
    let address = storm.address();
    storm.each_call(move |trial| {
        ask(&address, "FLUSHALL").unwrap();
        trial.block(|| write(&address));
        assert_ne!(ask(&address, "DBSIZE").unwrap(), ":1", "half a pair");
    });
}

#[test]
#[ignore = "a case"]
fn passes_at_each_call() {
    check_pair(|address| ask(address, "MSET a 1 b 1"));
}

#[test]
#[ignore = "a case"]
fn half_done() {
    check_pair(|address| ask(address, "SET a 1").and_then(|_| ask(address, "INCR b")));
}

#[test]
#[ignore = "a case"]
fn own_error() {
    check_pair(|_| Err(io::Error::other("no price")));
}

#[test]
#[ignore = "a case"]
fn hang() {
    check_pair(|address| {
        let answer = ask(address, "MSET a 1 b 1");
        if answer.is_err() && ask(address, "DBSIZE")? == ":0" {
            thread::sleep(PATIENCE);
        }
        answer
    });
}

/// Like a driver, it hides a single fault.
fn ask_twice(address: &str, command: &str) -> io::Result<()> {
    let attempt = || match ask(address, command)?.as_str() {
        "+OK" | ":0" | ":1" => Ok(()),
        answer => Err(io::Error::other(answer)),
    };
    attempt().or_else(|_| attempt()).map_err(|_| io::Error::other("no more retries"))
}

fn move_item(storm: &Storm, commands: [&'static str; 2]) -> impl Fn(&Trial) + Send + Sync + use<> {
    let address = storm.address();
    move |trial| {
        ask(&address, "FLUSHALL").unwrap();
        ask(&address, "SET a 1").unwrap();
        let moved = trial.block(|| commands.iter().try_for_each(|command| ask_twice(&address, command)));
        let keys = if moved.is_some() { "EXISTS b" } else { "EXISTS a b" };
        assert_ne!(ask(&address, keys).unwrap(), ":0", "the item is lost");
    }
}

fn check_move(faults: &str, commands: [&'static str; 2]) {
    let storm = Storm::start("redis");
    storm.each_call_with(faults, move_item(&storm, commands));
}

#[test]
#[ignore = "a case"]
fn absorbed() {
    let storm = Storm::start("redis");
    storm.each_call(move_item(&storm, ["DEL a", "SET b 1"]));
}

#[test]
#[ignore = "a case"]
fn unnoticed() {
    Storm::start("redis").inject("pause");
}

#[test]
#[ignore = "a case"]
fn passes_with_all_faults() {
    check_move("all=200ms", ["SET b 1", "DEL a"]);
}

#[test]
#[ignore = "a case"]
fn lost_in_outage() {
    check_move("reset,outage", ["DEL a", "SET b 1"]);
}

#[test]
#[ignore = "a case"]
fn unknown_fault() {
    check_move("outtage", ["SET b 1", "DEL a"]);
}

#[test]
#[ignore = "a case"]
fn passes_with_expected_complaints() {
    let storm = Storm::start(Options::new("redis").strict().log_ignore("a text"));
    assert!(storm.try_inject("partiton").is_err());
    assert!(storm.fault_when("network:reset", "after:call").try_heal().is_err());
    let reset = storm.fault_when("network:reset", "after:call");
    assert!(ask(&storm.address(), "INCR n").is_err());
    assert!(reset.try_heal().unwrap().evidence["network_call"]["name"].is_string());
}

#[test]
#[ignore = "a case"]
#[should_panic(expected = "partiton")]
fn passes_with_a_named_refusal() {
    Storm::start("redis").inject("partiton");
}

#[test]
#[ignore = "a case"]
#[should_panic(expected = "a known bug")]
fn hidden_refusal() {
    let storm = Storm::start("redis");
    let _ = panic::catch_unwind(panic::AssertUnwindSafe(|| storm.inject("partiton")));
    panic!("a known bug");
}
