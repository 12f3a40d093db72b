//! `stormglass check` under a memory limit, and its hints for values that were never written.

use std::os::unix::process::CommandExt;

use nix::sys::resource::{Resource, setrlimit};

use crate::program::{TestDir, finish, stormglass};

fn operation(f: &str, request: &str, answer: &str) -> String {
    let event = |kind, value| format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}, :time 1}}\n");
    event("invoke", request) + &event("ok", answer)
}

#[test]
fn running_out_of_memory_is_unknown() {
    let text = format!("\"{}\"", "x".repeat(100_000));
    let large = operation("write", &text, &text).repeat(130);
    let pushes = (1..30).map(|n| format!("{{:process {n}, :type :invoke, :f :push, :value {n}, :time 1}}\n"));
    let hard = pushes.collect::<String>() + &operation("pop", "nil", "1").repeat(2);
    for (model, history) in [("register", large), ("stack", hard)] {
        let dir = TestDir::new();
        let mut command = stormglass(["check", &dir.file("h.edn", &history), "--model", model, "--json"]);
        // Unlike the address space, the data limit does not depend on the size of the binary.
        // SAFETY: `setrlimit` is one system call and allocates nothing.
        unsafe { command.pre_exec(|| Ok(setrlimit(Resource::RLIMIT_DATA, 24 << 20, 24 << 20)?)) };
        let result = finish(command).with_code(2).json();
        assert_eq!(result["verdict"], "unknown");
        assert!(result["reason"].as_str().unwrap().contains("memory"), "{result}");
    }
}

#[test]
fn a_value_that_was_never_written_comes_with_its_likely_cause() {
    for (model, consistency, writes) in [
        ("register", "linearizable", 1),
        ("cas-register", "linearizable", 2),
        ("register", "sequential", 1),
        ("register", "sequential", 2),
        ("register", "staleness", 1),
        ("fifo-queue", "linearizable", 1),
    ] {
        for (written, found, hint) in [
            ("3", "0", "--initial"),
            ("3", "\"3\"", "3 was written as a number"),
            ("\"3\"", "3", "\"3\" was written as text"),
        ] {
            let (write, read) =
                if model == "fifo-queue" { ("enqueue", "dequeue") } else { ("write", "read") };
            let history = operation(write, written, written).repeat(writes) + &operation(read, "nil", found);
            let dir = TestDir::new();
            let file = dir.file("h.edn", &history);
            let ended =
                finish(stormglass(["check", &file, "--model", model, "-c", consistency])).with_code(1);
            let output = ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(output.contains(hint), "{model}, {consistency}: {output}");
        }
    }
}
