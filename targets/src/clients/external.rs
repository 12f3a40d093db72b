//! A client that is a program of the user's, in any language: JSON lines on its standard input and
//! output. `docs/client-protocol.md` is the contract.
//!
//! Each client process of ours is one process of the program, and has one operation under way.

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

/// The version of the protocol that this program speaks.
pub const PROTOCOL: u32 = 1;
/// Longest answer that is read.
const MAX_LINE_BYTES: u64 = 16 << 20;
/// How much of what one program says on standard error is kept.
const MAX_LOG_BYTES: usize = 1 << 20;
/// How long to wait before a program that was not ready is started again: whatever is wrong is not mended
/// by asking a thousand times a second.
const RESTART_PAUSE: Duration = Duration::from_millis(50);
/// How long a program may take from its start until it is ready, where it is only tried.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a program that is tried may end or refuse before it is given up.
const STARTUP_ATTEMPTS: u32 = 3;
/// How long a program that ended may take to close its standard error.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How the program is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// Its working directory.
    pub dir: PathBuf,
    /// Where what it writes to standard error is appended.
    pub log: Option<PathBuf>,
}

/// What a program is told first.
#[derive(Clone, Debug, Serialize)]
pub struct Hello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The number of the client process.
    pub process: Option<u32>,
    /// The name of the node to ask.
    pub home: String,
    /// Its address.
    pub address: String,
    /// All nodes, the home too.
    pub nodes: Vec<Server>,
    /// The target's options.
    pub options: BTreeMap<String, String>,
    /// The seed of the run.
    pub seed: u64,
    /// After this long an operation is given up, and the program killed.
    pub op_timeout_ms: u64,
}

/// A node, as a program is told of it.
#[derive(Clone, Debug, Serialize)]
pub struct Server {
    /// `n1`, `n2`, …
    pub name: String,
    /// A host and a port.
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

/// Keeps `null` apart from a missing field.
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

/// A client that is a program.
pub struct ExternalClient {
    program: Program,
    hello: Hello,
    running: Option<ClientProcess>,
    node: Option<Name>,
}

impl ExternalClient {
    /// A client that starts this program for its first operation.
    pub fn new(program: Program, hello: Hello) -> Self {
        ExternalClient { program, hello, running: None, node: None }
    }

    /// Starts the program and waits until it is ready, before anything is asked of it.
    ///
    /// # Errors
    /// Why it is not, with its last words.
    pub async fn try_to_start(&mut self) -> Result<(), String> {
        let (deadline, mut failures) = (Instant::now() + STARTUP_TIMEOUT, 0);
        loop {
            let Err(reason) = self.ready().await.map(drop) else { return Ok(()) };
            // One that is kept is still starting.
            failures += u32::from(self.running.is_none());
            if failures == STARTUP_ATTEMPTS || Instant::now() >= deadline {
                return Err(reason);
            }
        }
    }

    /// The program, when it has answered the greeting. Nothing was asked of it if there is an error.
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
                // On a busy machine a large program takes its time; it is ready for a later operation.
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
                // It may have done it before whatever went wrong, and may do it yet if it lives.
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

/// A process of the program.
struct ClientProcess {
    process: Subprocess,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    /// What came of a line so far.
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
    /// Starts the program and greets it.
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

    /// One that ended between two operations was asked nothing since, and is replaced.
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

    /// The answer to this request. May be given up and asked for again.
    async fn answer(&mut self, id: u64) -> Result<Answer, String> {
        match read_line(&mut self.stdout, &mut self.line).await {
            Ok(true) => {}
            Ok(false) => return Err(self.describe_exit().await),
            Err(error) => return Err(format!("the client's answer cannot be read: {error}")),
        }
        let line = std::mem::take(&mut self.line);
        let shown = || String::from_utf8_lossy(&line).trim_end().chars().take(200).collect::<String>();
        let answer: Answer = serde_json::from_slice(&line)
            .map_err(|error| format!("the client answered `{}`, which is no answer: {error}", shown()))?;
        if answer.id != id {
            return Err(format!("the client answered `{}` to the request {id}", shown()));
        }
        Ok(answer)
    }

    /// How the program ended, with what it said last.
    async fn describe_exit(&mut self) -> String {
        let status = timeout(EXIT_TIMEOUT, self.process.wait()).await;
        let _ = timeout(EXIT_TIMEOUT, &mut self.stderr).await;
        let summary = match status {
            Ok(Ok(status)) => format!("the client ended ({status})"),
            _ => "the client closed its standard output".to_owned(),
        };
        match lock(&self.last_stderr_line).as_str() {
            "" => summary,
            line => format!("{summary}: {line}"),
        }
    }
}

/// Reads up to the end of a line, onto what `line` has of it already; `false` at the end of the
/// stream.
async fn read_line(stream: &mut (impl AsyncBufRead + Unpin), line: &mut Vec<u8>) -> std::io::Result<bool> {
    let room = MAX_LINE_BYTES.saturating_sub(line.len() as u64);
    stream.take(room).read_until(b'\n', line).await?;
    if line.len() as u64 >= MAX_LINE_BYTES && line.last() != Some(&b'\n') {
        return Err(std::io::Error::other(format!("a line longer than {MAX_LINE_BYTES} bytes")));
    }
    Ok(!line.is_empty())
}

/// Keeps what a program says on standard error.
async fn capture_stderr(stderr: ChildStderr, mut log: Option<File>, last_stderr_line: Arc<Mutex<String>>) {
    let mut stderr = BufReader::new(stderr);
    let (mut line, mut kept) = (Vec::new(), 0);
    while let Ok(true) = read_line(&mut stderr, &mut line).await {
        kept += line.len();
        if let Some(log) = log.as_mut().filter(|_| kept <= MAX_LOG_BYTES) {
            // A log that cannot be written is no reason to stop a client.
            let _ = log.write_all(&line);
        }
        let text = String::from_utf8_lossy(&line);
        if !text.trim().is_empty() {
            *lock(&last_stderr_line) = text.trim().chars().take(300).collect();
        }
        line.clear();
    }
}

/// A panic elsewhere does not make the words wrong.
fn lock(line: &Mutex<String>) -> std::sync::MutexGuard<'_, String> {
    line.lock().unwrap_or_else(PoisonError::into_inner)
}
