//! The child process of a stepped program. A thread reuses it for the next seed, because an interpreter starts slowly.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::Program;
use super::shared_core::SharedCore;
use super::transcript::{self, occasion};
use crate::this_thread::is_recording;

const VERSION: u64 = 1;
/// A command such as `cargo run` compiles before it greets.
const START_LIMIT: Duration = Duration::from_secs(10 * 60);
const MAX_LINE_BYTES: u64 = 64 << 20;
const TAIL_BYTES: u64 = 1500;
/// How far a program may exceed its average output, as for a few snapshots.
const BURST_BYTES: u64 = 128 << 20;
/// Measuring standard error costs a system call, so the output is judged once in this many answers.
const OUTPUT_WINDOW: u64 = 16;
/// Kills its process group when its input closes. The kernel's signal at our death reaches only our own child.
const GUARD: &str = "read -r line; kill -s KILL 0";

thread_local! {
    static IDLE: RefCell<Option<(Arc<Program>, Process)>> = const { RefCell::new(None) };
}

/// Makes this thread's next simulation start a new process.
pub fn end_idle_process() {
    IDLE.take();
}

/// A pipe with a timeout. A socket has one built in, but a round trip through it costs 70 % more.
struct Limited<P> {
    pipe: P,
    limit: Duration,
}

impl<P: AsFd> Limited<P> {
    fn wait_for(&self, event: PollFlags) -> io::Result<()> {
        let limit = PollTimeout::try_from(self.limit).unwrap_or(PollTimeout::MAX);
        match poll(&mut [PollFd::new(self.pipe.as_fd(), event)], limit)? {
            0 => Err(ErrorKind::TimedOut.into()),
            _ => Ok(()),
        }
    }
}

impl Read for Limited<ChildStdout> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.wait_for(PollFlags::POLLIN)?;
        self.pipe.read(buffer)
    }
}

impl Write for Limited<ChildStdin> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.pipe.write(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                self.wait_for(PollFlags::POLLOUT).and_then(|()| self.pipe.write(bytes))
            }
            result => result,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// How much a program has written in this seed.
#[derive(Default)]
struct Volume {
    answers: u64,
    errors_counted: u64,
    /// The bytes beyond the allowed average. Quiet steps reduce them, but earn no credit.
    excess: u64,
}

struct Process {
    child: Child,
    /// `None` on a machine without a shell.
    guard: Option<Child>,
    volume: Volume,
    input: Limited<ChildStdin>,
    output: BufReader<Limited<ChildStdout>>,
    errors: File,
    errors_read: u64,
    /// The core to which it was last moved.
    core: Option<usize>,
}

impl Drop for Process {
    fn drop(&mut self) {
        // The group includes the program that `go run` or a script has started.
        let _ = killpg(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGKILL);
        let _ = self.child.wait();
        let _ = self.guard.as_mut().map(Child::wait);
    }
}

