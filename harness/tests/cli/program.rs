//! Helpers that start the binary, capture its output and detect leaks.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value as Json;

use crate::live;

/// A timeout that only a hung test reaches.
pub const LIMIT: Duration = Duration::from_secs(120);
/// The time within which a run's processes and mounts must disappear. It allows an orderly end on a busy machine, and
/// is shorter than the sleeps and timeouts that the tests interrupt.
pub const CLEANUP_TIMEOUT: Duration = Duration::from_secs(20);
/// The time within which the output of a process that has exited must end.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a command for the binary with these arguments.
pub fn stormglass<'a>(args: impl IntoIterator<Item = &'a str>) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    command.args(args).stdin(Stdio::null()).env_remove("GITHUB_STEP_SUMMARY");
    command
}

/// The exit status and output of a finished process.
pub struct Ended {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Ended {
    /// Asserts the exit code.
    #[track_caller]
    pub fn with_code(self, code: i32) -> Self {
        assert_eq!(
            self.status.code(),
            Some(code),
            "{}\nstdout:\n{}\nstderr:\n{}",
            self.status,
            self.stdout,
            self.stderr
        );
        self
    }

    /// Asserts that the run ended as `valid` or `unknown`, for runs too short to guarantee coverage.
    #[track_caller]
    pub fn without_violation(self) -> Self {
        if self.status.code() == Some(2) { self } else { self.with_code(0) }
    }

    /// Parses standard output as a single JSON document.
    #[track_caller]
    pub fn json(&self) -> Json {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error} in\n{}", self.stdout))
    }
}

/// A running process, killed on drop.
pub struct Running {
    child: Child,
    stdout: Captured,
    stderr: Captured,
    _label: live::Watch,
}

/// The output of a process, read by a thread.
pub struct Captured {
    /// Raw bytes, because a read may end in the middle of a character.
    text: Arc<Mutex<Vec<u8>>>,
    reader: Option<JoinHandle<()>>,
}

impl Captured {
    pub fn of(mut pipe: impl Read + Send + 'static) -> Self {
        let text = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&text);
        let reader = std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = pipe.read(&mut bytes) {
                shared.lock().unwrap().extend_from_slice(&bytes[..count]);
            }
        });
        Captured { text, reader: Some(reader) }
    }

    pub fn so_far(&self) -> String {
        String::from_utf8_lossy(&self.text.lock().unwrap()).into_owned()
    }

    fn whole(&mut self) -> String {
        // A leaked process would hold the pipe open. Time out so that the test can report it.
        let at_end =
            |reader: &JoinHandle<()>| wait_until(OUTPUT_TIMEOUT, || reader.is_finished().then_some(()));
        if let Some(reader) = self.reader.take()
            && at_end(&reader).is_some()
        {
            reader.join().unwrap();
        }
        self.so_far()
    }
}

impl Running {
    pub fn start(mut command: Command) -> Self {
        let label = live::Watch::of(&command);
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program starts");
        let stdout = Captured::of(child.stdout.take().unwrap());
        let stderr = Captured::of(child.stderr.take().unwrap());
        Running { child, stdout, stderr, _label: label }
    }

    /// Returns the PID of the spawned process, which is the sandbox's stub.
    pub fn stub(&self) -> u32 {
        self.child.id()
    }

    /// Returns the PID of the controller, the stub's grandchild.
    pub fn controller(&self) -> u32 {
        let found = wait_until(LIMIT, || first_child(first_child(self.stub())?));
        found.expect("a controller in a sandbox")
    }

    pub fn stdout_so_far(&self) -> String {
        self.stdout.so_far()
    }

    /// Sends the stub a signal.
    pub fn signal(&self, signal: Signal) {
        send(self.stub(), signal);
    }

    /// Waits until standard error contains `text`.
    #[track_caller]
    pub fn await_stderr(&mut self, text: &str) {
        self.await_that(text, |_| ().into(), text);
    }

    /// Polls `condition` until it returns a value. `what` describes the condition in the failure message.
    #[track_caller]
    pub fn await_some<T>(&mut self, what: &str, condition: impl FnMut(&Running) -> Option<T>) -> T {
        self.await_that(what, condition, "")
    }

    #[track_caller]
    fn await_that<T>(
        &mut self,
        what: &str,
        mut condition: impl FnMut(&Running) -> Option<T>,
        on_stderr: &str,
    ) -> T {
        let began = Instant::now();
        loop {
            let has_text = self.stderr.so_far().contains(on_stderr);
            if let Some(found) = has_text.then(|| condition(self)).flatten() {
                return found;
            }
            let ended = self.child.try_wait().expect("the child can be polled");
            assert!(
                ended.is_none() && began.elapsed() < LIMIT,
                "waited for {what}, status {ended:?}:\n{}",
                self.stderr.so_far()
            );
            pause();
        }
    }

