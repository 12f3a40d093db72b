//! What a node is asked while it starts and later: are you ready, are you the primary?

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

/// How long a node may take for one answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);
/// How long a program may take that finds out whether a node is ready: some start a whole machine first.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// So many late answers in a row show a slow `[primary]` command, not a server that is still starting.
const LATE_ANSWERS: u32 = 3;
/// More seconds than this nobody waits for a server.
const MAX_READY_SECONDS: i64 = 3600;
/// How much of a log is looked through at once.
const LOG_CHUNK: u64 = 1 << 20;

/// How a node shows that it serves.
#[derive(Clone, Debug)]
pub enum Ready {
    /// It accepts a connection at this address.
    Tcp(Text),
    /// It answers this URL with a success, and this text if one is given.
    Http { url: Text, contains: Option<Text> },
    /// It writes a line with this in it.
    Log(Text),
    /// This program, run beside the clients, ends well.
    Command(Vec<Text>),
}

impl Ready {
    /// Reads `ready = { … }`.
    ///
    /// # Errors
    /// Anything but one way.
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
                    "write one of tcp = \"address\", http = \"URL\" (with contains = \"…\" if you like), \
                     log = \"part of a line\", command = [\"program\", \"argument\"]",
                ));
            }
        })
    }

    /// Reads for how long a server may take to be ready, if `ready = { … }` says so.
    ///
    /// # Errors
    /// Anything but a number of seconds.
    pub fn within(field: &Field) -> Result<Option<Duration>, FileError> {
        let within = field.table()?.field("within");
        let seconds =
            within.map(|field| field.number(1..=MAX_READY_SECONDS, "number of seconds")).transpose()?;
        Ok(seconds.map(|seconds| Duration::from_secs(seconds.unsigned_abs())))
    }

    /// Complains if it asks for the log of a node whose log cannot be read from here.
    ///
    /// # Errors
    /// Then, and with the other ways.
    pub fn check_log(&self, can_be_read: bool) -> Result<(), FileError> {
        match self {
            Ready::Log(line) if !can_be_read => Err(line.location.error(
                "the logs of nodes in containers and on other hosts cannot be read while they start; \
                 write one of tcp, http, command instead",
            )),
            _ => Ok(()),
        }
    }

    /// The question for one node.
    ///
    /// # Errors
    /// A template that is wrong.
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

/// [`Ready`] for one node.
#[derive(Clone, Debug)]
pub enum ReadyProbe {
    Tcp(String),
    Http { url: Url, contains: Option<String> },
    Log(String),
    Command(Vec<String>),
}

impl ReadyProbe {
    /// Asks once.
    ///
    /// # Errors
    /// Why it is not ready, in words.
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
                Err(format!("http://{}{} answered {} {body:?}", url.0, url.1, answer.status))
            }
            ReadyProbe::Log(line) => log.ok_or("its log cannot be read from here")?.find(line),
            ReadyProbe::Command(command) => match within(COMMAND_TIMEOUT, run(command, dir))
                .await
                .map_err(|reason| format!("the `ready` command: {reason}"))?
            {
                (true, _) => Ok(()),
                // Its arguments may be secrets.
                (false, output) => {
                    // Warnings and stack traces come first, the cause last.
                    let cause = output.trim().lines().next_back().unwrap_or_default();
                    Err(format!("`{}` failed: {cause}", command[0]))
                }
            },
        }
    }
}

/// Who is the primary, where the client's protocol does not tell.
#[derive(Debug)]
pub struct Primary {
    ask: PrimaryQuery,
    /// An expression over `status`, `text` and `json` that is true of the primary.
    when: Option<Text>,
    health: Mutex<CommandHealth>,
}