impl Process {
    fn spawn(program: &Program) -> io::Result<Self> {
        let errors = File::from(memfd_create("stderr", MFdFlags::MFD_CLOEXEC)?);
        fcntl(&errors, FcntlArg::F_SETFL(OFlag::O_APPEND))?;
        let (name, args) = program.command.split_first().ok_or(ErrorKind::InvalidInput)?;
        let mut command = Command::new(if name.contains('/') { program.dir.join(name) } else { name.into() });
        command.args(args).current_dir(&program.dir).env("PYTHONHASHSEED", "0").process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.try_clone()?);
        // SAFETY: between fork and exec only prctl(2) is called, which is a bare system call.
        unsafe { command.pre_exec(|| Ok(nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?)) };
        let (mut child, limit) = (command.spawn()?, program.timeout);
        let (input, output) = child.stdin.take().zip(child.stdout.take()).ok_or(ErrorKind::BrokenPipe)?;
        let output = BufReader::with_capacity(1 << 16, Limited { pipe: output, limit });
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD]).process_group(child.id().cast_signed());
        guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let process = Process {
            child,
            guard: guard.spawn().ok(),
            volume: Volume::default(),
            input: Limited { pipe: input, limit },
            output,
            errors,
            errors_read: 0,
            core: None,
        };
        fcntl(&process.input.pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        Ok(process)
    }

    /// The error, like those below, completes the sentence "the program …".
    fn start(program: &Program) -> Result<Self, String> {
        let mut process = Self::spawn(program)
            .map_err(|error| format!("cannot start ({error}); correct `command` in the target file"))?;
        if process.output.get_ref().wait_for(PollFlags::POLLIN).is_err() {
            static NOTED: Once = Once::new();
            let command = program.command.join(" ");
            NOTED.call_once(|| {
                _ = writeln!(io::stderr(), "waiting for `{command}` to compile or to write its greeting");
            });
        }
        let mut greeting = String::new();
        process.output.get_mut().limit = START_LIMIT;
        process
            .read(&mut greeting)
            .map_err(|problem| format!("{problem}, before its greeting{}", process.tail()))?;
        match serde_json::from_str::<serde_json::Value>(&greeting)
            .ok()
            .and_then(|it| it["stormglass_simulation"].as_u64())
        {
            Some(VERSION) => process.output.get_mut().limit = program.timeout,
            Some(version) => {
                return Err(format!(
                    "speaks version {version} of the protocol, and this Stormglass version {VERSION}; upgrade Stormglass"
                ));
            }
            None => {
                return Err(format!(
                    "printed `{:.200}` in place of its greeting. Write logs to standard error, and start the helper first",
                    greeting.trim_end()
                ));
            }
        }
        Ok(process)
    }

    fn read(&mut self, line: &mut String) -> Result<(), String> {
        line.clear();
        match (&mut self.output).take(MAX_LINE_BYTES).read_line(line) {
            Ok(_) if line.ends_with('\n') => Ok(()),
            Ok(length) if length as u64 == MAX_LINE_BYTES => {
                Err(format!("wrote a line of over {} MiB", MAX_LINE_BYTES >> 20))
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                Err("wrote a line that is not UTF-8".to_owned())
            }
            result => Err(self.failure(result.err())),
        }
    }

    /// Counts an answer, and returns whether the program now exceeds its limit.
    fn floods(&mut self, answer: &str, limit_kib: u64) -> bool {
        let volume = &mut self.volume;
        volume.answers += 1;
        volume.excess += answer.len() as u64;
        if !volume.answers.is_multiple_of(OUTPUT_WINDOW) {
            return false;
        }
        let errors = self.errors.metadata().map_or(0, |file| file.len());
        volume.excess += errors.saturating_sub(volume.errors_counted);
        volume.errors_counted = errors;
        volume.excess = volume.excess.saturating_sub(OUTPUT_WINDOW * (limit_kib << 10));
        volume.excess > BURST_BYTES
    }

    fn failure(&mut self, error: Option<io::Error>) -> String {
        if error.is_some_and(|error| error.kind() == ErrorKind::TimedOut) {
            return format!(
                "did not answer within {:?} (the usual causes are an endless loop, a sleep, a wait for a thread or \
                 socket, and output that is not flushed)",
                self.output.get_ref().limit
            );
        }
        // The pipe closes just before the process has its status.
        let status = (0..100).find_map(|_| {
            std::thread::sleep(Duration::from_millis(5));
            self.child.try_wait().ok()?
        });
        status.map_or("closed its standard output".to_owned(), |status| format!("ended ({status})"))
    }

    /// Returns what the program has written to its standard error since the last call, up to the last `most` bytes.
    fn errors(&mut self, most: u64) -> String {
        let end = self.errors.metadata().map_or(0, |file| file.len());
        let from = std::mem::replace(&mut self.errors_read, end).max(end.saturating_sub(most));
        let mut bytes = vec![0; end.saturating_sub(from) as usize];
        let _ = self.errors.read_exact_at(&mut bytes, from);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn tail(&mut self) -> String {
        let tail = self.errors(TAIL_BYTES);
        let lines: Vec<&str> = tail.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        // Summaries and reports show a reason as one line.
        if lines.is_empty() {
            String::new()
        } else {
            format!(". Its standard error ends with: {}", lines.join(" ¶ "))
        }
    }
}

