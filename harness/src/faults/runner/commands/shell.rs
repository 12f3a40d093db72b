//! Runs the scripts of one command fault, with limits on time and output.
//!
//! A script gets a session of its own. Ctrl-C therefore does not interrupt it, it cannot wait for the
//! terminal, and a server that it starts outlives the run.

use std::io::{self, PipeWriter, Write};
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::Serialize;
use targets::fault_command::FaultCommand;
use tokio::net::unix::pipe;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::environment::Environment;

/// The most output that is kept of each stream.
const MAX_OUTPUT: usize = 64 << 10;
/// The most characters that are recorded of each stream.
const MAX_RECORDED: usize = 1000;
/// The time from SIGTERM, which `sudo` passes on, to SIGKILL.
const GRACE: Duration = Duration::from_millis(500);

/// Reads messages until the harness closes the pipe or dies. It then ends the script that is running, and
/// runs `end` (`$2`) if that is due.
const GUARD: &str = r#"group= due=
while read -r what value; do
    case $what in group) group=$value ;; due) due=$value ;; esac
done
if [ -n "$group" ]; then kill -s TERM -- "-$group" && sleep 1 && kill -s KILL -- "-$group"; fi
[ -n "$due" ] || exit 0
command -v timeout && exec timeout -s KILL "$1" /bin/sh -c "$2"
exec /bin/sh -c "$2""#;

/// The result of a script. The serialized fields have no secrets.
#[derive(Clone, Default, Serialize)]
pub(super) struct Output {
    /// `None` if the script did not exit by itself.
    pub(super) exit_code: Option<i32>,
    took_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    stdout: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    stderr: String,
    /// The standard output as it was printed, for comparisons.
    #[serde(skip)]
    pub(super) printed: Vec<u8>,
}

impl Output {
    pub(super) fn succeeded(&self) -> bool {
        self.exit_code == Some(0)
    }

    /// Says how the script `name` ended, with the last line that it printed.
    pub(super) fn describe(&self, name: &str) -> String {
        let exited = || format!("exited with status {}", self.exit_code.unwrap_or_default());
        let ending = self.error.clone().unwrap_or_else(exited);
        match self.stdout.lines().chain(self.stderr.lines()).next_back() {
            Some(line) => format!("`{name}` {ending}: {}", line.chars().take(200).collect::<String>()),
            None => format!("`{name}` {ending}"),
        }
    }
}

/// Runs scripts for one fault on one node, one at a time.
pub(super) struct Shell {
    pub(super) fault: Arc<FaultCommand>,
    environment: Environment,
    /// The input of [`GUARD`].
    guard: PipeWriter,
}

impl Shell {
    pub(super) fn new(fault: Arc<FaultCommand>, environment: Environment) -> io::Result<Self> {
        let (messages, guard) = io::pipe()?;
        let shell = Shell { fault, environment, guard };
        let seconds = shell.fault.timeout.as_secs_f64().ceil().to_string();
        let end = shell.fault.end.as_deref().unwrap_or_default();
        shell.command(GUARD).args(["stormglass-fault-guard", &seconds, end]).stdin(messages).spawn()?;
        Ok(shell)
    }

    /// Sets whether `end` must run if this value is dropped or the harness dies.
    pub(super) fn set_end_due(&self, is_due: bool) {
        self.tell_guard(if is_due { "due yes" } else { "due" });
    }

    pub(super) async fn run(&self, script: &str) -> Output {
        let began = Instant::now();
        let output = self.try_run(script).await;
        self.tell_guard("group");
        let failed = |error| Output { error: Some(format!("could not run ({error})")), ..Output::default() };
        Output { took_ms: began.elapsed().as_millis() as u64, ..output.unwrap_or_else(failed) }
    }

