//! The protocol between the controller and an agent: one JSON value per line.
//!
//! ```text
//! agent       {"hello":{"version":"0.1.0","name":"n1","lease_ms":5000,…}}
//! controller  {"id":1,"task":{"start":{…}}}
//! agent       {"id":1,"answer":{"done":{"pid":7}}}
//! controller  {"heartbeat":{}}
//! agent       {"heartbeat":{}}
//! agent       {"crash":{"pid":7,"cause":{"kind":"signal","name":"SIGSEGV"},"log_tail":"…"}}
//! controller  {"leave":{}}
//! agent       {"farewell":{}}
//! ```
//!
//! Requests can be concurrent, and replies can arrive in any order. Both sides run the same version, so
//! the protocol needs no backward compatibility.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::time::timeout;

use super::relay::Piece;
use crate::nodes::node::MemberTask;
use crate::nodes::{Answer, Crashed, Task};

/// The version that both sides must have.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");
const MAX_LINE_BYTES: u64 = 16 << 20;
/// The number of file bytes per message.
pub(super) const CHUNK_BYTES: u64 = 256 << 10;

pub(super) fn heartbeat_interval(lease: Duration) -> Duration {
    lease / 5
}

const SLICES: u32 = 10;

/// Like `timeout`, but waits in several slices. If this process is paused, it loses one slice rather
/// than the whole grace period.
pub(super) async fn timeout_in_slices<T>(grace: Duration, what: impl Future<Output = T>) -> Option<T> {
    let mut what = pin!(what);
    for _ in 0..SLICES {
        if let Ok(came) = timeout(grace / SLICES, &mut what).await {
            return Some(came);
        }
    }
    None
}

/// A message from the controller to the agent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum ControllerMessage {
    Request(Request),
    Notification(Notification),
}

/// A message that expects a reply with the same ID.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) id: u64,
    #[serde(flatten)]
    pub(super) ask: RequestBody,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum RequestBody {
    /// Performs a node task.
    Task(Task),
    /// Requests a [`Listing`].
    Files {},
    /// Reads a chunk of a file, in base64.
    Read { path: String, from: u64 },
    /// Writes a base64 chunk of a file. The first chunk creates the file with `mode`.
    Store { path: String, from: u64, piece: String, mode: u32 },
    /// Connects to `address`, and relays the connection. The answer is null or the number of the error.
    Dial { stream: u64, address: SocketAddr },
}

/// What a request modifies. Requests that modify the same thing must run in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Changes {
    Server,
    Links,
    Nothing,
}

impl RequestBody {
    pub(super) fn changes(&self) -> Changes {
        match self {
            RequestBody::Task(
                Task::Incoming(_)
                | Task::WatchCalls(_)
                | Task::Calls(_)
                | Task::Member(MemberTask::PrepareEnd { .. }),
            ) => Changes::Links,
            RequestBody::Files {}
            | RequestBody::Read { .. }
            | RequestBody::Store { .. }
            | RequestBody::Dial { .. }
            | RequestBody::Task(
                Task::Look
                | Task::Survey
                | Task::LogTail
                | Task::ReadLog { .. }
                | Task::ClockOffset
                | Task::Probe(_)
                | Task::Connect { .. }
                | Task::ReadFile(_)
                | Task::Member(MemberTask::Activity | MemberTask::Invocation),
            ) => Changes::Nothing,
            RequestBody::Task(_) => Changes::Server,
        }
    }
}

/// A controller message that expects no reply.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Notification {
    /// A heartbeat.
    Beat {},
    /// Asks the agent to clean up and exit.
    Leave {},
    /// What a client has sent.
    Piece(Piece),
}

/// A message from the agent to the controller.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum AgentMessage {
    Reply(Reply),
    Report(Report),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) id: u64,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Answer(Answer),
    /// The request failed unexpectedly.
    Error(String),
}

/// An unsolicited message from the agent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Report {
    /// The first message.
    Hello(Hello),
    /// The agent cannot run. This replaces the first message.
    Refusal(String),
    /// A heartbeat.
    Beat {},
    /// What a server has sent to a client.
    Piece(Piece),
    /// The server exited unexpectedly.
    Crash {
        #[serde(flatten)]
        crashed: Crashed,
        log_tail: String,
    },
    /// The last message, which lists what could not be cleaned up.
    Farewell {
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        left: Vec<String>,
    },
}

/// The agent's first message, which describes the agent and its host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hello {
    /// The version of the program.
    pub version: String,
    /// The node's name.
    pub name: String,
    /// The absolute path of the agent's directory.
    pub dir: PathBuf,
    /// The agent cleans up and exits after this long without a message from the controller.
    pub lease_ms: u64,
    /// The host's kernel, user ID and packet filter, to be stored with the run.
    pub facts: Json,
}