/// The use of a process for one seed.
pub(super) struct Session {
    pub(super) program: Arc<Program>,
    seed: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    process: Option<Process>,
    core: Option<SharedCore>,
    /// The nodes that have stopped since the last line.
    stopped: Vec<String>,
}

impl Session {
    pub(super) fn new(program: Arc<Program>, seed: u64) -> Self {
        Session { program, seed, state: Mutex::default() }
    }

    /// Lets the program forget a node with the next line.
    pub(super) fn stop(&self, node: &str) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).stopped.push(node.to_owned());
    }

    /// Sends a line, and returns the answer and the program's new output on standard error if that is logged.
    /// The error is a whole message for the user.
    pub(super) fn exchange(
        &self,
        line: &str,
        answer: &mut String,
        is_logged: bool,
    ) -> Result<String, String> {
        let State { process, core, stopped } =
            &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut text = String::new();
        let running = match process {
            Some(process) => process,
            None => {
                // A new process would inherit the core, and may have to compile.
                *core = None;
                // A stored run shows that its failure does not depend on earlier seeds.
                let idle = IDLE.take().filter(|(program, _)| *program == self.program && !is_recording());
                let started = idle.map_or_else(|| Process::start(&self.program), |(_, process)| Ok(process));
                let started = process.insert(started.map_err(|problem| {
                    format!("the program `{}` {problem}", self.program.command.join(" "))
                })?);
                *core = SharedCore::take();
                if let Some(core) =
                    core.as_ref().filter(|it| started.core.replace(it.number) != Some(it.number))
                {
                    core.admit(started.child.id());
                }
                let _ = started.errors.set_len(0);
                started.errors_read = 0;
                started.volume = Volume::default();
                text += "{\"reset\":true}\n";
                started
            }
        };
        text.extend(stopped.drain(..).map(|node| format!("{{\"stop\":\"{node}\"}}\n")));
        let text = if text.is_empty() { line } else { &(text + line) };
        let written = running.input.write_all(text.as_bytes()).map_err(|error| running.failure(Some(error)));
        if let Err(problem) = written.and_then(|()| running.read(answer)) {
            let causes = match problem.starts_with("ended") {
                true => ". The usual causes are a call of exit, a stack overflow, and a lack of memory",
                false => "",
            };
            let problem = format!("{problem}{causes}{}", running.tail());
            *process = None;
            return Err(self.describe(line, &problem));
        }
        let limit = self.program.output_kib;
        if running.floods(answer, limit) {
            let problem = format!(
                "has written {} MiB more than its limit of {limit} KiB for each step. Send, store and print less, \
                 or raise `output_kib` in [simulation]",
                BURST_BYTES >> 20
            );
            *process = None;
            return Err(self.describe(line, &problem));
        }
        transcript::note(line, answer);
        Ok(if is_logged { running.errors(1 << 20) } else { String::new() })
    }

    /// Ends the process after a wrong answer to `line`, and returns the message for the user.
    pub(super) fn reject(&self, line: &str, problem: &str) -> String {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).process = None;
        self.describe(line, problem)
    }

    fn describe(&self, line: &str, problem: &str) -> String {
        format!("in seed {}, at {}, the program {problem}", self.seed, occasion(line))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(process) = self.state.get_mut().unwrap_or_else(PoisonError::into_inner).process.take() {
            let _ = IDLE.try_with(|idle| idle.replace(Some((Arc::clone(&self.program), process))));
        }
    }
}
