//! Probes that find out whether a node is ready and whether it is the primary.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use minijinja::value::{Serde, Value};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::fields::{Field, FileError, Text};
use super::template::{Scope, Templates};
use crate::clients::web::{HttpRequest, HttpResponse, WebConnection, split_url};
use crate::subprocess::Subprocess;

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);
/// The timeout for a readiness command. It is long because some commands start a virtual machine such as
/// the JVM.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// This many consecutive late answers indicate a slow `[primary]` command rather than a starting server.
const LATE_ANSWERS: u32 = 3;
const MAX_READY_SECONDS: i64 = 3600;
/// The number of log bytes to scan at a time.
const LOG_CHUNK: u64 = 1 << 20;

/// The condition under which a node is ready.
#[derive(Clone, Debug)]
pub enum Ready {
    /// The node accepts a connection at this address.
    Tcp(Text),
    /// The URL returns a 2xx status, and the body includes `contains` if that is given.
    Http { url: Text, contains: Option<Text> },
    /// The node logs a line that contains this text.
    Log(Text),
    /// This command, run on the clients' machine, exits successfully.
    Command(Vec<Text>),
}

impl Ready {
    /// Parses `ready = { … }`, which must contain exactly one condition.
    pub fn read(field: &Field) -> Result<Self, FileError> {
        let table = field.table_of(&["tcp", "http", "contains", "log", "command", "within"])?;
        let (tcp, http, log) = (table.text("tcp")?, table.text("http")?, table.text("log")?);
        let contains = table.text("contains")?;
        Ok(match (tcp, http, log, table.texts("command")?) {
            (Some(address), None, None, None) if contains.is_none() => Ready::Tcp(address),
            (None, Some(url), None, None) => Ready::Http { url, contains },
            (None, None, Some(line), None) if contains.is_none() => Ready::Log(line),
            (None, None, None, Some(command)) if contains.is_none() => Ready::Command(command),
            _ => {
                return Err(field.location.error(
                    "expected exactly one of tcp = \"address\", http = \"URL\" (optionally with \
                     contains = \"…\"), log = \"part of a line\", command = [\"program\", \"argument\"]",
                ));
            }
        })
    }

    /// Parses the optional timeout `ready.within`, in seconds.
    pub fn within(field: &Field) -> Result<Option<Duration>, FileError> {
        let within = field.table()?.field("within");
        let seconds =
            within.map(|field| field.number(1..=MAX_READY_SECONDS, "number of seconds")).transpose()?;
        Ok(seconds.map(|seconds| Duration::from_secs(seconds.unsigned_abs())))
    }

    /// Rejects a `log` condition if the harness cannot read the node's log.
    pub fn check_log(&self, can_be_read: bool) -> Result<(), FileError> {
        match self {
            Ready::Log(line) if !can_be_read => Err(line.location.error(
                "the logs of nodes in containers or on remote hosts cannot be read during startup; use \
                 tcp, http or command instead",
            )),
            _ => Ok(()),
        }
    }

    /// Renders the probe for one node.
    pub fn render(&self, templates: &Templates, scope: &Scope) -> Result<ReadyProbe, FileError> {
        Ok(match self {
            Ready::Tcp(address) => ReadyProbe::Tcp(templates.render(address, scope)?),
            Ready::Http { url, contains } => ReadyProbe::Http {
                url: url_of(url, templates, scope)?,
                contains: contains.as_ref().map(|text| templates.render(text, scope)).transpose()?,
            },
            Ready::Log(line) => ReadyProbe::Log(templates.render(line, scope)?),
            Ready::Command(command) => ReadyProbe::Command(templates.render_all(command, scope)?),
        })
    }
}

/// An address and a path.
type Url = (String, String);

fn url_of(url: &Text, templates: &Templates, scope: &Scope) -> Result<Url, FileError> {
    split_url(&templates.render(url, scope)?).map_err(|reason| url.location.error(reason))
}

/// A [`Ready`] condition rendered for one node.
#[derive(Clone, Debug)]
pub enum ReadyProbe {
    Tcp(String),
    Http { url: Url, contains: Option<String> },
    Log(String),
    Command(Vec<String>),
}

impl ReadyProbe {
    /// Runs the probe once. The error says why the node is not ready.
    pub async fn ask(&self, log: Option<&mut LogWatch>, dir: &Path) -> Result<(), String> {
        match self {
            ReadyProbe::Tcp(address) => with_timeout(TcpStream::connect(address))
                .await
                .map(drop)
                .map_err(|error| format!("{address}: {error}")),
            ReadyProbe::Http { url, contains } => {
                let answer = with_timeout(get(url)).await?;
                let contained = contains.as_deref().is_none_or(|text| answer.body.contains(text));
                if answer.is_success() && contained {
                    return Ok(());
                }
                let body: String = answer.body.chars().take(200).collect();
                Err(format!("http://{}{} returned {} {body:?}", url.0, url.1, answer.status))
            }
            ReadyProbe::Log(line) => log.ok_or("the node's log is not accessible")?.find(line),
            ReadyProbe::Command(command) => match within(COMMAND_TIMEOUT, run(command, dir))
                .await
                .map_err(|reason| format!("the `ready` command: {reason}"))?
            {
                (true, _) => Ok(()),
                // Omit the arguments, which may contain secrets.
                (false, output) => {
                    // Warnings and stack traces come first, the cause last.
                    let cause = output.trim().lines().next_back().unwrap_or_default();
                    Err(format!("`{}` failed: {cause}", command[0]))
                }
            },
        }
    }
}