    /// Waits for the process to exit.
    #[track_caller]
    pub fn end_within(mut self, limit: Duration) -> Ended {
        let ended = wait_until(limit, || self.child.try_wait().expect("the child can be polled"));
        let Some(status) = ended else {
            panic!("still running after {limit:?}:\n{}", self.stderr.so_far());
        };
        Ended { status, stdout: self.stdout.whole(), stderr: self.stderr.whole() }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Killing the stub destroys the sandbox.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs a command to completion.
#[track_caller]
pub fn finish(command: Command) -> Ended {
    Running::start(command).end_within(LIMIT)
}

/// A temporary directory for runs. Their processes are recognized by its path in their command lines.
pub struct TestDir {
    dir: tempfile::TempDir,
    before: Resources,
}

impl TestDir {
    pub fn new() -> Self {
        let dir =
            tempfile::Builder::new().prefix("stormglass-cli-").tempdir().expect("a temporary directory");
        TestDir { dir, before: Resources::now() }
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the path to pass to `--out`.
    pub fn out(&self) -> PathBuf {
        self.path().join("runs")
    }

    /// Returns the link to the latest run.
    pub fn latest(&self) -> PathBuf {
        self.out().join("latest")
    }

    /// Returns `stormglass run raft-kv` with a light load.
    pub fn raft(&self, args: &[&str]) -> Command {
        let mut command = stormglass(["run", "raft-kv", "--rate", "300"]);
        command.args(args).arg("--out").arg(self.out());
        command
    }

    /// Returns `stormglass run` with these arguments, split at whitespace.
    pub fn run(&self, args: &str) -> Command {
        let mut command = stormglass(["run"]);
        command.args(args.split_whitespace()).arg("--out").arg(self.out());
        command
    }

    /// Writes a file and returns its path.
    pub fn file(&self, name: &str, content: &str) -> String {
        let path = self.path().join(name);
        fs::write(&path, content).expect("a file");
        path.to_str().expect("a path in UTF-8").to_owned()
    }

    /// Returns the events that the latest run has written so far.
    pub fn history(&self) -> Vec<Json> {
        let text = fs::read_to_string(self.latest().join("history.jsonl")).unwrap_or_default();
        let whole_lines = text.rsplit_once('\n').map_or("", |(lines, _)| lines).lines();
        whole_lines.map(|line| serde_json::from_str(line).expect("whole lines are JSON")).collect()
    }

    /// Performs a run with these steps until `condition` holds for its history, and interrupts it.
    #[track_caller]
    pub fn run_until(&self, args: &str, steps: &[Json], condition: impl Fn(&[Json]) -> bool) -> Vec<Json> {
        // The condition must not see the history of an earlier run.
        let _ = fs::remove_file(self.latest());
        let steps = self.file("schedule.json", &schedule(steps));
        let mut run = Running::start(self.run(&format!("{args} --schedule {steps} --time-limit 1h")));
        run.await_some(args, |_| condition(&self.history()).then_some(()));
        run.signal(Signal::SIGINT);
        run.end_within(LIMIT).with_code(130);
        self.history()
    }

    /// Returns whether `check` with these flags finds a violation in the events so far.
    pub fn has_violation(&self, flags: &str) -> bool {
        let text: String = self.history().iter().map(|event| format!("{event}\n")).collect();
        let file = self.file("so-far.jsonl", &text);
        finish(stormglass(["check", &file].into_iter().chain(flags.split(' ')))).status.code() == Some(1)
    }

    /// Parses a JSON file of the latest run.
    #[track_caller]
    pub fn json(&self, name: &str) -> Json {
        let path = self.latest().join(name);
        let text = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        serde_json::from_slice(&text).expect("JSON")
    }

    /// Returns the PID of a node's server.
    pub fn server(&self, node: &str) -> Option<u32> {
        let id = format!("--id={node}");
        self.processes().into_iter().find(|pid| command_line(*pid).contains(&id))
    }

    /// Returns the processes whose command lines name this directory.
    pub fn processes(&self) -> Vec<u32> {
        let mark = self.path().to_str().expect("a path in UTF-8");
        let is_in_dir = |pid: &u32| command_line(*pid).iter().any(|word| word.contains(mark));
        let all = fs::read_dir("/proc").expect("/proc").flatten();
        all.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_in_dir).collect()
    }

    /// Asserts that no process, network interface or mount has leaked.
    #[track_caller]
    pub fn assert_nothing_is_left(&self) {
        let gone = wait_until(CLEANUP_TIMEOUT, || {
            (self.processes().is_empty() && Resources::now().beyond(&self.before).is_empty()).then_some(())
        });
        let left: Vec<_> = self.processes().into_iter().map(command_line).collect();
        let resources = Resources::now().beyond(&self.before);
        assert!(gone.is_some(), "left behind: {left:?} {resources:?}");
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        // Only a failed test leaves processes. They all have this directory in their command line.
        for pid in self.processes() {
            let _ = kill(Pid::from_raw(pid as i32), Signal::SIGKILL);
        }
    }
}

/// The machine's network interfaces and mounts.
#[derive(Debug)]
struct Resources(BTreeSet<String>);

impl Resources {
    fn now() -> Self {
        let interfaces = fs::read_dir("/sys/class/net").expect("interfaces").flatten();
        let interfaces = interfaces.map(|entry| entry.file_name().to_string_lossy().into_owned());
        let mounts = fs::read_to_string("/proc/self/mountinfo").expect("mounts");
        Resources(interfaces.chain(mounts.lines().map(str::to_owned)).collect())
    }

    fn beyond(&self, before: &Resources) -> Vec<String> {
        self.0.difference(&before.0).cloned().collect()
    }
}

/// Returns whether the event is a successful client operation.
pub fn is_ok(event: &Json) -> bool {
    event["type"] == "ok" && event["process"].is_number()
}

/// Returns whether the event confirms that a fault of this class took effect.
pub fn is_installed(event: &Json, class: &str) -> bool {
    event["f"] == class && event["value"]["action"] == "install" && event["outcome"] == "installed"
}

/// Returns a step that lasts until its run is interrupted.
pub fn lasting(fault: Json) -> Json {
    serde_json::json!({"id": 0, "at_ms": 0, "for_ms": 3_000_000, "fault": fault})
}

/// Returns the completions of the operations that began after the first event with this `outcome`, such as
/// `installed`, and ended before the faults were healed for good.
pub fn completed_after<'h>(history: &'h [Json], outcome: &str) -> Vec<&'h Json> {
    let mut began = BTreeSet::new();
    let events = history.iter().skip_while(|event| event["outcome"] != outcome);
    let is_completion = |event: &&Json| match event["process"].as_u64() {
        Some(process) if event["type"] == "invoke" => !began.insert(process),
        Some(process) => began.remove(&process),
        None => false,
    };
    events.take_while(|event| event["value"]["phase"] != "heal").filter(is_completion).collect()
}

