//! The conversation with a stepped program. A thread reuses its process for
//! the next seed, because an interpreter starts slowly.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::memfd::{MFdFlags, memfd_create};
use serde_json::json;

use super::Program;
use super::recording::{self, EVENTS, Step};
use super::shared_core::SharedCore;
use super::transcript::{self, occasion};
use crate::child::{Child, ChildError, Errors, command_in};
use crate::this_thread::{is_logging, is_recording};

const VERSION: u64 = 1;
/// A command such as `cargo run` compiles before it greets.
const START_LIMIT: Duration = Duration::from_secs(10 * 60);
const MAX_LINE_MIB: usize = 64;
const TAIL_BYTES: u64 = 1500;
/// How far a program may exceed its average output, as for a few snapshots.
const BURST_BYTES: u64 = 128 << 20;
/// Measuring standard error costs a system call, so the output is judged once in this many answers.
const OUTPUT_WINDOW: u64 = 16;

thread_local! {
    static IDLE: RefCell<Option<(Arc<Program>, Process)>> = const { RefCell::new(None) };
}

/// Makes this thread's next simulation start a new process.
pub fn end_idle_process() {
    IDLE.take();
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
    volume: Volume,
    errors: File,
    errors_read: u64,
    /// The core to which it was last moved.
    core: Option<usize>,
}

impl Process {
    fn spawn(program: &Program) -> io::Result<Self> {
        let errors = File::from(memfd_create("stderr", MFdFlags::MFD_CLOEXEC)?);
        fcntl(&errors, FcntlArg::F_SETFL(OFlag::O_APPEND))?;
        let mut command = command_in(&program.command, &program.dir);
        command.env("PYTHONHASHSEED", "0");
        let child = Child::start(command, Errors::File(errors.try_clone()?), MAX_LINE_MIB)?;
        Ok(Process { child, volume: Volume::default(), errors, errors_read: 0, core: None })
    }

    /// The error, like those below, completes the sentence "the program …".
    fn start(program: &Program) -> Result<Self, String> {
        let mut process = Self::spawn(program)
            .map_err(|error| format!("cannot start ({error}); correct `command` in the target file"))?;
        let mut greeting = process.child.ask(b"", program.timeout);
        if matches!(greeting, Err(ChildError::Silent(_))) {
            static NOTED: Once = Once::new();
            let command = program.command.join(" ");
            NOTED.call_once(|| {
                _ = writeln!(io::stderr(), "waiting for `{command}` to compile or to write its greeting");
            });
            greeting = process.child.ask(b"", START_LIMIT);
        }
        let greeting = greeting.map_err(|error| format!("{error}, before its greeting{}", process.tail()))?;
        let greeting = String::from_utf8_lossy(&greeting);
        match serde_json::from_str::<serde_json::Value>(&greeting)
            .ok()
            .and_then(|it| it["stormglass_simulation"].as_u64())
        {
            Some(VERSION) => Ok(process),
            Some(version) => Err(format!(
                "speaks version {version} of the protocol, and this Stormglass version {VERSION}; upgrade Stormglass"
            )),
            None => Err(format!(
                "printed `{:.200}` in place of its greeting. Write logs to standard error, and start the helper first",
                greeting.trim_end()
            )),
        }
    }

    /// Sends lines, and returns the answer.
    fn ask(&mut self, lines: &str, program: &Program) -> Result<String, String> {
        let answer = self.child.ask(lines.as_bytes(), program.timeout).map_err(|error| {
            let causes = match error {
                ChildError::Ended(_) => {
                    ". The usual causes are a call of exit, a stack overflow, and a lack of memory".to_owned()
                }
                ChildError::Silent(_) => format!(
                    " (the usual causes are a breakpoint, an endless loop, a sleep, a wait for a thread or socket, \
                     and output that is not flushed). To use a debugger, start the program yourself with the \
                     arguments `--replay RUN/{EVENTS} NODE`"
                ),
                _ => String::new(),
            };
            format!("{error}{causes}{}", self.tail())
        })?;
        let answer = String::from_utf8(answer)
            .map_err(|_| format!("wrote a line that is not UTF-8{}", self.tail()))?;
        if self.floods(&answer, program.output_kib) {
            return Err(format!(
                "has written {} MiB more than its limit of {} KiB for each step. Send, store and print less, \
                 or raise `output_kib` in [simulation]",
                BURST_BYTES >> 20,
                program.output_kib
            ));
        }
        Ok(answer)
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
    /// `may_crash` is only recorded. The error is a whole message for the user.
    pub(super) fn exchange(
        &self,
        line: &str,
        answer: &mut String,
        may_crash: bool,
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
        let stops: String = stopped.drain(..).map(|node| json!({"stop": node}).to_string() + "\n").collect();
        text += &stops;
        let text = if text.is_empty() { line } else { &(text + line) };
        let asked = running.ask(text, &self.program);
        if is_recording() {
            recording::record(&Step { stops: &stops, line, answer: asked.as_deref().ok(), may_crash });
        }
        match asked {
            Ok(received) => *answer = received,
            Err(problem) => {
                *process = None;
                return Err(self.describe(line, &problem));
            }
        }
        transcript::note(line, answer);
        Ok(if is_logging() { running.errors(1 << 20) } else { String::new() })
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
