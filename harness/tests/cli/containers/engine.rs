//! A Docker engine that only one test uses, from `ci/docker`, with images from `ci/stand-ins`.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value as Json;

use crate::fixtures::version_dir;
use crate::program::{Ended, LIMIT, Running, TestDir, finish, skip_missing, wait_until};

const CI: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../ci");
/// The exit code of `ci/docker` if it cannot start an engine. Under `STORMGLASS_REQUIRE_SERVERS=1`, only a lack of root
/// or namespaces gives it.
const UNSUPPORTED: i32 = 77;
/// A timeout for commands that perform several runs. Only a hung test reaches it.
const COMMAND_LIMIT: Duration = Duration::from_secs(600);

/// The engine, and the working directory of all commands.
pub struct Engine {
    pub dir: TestDir,
    /// It ends when its standard input closes.
    script: Child,
    /// Process 1 of the engine's namespaces.
    init: u32,
}

/// Returns the directory with the `docker-compose` of the selected engine, or reports that the test is skipped.
pub fn compose_dir() -> Option<PathBuf> {
    let is_old = std::env::var("STORMGLASS_ENGINE").is_ok_and(|engine| engine == "docker-old");
    let name = if is_old { "compose" } else { "compose-newest" };
    let found = version_dir(name).map(|dir| dir.join("bin"));
    if found.is_none() {
        skip_missing("docker-compose");
    }
    found
}

impl Engine {
    /// Starts an engine that has the image `redis:7`, or reports that the test is skipped.
    pub fn start() -> Option<Self> {
        crate::live::require_label();
        compose_dir()?;
        // Other users cannot start an engine, and may not have `dockerd` in their PATH.
        let is_missing = |program: &&str| !targets::target::is_installed(program);
        let missing = ["dockerd", "redis-server"].into_iter().find(is_missing);
        if let Some(program) = missing.filter(|_| nix::unistd::geteuid().is_root()) {
            skip_missing(program);
            return None;
        }
        let mut command = Command::new(format!("{CI}/docker"));
        command.args(["sh", "-c", r#""$0" redis=redis:7 && echo ready && cat"#, &format!("{CI}/stand-ins")]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut script = command.spawn().expect("ci/docker starts");
        let mut line = String::new();
        BufReader::new(script.stdout.take().unwrap()).read_line(&mut line).unwrap();
        if line != "ready\n" {
            let mut reason = String::new();
            script.stderr.take().unwrap().read_to_string(&mut reason).unwrap();
            assert_eq!(script.wait().unwrap().code(), Some(UNSUPPORTED), "{reason}");
            println!("skipped: {reason}");
            return None;
        }
        let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", script.id())).unwrap();
        Some(Engine { dir: TestDir::new(), script, init: children.trim().parse().unwrap() })
    }

    /// Loads further images of `ci/stand-ins`, such as `python=python:3.11`.
    #[track_caller]
    pub fn load(&self, images: &str) {
        let _ = Running::start(self.command(&format!("{CI}/stand-ins"), images))
            .end_within(COMMAND_LIMIT)
            .with_code(0);
    }

    /// Returns a command in the engine's network. It keeps its pid, so a test can send it signals.
    pub fn command(&self, program: &str, args: &str) -> Command {
        let run = format!("/proc/{}/root/run", self.init);
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.init.to_string(), "--net", "--", program]);
        command.args(shlex::split(args).unwrap()).current_dir(self.dir.path()).stdin(Stdio::null());
        command.env("DOCKER_HOST", format!("unix://{run}/docker.sock"));
        command.env("DOCKER_CONFIG", format!("{run}/docker-client"));
        command.env("PATH", format!("{run}/docker-client/bin:{}", std::env::var("PATH").unwrap()));
        command.env_remove("DOCKER_CONTEXT").env_remove("GITHUB_STEP_SUMMARY");
        command
    }

    pub fn stormglass(&self, args: &str) -> Command {
        self.command(env!("CARGO_BIN_EXE_stormglass"), args)
    }

    /// Runs `stormglass` to its end.
    #[track_caller]
    pub fn execute(&self, args: &str) -> Ended {
        self.execute_in(self.dir.path(), args)
    }

    #[track_caller]
    pub fn execute_in(&self, dir: &Path, args: &str) -> Ended {
        let mut command = self.stormglass(args);
        command.current_dir(dir);
        Running::start(command).end_within(COMMAND_LIMIT)
    }

    /// Returns the output of a program in the engine's network, which must succeed.
    #[track_caller]
    pub fn output(&self, program: &str, args: &str) -> String {
        finish(self.command(program, args)).with_code(0).stdout.trim().to_owned()
    }