/// What is known about a `[primary]` command until it has answered in time.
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
    /// Reads `[primary]`.
    ///
    /// # Errors
    /// Anything but one way.
    pub fn read(field: &Field) -> Result<Self, FileError> {
        let table = field.table_of(&["http", "command", "when"])?;
        let ask = match (table.text("http")?, table.texts("command")?) {
            (Some(url), None) => PrimaryQuery::Http(url),
            (None, Some(command)) => PrimaryQuery::Command(command),
            _ => {
                return Err(field
                    .location
                    .error("write either http = \"URL\" or command = [\"program\", \"argument\"]"));
            }
        };
        Ok(Primary { ask, when: table.text("when")?, health: Mutex::default() })
    }

    /// The templates for one node are right.
    ///
    /// # Errors
    /// The first that is not.
    pub fn check(&self, templates: &Templates, scope: &Scope) -> Result<(), FileError> {
        match &self.ask {
            PrimaryQuery::Http(url) => url_of(url, templates, scope).map(drop)?,
            PrimaryQuery::Command(command) => templates.render_all(command, scope).map(drop)?,
        }
        self.when.as_ref().map_or(Ok(()), |when| templates.check_expression(when))
    }

    /// Asks a node whether it is the primary.
    ///
    /// # Errors
    /// In words, when it does not answer.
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

    /// Why the command is of no use, once that is certain.
    pub(super) fn defect(&self) -> Option<String> {
        self.health().defect.clone()
    }

    /// Until the command has worked once it may run past its limit, which distinguishes it from a silent server.
    async fn run_in_time(&self, command: &[String], dir: &Path) -> Result<(bool, String), String> {
        // Its arguments may be secrets.
        let subject = format!("the [primary] command `{}`", command.first().map_or("", String::as_str));
        let limit = if self.health().passed { RESPONSE_TIMEOUT } else { COMMAND_TIMEOUT };
        let began = Instant::now();
        let Ok(answer) = timeout(limit, run(command, dir)).await else {
            return Err(format!("{subject} did not end within {} ms", limit.as_millis()));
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
            "{subject} took {} ms, and the limit is {} ms; use a faster program, or ask with http = \"URL\"",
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

/// What an answer is called in expressions: `status`, `text`, and `json` if it is that.
pub fn response_variables(status: u16, text: &str) -> Vec<(&'static str, Value)> {
    let json: Option<serde_json::Value> = serde_json::from_str(text).ok();
    let json = json.map(|json| ("json", Value::from(Serde(json))));
    let names = [("status", Value::from(status)), ("text", Value::from(text.trim()))];
    names.into_iter().chain(json).collect()
}

/// The answer, if it comes in time.
///
/// # Errors
/// In words, when it does not come, or is one.
pub async fn with_timeout<T, E: ToString>(answer: impl Future<Output = Result<T, E>>) -> Result<T, String> {
    within(RESPONSE_TIMEOUT, answer).await
}

async fn within<T, E: ToString>(
    limit: Duration,
    answer: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    match timeout(limit, answer).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no answer within {} ms", limit.as_millis())),
    }
}

async fn get((address, path): &Url) -> Result<HttpResponse, String> {
    let answer = async { WebConnection::open(address).await?.ask(&HttpRequest::get(path)).await };
    answer.await.map_err(|error| format!("http://{address}{path}: {error}"))
}

/// Whether a program ended well, and what it said.
async fn run(command: &[String], dir: &Path) -> Result<(bool, String), String> {
    let (name, args) = command.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(name);
    command.args(args).current_dir(dir);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process =
        Subprocess::start(&mut command).map_err(|error| format!("cannot start `{name}`: {error}"))?;
    let (stdout, stderr) = (process.child.stdout.take(), process.child.stderr.take());
    // What it leaves behind holds its streams open, and ends with it.
    let (status, output, errors) = tokio::join!(process.wait(), read_all(stdout), read_all(stderr));
    let status = status.map_err(|error| format!("`{name}`: {error}"))?;
    let output = if output.is_empty() { errors } else { output };
    Ok((status.success(), String::from_utf8_lossy(&output).into_owned()))
}

/// What comes out of a stream until it ends.
async fn read_all(stream: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut all = Vec::new();
    if let Some(mut stream) = stream {
        // What came before an error was said all the same.
        let _ = stream.read_to_end(&mut all).await;
    }
    all
}

/// What a server has written since it was started.
#[derive(Debug)]
pub struct LogWatch {
    path: PathBuf,
    /// What comes before this has been looked through, or is of an earlier start.
    from: u64,
    found: bool,
    /// Where the log ended when the line had been found and the server was to be started again. It runs
    /// on if it was not down, and does not write that line twice.
    ended_at: Option<u64>,
}

impl LogWatch {
    /// Looks at what is written to this log from now on.
    pub fn from_now(path: PathBuf) -> Self {
        let from = end_of(&path);
        LogWatch { path, from, found: false, ended_at: None }
    }

    /// The same for a server that may have been started, or was running already.
    #[must_use]
    pub fn again(&self) -> Self {
        let now = Self::from_now(self.path.clone());
        let found = self.found || self.ended_at == Some(now.from);
        LogWatch { ended_at: found.then_some(now.from), ..now }
    }

    fn find(&mut self, text: &str) -> Result<(), String> {
        // A server that starts has something to say; this one has been silent.
        if !self.found && self.ended_at == Some(end_of(&self.path)) {
            return Ok(());
        }
        let read_error = |error: std::io::Error| format!("{}: {error}", self.path.display());
        while !self.found {
            let mut file = File::open(&self.path).map_err(read_error)?;
            file.seek(SeekFrom::Start(self.from)).map_err(read_error)?;
            let mut bytes = Vec::new();
            file.take(LOG_CHUNK).read_to_end(&mut bytes).map_err(read_error)?;
            // The rest of a line may be yet to come; one without an end is not waited for.
            let end = bytes.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1);
            let whole = if end == 0 && bytes.len() as u64 == LOG_CHUNK { bytes.len() } else { end };
            if whole == 0 {
                return Err(format!("no line with `{text}` in its log yet"));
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
    fn a_line_of_an_earlier_start_does_not_count_nor_does_half_a_line() {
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
        assert_eq!(watch.find("ready to serve"), Ok(()), "once seen it stays so");

        let mut watch = watch.again().again();
        assert_eq!(watch.find("ready to serve"), Ok(()), "it was running, and has nothing to say");
        writeln!(log, "starting").unwrap();
        assert!(watch.find("ready to serve").is_err(), "it was started anew");
        assert!(watch.again().find("ready to serve").is_err());
    }
}
