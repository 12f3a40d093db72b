//! The requests to one process of a client program, and its answers.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use checkers::Value;
use model::crash_cause::CrashCause;
use serde::{Deserialize, Serialize};
use serving::internal::child::{ErrorLog, ProcessGroup, Streams, escape_separators, read_line};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};
use workloads::Op;
use workloads::lock::{STALL_MS, duration_ms};

use super::answer::{Answer, INVALID, Kind, MISPLACED};
use super::broken_rule::BrokenRule;
use super::greeting::{Greeting, Secrets};
use super::handle::{Cause, ProgramHandle};
use super::kept::WITNESS;
use super::{Program, Programs};
use crate::types::assertions::{Banner, assertion_variables};

const QUEUED_ANSWERS: usize = 32;
/// The maximum amount of standard error to log per process.
const MAX_LOG_BYTES: usize = 1 << 20;
/// How long to wait for an exiting program's status, and then for the rest of its standard error.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for an answer that a program wrote just before it was stopped.
const LATE_ANSWER: Duration = Duration::from_millis(2);
/// The end of every request. No JSON parser can act on a request without it.
const REQUEST_END: &[u8] = b"}\n";

#[derive(Serialize)]
struct Request<'a, V> {
    id: u64,
    f: &'a str,
    value: V,
    /// The process of a client that is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    process: Option<u32>,
}

/// A line that a program may write at any time, like a [`BrokenRule`].
#[derive(Deserialize)]
#[serde(tag = "event", rename_all = "lowercase", deny_unknown_fields)]
enum Notice {
    Lost {
        lock: Option<String>,
    },
    /// The call for this request has timed out, and goes on in a library object that is kept.
    Running {
        id: u64,
        f: String,
    },
    Returned {
        id: u64,
    },
}

pub(super) struct ClientProcess {
    process: ProcessGroup,
    pub(super) handle: Arc<ProgramHandle>,
    programs: Arc<Programs>,
    any_order: Arc<AtomicBool>,
    pub(super) stdin: ChildStdin,
    pub(super) answers: mpsc::Receiver<Result<Answer, String>>,
    stdout: JoinHandle<()>,
    stderr: JoinHandle<()>,
    errors: Arc<Mutex<ErrorLog>>,
    pub(super) handshake_done: bool,
    last_id: u64,
    /// Whether its exit is still to be reported.
    is_judged: bool,
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        self.handle.detach();
        self.stdout.abort();
        self.stderr.abort();
        self.programs.open_calls.forget(self.process.id());
    }
}

impl ClientProcess {
    /// Starts the program and sends the handshake.
    pub(super) async fn start(
        program: &Program,
        greeting: &Greeting,
        programs: &Arc<Programs>,
    ) -> Result<Self, String> {
        let (name, args) = program.command.split_first().ok_or("the client has no command")?;
        let mut command = Command::new(name);
        command.args(args).current_dir(&program.dir);
        let is_judged = greeting.process != WITNESS;
        let log_dir = program.log.as_ref().and_then(|log| log.parent()).filter(|_| is_judged);
        command.envs(log_dir.into_iter().flat_map(assertion_variables));
        command.stdin(Stdio::piped());
        let (process, Streams { stdin, stdout, stderr }) = ProcessGroup::with_streams(command)
            .map_err(|error| format!("cannot start the client `{name}`: {error}"))?;
        let stdin = stdin.ok_or("the client has no standard input")?;
        let log = program.log.as_ref().map(|path| OpenOptions::new().create(true).append(true).open(path));
        let log = log.transpose().map_err(|error| format!("cannot open the client's log: {error}"))?;
        let errors = Arc::new(Mutex::new(ErrorLog::new(log, MAX_LOG_BYTES)));
        let handle = ProgramHandle::new(greeting.process, Some(process.id()), programs.events.clone());
        let (handle, secrets) = (Arc::new(handle), &greeting.secrets);
        let (sender, answers) = mpsc::channel(QUEUED_ANSWERS);
        let any_order = Arc::default();
        let read = read_stdout(
            stdout,
            sender,
            Arc::clone(&handle),
            Arc::clone(&any_order),
            secrets.clone(),
            is_judged.then(|| (Arc::clone(programs), process.id())),
        );
        let mut running = ClientProcess {
            stdout: tokio::spawn(read),
            any_order,
            stderr: tokio::spawn(capture_stderr(stderr, Arc::clone(&errors), secrets.clone())),
            process,
            handle,
            programs: Arc::clone(programs),
            stdin,
            answers,
            errors,
            handshake_done: false,
            last_id: 0,
            is_judged,
        };
        running.send(&encode(&Request { id: 0, f: "hello", value: &greeting.value, process: None })?).await?;
        Ok(running)
    }

