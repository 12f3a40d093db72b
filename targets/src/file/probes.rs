//! Probes that find out whether a node is ready and whether it is the primary.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use minijinja::value::{Serde, Value};
use tokio::time::timeout;
use workloads::internal::{Field, FileError, Text};

use super::command::run;
use super::template::{Scope, Templates};
use crate::clients::web::{HttpRequest, HttpResponse, WebConnection, split_url};

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);
/// The share of the timeout of operations that a status may take. By default, that gives [`RESPONSE_TIMEOUT`].
const STATUS_SHARE_PERCENT: u32 = 40;
/// One status that hangs must not use up the wait for a server's start.
const MAX_STATUS_TIMEOUT: Duration = Duration::from_secs(4);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The default timeout for a readiness command. It is long because some commands start a JVM.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// This many consecutive late answers indicate a slow `[primary]` command rather than a starting server.
const LATE_ANSWERS: u32 = 3;
const PRIMARY_WITHIN: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(10);
const RAISE_PRIMARY: &str = "`within = SECONDS` in [primary] raises the limit";
/// The number of log bytes to scan at a time.
const LOG_CHUNK: u64 = 1 << 20;

/// The condition under which a node is ready.
#[derive(Clone, Debug)]
pub enum Ready {
    /// The node accepts a connection at this address.
    Tcp(Text),
    /// The URL returns a 2xx status, and the body includes `contains` if that is given.
    Http { url: Text, contains: Option<Text>, timeout: Duration },
    /// The node logs a line that contains this text.
    Log(Text),
    /// This command, run on the clients' machine, exits successfully and prints `contains` if that is given.
    Command { command: Vec<Text>, contains: Option<Text>, timeout: Duration },
}

impl Ready {
    /// Parses `ready = { … }`, which has one condition, or only a time limit for the usual one.
    pub fn read(field: &Field) -> Result<Option<Self>, FileError> {
        if matches!(field.entries()?, [(name, _)] if name == "within") {
            return Ok(None);
        }
        let table = field.table(&["tcp", "http", "contains", "log", "command", "within", "timeout"])?;
        let timeout = if table.get("http").is_some() { RESPONSE_TIMEOUT } else { COMMAND_TIMEOUT };
        Self::from_table(table, timeout).map(Some)
    }

    /// Parses the condition of a table. `timeout` is the default limit for one attempt.
    pub(super) fn from_table(table: &Field, timeout: Duration) -> Result<Self, FileError> {
        let (tcp, http, log) = (table.text_of("tcp")?, table.text_of("http")?, table.text_of("log")?);
        let contains = table.text_of("contains")?;
        let timeout = table.duration_of("timeout", durations::TIMEOUT)?.unwrap_or(timeout);
        Ok(match (tcp, http, log, table.get("command")) {
            (Some(address), None, None, None) if contains.is_none() => Ready::Tcp(address),
            (None, Some(url), None, None) => Ready::Http { url, contains, timeout },
            (None, None, Some(line), None) if contains.is_none() => Ready::Log(line),
            (None, None, None, Some(command)) => Self::command(command, contains, timeout)?,
            _ => {
                return Err(table.at.error(
                    "expected exactly one of tcp = \"address\", http = \"URL\", command = [\"program\", \
                     \"argument\"] or, in `ready`, log = \"part of a line\"; only http and command take \
                     contains = \"…\"",
                ));
            }
        })
    }

    pub(super) fn command(
        field: &Field,
        contains: Option<Text>,
        timeout: Duration,
    ) -> Result<Self, FileError> {
        let command = field.texts()?;
        if command.is_empty() {
            return Err(field.at.error("the command is empty; expected [\"program\", \"argument\"]"));
        }
        Ok(Ready::Command { command, contains, timeout })
    }

    /// Parses the optional time limit `within`.
    pub fn within(field: &Field) -> Result<Option<Duration>, FileError> {
        field.duration_of("within", durations::TIMEOUT)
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
        let optional =
            |text: &Option<Text>| text.as_ref().map(|text| templates.render(text, scope)).transpose();
        Ok(match self {
            Ready::Tcp(address) => ReadyProbe::Tcp(templates.render(address, scope)?),
            Ready::Http { url, contains, timeout } => ReadyProbe::Http {
                url: url_of(url, templates, scope)?,
                contains: optional(contains)?,
                timeout: *timeout,
            },
            Ready::Log(line) => ReadyProbe::Log(templates.render(line, scope)?),
            Ready::Command { command, contains, timeout } => ReadyProbe::Command {
                command: templates.render_all(command, scope)?,
                contains: optional(contains)?,
                timeout: *timeout,
            },
        })
    }
}

/// An address and a path.
type Url = (String, String);

fn url_of(url: &Text, templates: &Templates, scope: &Scope) -> Result<Url, FileError> {
    split_url(&templates.render(url, scope)?).map_err(|reason| url.location.error(reason))
}

