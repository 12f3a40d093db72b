//! What a controller and an agent say to each other: a JSON value per line.
//!
//! ```text
//! agent       {"hello":{"version":"0.1.0","name":"n1","lease_ms":5000,…}}
//! controller  {"id":1,"task":{"start":{…}}}
//! agent       {"id":1,"answer":{"done":{"pid":7}}}
//! controller  {"heartbeat":{}}
//! agent       {"heartbeat":{}}
//! agent       {"crash":{"pid":7,"status":"killed by SIGSEGV","log_tail":"…"}}
//! controller  {"leave":{}}
//! agent       {"farewell":{}}
//! ```
//!
//! Many requests may be in flight; answers come as they are ready. Both sides are the same version of
//! the same program, so there is no older language to be understood.

use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::time::timeout;

use crate::nodes::{Answer, Task};

/// What the two must have in common.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// A line that is longer is no message of ours.
const MAX_LINE_BYTES: u64 = 16 << 20;
/// How many bytes of a file one answer carries.
pub(super) const CHUNK_BYTES: u64 = 256 << 10;

/// How often a side that has nothing to say lets itself be heard.
pub(super) fn heartbeat_interval(lease: Duration) -> Duration {
    lease / 5
}

/// How often a wait begins anew that must not be cut short by a machine that stands still.
const SLICES: u32 = 10;

/// What comes within `grace`, counted in turns: a side that itself stands still meanwhile loses one of them
/// and not all.
pub(super) async fn timeout_in_slices<T>(grace: Duration, what: impl Future<Output = T>) -> Option<T> {
    let mut what = pin!(what);
    for _ in 0..SLICES {
        if let Ok(came) = timeout(grace / SLICES, &mut what).await {
            return Some(came);
        }
    }
    None
}

/// What the controller says.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum ControllerMessage {
    Request(Request),
    Notification(Notification),
}

/// Something that wants an answer with the same number.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) id: u64,
    #[serde(flatten)]
    pub(super) ask: RequestBody,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum RequestBody {
    /// What any node can be asked.
    Task(Task),
    /// Which files there are: [`Listing`].
    Files {},
    /// A piece of a file, in base 64.
    Read { path: String, from: u64 },
    /// A piece of a file that is to be stored, in base 64; the first one makes it, with these permissions.
    Store { path: String, from: u64, piece: String, mode: u32 },
}

/// What a request may change. Changes of the same thing must happen in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Changes {
    Server,
    Links,
    Nothing,
}

impl RequestBody {
    pub(super) fn changes(&self) -> Changes {
        match self {
            RequestBody::Task(Task::Incoming(_)) => Changes::Links,
            RequestBody::Files {}
            | RequestBody::Read { .. }
            | RequestBody::Store { .. }
            | RequestBody::Task(
                Task::Look | Task::LogTail | Task::ReadLog { .. } | Task::ClockOffset | Task::Probe(_),
            ) => Changes::Nothing,
            RequestBody::Task(_) => Changes::Server,
        }
    }
}

/// Something that wants none.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Notification {
    /// The controller lives.
    Beat {},
    /// The run is over: clean up and end.
    Leave {},
}

/// What the agent says.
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
    /// It should have worked and did not.
    Error(String),
}

/// What the agent says without having been asked.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Report {
    /// The first line.
    Hello(Hello),
    /// It cannot live here: the first line, and the last.
    Refusal(String),
    /// The agent lives.
    Beat {},
    /// The server ended without our doing.
    Crash { pid: i32, status: String, log_tail: String },
    /// The last line: what could not be cleaned up.
    Farewell {
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        left: Vec<String>,
    },
}

/// Who an agent is, and what it may do where it is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hello {
    /// The version of the program.
    pub version: String,
    /// The node's name.
    pub name: String,
    /// Its folder there, by absolute path.
    pub dir: PathBuf,
    /// After a silence of this length the agent takes the controller for dead, cleans up and ends.
    pub lease_ms: u64,
    /// What the machine is and allows, for the record.
    pub facts: Json,
}

/// The files of a node, by paths relative to its folder, with their lengths.
pub(super) type Listing = Vec<(String, u64)>;

/// A message as a line.
pub(super) fn line(message: &impl Serialize) -> String {
    // Strings, numbers and maps with string keys are always JSON.
    let mut line = serde_json::to_string(message).unwrap_or_default();
    line.push('\n');
    line
}

/// Reads lines, none of which may be endless.
pub(super) struct Lines<R> {
    reader: BufReader<R>,
    line: Vec<u8>,
}

/// A line that was read.
#[derive(Debug)]
pub(super) enum Read<T> {
    Message(T),
    /// Something that is no message: the greeting of a shell, or the complaint of one.
    Noise(String),
}

impl<R: AsyncRead + Unpin> Lines<R> {
    pub(super) fn new(reader: R) -> Self {
        Lines { reader: BufReader::new(reader), line: Vec::new() }
    }

    /// The next line, or `None` at the end. Not to be called again after it was cancelled.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> io::Result<Option<Read<T>>> {
        self.line.clear();
        (&mut self.reader).take(MAX_LINE_BYTES).read_until(b'\n', &mut self.line).await?;
        if self.line.len() as u64 == MAX_LINE_BYTES {
            return Err(io::Error::other(format!("a line of more than {MAX_LINE_BYTES} bytes")));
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
    fn messages_are_what_the_documentation_says() {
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
    async fn what_is_no_message_is_noise_and_does_no_harm() {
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
    async fn an_endless_line_is_an_error() {
        let mut lines = Lines::new(tokio::io::repeat(b'x'));
        assert!(lines.next::<AgentMessage>().await.is_err());
    }
}