    /// Leaves it to the caller to match answers with requests.
    pub(super) fn allow_any_order(&self) {
        self.any_order.store(true, Ordering::SeqCst);
    }

    /// Returns `false` for a process that exited between operations. It had nothing in flight, so it
    /// can be replaced, unless it held a lock.
    pub(super) fn is_usable(&self) -> bool {
        let must_report = || self.handle.holds_lock() || self.handle.was_killed();
        !self.handshake_done || !self.process.has_ended() || must_report()
    }

    /// Sends a request and reads its answer. A stall or a fault may stop the program in between.
    pub(super) async fn ask(&mut self, op: &Op, process: Option<u32>) -> Result<Answer, String> {
        self.last_id += 1;
        let value = self.programs.rules.argument(op);
        let line = encode(&Request { id: self.last_id, f: op.f.as_str(), value, process })?;
        self.handle.begin(op);
        if self.handle.is_stopped() {
            self.send(&line).await?;
        } else if let Some(trigger) = self.programs.take_trigger(&op.f) {
            if self.send_and_stop(op, &line, Cause::Fault).await? {
                if let Ok(answer) = timeout(LATE_ANSWER, self.answers.recv()).await {
                    self.handle.lift(Cause::Fault);
                    return self.or_exit(answer).await;
                }
                trigger.fire(&self.handle);
            }
        } else if let Some(stall) = op.value.get(STALL_MS).and_then(duration_ms) {
            self.send_and_stop(op, &line, Cause::Stall).await?;
            let granted = &self.programs.granted;
            let stalled = async {
                sleep(stall).await;
                // A late release shows best at the start of another client's hold.
                if op.f == *"release" {
                    let _ = timeout(stall, granted.notified()).await;
                }
            };
            let early = tokio::select! {
                answer = self.answers.recv() => Some(answer),
                () = stalled => None,
            };
            self.handle.lift(Cause::Stall);
            if let Some(answer) = early {
                return self.or_exit(answer).await;
            }
        } else {
            let sent = Instant::now();
            self.send(&line).await?;
            let answer = self.answer().await?;
            if answer.kind == Kind::Ok {
                self.programs.note_latency(&op.f, sent.elapsed());
            }
            return Ok(answer);
        }
        self.answer().await
    }