/// The `[primary]` probe, for protocols that cannot report a node's role.
#[derive(Debug)]
pub struct Primary {
    ask: PrimaryQuery,
    /// An expression over `status`, `text` and `json` that is true for the primary.
    when: Option<Text>,
    health: Mutex<CommandHealth>,
}

/// Tracks a `[primary]` command until it first succeeds in time.
#[derive(Debug, Default)]
struct CommandHealth {
    passed: bool,
    late_answers: u32,
    last_late_answer: Option<Instant>,
    defect: Option<String>,
}

#[derive(Debug)]
enum PrimaryQuery {
    Http(Text),
    Command(Vec<Text>),
}

impl Primary {
    /// Parses `[primary]`, which must contain either `http` or `command`.
    pub fn read(field: &Field) -> Result<Self, FileError> {
        let table = field.table_of(&["http", "command", "when"])?;
        let ask = match (table.text("http")?, table.texts("command")?) {
            (Some(url), None) => PrimaryQuery::Http(url),
            (None, Some(command)) => PrimaryQuery::Command(command),
            _ => {
                return Err(field
                    .location
                    .error("expected either http = \"URL\" or command = [\"program\", \"argument\"]"));
            }
        };
        Ok(Primary { ask, when: table.text("when")?, health: Mutex::default() })
    }

    /// Checks the templates for one node.
    pub fn check(&self, templates: &Templates, scope: &Scope) -> Result<(), FileError> {
        match &self.ask {
            PrimaryQuery::Http(url) => url_of(url, templates, scope).map(drop)?,
            PrimaryQuery::Command(command) => templates.render_all(command, scope).map(drop)?,
        }
        self.when.as_ref().map_or(Ok(()), |when| templates.check_expression(when))
    }

    /// Returns whether a node is the primary. Fails if the node does not respond.
    pub async fn ask(&self, templates: &Templates, scope: &Scope, dir: &Path) -> Result<bool, String> {
        let to_message = |error: FileError| error.to_string();
        let (status, success, text) = match &self.ask {
            PrimaryQuery::Http(url) => {
                let answer = with_timeout(get(&url_of(url, templates, scope).map_err(to_message)?)).await;
                let answer = answer.map_err(|reason| format!("the [primary] request: {reason}"))?;
                (answer.status, answer.is_success(), answer.body)
            }
            PrimaryQuery::Command(command) => {
                let command = templates.render_all(command, scope).map_err(to_message)?;
                let (success, output) = self.run_in_time(&command, dir).await?;
                (u16::from(!success), success, output)
            }
        };
        match &self.when {
            None => Ok(success),
            Some(when) => {
                let answer = scope.with(response_variables(status, &text));
                Ok(templates.evaluate(when, &answer).map_err(to_message)?.is_true())
            }
        }
    }

    /// Returns why the command is unusable, once that is certain.
    pub(super) fn defect(&self) -> Option<String> {
        self.health().defect.clone()
    }

    /// Runs the command. Until its first success it may exceed its timeout, so that a slow command can
    /// be distinguished from an unresponsive server.
    async fn run_in_time(&self, command: &[String], dir: &Path) -> Result<(bool, String), String> {
        // Omit the arguments, which may contain secrets.
        let subject = format!("the [primary] command `{}`", command.first().map_or("", String::as_str));
        let limit = if self.health().passed { RESPONSE_TIMEOUT } else { COMMAND_TIMEOUT };
        let began = Instant::now();
        let Ok(answer) = timeout(limit, run(command, dir)).await else {
            return Err(format!("{subject} did not exit within {} ms", limit.as_millis()));
        };
        let mut health = self.health();
        let answer = answer.map_err(|reason| format!("the [primary] command: {reason}"));
        if health.passed {
            return answer;
        }
        let (success, output) = answer.inspect_err(|reason| health.defect = Some(reason.clone()))?;
        if began.elapsed() <= RESPONSE_TIMEOUT {
            *health = CommandHealth { passed: success, ..CommandHealth::default() };
            return Ok((success, output));
        }
        let reason = format!(
            "{subject} took {} ms, and the limit is {} ms; use a faster program or http = \"URL\"",
            began.elapsed().as_millis(),
            RESPONSE_TIMEOUT.as_millis()
        );
        // Overlapping calls may all have waited for the same election.
        if success && health.last_late_answer.is_none_or(|last| last <= began) {
            health.late_answers += 1;
            health.last_late_answer = Some(Instant::now());
            health.defect = (health.late_answers >= LATE_ANSWERS).then(|| reason.clone());
        }
        Err(reason)
    }

