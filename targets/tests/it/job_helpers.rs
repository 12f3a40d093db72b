//! The call for job functions sends the same reports in every language, and does nothing outside of a run.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::cluster::have;

const HELPERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/helpers");

// Each worker finishes job 1, skips job 2, fails in job 3 and catches that error, and exits inside job 4.
const PYTHON: &str = r#"
import asyncio, os, stormglass

async def skip():
    async with stormglass.job("2") as attempt:
        attempt.skip()

with stormglass.job(1):
    print("worked", flush=True)
asyncio.run(skip())
try:
    with stormglass.job(3):
        raise KeyError
except KeyError:
    print("caught", flush=True)
with stormglass.job(4):
    os._exit(0)
"#;

const NODE: &str = r#"
import {job} from "./stormglass.mjs";

console.log(await job(1, () => "worked"));
await job("2", async (attempt) => attempt.skip());
await job(3, () => { throw new Error("caught"); }).catch((error) => console.log(error.message));
await job(4, () => process.exit(0));
"#;

const GO: &str = r#"
package main

import ("errors"; "fmt"; "os"; "worker/job")

func main() {
	job.Run(1, func(*job.Attempt) error { fmt.Println("worked"); return nil })
	job.Run(2, func(attempt *job.Attempt) error { attempt.Skip(); return nil })
	fmt.Println(job.Run(3, func(*job.Attempt) error { return errors.New("caught") }))
	job.Run(4, func(*job.Attempt) error { os.Exit(0); return nil })
}
"#;

const JAVA: &str = r#"
public class Worker {
    public static void main(String[] arguments) {
        Stormglass.Job.run(1, attempt -> System.out.println("worked"));
        Stormglass.Job.run(2, attempt -> attempt.skip());
        try {
            Stormglass.Job.run(3, attempt -> { throw new java.io.IOException("caught"); });
        } catch (java.io.IOException error) {
            System.out.println(error.getMessage());
        }
        Stormglass.Job.run(4, attempt -> Runtime.getRuntime().halt(0));
    }
}
"#;

const REPORTS: [&str; 4] = ["start 1, done", "start 2, skipped", "start 3, failed", "start 4"];

/// Runs the script, and returns its standard output.
fn output(dir: &Path, script: &str, address: Option<String>) -> String {
    let mut command = Command::new("sh");
    command.args(["-c", script]).current_dir(dir).stdin(Stdio::null()).env("HELPERS", HELPERS);
    command.env_remove("STORMGLASS_JOBS").envs(address.map(|address| ("STORMGLASS_JOBS", address)));
    let ended = command.output().unwrap();
    assert!(ended.status.success(), "{script}: {}", String::from_utf8_lossy(&ended.stderr));
    String::from_utf8(ended.stdout).unwrap()
}

/// Confirms each line of the next connection, and returns them all.
fn attempt(listener: &TcpListener) -> String {
    let (connection, _) = listener.accept().unwrap();
    let confirm = |_: &String| (&connection).write_all(b"ok\n").unwrap();
    let lines: Vec<String> =
        BufReader::new(&connection).lines().map_while(Result::ok).inspect(confirm).collect();
    lines.join(", ")
}

fn check((name, source): (&str, &str), build: &str, worker: &str) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(name), source).unwrap();
    output(dir.path(), build, None);
    assert_eq!(output(dir.path(), worker, None), "worked\ncaught\n");

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, reports) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send(REPORTS.map(|_| attempt(&listener))));
    assert_eq!(output(dir.path(), worker, Some(address)), "worked\ncaught\n");
    assert_eq!(reports.recv_timeout(std::time::Duration::from_secs(60)).unwrap(), REPORTS);
}

#[test]
fn python_reports_each_attempt() {
    if have("/usr/bin/python3", "python3") {
        check(
            ("worker.py", PYTHON),
            r#"cp "$HELPERS/python/stormglass.py" ."#,
            "/usr/bin/python3 -S worker.py",
        );
    }
}

#[test]
fn node_reports_each_attempt() {
    if have("node", "nodejs") {
        check(("worker.mjs", NODE), r#"cp "$HELPERS/node/stormglass.mjs" ."#, "node worker.mjs");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn go_reports_each_attempt() {
    if have("go", "golang-go") {
        let build =
            r#"cp -r "$HELPERS/go/stormglass/job" . && go mod init worker && go build -buildvcs=false"#;
        check(("worker.go", GO), build, "./worker");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn java_reports_each_attempt() {
    if have("javac", "default-jdk-headless") {
        let build = r#"javac -d . "$HELPERS/java/Stormglass.java" Worker.java"#;
        check(("Worker.java", JAVA), build, "java -cp . Worker");
    }
}