    async fn try_run(&self, script: &str) -> io::Result<Output> {
        let ((mut stdout, out), (mut stderr, err)) = (Capture::new()?, Capture::new()?);
        let mut child = self.command(script).stdout(out).stderr(err).spawn()?;
        let group = Pid::from_raw(child.id().ok_or(io::ErrorKind::NotFound)? as i32);
        self.tell_guard(&format!("group {group}"));
        let status = tokio::select! {
            biased;
            status = child.wait() => Some(status?),
            () = sleep(self.fault.timeout) => None,
            () = stdout.read_forever() => None,
            () = stderr.read_forever() => None,
        };
        let error = match status {
            Some(status) => status.code().is_none().then(|| format!("was killed ({status})")),
            None => {
                // The script is not reaped yet, so its group id cannot have been reused.
                let _ = killpg(group, Signal::SIGTERM);
                sleep(GRACE).await;
                let _ = killpg(group, Signal::SIGKILL);
                Some(format!("was killed after its timeout of {:?}", self.fault.timeout))
            }
        };
        let (stdout, stderr) = (stdout.finish(), stderr.finish());
        Ok(Output {
            exit_code: status.and_then(|status| status.code()),
            took_ms: 0,
            error,
            stdout: self.recorded(&stdout),
            stderr: self.recorded(&stderr),
            printed: stdout.trim_ascii().to_vec(),
        })
    }

    /// Returns the end of the output, without secrets and control characters.
    fn recorded(&self, output: &[u8]) -> String {
        let text = self.environment.mask(&String::from_utf8_lossy(output));
        let text: Vec<char> =
            text.trim().chars().filter(|c| !c.is_control() || matches!(c, '\n' | '\t')).collect();
        let skipped = text.len().saturating_sub(MAX_RECORDED);
        (skipped > 0).then_some(&'…').into_iter().chain(&text[skipped..]).collect()
    }

    fn command(&self, script: &str) -> Command {
        let mut command = detached("/bin/sh");
        command.args(["-c", script]).current_dir(&self.fault.dir).envs(&self.environment.variables);
        command
    }

    fn tell_guard(&self, message: &str) {
        if let Err(error) = (&self.guard).write_all(format!("{message}\n").as_bytes()) {
            tracing::warn!(%error, "the guard of a command fault has ended");
        }
    }
}

fn detached(program: &str) -> Command {
    let mut command = Command::new(program);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // SAFETY: between fork and exec, the closure makes one system call and does not allocate.
    unsafe { command.pre_exec(|| nix::unistd::setsid().map(drop).map_err(io::Error::from)) };
    command
}

/// The last [`MAX_OUTPUT`] bytes of one output stream.
struct Capture {
    pipe: pipe::Receiver,
    bytes: Vec<u8>,
}

impl Capture {
    /// Returns the capture and the end of the pipe for the script.
    fn new() -> io::Result<(Self, OwnedFd)> {
        let (sender, pipe) = pipe::pipe()?;
        Ok((Capture { pipe, bytes: Vec::new() }, sender.into_blocking_fd()?))
    }

    async fn read_forever(&mut self) {
        let mut chunk = vec![0; MAX_OUTPUT];
        while self.pipe.readable().await.is_ok() {
            match self.pipe.try_read(&mut chunk) {
                Ok(count @ 1..) => self.keep(&chunk[..count]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                _ => break,
            }
            // Endless output must not take the processor from other faults and the load.
            sleep(Duration::from_millis(1)).await;
        }
        std::future::pending().await
    }

    fn keep(&mut self, chunk: &[u8]) {
        self.bytes.extend_from_slice(chunk);
        self.bytes.drain(..self.bytes.len().saturating_sub(MAX_OUTPUT));
    }

    /// Returns the output without waiting for background processes that have inherited the pipe.
    fn finish(mut self) -> Vec<u8> {
        let mut chunk = vec![0; MAX_OUTPUT];
        // This empties a pipe of the largest default size, 1 MiB.
        for _ in 0..=16 {
            match nix::unistd::read(&self.pipe, &mut chunk) {
                Ok(0) => return self.bytes,
                Ok(count) => self.keep(&chunk[..count]),
                Err(_) => break,
            }
        }
        // Without a reader, SIGPIPE would kill a server that the script has started. `cat` ends with it.
        let reader = self
            .pipe
            .into_blocking_fd()
            .and_then(|pipe| detached("cat").current_dir("/").stdin(pipe).spawn());
        if let Err(error) = reader {
            tracing::warn!(%error, "cannot discard the output of a background process");
        }
        self.bytes
    }
}
