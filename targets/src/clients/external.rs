//! Runs a user's client program and exchanges JSON lines with it over standard input and output.
//! `docs/client-protocol.md` specifies the protocol.
//!
//! Each client process in the history is one OS process, with at most one operation in flight.

mod completion;

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use workloads::{Client, Op, Outcome};

use crate::subprocess::Subprocess;

/// The version of the client protocol.
pub const PROTOCOL: u32 = 1;
const MAX_LINE_BYTES: u64 = 16 << 20;
/// The maximum amount of standard error to log per process.
const MAX_LOG_BYTES: usize = 1 << 20;
/// The pause after a failed start, which prevents a tight restart loop.
const RESTART_PAUSE: Duration = Duration::from_millis(50);
/// How long [`ExternalClient::try_to_start`] waits for the program to become ready.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of failed starts after which [`ExternalClient::try_to_start`] gives up.
const STARTUP_ATTEMPTS: u32 = 3;
/// How long to wait for an exiting program's status, and then for the rest of its standard error.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How to start a client program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The working directory.
    pub dir: PathBuf,
    /// The file to append the program's standard error to.
    pub log: Option<PathBuf>,
}

/// The handshake message that a client program receives first.
#[derive(Clone, Debug, Serialize)]
pub struct Hello {
    /// The protocol version, always [`PROTOCOL`].
    pub protocol: u32,
    /// The number of the client process.
    pub process: Option<u32>,
    /// The name of the client's home node.
    pub home: String,
    /// The address of the home node.
    pub address: String,
    /// All nodes, including the home node.
    pub nodes: Vec<Server>,
    /// The target's options.
    pub options: BTreeMap<String, String>,
    /// The seed of the run.
    pub seed: u64,
    /// The operation timeout. When it expires, the harness kills the program.
    pub op_timeout_ms: u64,
}

/// A node in the [`Hello`] message.
#[derive(Clone, Debug, Serialize)]
pub struct Server {
    /// The node name, such as `n1`.
    pub name: String,
    /// The client address, as `host:port`.
    pub address: String,
}

#[derive(Serialize)]
struct Request<'a, V> {
    id: u64,
    f: &'a str,
    value: V,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    id: u64,
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(default, deserialize_with = "present")]
    value: Option<Value>,
    error: Option<Value>,
    node: Option<String>,
}

/// Distinguishes `null` from a missing field.
fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Ok,
    Fail,
    Info,
}

/// A client that forwards operations to a user's program.
pub struct ExternalClient {
    program: Program,
    hello: Hello,
    running: Option<ClientProcess>,
    node: Option<Name>,
}

impl ExternalClient {
    /// Creates a client. The program starts with the first operation.
    pub fn new(program: Program, hello: Hello) -> Self {
        ExternalClient { program, hello, running: None, node: None }
    }

    /// Starts the program and waits until it is ready, without sending an operation.
    ///
    /// # Errors
    /// Fails if the program does not become ready. If it exited, the message includes its last line of
    /// standard error.
    pub async fn try_to_start(&mut self) -> Result<(), String> {
        let (deadline, mut failures) = (Instant::now() + STARTUP_TIMEOUT, 0);
        loop {
            let Err(reason) = self.ready().await.map(drop) else { return Ok(()) };
            // A process that is still starting does not count as a failure.
            failures += u32::from(self.running.is_none());
            if failures == STARTUP_ATTEMPTS || Instant::now() >= deadline {
                return Err(reason);
            }
        }
    }

    /// Starts the program if needed and completes the handshake. Errors are definite, because no
    /// operation has been sent.
    async fn ready(&mut self) -> Result<&mut ClientProcess, String> {
        let mut running = match self.running.take().and_then(ClientProcess::if_alive) {
            Some(running) => running,
            None => match ClientProcess::start(&self.program, &self.hello).await {
                Ok(running) => running,
                Err(reason) => {
                    sleep(RESTART_PAUSE).await;
                    return Err(reason);
                }
            },
        };
        if !running.handshake_done {
            let time_limit = Duration::from_millis(self.hello.op_timeout_ms).mul_f64(0.75);
            match timeout(time_limit, running.answer(0)).await {
                Ok(Ok(answer)) if answer.kind == Kind::Ok => running.handshake_done = true,
                Ok(failure) => {
                    sleep(RESTART_PAUSE).await;
                    let error = |answer: Answer| answer.error.unwrap_or_default();
                    return Err(
                        failure.map_or_else(|e| e, |a| format!("the client is not ready: {}", error(a)))
                    );
                }
                // A large program may start slowly on a busy machine. Keep it for a later operation.
                Err(_) => {
                    self.running = Some(running);
                    return Err("the client is still starting".to_owned());
                }
            }
        }
        Ok(self.running.insert(running))
    }
}

#[async_trait]
impl Client for ExternalClient {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        let starting = self.running.as_ref().is_none_or(|running| !running.handshake_done).then(Instant::now);
        let (startup, answer) = match self.ready().await {
            Ok(running) => (starting.map_or(Duration::ZERO, |since| since.elapsed()), running.ask(op).await),
            Err(reason) => return Outcome::Fail(Value::from(reason)),
        };
        let answer = match answer {
            Ok(answer) => answer,
            Err(reason) => {
                // The operation may have taken effect. Kill the program, or it could still send it
                // later.
                self.running = None;
                return Outcome::Info(Value::from(reason));
            }
        };
        self.node = answer.node.as_deref().map(Name::from);
        let error = || answer.error.clone().unwrap_or_else(|| Value::from("the client gave no reason"));
        match answer.kind {
            Kind::Fail => completion::of_failure(op, error()),
            Kind::Info => Outcome::Info(error()),
            Kind::Ok => completion::of_success(op, answer.value.as_ref(), startup),
        }
    }

    fn last_node(&self) -> Option<&Name> {
        self.node.as_ref()
    }
}