/// A [`Ready`] condition rendered for one node.
#[derive(Clone, Debug, PartialEq)]
pub enum ReadyProbe {
    Tcp(String),
    Http { url: Url, contains: Option<String>, timeout: Duration },
    Log(String),
    Command { command: Vec<String>, contains: Option<String>, timeout: Duration },
}

/// The result of running a probe once.
pub(super) struct Attempt {
    /// The error says why the condition does not hold.
    pub outcome: Result<(), String>,
    /// What the command printed or the server answered.
    pub output: String,
    /// The standard output or the body, unmasked.
    pub answer: String,
}

/// What the result of a probe must not show.
#[derive(Clone, Copy, Default)]
pub(super) struct Hidden<'a> {
    pub secrets: &'a [String],
    /// Whether the output has secrets that are not known yet.
    pub answer: bool,
}

impl ReadyProbe {
    /// Runs the probe once. The error says why the node is not ready.
    pub async fn ask(&self, log: Option<&mut LogWatch>, dir: &Path) -> Result<(), String> {
        self.attempt(log, dir, Hidden::default()).await?.outcome
    }

    /// Runs the probe once and masks what is `hidden` in the result. Fails if the probe itself cannot run.
    pub(super) async fn attempt(
        &self,
        log: Option<&mut LogWatch>,
        dir: &Path,
        hidden: Hidden<'_>,
    ) -> Result<Attempt, String> {
        let mask =
            |text: String| hidden.secrets.iter().fold(text, |text, secret| text.replace(secret, "***"));
        let shown = |text: &str| {
            if hidden.answer && !text.is_empty() { "***\n".to_owned() } else { mask(text.to_owned()) }
        };
        let has = |text: &str, part: &Option<String>| part.as_ref().is_none_or(|part| text.contains(part));
        let late = |what: String, limit: &Duration| {
            Err(format!("{what} within {} s, which `timeout = SECONDS` raises", limit.as_secs_f64()))
        };
        let (mut output, mut raw) = (String::new(), String::new());
        let outcome = match self {
            ReadyProbe::Tcp(address) => within(RESPONSE_TIMEOUT, "", crate::io::transport::connect(address))
                .await
                .map(drop)
                .map_err(|error| format!("{address}: {error}")),
            ReadyProbe::Http { url, contains, timeout: limit } => match timeout(*limit, get(url)).await {
                Err(_) => late(format!("http://{}{} did not respond", url.0, url.1), limit),
                Ok(answer) => answer.and_then(|answer| {
                    let holds = answer.is_success() && has(&answer.body, contains);
                    // An error response has the cause, and no new secret.
                    output =
                        if answer.is_success() { shown(&answer.body) } else { mask(answer.body.clone()) };
                    raw = answer.body;
                    let body: String = output.chars().take(200).collect();
                    holds
                        .then_some(())
                        .ok_or(format!("http://{}{} returned {} {body:?}", url.0, url.1, answer.status))
                }),
            },
            ReadyProbe::Log(line) => log.ok_or("the node's log is not accessible")?.find(line),
            ReadyProbe::Command { command, contains, timeout: limit } => {
                let mut ran = run(command, dir, *limit).await?;
                // Omit the arguments, which may contain secrets.
                let (name, has_text) = (&command[0], has(&ran.stdout, contains));
                raw = ran.stdout;
                (ran.stdout, ran.stderr) = (shown(&raw), mask(ran.stderr));
                output = format!("{}{}", ran.stdout, ran.stderr);
                match (ran.status, contains) {
                    (None, _) => late(format!("`{name}` did not exit"), limit),
                    (Some(status), _) if !status.success() => {
                        Err(format!("`{name}` failed: {}", ran.cause()))
                    }
                    (_, Some(text)) if !has_text => {
                        Err(format!("`{name}` did not print `{text}`: {}", ran.cause()))
                    }
                    _ => Ok(()),
                }
            }
        };
        Ok(Attempt { outcome: outcome.map_err(mask), output, answer: raw })
    }
}

