//! The two runs of the soak test: one repeats a fault, and the other is killed during the fault.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::AnyError;
use crate::machine::Machine;

/// The duration of a fault and of the pause after it, in milliseconds.
const PACE_MS: (u64, u64) = (80, 170);
/// The pace for faults that need a working cluster. Reaching a failpoint or committing a membership
/// change may each take an election.
const SLOW_PACE_MS: (u64, u64) = (900, 600);
/// The timeout for a fault to become active.
const BEGINS_WITHIN: Duration = Duration::from_secs(60);
/// The time within which all resources of a killed run must disappear.
const GONE_WITHIN: Duration = Duration::from_secs(10);

/// Starts runs in a temporary directory, which is removed on drop.
pub struct Runner {
    /// The path of the `stormglass` binary from the same build.
    pub program: PathBuf,
    out: PathBuf,
    options: Vec<String>,
}

/// The result for one fault.
pub struct Row {
    pub installed: u64,
    pub healed: u64,
    pub verdict: String,
    pub errors: BTreeSet<String>,
    /// The fault as drawn by the first run.
    pub pattern: Json,
}

/// `stormglass run` has refused its arguments, with this message.
#[derive(Debug)]
pub struct Refused(String);

impl fmt::Display for Refused {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

impl Drop for Runner {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.out);
    }
}

impl Runner {
    /// Creates a runner that passes `options` to every run.
    pub fn new(options: &[String]) -> Result<Self, AnyError> {
        let program = std::env::current_exe()?.with_file_name("stormglass");
        let out = std::env::temp_dir().join(format!("stormglass-soak-{}", std::process::id()));
        std::fs::create_dir_all(&out)?;
        Ok(Runner { program, out, options: options.to_vec() })
    }

    /// Takes a snapshot of the machine.
    pub fn machine(&self) -> Machine {
        Machine::now(&self.out)
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["run", "raft-kv", "--rate", "200", "--quiet", "--seed", "1"]);
        if !self.options.iter().any(|option| option == "--node") {
            command.args(["--nodes", "3"]);
        }
        command.args(args).args(&self.options).arg("--out").arg(&self.out);
        command
    }

    /// Runs to completion and returns the exit code.
    fn run(&self, fault: &str, args: &[&str]) -> Result<i32, AnyError> {
        let ended = self.command(args).output()?;
        let code = ended.status.code().ok_or("a run was killed")?;
        let message = format!("{fault}: {}", String::from_utf8_lossy(&ended.stderr));
        match code {
            254 => Err(Refused(message).into()),
            255 => Err(message.into()),
            _ => Ok(code),
        }
    }

    /// Runs once without faults, so that what a container engine sets up on first use is not counted as
    /// a leak.
    pub fn warm_up(&self) -> Result<(), AnyError> {
        self.run("no fault", &["--time-limit", "1s", "--faults", "none"]).map(drop)
    }

    /// Draws one fault of this kind and injects it `times` times, rotating through the nodes.
    pub fn repeat_fault(&self, fault: &str, times: u64) -> Result<Row, AnyError> {
        let spec = match fault {
            "partition" => "partition:one".to_owned(),
            _ => format!("{fault}@one"),
        };
        self.run(fault, &["--time-limit", "1500ms", "--fault-interval", "500ms", "--faults", &spec])?;
        let drawn: Json =
            serde_json::from_slice(&std::fs::read(self.out.join("latest").join("schedule.json"))?)?;
        let pattern = drawn["steps"].get(0).ok_or("no fault was drawn")?["fault"].clone();
        let is_slow = ["failpoint", "membership"].iter().any(|class| fault.starts_with(class))
            // Containers and remote hosts are slower.
            || !self.options.is_empty();
        let (lasts_ms, rests_ms) = if is_slow { SLOW_PACE_MS } else { PACE_MS };
        let step = |n: u64| {
            let fault = on_node(&pattern, n);
            json!({"id": n, "at_ms": 200 + n * (lasts_ms + rests_ms), "for_ms": lasts_ms, "fault": fault})
        };
        let schedule = self.schedule((0..times).map(step).collect())?;
        let limit = format!("{}ms", 1000 + times * (lasts_ms + rests_ms));
        let code = self.run(fault, &["--time-limit", &limit, "--schedule", &schedule])?;
        let mut row = Row {
            installed: 0,
            healed: 0,
            verdict: format!("exit code {code}"),
            errors: BTreeSet::new(),
            pattern,
        };
        for event in self.history()? {
            let seen = event["evidence"].as_object().is_some_and(|evidence| !evidence.is_empty());
            match (event["value"]["action"].as_str(), event["outcome"].as_str()) {
                (Some("install"), Some("installed")) if seen => row.installed += 1,
                (Some("heal"), Some("healed")) if seen && event["value"]["id"].is_u64() => row.healed += 1,
                (Some("install" | "heal"), Some("skipped" | "indeterminate")) => {
                    let reason = event["evidence"]["reason"].as_str().unwrap_or("no reason given");
                    row.errors.insert(reason.chars().take(200).collect());
                }
                _ => {}
            }
        }
        Ok(row)
    }

    /// Sends SIGKILL to a run while the fault is active. Returns the milliseconds until the machine
    /// matched `before` again, or a description of the leaks.
    pub fn kill_during(&self, pattern: &Json, before: &Machine) -> Result<Result<u128, String>, AnyError> {
        let step = json!({"id": 0, "at_ms": 200, "for_ms": 600_000, "fault": on_node(pattern, 0)});
        let schedule = self.schedule(vec![step])?;
        let _ = std::fs::remove_file(self.out.join("latest"));
        let mut run = self
            .command(&["--time-limit", "10m", "--schedule", &schedule])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let began = Instant::now();
        let is_active = || {
            let history = self.history().unwrap_or_default();
            history.iter().any(|event| event["value"]["action"] == "install")
        };
        while !is_active() && began.elapsed() < BEGINS_WITHIN && run.try_wait()?.is_none() {
            std::thread::sleep(Duration::from_millis(20));
        }
        let was_active = is_active() && run.try_wait()?.is_none();
        run.kill()?;
        let killed = Instant::now();
        run.wait()?;
        if !was_active {
            return Ok(Err("the fault never began".to_owned()));
        }
        loop {
            let left = before.leaks(&self.machine());
            if left.is_empty() {
                return Ok(Ok(killed.elapsed().as_millis()));
            }
            if killed.elapsed() > GONE_WITHIN {
                return Ok(Err(left.join("; ")));
            }
        }
    }

    fn schedule(&self, steps: Vec<Json>) -> Result<String, AnyError> {
        let path = self.out.join("schedule.json");
        std::fs::write(&path, serde_json::to_vec(&json!({"format": 1, "steps": steps}))?)?;
        Ok(path.to_string_lossy().into_owned())
    }

    /// Parses every complete line of the latest run's history.
    fn history(&self) -> Result<Vec<Json>, AnyError> {
        let path: &Path = &self.out.join("latest").join("history.jsonl");
        let text = std::fs::read_to_string(path)?;
        Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }
}

/// Returns a copy of the fault that affects only the node whose turn it is in step `n`.
fn on_node(pattern: &Json, n: u64) -> Json {
    let mut fault = pattern.clone();
    if fault["nodes"].is_array() {
        fault["nodes"] = json!([format!("n{}", n % 3 + 1)]);
    }
    fault
}