    /// Sends a request and stops the program at a random point of the operation. Returns `false` if
    /// the answer came first.
    ///
    /// The time between two round trips is far shorter than a tick of the runtime's timer, so one
    /// thread completes the request, sleeps and sends the signal.
    async fn send_and_stop(&mut self, op: &Op, line: &[u8], cause: Cause) -> Result<bool, String> {
        self.send(&line[..line.len() - REQUEST_END.len()]).await?;
        let (stdin, delay) = (self.stdin.as_fd().try_clone_to_owned(), self.programs.draw_delay(&op.f));
        let (programs, handle) = (Arc::clone(&self.programs), Arc::clone(&self.handle));
        let stopped = spawn_blocking(move || -> std::io::Result<bool> {
            let began = Instant::now();
            File::from(stdin?).write_all(REQUEST_END)?;
            std::thread::sleep(delay.saturating_sub(began.elapsed()));
            Ok(handle.operation().is_some() && programs.stop(&handle, cause))
        });
        match stopped.await {
            Ok(Ok(stopped)) => Ok(stopped),
            // The pipe is full or closed.
            _ => self.send(REQUEST_END).await.map(|()| false),
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        match self.stdin.write_all(bytes).await.and(self.stdin.flush().await) {
            Ok(()) => Ok(()),
            Err(_) => Err(self.describe_exit().await),
        }
    }

    /// Reads the answer to the last request. This method is cancel safe.
    pub(super) async fn answer(&mut self) -> Result<Answer, String> {
        let answer = self.answers.recv().await;
        self.or_exit(answer).await
    }

    async fn or_exit(&mut self, answer: Option<Result<Answer, String>>) -> Result<Answer, String> {
        match answer {
            Some(answer) => answer,
            None => Err(self.describe_exit().await),
        }
    }

    /// Describes how the program exited, including its last line of standard error.
    pub(super) async fn describe_exit(&mut self) -> String {
        if self.handle.was_killed() {
            return "a fault killed the client program".to_owned();
        }
        self.handle.exited();
        self.handle.detach();
        let status = timeout(EXIT_TIMEOUT, self.process.wait()).await;
        if !self.stderr.is_finished() {
            let _ = timeout(EXIT_TIMEOUT, &mut self.stderr).await;
        }
        if let (Ok(Ok(status)), Some(receive)) = (&status, self.programs.exits.get())
            && std::mem::take(&mut self.is_judged)
        {
            receive(CrashCause::of_status(*status), lock(&self.errors).last_lines().join("\n"));
        }
        let summary = match status {
            Ok(Ok(status)) => format!("the client exited ({status})"),
            _ => "the client closed its standard output".to_owned(),
        };
        match lock(&self.errors).last_lines().last() {
            None => summary,
            Some(line) => format!("{summary}: {:.300}", line.trim()),
        }
    }
}

fn encode<V: Serialize>(request: &Request<'_, V>) -> Result<Vec<u8>, String> {
    let mut line = serde_json::to_vec(request).map_err(|error| error.to_string())?;
    line.push(b'\n');
    Ok(escape_separators(&line))
}

/// Forwards answers until the first error. It also runs between operations, because the history needs
/// the time of a notice. `judged` has the registry and the id of a program whose reports count.
async fn read_stdout(
    stdout: ChildStdout,
    answers: mpsc::Sender<Result<Answer, String>>,
    handle: Arc<ProgramHandle>,
    any_order: Arc<AtomicBool>,
    secrets: Secrets,
    judged: Option<(Arc<Programs>, u32)>,
) {
    let (mut stdout, mut line, mut id) = (BufReader::new(stdout), Vec::new(), 0);
    let mut banner = Banner::default();
    loop {
        let answer = match read_line(&mut stdout, &mut line).await {
            Ok(true) if banner.includes(&line) => continue,
            Ok(true) => parse_answer(&line, (!any_order.load(Ordering::SeqCst)).then_some(id), &secrets),
            // A lock that is bound to a connection ends with its program.
            Ok(false) => return handle.exited(),
            Err(error) => Err(format!("cannot read the client's answer: {error}")),
        };
        let is_last = answer.is_err();
        if is_last && let Ok(notice) = serde_json::from_slice(&line) {
            match (notice, &judged) {
                (Notice::Lost { lock }, _) => handle.lose(&lock.map(Value::from).unwrap_or_default()),
                (Notice::Running { id, f }, Some((programs, pid))) => {
                    programs.open_calls.note_running(*pid, id, &f)
                }
                (Notice::Returned { id }, Some((programs, pid))) => programs.open_calls.note_return(*pid, id),
                (Notice::Running { .. } | Notice::Returned { .. }, None) => {}
            }
            continue;
        }
        if is_last && let Some(mut rule) = BrokenRule::parse(&line) {
            rule.message = secrets.mask(&rule.message);
            if let Some(receive) = judged.as_ref().and_then(|(programs, _)| programs.broken_rules.as_ref()) {
                receive(rule);
            }
            continue;
        }
        handle.answered();
        if answers.send(answer).await.is_err() || is_last {
            return;
        }
        id += 1;
    }
}

fn parse_answer(line: &[u8], id: Option<u64>, secrets: &Secrets) -> Result<Answer, String> {
    let shown =
        || secrets.mask(&String::from_utf8_lossy(line)).trim_end().chars().take(200).collect::<String>();
    let answer: Answer = serde_json::from_slice(line)
        .map_err(|error| format!("{INVALID} `{}`: {}", shown(), secrets.mask(&error.to_string())))?;
    if let Some(id) = id.filter(|id| *id != answer.id) {
        return Err(format!("{MISPLACED} `{}` has the wrong id; expected {id}", shown()));
    }
    Ok(Answer { error: answer.error.map(|error| secrets.mask_value(error)), ..answer })
}

/// Reads whole lines, so that no secret is split before it is masked.
async fn capture_stderr(stderr: ChildStderr, errors: Arc<Mutex<ErrorLog>>, secrets: Secrets) {
    let mut stderr = BufReader::new(stderr);
    let mut line = Vec::new();
    while let Ok(true) = read_line(&mut stderr, &mut line).await {
        lock(&errors).append(secrets.mask(&String::from_utf8_lossy(&line)).as_bytes());
    }
}

/// Ignores poisoning, because a panic cannot leave the log inconsistent.
fn lock(errors: &Mutex<ErrorLog>) -> std::sync::MutexGuard<'_, ErrorLog> {
    errors.lock().unwrap_or_else(PoisonError::into_inner)
}