/// The `[primary]` probe, for protocols that cannot report a node's role.
#[derive(Debug)]
pub struct Primary {
    ask: PrimaryQuery,
    /// An expression over `status`, `text` and `json` that is true for the primary.
    when: Option<Text>,
    /// The time limit for one answer.
    limit: Duration,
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
        let table = field.table(&["http", "command", "when", "within"])?;
        let ask = match (table.text_of("http")?, table.texts_of("command")?) {
            (Some(url), None) => PrimaryQuery::Http(url),
            (None, Some(command)) => PrimaryQuery::Command(command),
            _ => {
                return Err(field
                    .at
                    .error("expected either http = \"URL\" or command = [\"program\", \"argument\"]"));
            }
        };
        let limit = table.duration_of("within", PRIMARY_WITHIN)?.unwrap_or(RESPONSE_TIMEOUT);
        Ok(Primary { ask, limit, when: table.text_of("when")?, health: Mutex::default() })
    }

    /// Checks the templates for one node.
    pub fn check(&self, templates: &Templates, scope: &Scope) -> Result<(), FileError> {
        match &self.ask {
            PrimaryQuery::Http(url) => url_of(url, templates, scope).map(drop)?,
            PrimaryQuery::Command(command) => templates.render_all(command, scope).map(drop)?,
        }
        self.when.as_ref().map_or(Ok(()), |when| templates.check_expression(when, scope, &RESPONSE_NAMES))
    }

    /// Returns whether a node is the primary. Fails if the node does not respond.
    pub async fn ask(&self, templates: &Templates, scope: &Scope, dir: &Path) -> Result<bool, String> {
        let to_message = |error: FileError| error.to_string();
        let (status, success, text) = match &self.ask {
            PrimaryQuery::Http(url) => {
                let answer =
                    timeout(self.limit, get(&url_of(url, templates, scope).map_err(to_message)?)).await;
                let late =
                    |_| Err(format!("no response within {} ms; {RAISE_PRIMARY}", self.limit.as_millis()));
                let answer = answer.unwrap_or_else(late);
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
        let limit = if self.health().passed { self.limit } else { COMMAND_TIMEOUT };
        let began = Instant::now();
        let answer = match run(command, dir, limit).await {
            Ok(ran) => {
                let late =
                    || format!("{subject} did not exit within {} ms; {RAISE_PRIMARY}", limit.as_millis());
                let success = ran.status.ok_or_else(late)?.success();
                Ok((success, if ran.stdout.is_empty() { ran.stderr } else { ran.stdout }))
            }
            Err(reason) => Err(format!("the [primary] command: {reason}")),
        };
        let mut health = self.health();
        if health.passed {
            return answer;
        }
        let (success, output) = answer.inspect_err(|reason| health.defect = Some(reason.clone()))?;
        if began.elapsed() <= self.limit {
            *health = CommandHealth { passed: success, ..CommandHealth::default() };
            return Ok((success, output));
        }
        let reason = format!(
            "{subject} took {} ms, and the limit is {} ms; {RAISE_PRIMARY}",
            began.elapsed().as_millis(),
            self.limit.as_millis()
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

pub(super) const RESPONSE_NAMES: [&str; 3] = ["status", "text", "json"];

/// Returns the expression variables for a response: `status`, `text`, and `json` if the body is JSON.
pub fn response_variables(status: u16, text: &str) -> Vec<(&'static str, Value)> {
    let json: Option<serde_json::Value> = serde_json::from_str(text).ok();
    let json = json.map(|json| ("json", Value::from(Serde(json))));
    let names = [("status", Value::from(status)), ("text", Value::from(text.trim()))];
    names.into_iter().chain(json).collect()
}

/// Awaits a server's status. Each request opens a connection, so a server that is slow to accept one needs the longer
/// timeout here too.
pub async fn with_status_timeout<T, E: ToString>(
    op_timeout: Duration,
    status: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    // Over a route, a login may hash its password at a pooler and at its server.
    let least = if crate::io::route::installed().is_some() { LOGIN_TIMEOUT } else { RESPONSE_TIMEOUT };
    let limit = (op_timeout / 100 * STATUS_SHARE_PERCENT).clamp(least, MAX_STATUS_TIMEOUT);
    let remedy = if limit < MAX_STATUS_TIMEOUT { ", which a longer --op-timeout raises" } else { "" };
    within(limit, remedy, status).await
}

async fn within<T, E: ToString>(
    limit: Duration,
    remedy: &str,
    answer: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    match timeout(limit, answer).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no response within {} ms{remedy}", limit.as_millis())),
    }
}

async fn get((address, path): &Url) -> Result<HttpResponse, String> {
    let answer = async { WebConnection::connect(address, None).await?.fetch(&HttpRequest::get(path)).await };
    answer.await.map_err(|error| format!("http://{address}{path}: {error}"))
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

    #[tokio::test(start_paused = true)]
    async fn a_longer_timeout_of_operations_gives_a_slow_server_time_for_its_status() {
        let status = async || {
            tokio::time::sleep(Duration::from_millis(1500)).await;
            Ok::<(), String>(())
        };
        let error = with_status_timeout(Duration::from_secs(2), status()).await.unwrap_err();
        assert_eq!(error, "no response within 800 ms, which a longer --op-timeout raises");
        assert_eq!(with_status_timeout(Duration::from_secs(5), status()).await, Ok(()));
        let silent =
            with_status_timeout(Duration::from_secs(60), std::future::pending::<Result<(), String>>());
        assert_eq!(silent.await.unwrap_err(), "no response within 4000 ms");
    }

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