    #[track_caller]
    pub fn docker(&self, args: &str) -> String {
        self.output("docker", args)
    }

    /// Returns the output of `docker`, or `None` if it fails.
    pub fn try_docker(&self, args: &str) -> Option<String> {
        let ended = finish(self.command("docker", args));
        ended.status.success().then(|| ended.stdout.trim().to_owned())
    }

    /// Writes `NAME.yaml`, and starts it as the user's own project `NAME`.
    #[track_caller]
    pub fn up(&self, name: &str, project: &str) {
        self.dir.file(&format!("{name}.yaml"), project);
        self.docker(&format!("compose --project-name {name} --file {name}.yaml up --detach --wait"));
    }

    /// Starts a program in the engine's network.
    pub fn start_program(&self, program: &str, args: &str) -> Running {
        Running::start(self.command(program, args))
    }

    /// Returns the pid of process 1 of the engine's namespaces.
    pub fn init(&self) -> u32 {
        self.init
    }

    /// Returns when a container has last started.
    pub fn started_at(&self, container: &str) -> String {
        self.docker(&format!("inspect --format {{{{.State.StartedAt}}}} {container}"))
    }

    /// Returns the containers with their states, the networks, the volumes and the mounts of simulated disks.
    pub fn resources(&self) -> BTreeSet<String> {
        let lists = [
            "ps --all --format 'container {{.Names}} {{.ID}} {{.State}}'",
            "network ls --format 'network {{.Name}}'",
            "volume ls --format 'volume {{.Name}}'",
        ];
        let lists = lists.map(|list| self.docker(list));
        let mounts = fs::read_to_string(format!("/proc/{}/mounts", self.init)).unwrap();
        let mounts = mounts.lines().filter(|mount| mount.contains("/run/engine/volumes/"));
        lists.iter().flat_map(|list| list.lines()).chain(mounts).map(str::to_owned).collect()
    }

    /// Returns the packet filters in the network of a running container.
    pub fn filters(&self, container: &str) -> Option<String> {
        let pid = self.try_docker(&format!("inspect --format {{{{.State.Pid}}}} {container}"))?;
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/root/proc/{pid}/ns/net", self.init));
        command.args(["nft", "list", "tables"]);
        let ended = finish(command);
        ended.status.success().then_some(ended.stdout)
    }

    /// Starts a run with these arguments, and waits until its history in `out` has such an event.
    #[track_caller]
    pub fn run_until(&self, args: &str, out: &str, is_awaited: impl Fn(&Json) -> bool) -> Running {
        // The full path tells the run's processes from others.
        let out = self.dir.path().join(out);
        let _ = fs::remove_file(out.join("latest"));
        let mut run = Running::start(self.stormglass(&format!("run {args} --out {}", out.display())));
        run.await_some(args, |_| {
            let text = fs::read_to_string(out.join("latest/history.jsonl")).ok()?;
            text.lines().flat_map(serde_json::from_str).find(&is_awaited).map(drop)
        });
        run
    }

    /// Asserts that the engine comes to have exactly these resources.
    #[track_caller]
    pub fn await_resources(&self, expected: &BTreeSet<String>) {
        if wait_until(LIMIT, || (self.resources() == *expected).then_some(())).is_none() {
            assert_eq!(self.resources(), *expected);
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // An engine waits up to 10 s for each container that ignores SIGTERM.
        let running = self.try_docker("ps --quiet").unwrap_or_default();
        self.try_docker(&format!("rm --force {running}"));
        // This closes the script's standard input.
        let _ = self.script.wait();
    }
}

#[test]
fn a_required_engine_that_does_not_start_is_no_reason_to_skip() {
    let servers = TestDir::new();
    let installed = servers.path().join("docker-newest");
    fs::create_dir_all(installed.join("bin")).unwrap();
    fs::write(installed.join("installed"), "").unwrap();
    std::os::unix::fs::symlink("/bin/false", installed.join("bin/dockerd")).unwrap();
    let start = |required: &str| {
        let mut command = Command::new(format!("{CI}/docker"));
        command.arg("true").env("STORMGLASS_ENGINE", "docker").env("STORMGLASS_SERVERS", servers.path());
        command.env("STORMGLASS_REQUIRE_SERVERS", required);
        finish(command)
    };
    let optional = start("");
    assert_eq!(optional.status.code(), Some(UNSUPPORTED), "{}", optional.stderr);
    if !optional.stderr.contains("the engine has not started") {
        return println!("skipped: {}", optional.stderr);
    }
    let required = start("1");
    assert_eq!(required.status.code(), Some(2), "{}", required.stderr);
}