/// Returns the content of a schedule file with these steps.
pub fn schedule(steps: &[Json]) -> String {
    serde_json::json!({"format": 1, "steps": steps}).to_string()
}

/// Sends a signal to one process.
pub fn send(pid: u32, signal: Signal) {
    kill(Pid::from_raw(i32::try_from(pid).expect("a PID")), signal).expect("the process exists");
}

/// Polls `condition` until it returns a value or `limit` has passed.
pub fn wait_until<T>(limit: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let began = Instant::now();
    loop {
        if let Some(answer) = condition() {
            return Some(answer);
        }
        if began.elapsed() > limit {
            return None;
        }
        pause();
    }
}

/// Sleeps for one polling interval.
fn pause() {
    std::thread::sleep(Duration::from_millis(10));
}

fn first_child(parent: u32) -> Option<u32> {
    let children = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")).ok()?;
    children.split_whitespace().next()?.parse().ok()
}

fn command_line(pid: u32) -> Vec<String> {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    bytes.split(|byte| *byte == 0).map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

/// Reports that a test is skipped because `program` is not installed. Fails the test instead if
/// `STORMGLASS_REQUIRE_SERVERS=1` is set.
#[track_caller]
pub fn skip_missing(program: &str) {
    let is_required = std::env::var_os("STORMGLASS_REQUIRE_SERVERS").is_some_and(|value| value == "1");
    assert!(!is_required, "{program} is not installed; run ci/setup.sh");
    println!("skipped: {program} is not installed");
}

/// Makes a system call fail in this process and its descendants.
pub fn refuse_system_call(number: libc::c_long, error: nix::errno::Errno) -> std::io::Result<()> {
    let instruction = |code: u32, k, jf| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut filter = [
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        instruction(libc::BPF_JMP | libc::BPF_JEQ, number as u32, 1),
        instruction(libc::BPF_RET, libc::SECCOMP_RET_ERRNO | error as u32, 0),
        instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    nix::sys::prctl::set_no_new_privs()?;
    // SAFETY: the program and its instructions outlive the call.
    let result =
        unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const program) };
    nix::errno::Errno::result(result)?;
    Ok(())
}
