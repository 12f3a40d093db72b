//! Runs with one fault, again and again; and one that dies of SIGKILL in the middle of it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::AnyError;
use crate::machine::Machine;

/// How long a fault lasts, and how long the servers rest after it, ms.
const PACE_MS: (u64, u64) = (80, 170);
/// The same for faults that need the cluster to be at work: a place in the program must be passed, a
/// change of members decided, and each of them may cost an election.
const SLOW_PACE_MS: (u64, u64) = (900, 600);
/// How long a fault may take until it is in force.
const BEGINS_WITHIN: Duration = Duration::from_secs(60);
/// Nothing of a run may be there longer than that.
const GONE_WITHIN: Duration = Duration::from_secs(10);

/// Where runs take place.
pub struct Runner {
    /// The `stormglass` of this build.
    pub program: PathBuf,
    out: PathBuf,
    options: Vec<String>,
}

/// What came of one fault.
pub struct Row {
    pub installed: u64,
    pub healed: u64,
    pub verdict: String,
    pub errors: BTreeSet<String>,
    /// The fault as it was drawn.
    pub pattern: Json,
}

impl Drop for Runner {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.out);
    }
}

impl Runner {
    /// Runs with these options beside our own.
    pub fn new(options: &[String]) -> Result<Self, AnyError> {
        let program = std::env::current_exe()?.with_file_name("stormglass");
        let out = std::env::temp_dir().join(format!("stormglass-soak-{}", std::process::id()));
        std::fs::create_dir_all(&out)?;
        Ok(Runner { program, out, options: options.to_vec() })
    }

    /// The machine now.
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

    /// Runs to the end; the exit code.
    fn run(&self, fault: &str, args: &[&str]) -> Result<i32, AnyError> {
        let ended = self.command(args).output()?;
        let code = ended.status.code().ok_or("a run was killed")?;
        if code == 254 || code == 255 {
            return Err(format!("{fault}: {}", String::from_utf8_lossy(&ended.stderr)).into());
        }
        Ok(code)
    }

    /// A run without faults: what an engine of containers does when it is first used is not ours.
    pub fn warm_up(&self) -> Result<(), AnyError> {
        self.run("no fault", &["--time-limit", "1s", "--faults", "none"]).map(drop)
    }

    /// Draws one fault of this kind, and has it strike one node after the other, `times` times.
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
            // Elsewhere everything takes longer.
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

    /// SIGKILL to a run while the fault is in force. How long it took until the machine was as it had been
    /// `before`, ms, or what is left.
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

    /// Every whole line of the latest run's history.
    fn history(&self) -> Result<Vec<Json>, AnyError> {
        let path: &Path = &self.out.join("latest").join("history.jsonl");
        let text = std::fs::read_to_string(path)?;
        Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }
}

/// The same fault on one node, a different one each time.
fn on_node(pattern: &Json, n: u64) -> Json {
    let mut fault = pattern.clone();
    if fault["nodes"].is_array() {
        fault["nodes"] = json!([format!("n{}", n % 3 + 1)]);
    }
    fault
}
