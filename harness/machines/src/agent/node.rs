//! The controller's connection to an agent.

mod dial;
mod kept;

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use data_encoding::BASE64;
use futures_util::StreamExt;
use serde::de::DeserializeOwned;
use targets::{FileContent, ProcessSpec, Program, RESERVED};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::files::is_safe_relative_path;
use super::protocol::{
    AgentMessage, CHUNK_BYTES, ControllerMessage, Hello, Lines, Listing, Notification, Outcome, Read, Report,
    Request, RequestBody, VERSION, heartbeat_interval, line, timeout_in_slices,
};
use super::relay::Streams;
use crate::nodes::node::{LOG, ProcessAction};
use crate::nodes::{Answer, Node, NodeError, NodeLoss, OnCrash, Task};

/// The timeout for the agent's first message.
const HELLO_LIMIT: Duration = Duration::from_secs(20);
/// The timeout for a reply, in addition to any grace period of the task.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// The timeout for the agent to clean up and confirm it.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(20);
/// The number of non-protocol lines kept to explain a failed start.
const MAX_NOISE_LINES: usize = 20;
/// The size limit for fetching a node's files.
const MAX_FETCHED_BYTES: u64 = 512 << 20;
/// The time limit for fetching a node's files.
const FETCH_LIMIT: Duration = Duration::from_secs(120);
/// Files are fetched concurrently, because each chunk takes a round trip.
const FETCH_CONCURRENCY: usize = 16;
/// The size limit for file contents in a request. No heartbeats are sent while a request is written.
const MAX_INLINE_BYTES: usize = 1 << 20;
/// Extra time to read pending messages after a timeout, in case the controller itself was paused.
const GRACE: Duration = Duration::from_secs(1);

/// The streams that connect the controller to an agent.
pub struct Pipe {
    /// The agent's standard output.
    pub reader: Box<dyn AsyncRead + Send + Unpin>,
    /// The agent's standard input.
    pub writer: Box<dyn AsyncWrite + Send + Unpin>,
}

/// An error in communicating with an agent.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AgentError {
    /// The agent did not send its first message.
    #[error("node {node}: the agent did not start{}", .said.as_deref().map_or_else(String::new, |said| format!("; output: {said}")))]
    Silent {
        /// The node's name.
        node: String,
        /// Any other output, such as a shell's error message.
        said: Option<String>,
    },
    /// The agent reported that it cannot run.
    #[error("node {node}: {reason}")]
    Refused {
        /// The node's name.
        node: String,
        /// The agent's error message.
        reason: String,
    },
    /// The agent has a different version from the controller.
    #[error(
        "node {node} runs stormglass {theirs}, but the controller is {VERSION}; install the same \
         version on the node"
    )]
    Version {
        /// The node's name.
        node: String,
        /// The agent's version.
        theirs: String,
    },
    /// A file could not be fetched or saved.
    #[error("node {node}: cannot fetch {file}: {reason}")]
    Fetch {
        /// The node's name.
        node: String,
        /// The path relative to the agent's directory.
        file: String,
        /// The underlying error.
        reason: String,
    },
    /// Cleanup failed or was not confirmed.
    #[error("node {node} may need cleanup: {left}; run `{program} agent clean --dir {dir}` on it", dir = .dir.display())]
    Dirty {
        /// The node's name.
        node: String,
        /// What remains, or why that is unknown.
        left: String,
        /// The command that runs Stormglass on the node.
        program: String,
        /// The agent's directory.
        dir: PathBuf,
    },
}

/// A summary of the files fetched from a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    /// The number of files fetched.
    pub files: usize,
    /// Their total size.
    pub bytes: u64,
    /// The files skipped because of the size or time limit.
    pub left_out: Vec<String>,
}

/// A node controlled through an agent. Dropping it makes the agent clean up and exit.
pub struct AgentNode {
    name: String,
    hello: Hello,
    /// The command to show users for running Stormglass on the node.
    program: String,
    /// The command that starts Stormglass on the node, if the agent cannot determine it.
    command: Vec<String>,
    next: AtomicU64,
    messages: mpsc::UnboundedSender<ControllerMessage>,
    shared: Arc<Shared>,
    /// The remote paths of the files uploaded so far.
    uploaded: tokio::sync::Mutex<HashMap<FileVersion, PathBuf>>,
}

