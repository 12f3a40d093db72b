//! Starts scenarios, the parts of tests that run in a child process.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use harness::sandbox::{self, Options};

use crate::{
    clock, clock_programs, clock_servers, disk, doctor, network, network_conditions, sandbox as sandbox_tests,
};

/// The argument that makes this executable run a scenario.
pub const FLAG: &str = "--scenario";

/// The exit code of a scenario that this machine cannot run.
const SKIPPED: u8 = 77;
/// Only a hung scenario reaches this limit.
const TIME_LIMIT: Duration = Duration::from_secs(60);
const NIGHTLY_TIME_LIMIT: Duration = Duration::from_secs(4 * 60 * 60);
/// An arbitrary user ID. It needs no entry in /etc/passwd.
const UNPRIVILEGED_UID: u32 = 64_321;

/// Why a test was not run.
pub struct Skip(pub String);

impl Skip {
    /// Skips a test that needs a missing program, or fails it if `STORMGLASS_REQUIRE_SERVERS=1` is set.
    #[track_caller]
    pub fn missing_program(reason: String) -> Self {
        let is_required = std::env::var_os("STORMGLASS_REQUIRE_SERVERS").is_some_and(|value| value == "1");
        assert!(!is_required, "{reason}; run ci/setup.sh or unset STORMGLASS_REQUIRE_SERVERS");
        Self(reason)
    }
}

/// Runs a scenario in the child process, entering the sandbox if the scenario needs it.
pub fn run(name: &str, arguments: &[String]) -> ExitCode {
    match name {
        "late-entry" => return sandbox_tests::run_late_entry(),
        "doctor" => return doctor::run(),
        "clock-probe" => return clock::run_probe(),
        "clock-behind-a-filter" => return clock::run_behind_a_filter(),
        "clock-writers" => return clock_servers::run_writers(),
        "clock-controller" => return clock::run_controller(arguments),
        _ => {
            if let Some(ending) = clock_programs::run(name) {
                return ending;
            }
        }
    }
    let sandbox = match sandbox::enter(&Options::default()) {
        Ok(sandbox) => sandbox,
        Err(error) => {
            println!("no sandbox on this machine: {error}");
            return ExitCode::from(SKIPPED);
        }
    };
    match name {
        "exit" => ExitCode::from(arguments[0].parse::<u8>().expect("an exit code")),
        "daemons" => sandbox_tests::run_daemons(),
        "signals" => sandbox_tests::run_signals(),
        "faults" => exit_code(network::run_faults(&sandbox, &arguments[0])),
        "lone-clients" => exit_code(network::run_lone_clients()),
        "fall-backs" => exit_code(network::run_fall_backs()),
        "conditions" => exit_code(network_conditions::run_conditions(network::backend_named(&arguments[0]))),
        "no-conditions" => exit_code(network_conditions::run_unsupported()),
        "clock-probe-inside" => clock::run_probe(),
        "disk" => exit_code(disk::run(&arguments[0], Path::new(&arguments[1]))),
        _ => panic!("unknown scenario {name:?}"),
    }
}

fn exit_code(scenario: Result<(), Skip>) -> ExitCode {
    match scenario {
        Ok(()) => ExitCode::SUCCESS,
        Err(Skip(reason)) => {
            println!("{reason}");
            ExitCode::from(SKIPPED)
        }
    }
}

/// Returns the number of random sequences to run.
pub fn sequences(usual: u32) -> u32 {
    if_nightly(usual, 10_000)
}

/// Returns `nightly` if `STORMGLASS_NIGHTLY` is set, and `usual` otherwise.
pub fn if_nightly<T>(usual: T, nightly: T) -> T {
    if is_nightly() { nightly } else { usual }
}

fn is_nightly() -> bool {
    std::env::var_os("STORMGLASS_NIGHTLY").is_some()
}

/// The user that runs a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum User {
    Current,
    Unprivileged,
}

/// A command that runs a scenario with piped output.
pub struct Scenario {
    pub command: Command,
    /// Holds a world-readable copy of the executable.
    _copy: Option<tempfile::TempDir>,
}

/// A scenario's process, which is killed on drop.
pub struct RunningScenario {
    pub child: Child,
    _copy: Option<tempfile::TempDir>,
}

impl Scenario {
    pub fn new(user: User, name: &str, arguments: &[&str]) -> Self {
        let program = std::env::current_exe().expect("the test executable");
        let is_root = nix::unistd::geteuid().is_root();
        let (program, copy) = if user == User::Unprivileged && is_root {
            let (program, copy) = readable_copy(&program);
            (program, Some(copy))
        } else {
            (program, None)
        };
        let mut command = Command::new(program);
        command
            .arg(FLAG)
            .arg(name)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        if copy.is_some() {
            command.uid(UNPRIVILEGED_UID).gid(UNPRIVILEGED_UID).current_dir("/");
        }
        Self { command, _copy: copy }
    }

    pub fn start(mut self) -> RunningScenario {
        let child = self.command.spawn().expect("the scenario starts");
        RunningScenario { child, _copy: self._copy }
    }

    /// Runs the scenario and returns its exit status and output.
    pub fn finish(self) -> Result<(ExitStatus, String), Skip> {
        self.start().finish()
    }
}

impl RunningScenario {
    /// Waits for the scenario to exit. If it hangs, kills it and fails the test.
    pub fn finish(mut self) -> Result<(ExitStatus, String), Skip> {
        let mut readers = Vec::new();
        let pipes: [Option<Box<dyn Read + Send>>; 2] = [
            self.child.stdout.take().map(|pipe| Box::new(pipe) as _),
            self.child.stderr.take().map(|pipe| Box::new(pipe) as _),
        ];
        for mut pipe in pipes.into_iter().flatten() {
            readers.push(std::thread::spawn(move || {
                let mut text = String::new();
                let _ = pipe.read_to_string(&mut text);
                text
            }));
        }
        let child = &mut self.child;
        let result = wait_until(if is_nightly() { NIGHTLY_TIME_LIMIT } else { TIME_LIMIT }, || {
            child.try_wait().expect("a child process")
        });
        if result.is_none() {
            let _ = self.child.kill();
        }
        let text: String = readers.into_iter().map(|reader| reader.join().expect("a reader")).collect();
        let status = result.unwrap_or_else(|| panic!("the scenario hangs; it wrote:\n{text}"));
        if status.code() == Some(SKIPPED.into()) {
            return Err(Skip(text.trim().to_owned()));
        }
        Ok((status, text))
    }
}

impl Drop for RunningScenario {
    fn drop(&mut self) {
        // The scenario is still running if the test failed. Killing the stub ends the sandbox.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls `condition` until it returns a value or `limit` has passed.
pub fn wait_until<T>(limit: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    loop {
        if let Some(answer) = condition() {
            return Some(answer);
        }
        if started.elapsed() > limit {
            return None;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn readable_copy(program: &Path) -> (PathBuf, tempfile::TempDir) {
    let directory = tempfile::Builder::new()
        .prefix("stormglass-test-")
        .tempdir_in("/tmp")
        .expect("a temporary directory");
    let open_to_all = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(directory.path(), open_to_all.clone()).expect("chmod");
    let copy = directory.path().join("program");
    std::fs::copy(program, &copy).expect("a copy of the program");
    std::fs::set_permissions(&copy, open_to_all).expect("chmod");
    (copy, directory)
}