struct ClientProcess {
    process: Subprocess,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    /// The part of the current line received so far.
    line: Vec<u8>,
    stderr: JoinHandle<()>,
    last_stderr_line: Arc<Mutex<String>>,
    handshake_done: bool,
    last_id: u64,
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        self.stderr.abort();
    }
}

impl ClientProcess {
    /// Starts the program and sends the handshake.
    async fn start(program: &Program, hello: &Hello) -> Result<Self, String> {
        let (name, args) = program.command.split_first().ok_or("the client has no command")?;
        let mut command = Command::new(name);
        command.args(args).current_dir(&program.dir);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Subprocess::start(&mut command)
            .map_err(|error| format!("cannot start the client `{name}`: {error}"))?;
        let child = &mut process.child;
        let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (Some(stdin), Some(stdout), Some(stderr)) = pipes else {
            return Err("the client has no standard streams".to_owned());
        };
        let log = program.log.as_ref().map(|path| OpenOptions::new().create(true).append(true).open(path));
        let log = log.transpose().map_err(|error| format!("cannot open the client's log: {error}"))?;
        let last_stderr_line = Arc::default();
        let mut running = ClientProcess {
            stderr: tokio::spawn(capture_stderr(stderr, log, Arc::clone(&last_stderr_line))),
            stdout: BufReader::new(stdout),
            process,
            stdin,
            line: Vec::new(),
            last_stderr_line,
            handshake_done: false,
            last_id: 0,
        };
        running.send(&Request { id: 0, f: "hello", value: hello }).await?;
        Ok(running)
    }

    /// Discards a process that exited between operations. It had nothing in flight, so it can be
    /// replaced.
    fn if_alive(self) -> Option<Self> {
        (!self.handshake_done || !self.process.has_ended()).then_some(self)
    }

    async fn ask(&mut self, op: &Op) -> Result<Answer, String> {
        self.last_id += 1;
        self.send(&Request { id: self.last_id, f: op.f.as_str(), value: completion::argument(op) }).await?;
        self.answer(self.last_id).await
    }

    async fn send<V: Serialize>(&mut self, request: &Request<'_, V>) -> Result<(), String> {
        let mut line = serde_json::to_vec(request).map_err(|error| error.to_string())?;
        line.push(b'\n');
        match self.stdin.write_all(&line).await.and(self.stdin.flush().await) {
            Ok(()) => Ok(()),
            Err(_) => Err(self.describe_exit().await),
        }
    }

    /// Reads the answer to request `id`. This method is cancel safe.
    async fn answer(&mut self, id: u64) -> Result<Answer, String> {
        match read_line(&mut self.stdout, &mut self.line).await {
            Ok(true) => {}
            Ok(false) => return Err(self.describe_exit().await),
            Err(error) => return Err(format!("cannot read the client's answer: {error}")),
        }
        let line = std::mem::take(&mut self.line);
        let shown = || String::from_utf8_lossy(&line).trim_end().chars().take(200).collect::<String>();
        let answer: Answer = serde_json::from_slice(&line)
            .map_err(|error| format!("the client sent an invalid answer `{}`: {error}", shown()))?;
        if answer.id != id {
            return Err(format!("the client's answer `{}` has the wrong id; expected {id}", shown()));
        }
        Ok(answer)
    }

    /// Describes how the program exited, including its last line of standard error.
    async fn describe_exit(&mut self) -> String {
        let status = timeout(EXIT_TIMEOUT, self.process.wait()).await;
        let _ = timeout(EXIT_TIMEOUT, &mut self.stderr).await;
        let summary = match status {
            Ok(Ok(status)) => format!("the client exited ({status})"),
            _ => "the client closed its standard output".to_owned(),
        };
        match lock(&self.last_stderr_line).as_str() {
            "" => summary,
            line => format!("{summary}: {line}"),
        }
    }
}

/// Appends the rest of the current line to `line`. Returns `false` at the end of the stream.
async fn read_line(stream: &mut (impl AsyncBufRead + Unpin), line: &mut Vec<u8>) -> std::io::Result<bool> {
    let room = MAX_LINE_BYTES.saturating_sub(line.len() as u64);
    stream.take(room).read_until(b'\n', line).await?;
    if line.len() as u64 >= MAX_LINE_BYTES && line.last() != Some(&b'\n') {
        return Err(std::io::Error::other(format!("the line is longer than {MAX_LINE_BYTES} bytes")));
    }
    Ok(!line.is_empty())
}

/// Copies standard error to the log and remembers the last non-empty line.
async fn capture_stderr(stderr: ChildStderr, mut log: Option<File>, last_stderr_line: Arc<Mutex<String>>) {
    let mut stderr = BufReader::new(stderr);
    let (mut line, mut kept) = (Vec::new(), 0);
    while let Ok(true) = read_line(&mut stderr, &mut line).await {
        kept += line.len();
        if let Some(log) = log.as_mut().filter(|_| kept <= MAX_LOG_BYTES) {
            // A logging failure must not stop the client.
            let _ = log.write_all(&line);
        }
        let text = String::from_utf8_lossy(&line);
        if !text.trim().is_empty() {
            *lock(&last_stderr_line) = text.trim().chars().take(300).collect();
        }
        line.clear();
    }
}

/// Ignores poisoning, because a panic cannot leave the string inconsistent.
fn lock(line: &Mutex<String>) -> std::sync::MutexGuard<'_, String> {
    line.lock().unwrap_or_else(PoisonError::into_inner)
}