    fn health(&self) -> MutexGuard<'_, CommandHealth> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the expression variables for a response: `status`, `text`, and `json` if the body is JSON.
pub fn response_variables(status: u16, text: &str) -> Vec<(&'static str, Value)> {
    let json: Option<serde_json::Value> = serde_json::from_str(text).ok();
    let json = json.map(|json| ("json", Value::from(Serde(json))));
    let names = [("status", Value::from(status)), ("text", Value::from(text.trim()))];
    names.into_iter().chain(json).collect()
}

/// Awaits `answer` for at most [`RESPONSE_TIMEOUT`].
pub async fn with_timeout<T, E: ToString>(answer: impl Future<Output = Result<T, E>>) -> Result<T, String> {
    within(RESPONSE_TIMEOUT, answer).await
}

async fn within<T, E: ToString>(
    limit: Duration,
    answer: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    match timeout(limit, answer).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no response within {} ms", limit.as_millis())),
    }
}

async fn get((address, path): &Url) -> Result<HttpResponse, String> {
    let answer = async { WebConnection::open(address).await?.ask(&HttpRequest::get(path)).await };
    answer.await.map_err(|error| format!("http://{address}{path}: {error}"))
}

/// Runs a command. Returns whether it succeeded, and its standard output (or standard error if that is
/// empty).
async fn run(command: &[String], dir: &Path) -> Result<(bool, String), String> {
    let (name, args) = command.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(name);
    command.args(args).current_dir(dir);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process =
        Subprocess::start(&mut command).map_err(|error| format!("cannot start `{name}`: {error}"))?;
    let (stdout, stderr) = (process.child.stdout.take(), process.child.stderr.take());
    // Leftover child processes could hold the pipes open, but `wait` kills them.
    let (status, output, errors) = tokio::join!(process.wait(), read_all(stdout), read_all(stderr));
    let status = status.map_err(|error| format!("`{name}`: {error}"))?;
    let output = if output.is_empty() { errors } else { output };
    Ok((status.success(), String::from_utf8_lossy(&output).into_owned()))
}

async fn read_all(stream: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut all = Vec::new();
    if let Some(mut stream) = stream {
        // Output received before an error is still useful.
        let _ = stream.read_to_end(&mut all).await;
    }
    all
}

/// Searches the log output that a server has written since its last start.
#[derive(Debug)]
pub struct LogWatch {
    path: PathBuf,
    /// The offset to resume at. Earlier output was already searched or belongs to a previous start.
    from: u64,
    found: bool,
    /// The log size when a start was requested for a server that had been ready. If the server was still
    /// running, it will not log the line again.
    ended_at: Option<u64>,
}

impl LogWatch {
    /// Starts watching at the current end of the log.
    pub fn from_now(path: PathBuf) -> Self {
        let from = end_of(&path);
        LogWatch { path, from, found: false, ended_at: None }
    }

    /// Returns a new watch for a server that is either restarting or still running.
    #[must_use]
    pub fn again(&self) -> Self {
        let now = Self::from_now(self.path.clone());
        let found = self.found || self.ended_at == Some(now.from);
        LogWatch { ended_at: found.then_some(now.from), ..now }
    }

    fn find(&mut self, text: &str) -> Result<(), String> {
        // A restarted server would have logged something, so this one is still running.
        if !self.found && self.ended_at == Some(end_of(&self.path)) {
            return Ok(());
        }
        let read_error = |error: std::io::Error| format!("{}: {error}", self.path.display());
        while !self.found {
            let mut file = File::open(&self.path).map_err(read_error)?;
            file.seek(SeekFrom::Start(self.from)).map_err(read_error)?;
            let mut bytes = Vec::new();
            file.take(LOG_CHUNK).read_to_end(&mut bytes).map_err(read_error)?;
            // Leave a partial last line for the next call, unless it fills the whole chunk.
            let end = bytes.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1);
            let whole = if end == 0 && bytes.len() as u64 == LOG_CHUNK { bytes.len() } else { end };
            if whole == 0 {
                return Err(format!("the log has no line with `{text}` yet"));
            }
            self.from += whole as u64;
            self.found = String::from_utf8_lossy(&bytes[..whole]).lines().any(|line| line.contains(text));
        }
        Ok(())
    }
}

fn end_of(log: &Path) -> u64 {
    std::fs::metadata(log).map_or(0, |file| file.len())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn log_probe_ignores_old_and_partial_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.log");
        let mut log = File::create(&path).unwrap();
        writeln!(log, "ready to serve").unwrap();
        let mut watch = LogWatch::from_now(path);
        assert!(watch.find("ready").unwrap_err().contains("`ready`"));
        write!(log, "starting\nready to").unwrap();
        assert!(watch.find("ready").is_err());
        writeln!(log, " serve").unwrap();
        assert_eq!(watch.find("ready to serve"), Ok(()));
        assert_eq!(watch.find("ready to serve"), Ok(()), "a match is remembered");

        let mut watch = watch.again().again();
        assert_eq!(watch.find("ready to serve"), Ok(()), "the server kept running");
        writeln!(log, "starting").unwrap();
        assert!(watch.find("ready to serve").is_err(), "the server restarted");
        assert!(watch.again().find("ready to serve").is_err());
    }
}
