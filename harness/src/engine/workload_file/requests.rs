//! Talks to a generator program on a thread of its own, so that the load never waits for it.
//! `targets/helpers/WORKLOADS.md` specifies the messages.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use checkers::{Event, Value, answers};
use results::text::shorten;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use serving::internal::child::{Child, ChildError};
use tokio::sync::{Notify, oneshot};
use workloads::Op;
use workloads::client::CRASH;
use workloads::file::{Program, Requests};

use super::program::{self, has_finished, parse, problem, with_cause};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The first answer may have to wait for a compiler, as with `go run`.
const START_FACTOR: u32 = 3;
const EXIT_WAIT: Duration = Duration::from_secs(1);
const MAX_NAMES: usize = 100;
const MAX_NAME_BYTES: usize = 40;
const MAX_WAIT_MS: f64 = 86_400_000.0;
const EXTRA_LINE: &str = "printed more than one line for a request; write other output to standard error";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    #[default]
    Setup,
    Load,
    Recovery,
    Final,
}

/// The answer to the greeting.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Features {
    pub(super) phases: Vec<Phase>,
    pub(super) completions: bool,
}

pub(super) struct Request {
    pub(super) phase: Phase,
    pub(super) time: u64,
    pub(super) free: Vec<u32>,
    pub(super) completions: Vec<(u32, Event)>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Batch {
    /// Go writes an empty list as `null`.
    pub(super) operations: Option<Vec<Planned>>,
    pub(super) wait_ms: f64,
    pub(super) done: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Planned {
    pub(super) f: String,
    #[serde(default)]
    pub(super) value: Value,
    pub(super) client: Option<u32>,
}

/// The thread's side of the conversation. Errors complete a sentence that begins with the program.
pub(super) struct Conversation {
    pub(super) program: Program,
    pub(super) dir: PathBuf,
    pub(super) greeting: Json,
    pub(super) clients: u32,
    /// The only requests that the clients understand, unless they are programs.
    pub(super) built_in: Option<Requests>,
    pub(super) requests: mpsc::Receiver<Request>,
    pub(super) batches: mpsc::Sender<Batch>,
    pub(super) answered: Arc<Notify>,
}

impl Conversation {
    /// Runs the program until it fails or no more requests can come.
    pub(super) fn run(self, log: Option<File>, started: oneshot::Sender<Features>) -> Result<(), String> {
        let mut process = program::start(&self.program.command, &self.dir, log)
            .map_err(|error| format!("cannot start: {error}"))?;
        self.serve(&mut process, started).map_err(|problem| with_cause(&process, &problem))
    }

    fn serve(&self, process: &mut Child, started: oneshot::Sender<Features>) -> Result<(), String> {
        let timeout = self.program.timeout.unwrap_or(DEFAULT_TIMEOUT);
        _ = started.send(ask(process, &self.greeting, timeout.saturating_mul(START_FACTOR))?);
        let mut names = BTreeSet::new();
        for Request { phase, time, free, completions } in &self.requests {
            let mut request = json!({"phase": phase, "time": time, "free": free});
            request["completions"] = completions.iter().map(completion).collect();
            let batch: Batch = ask(process, &request, timeout)?;
            if !(0.0..=MAX_WAIT_MS).contains(&batch.wait_ms) {
                return Err(format!("gave a `wait_ms` outside the range from 0 to {MAX_WAIT_MS}"));
            }
            batch.operations.iter().flatten().try_for_each(|it| it.validate(self, &mut names))?;
            _ = self.batches.send(batch);
            self.answered.notify_one();
        }
        process.close_input();
        let closed = Instant::now();
        while !has_finished(process).map_err(problem)? && closed.elapsed() < EXIT_WAIT {}
        if process.output.trim_ascii().is_empty() { Ok(()) } else { Err(EXTRA_LINE.to_owned()) }
    }
}

fn completion((client, event): &(u32, Event)) -> Json {
    json!({
        "client": client,
        "time": event.time,
        "type": event.event_type,
        "f": event.f.as_str(),
        "value": event.value,
        "error": event.error(),
    })
}

fn ask<T: DeserializeOwned>(process: &mut Child, request: &Json, timeout: Duration) -> Result<T, String> {
    let line = process.ask(format!("{request}\n").as_bytes(), timeout).map_err(|error| match error {
        ChildError::Ended(status) if status.success() => {
            "exited before the run ended; answer every request until standard input ends".to_owned()
        }
        ChildError::Silent(_) if process.output.is_empty() => {
            format!("{error}; flush each line, or raise its `timeout`")
        }
        ChildError::Silent(_) => format!("{error}; end each answer with a newline"),
        _ => problem(error),
    })?;
    let answer = parse(&line)?;
    if process.output.is_empty() && process.input.is_empty() { Ok(answer) } else { Err(EXTRA_LINE.into()) }
}

impl Planned {
    fn validate(&self, conversation: &Conversation, names: &mut BTreeSet<String>) -> Result<(), String> {
        let clients = conversation.clients;
        let f = self.f.as_str();
        if !names.contains(f) {
            let is_plain = f.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
            if !is_plain || f.len() > MAX_NAME_BYTES || matches!(f, "" | "hello" | "goodbye") {
                return Err(format!(
                    "named an operation `{}`; use up to {MAX_NAME_BYTES} letters, digits, - and _, but not \
                     `hello` or `goodbye`",
                    shorten(f, MAX_NAME_BYTES)
                ));
            }
            if names.len() == MAX_NAMES {
                return Err(format!(
                    "used more than {MAX_NAMES} operation names; put arguments into `value`"
                ));
            }
            names.insert(f.to_owned());
        }
        if let Some(client) = self.client.filter(|client| *client >= clients) {
            return Err(format!("addressed client {client}, but the clients are 0 to {}", clients - 1));
        }
        if f != CRASH
            && conversation.built_in.as_ref().is_some_and(|it| !it.contains(&Op::new(f, self.value.clone())))
        {
            return Err(format!(
                "gave `{f}` {}, which is not an operation of `requires`; correct it, use only letters, digits, - \
                 and _ in keys, or use a client program",
                shorten(&self.value.to_string(), 60)
            ));
        }
        answers::compare(&[], f, &self.value, &Value::Nil)
            .map_err(|error| format!("gave a bad value: {error}"))
    }
}