/// Identifies a version of a local file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FileVersion {
    path: PathBuf,
    bytes: u64,
    changed: Option<SystemTime>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when `end` is set.
    ended: Notify,
    streams: Streams,
}

#[derive(Default)]
struct State {
    waiting: HashMap<u64, oneshot::Sender<Outcome>>,
    /// Whether shutdown was requested. The agent sends no heartbeats while it cleans up.
    is_shutting_down: bool,
    /// Why the connection ended.
    end: Option<End>,
    /// When the last message arrived before the connection ended.
    last_seen: Option<Instant>,
}

#[derive(Clone, Debug)]
enum End {
    /// The agent exited and listed what it could not clean up.
    Farewell(Vec<String>),
    /// The connection broke or timed out.
    Lost(String),
}

impl End {
    fn reason(&self) -> &str {
        match self {
            End::Farewell(_) => "its agent has exited",
            End::Lost(reason) => reason,
        }
    }
}

impl AgentNode {
    /// Waits for the agent's first message and spawns the connection's tasks on the current runtime.
    /// `on_crash` is called if the server exits unexpectedly.
    ///
    /// # Errors
    /// Fails if no agent of the same version responds.
    pub(crate) async fn attach(pipe: Pipe, name: &str, on_crash: OnCrash) -> Result<Self, AgentError> {
        Self::attach_within(HELLO_LIMIT, pipe, name, on_crash).await
    }

    /// Like [`attach`](Self::attach), with another timeout for the first message.
    pub(crate) async fn attach_within(
        limit: Duration,
        pipe: Pipe,
        name: &str,
        on_crash: OnCrash,
    ) -> Result<Self, AgentError> {
        let mut lines = Lines::new(pipe.reader);
        let hello = match timeout(limit, await_hello(&mut lines, name)).await {
            Ok(hello) => hello?,
            Err(_) => return Err(AgentError::Silent { node: name.to_owned(), said: None }),
        };
        let lease = Duration::from_millis(hello.lease_ms);
        let shared = Arc::new(Shared::default());
        let (messages, written) = mpsc::unbounded_channel();
        tokio::spawn(write_all(pipe.writer, written, heartbeat_interval(lease)));
        let reader = Reader { name: name.to_owned(), shared: Arc::clone(&shared), on_crash };
        tokio::spawn(async move { reader.read_all(lines, lease).await });
        let (name, program, next) = (name.to_owned(), "stormglass".to_owned(), AtomicU64::new(1));
        Ok(AgentNode {
            name,
            hello,
            program,
            command: Vec::new(),
            next,
            messages,
            shared,
            uploaded: Default::default(),
        })
    }

    /// Sets the command that error messages show for running Stormglass on the node.
    #[must_use]
    pub fn with_display_command(mut self, program: String) -> Self {
        self.program = program;
        self
    }

    /// Sets the command that starts Stormglass on the node. The agent cannot determine it when started
    /// through a dynamic loader.
    #[must_use]
    pub fn with_command(mut self, command: Vec<String>) -> Self {
        self.command = command;
        self
    }

    /// Returns the agent's description of itself.
    pub fn hello(&self) -> &Hello {
        &self.hello
    }