/// A node's files, as (path relative to the agent's directory, size).
pub(super) type Listing = Vec<(String, u64)>;

/// Encodes a message as one line.
pub(super) fn line(message: &impl Serialize) -> String {
    // Serialization cannot fail for strings, numbers and maps with string keys.
    let mut line = serde_json::to_string(message).unwrap_or_default();
    line.push('\n');
    line
}

/// Reads lines of bounded length.
pub(super) struct Lines<R> {
    reader: BufReader<R>,
    line: Vec<u8>,
}

/// A line that was read.
#[derive(Debug)]
pub(super) enum Read<T> {
    Message(T),
    /// A line that is not a message, such as a shell's banner or error.
    Noise(String),
}

impl<R: AsyncRead + Unpin> Lines<R> {
    pub(super) fn new(reader: R) -> Self {
        Lines { reader: BufReader::new(reader), line: Vec::new() }
    }

    /// Returns the next line, or `None` at EOF. This is not cancel-safe.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> io::Result<Option<Read<T>>> {
        self.line.clear();
        (&mut self.reader).take(MAX_LINE_BYTES).read_until(b'\n', &mut self.line).await?;
        if self.line.len() as u64 == MAX_LINE_BYTES {
            return Err(io::Error::other(format!("a line exceeds {MAX_LINE_BYTES} bytes")));
        }
        if self.line.is_empty() {
            return Ok(None);
        }
        Ok(Some(match serde_json::from_slice(&self.line) {
            Ok(message) => Read::Message(message),
            Err(_) => Read::Noise(String::from_utf8_lossy(&self.line).trim().to_owned()),
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::IpAddr;

    use serde_json::json;
    use targets::{ProcessSpec, Program};

    use super::*;
    use crate::nodes::Incoming;

    fn assert_round_trip(message: &ControllerMessage, text: &str) {
        assert_eq!(line(message).trim(), text);
        let read: ControllerMessage = serde_json::from_str(text).expect(text);
        assert_eq!(line(&read).trim(), text);
    }

    #[test]
    fn messages_match_documented_format() {
        let program = ProcessSpec::new(Program::Own, vec!["node".to_owned()]);
        assert_round_trip(
            &ControllerMessage::Request(Request { id: 1, ask: RequestBody::Task(Task::Start(program)) }),
            r#"{"id":1,"task":{"start":{"program":"own","args":["node"],"env":[]}}}"#,
        );
        let cut = Incoming { cut: true, ..Incoming::default() };
        let from: IpAddr = "10.0.0.2".parse().unwrap();
        let incoming = Task::Incoming(BTreeMap::from([(from, cut)]));
        assert_round_trip(
            &ControllerMessage::Request(Request { id: 2, ask: RequestBody::Task(incoming) }),
            r#"{"id":2,"task":{"incoming":{"10.0.0.2":{"cut":true,"conditions":{}}}}}"#,
        );
        assert_round_trip(
            &ControllerMessage::Request(Request { id: 3, ask: RequestBody::Task(Task::Look) }),
            r#"{"id":3,"task":"look"}"#,
        );
        assert_round_trip(&ControllerMessage::Notification(Notification::Beat {}), r#"{"beat":{}}"#);
        let answer =
            AgentMessage::Reply(Reply { id: 1, outcome: Outcome::Answer(Answer::Done(json!({"pid": 7}))) });
        assert_eq!(line(&answer), "{\"id\":1,\"answer\":{\"done\":{\"pid\":7}}}\n");
        assert!(matches!(
            serde_json::from_str(r#"{"farewell":{}}"#),
            Ok(AgentMessage::Report(Report::Farewell { .. }))
        ));
    }

    #[tokio::test]
    async fn other_lines_are_reported_as_noise() {
        let mut lines = Lines::new(&b"Welcome to Debian\n{\"beat\":{}}\n\xff"[..]);
        assert!(
            matches!(lines.next::<AgentMessage>().await, Ok(Some(Read::Noise(text))) if text == "Welcome to Debian")
        );
        assert!(matches!(
            lines.next::<AgentMessage>().await,
            Ok(Some(Read::Message(AgentMessage::Report(Report::Beat {}))))
        ));
        assert!(matches!(lines.next::<AgentMessage>().await, Ok(Some(Read::Noise(_)))));
        assert!(matches!(lines.next::<AgentMessage>().await, Ok(None)));
    }

    #[tokio::test]
    async fn rejects_overlong_line() {
        let mut lines = Lines::new(tokio::io::repeat(b'x'));
        assert!(lines.next::<AgentMessage>().await.is_err());
    }
}