    /// Copies the server's log into `into`, and its data directory too if `data` is set. The server and
    /// agent are not affected.
    ///
    /// # Errors
    /// Returns the first error. The other files are still fetched.
    pub async fn fetch(&self, into: &Path, data: bool) -> Result<Fetched, AgentError> {
        let files: Listing = self.ask_for("the list of files", RequestBody::Files {}).await?;
        let mut fetched = Fetched::default();
        let (mut wanted, mut budget) = (BTreeSet::new(), MAX_FETCHED_BYTES);
        for (file, length) in files
            .into_iter()
            .filter(|(file, _)| data || file == LOG || targets::internal::holds_assertions(file))
        {
            match budget.checked_sub(length) {
                Some(left) => {
                    budget = left;
                    wanted.insert(file);
                }
                None => fetched.left_out.push(file),
            }
        }
        let mut failure = None;
        // Fetch the log first.
        let order = wanted.take(LOG).into_iter().chain(wanted.iter().cloned()).collect::<Vec<_>>();
        let fetching =
            order.into_iter().map(|file| async move { (self.fetch_file(into, &file).await, file) });
        let mut fetching = futures_util::stream::iter(fetching).buffer_unordered(FETCH_CONCURRENCY);
        let deadline = Instant::now() + FETCH_LIMIT;
        while let Ok(Some((length, file))) = timeout_at(deadline, fetching.next()).await {
            wanted.remove(&file);
            match length {
                Ok(length) => {
                    fetched.bytes += length;
                    fetched.files += 1;
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        fetched.left_out.extend(wanted);
        failure.map_or(Ok(fetched), Err)
    }

    async fn fetch_file(&self, into: &Path, file: &str) -> Result<u64, AgentError> {
        let failed = |reason: String| self.fetch_error(file, reason);
        let path = Path::new(file);
        if !is_safe_relative_path(path) {
            return Err(failed("the path is outside the node's directory".to_owned()));
        }
        let path = into.join(path);
        if let Some(directory) = path.parent() {
            tokio::fs::create_dir_all(directory).await.map_err(|error| failed(error.to_string()))?;
        }
        let mut copy = tokio::fs::File::create(&path).await.map_err(|error| failed(error.to_string()))?;
        let mut from = 0;
        // Bound the loop, because a log may grow while it is read.
        while from < MAX_FETCHED_BYTES {
            let text: String = self.ask_for(file, RequestBody::Read { path: file.to_owned(), from }).await?;
            let piece = BASE64.decode(text.as_bytes()).map_err(|error| failed(error.to_string()))?;
            copy.write_all(&piece).await.map_err(|error| failed(error.to_string()))?;
            from += piece.len() as u64;
            if (piece.len() as u64) < CHUNK_BYTES {
                break;
            }
        }
        copy.flush().await.map_err(|error| failed(error.to_string()))?;
        Ok(from)
    }

    /// Uploads the files that a server needs and rewrites `spec` to use their remote paths.
    async fn upload_files(&self, mut spec: ProcessSpec) -> Result<ProcessSpec, String> {
        match (&spec.program, self.command.split_first()) {
            (Program::Brought(path), _) => spec.program = Program::Path(self.upload(path).await?),
            (Program::Own, Some((first, rest))) => {
                spec.program = Program::Path(first.into());
                spec.args.splice(..0, rest.iter().cloned());
            }
            _ => {}
        }
        let mut inline_bytes = 0;
        for file in &mut spec.files {
            match &mut file.content {
                FileContent::Copy(path) => *path = self.upload(path).await?,
                FileContent::Text(text) => inline_bytes += text.len(),
                FileContent::Log => {}
            }
        }
        if inline_bytes > MAX_INLINE_BYTES {
            return Err(format!(
                "the server's inline files are too large ({inline_bytes} bytes); use `copy` for large \
                 files"
            ));
        }
        Ok(spec)
    }

    /// Uploads a file unless this version was already uploaded, and returns its remote path.
    async fn upload(&self, path: &Path) -> Result<PathBuf, String> {
        let failed = |reason: &dyn std::fmt::Display| format!("cannot upload {}: {reason}", path.display());
        let mut uploaded = self.uploaded.lock().await;
        let mut file = tokio::fs::File::open(path).await.map_err(|error| failed(&error))?;
        let state = file.metadata().await.map_err(|error| failed(&error))?;
        let version =
            FileVersion { path: path.to_owned(), bytes: state.len(), changed: state.modified().ok() };
        if let Some(remote_path) = uploaded.get(&version) {
            return Ok(remote_path.clone());
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let to = format!("{RESERVED}/brought/{}/{name}", uploaded.len());
        let (mut from, mut remote_path) = (0, None);
        loop {
            let mut piece = Vec::new();
            (&mut file).take(CHUNK_BYTES).read_to_end(&mut piece).await.map_err(|error| failed(&error))?;
            if piece.is_empty() && remote_path.is_some() {
                break;
            }
            let mode = state.permissions().mode() & 0o7777;
            let store = RequestBody::Store { path: to.clone(), from, piece: BASE64.encode(&piece), mode };
            match self.ask(store, ANSWER_LIMIT).await.map_err(|reason| failed(&reason))? {
                Answer::Done(path) => remote_path = path.as_str().map(PathBuf::from),
                Answer::Nothing(reason) | Answer::Cannot(reason) => return Err(failed(&reason)),
            }
            from += piece.len() as u64;
        }
        let remote_path = remote_path.unwrap_or_default();
        uploaded.insert(version, remote_path.clone());
        Ok(remote_path)
    }

    async fn ask_for<T: DeserializeOwned>(&self, what: &str, ask: RequestBody) -> Result<T, AgentError> {
        let answer = self.ask(ask, ANSWER_LIMIT).await.map_err(|reason| self.fetch_error(what, reason))?;
        match answer {
            Answer::Done(value) => {
                serde_json::from_value(value).map_err(|error| self.fetch_error(what, error.to_string()))
            }
            Answer::Nothing(reason) | Answer::Cannot(reason) => Err(self.fetch_error(what, reason)),
        }
    }

    fn fetch_error(&self, file: &str, reason: String) -> AgentError {
        AgentError::Fetch { node: self.name.clone(), file: file.to_owned(), reason }
    }

    /// Asks the agent to clean up and exit, and waits for confirmation.
    ///
    /// # Errors
    /// Fails if cleanup is incomplete or unconfirmed. The error includes the command to finish it.
    pub async fn shut_down(&self) -> Result<(), AgentError> {
        self.shared.state().is_shutting_down = true;
        let _ = self.messages.send(ControllerMessage::Notification(Notification::Leave {}));
        let left = match timeout(SHUTDOWN_LIMIT, self.shared.end()).await {
            Ok(End::Farewell(left)) if left.is_empty() => return Ok(()),
            Ok(End::Farewell(left)) => left.join("; "),
            Ok(End::Lost(reason)) => format!("its agent did not confirm cleanup ({reason})"),
            Err(_) => format!("its agent did not confirm cleanup within {} s", SHUTDOWN_LIMIT.as_secs()),
        };
        let (node, program, dir) = (self.name.clone(), self.program.clone(), self.hello.dir.clone());
        Err(AgentError::Dirty { node, left, program, dir })
    }

    async fn ask(&self, ask: RequestBody, limit: Duration) -> Result<Answer, String> {
        let id = self.next.fetch_add(1, Relaxed);
        let (sender, answer) = oneshot::channel();
        {
            let mut state = self.shared.state();
            if let Some(end) = &state.end {
                return Err(self.unknown(end));
            }
            state.waiting.insert(id, sender);
        }
        let _ = self.messages.send(ControllerMessage::Request(Request { id, ask }));
        let outcome = timeout(limit, answer).await;
        let mut state = self.shared.state();
        state.waiting.remove(&id);
        match outcome {
            Ok(Ok(Outcome::Answer(answer))) => Ok(answer),
            Ok(Ok(Outcome::Error(reason))) => Err(reason),
            Ok(Err(_)) => Err(state.end.as_ref().map_or_else(String::new, |end| self.unknown(end))),
            Err(_) => Err(format!("no answer within {} s; the node's state is unknown", limit.as_secs())),
        }
    }

    fn unknown(&self, end: &End) -> String {
        let reason = end.reason();
        format!(
            "{reason}; the node's state is unknown, and its agent cleans up after {} ms without contact",
            self.hello.lease_ms
        )
    }
}

#[async_trait]
impl Node for AgentNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        let limit = match &task {
            Task::Terminate { grace_ms }
            | Task::Process { action: ProcessAction::Terminate { grace_ms }, .. } => {
                ANSWER_LIMIT + Duration::from_millis(*grace_ms)
            }
            _ => ANSWER_LIMIT,
        };
        let failure = |reason| NodeError { node: self.name.clone(), reason };
        let task = match task {
            Task::Start(spec) => Task::Start(self.upload_files(spec).await.map_err(failure)?),
            Task::Launch(mut task) => {
                task.launch.spec = self.upload_files(task.launch.spec).await.map_err(failure)?;
                Task::Launch(task)
            }
            Task::Keep(task) => return self.keep(task).await.map_err(failure),
            task => task,
        };
        self.ask(RequestBody::Task(task), limit).await.map_err(failure)
    }

    async fn lost(&self) -> NodeLoss {
        let reason = self.shared.end().await.reason().to_owned();
        NodeLoss { reason, last_seen: self.shared.state().last_seen.unwrap_or_else(Instant::now).into_std() }
    }
}

/// Reads up to the agent's first message. Earlier lines may be a shell's banner or error message.
async fn await_hello<R: AsyncRead + Unpin>(lines: &mut Lines<R>, name: &str) -> Result<Hello, AgentError> {
    let node = name.to_owned();
    let mut noise = Vec::new();
    while noise.len() < MAX_NOISE_LINES {
        match lines.next::<AgentMessage>().await {
            Ok(Some(Read::Message(AgentMessage::Report(Report::Hello(hello)))))
                if hello.version == VERSION =>
            {
                return Ok(hello);
            }
            Ok(Some(Read::Message(AgentMessage::Report(Report::Hello(hello))))) => {
                return Err(AgentError::Version { node, theirs: hello.version });
            }
            Ok(Some(Read::Message(AgentMessage::Report(Report::Refusal(reason))))) => {
                return Err(AgentError::Refused { node, reason });
            }
            Ok(Some(Read::Message(_))) => {}
            Ok(Some(Read::Noise(text))) => noise.push(text),
            Ok(None) => break,
            Err(error) => {
                noise.push(error.to_string());
                break;
            }
        }
    }
    Err(AgentError::Silent { node, said: (!noise.is_empty()).then(|| noise.join(" / ")) })
}

/// Writes messages, and heartbeats while idle.
async fn write_all(
    mut writer: Box<dyn AsyncWrite + Send + Unpin>,
    mut messages: mpsc::UnboundedReceiver<ControllerMessage>,
    heartbeat: Duration,
) {
    loop {
        let order = match timeout(heartbeat, messages.recv()).await {
            Ok(Some(order)) => order,
            // The node was dropped. The agent will see EOF.
            Ok(None) => break,
            Err(_) => ControllerMessage::Notification(Notification::Beat {}),
        };
        let text = line(&order);
        if writer.write_all(text.as_bytes()).await.is_err() || writer.flush().await.is_err() {
            // The reader also sees the broken connection and fails the pending requests.
            return;
        }
    }
    let _ = writer.shutdown().await;
}

struct Reader {
    name: String,
    shared: Arc<Shared>,
    on_crash: OnCrash,
}

impl Reader {
    /// Returns the next line, or `None` on a timeout.
    async fn next<R: AsyncRead + Unpin>(
        &self,
        lines: &mut Lines<R>,
        silence: Duration,
    ) -> Option<io::Result<Option<Read<AgentMessage>>>> {
        let next = lines.next();
        tokio::pin!(next);
        match timeout(silence, &mut next).await {
            Err(_) if self.shared.state().is_shutting_down => timeout_in_slices(SHUTDOWN_LIMIT, next).await,
            Err(_) => timeout_in_slices(GRACE, next).await,
            Ok(line) => Some(line),
        }
    }

    async fn read_all<R: AsyncRead + Unpin>(&self, mut lines: Lines<R>, lease: Duration) {
        // After this long, the agent has either exited or lost contact, which makes it exit.
        let silence = 2 * lease;
        let mut last_seen;
        let end = loop {
            last_seen = Instant::now();
            match self.next(&mut lines, silence).await {
                None => break End::Lost(format!("no message from the agent for {} ms", silence.as_millis())),
                Some(Err(error)) => break End::Lost(format!("the connection broke: {error}")),
                Some(Ok(None)) => break End::Lost("the connection was closed".to_owned()),
                Some(Ok(Some(Read::Noise(text)))) => {
                    tracing::warn!(node = self.name, text, "unexpected output from the agent")
                }
                Some(Ok(Some(Read::Message(AgentMessage::Reply(reply))))) => {
                    // The request may have timed out.
                    let waiting = self.shared.state().waiting.remove(&reply.id);
                    let _ = waiting.map(|waiting| waiting.send(reply.outcome));
                }
                Some(Ok(Some(Read::Message(AgentMessage::Report(report))))) => match report {
                    Report::Crash { crashed, log_tail } => (self.on_crash)(&self.name, &crashed, &log_tail),
                    Report::Piece(piece) => self.shared.streams.receive(piece),
                    Report::Refusal(reason) => break End::Lost(reason),
                    Report::Farewell { left } => break End::Farewell(left),
                    Report::Hello(_) | Report::Beat {} => {}
                },
            }
        };
        let mut state = self.shared.state();
        state.end = Some(end);
        state.last_seen = Some(last_seen);
        // Dropping the senders fails the pending requests.
        state.waiting.clear();
        drop(state);
        self.shared.streams.close_all();
        self.shared.ended.notify_waiters();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn end(&self) -> End {
        loop {
            let ended = self.ended.notified();
            if let Some(end) = &self.state().end {
                return end.clone();
            }
            ended.await;
        }
    }
}
