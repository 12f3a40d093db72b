//! The process `stormglass drive` and its pipes; see harness/testing/PROTOCOL.md.

use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use crate::error::Error;

// These limits guard against a process that hangs. Stormglass has its own for recovery and checks.
pub(crate) const ABORT_LIMIT: Duration = Duration::from_secs(60);
pub(crate) const END_LIMIT: Duration = Duration::from_secs(900);
/// A fault can have a length of one day.
pub(crate) const CALL_LIMIT: Duration = Duration::from_secs(25 * 3600);
const EXIT_LIMIT: Duration = Duration::from_secs(60);
const KILL_LIMIT: Duration = Duration::from_secs(5);
const EXIT_POLL: Duration = Duration::from_millis(5);
const MAX_REQUEST_BYTES: usize = 1 << 20;
const MAX_STDERR_BYTES: usize = 8000;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error(transparent)]
    Program(#[from] Error),
    #[error("{reason}")]
    Refused { reason: String, complaint: Option<u64> },
    #[error("the deployment has stopped ({status})\n{stderr}")]
    Exited { status: String, stderr: String },
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error("the arguments have more than 1 MiB")]
    TooLong,
}

#[derive(Deserialize)]
struct Answer {
    id: u64,
    #[serde(default)]
    result: Json,
    error: Option<String>,
    complaint: Option<u64>,
}

#[derive(Debug, Default)]
struct State {
    /// Unset once the link is closed from either side.
    input: Option<Sender<String>>,
    last_id: u64,
    unanswered: HashMap<u64, Sender<Answer>>,
    stderr: Vec<u8>,
}

/// Each pipe has a thread, so that none can fill or block a caller beyond its limit.
#[derive(Debug)]
pub(crate) struct Link {
    child: Mutex<Child>,
    state: Arc<Mutex<State>>,
    stderr_reader: JoinHandle<()>,
}

/// Tests fail by panicking, which must not affect the next test.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Link {
    pub(crate) fn open(mut command: Command) -> Result<Self, CallError> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| Error::Start(command.get_program().into(), error))?;
        let mut stdin = child.stdin.take().expect("stdin is piped");
        let stdout = child.stdout.take().expect("stdout is piped");
        let stderr = child.stderr.take().expect("stderr is piped");

        let (input, lines) = mpsc::channel();
        let state = Arc::new(Mutex::new(State { input: Some(input), ..State::default() }));
        thread::spawn(move || lines.iter().try_for_each(|line| stdin.write_all(line.as_bytes())));
        let for_answers = Arc::clone(&state);
        thread::spawn(move || deliver_answers(stdout, &for_answers));
        let for_stderr = Arc::clone(&state);
        let stderr_reader = thread::spawn(move || keep_tail(stderr, &for_stderr));
        Ok(Link { child: Mutex::new(child), state, stderr_reader })
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, request: Json, limit: Duration) -> Result<T, CallError> {
        let (caller, answered) = mpsc::channel();
        self.send(request, caller)?;
        match answered.recv_timeout(limit) {
            Ok(Answer { error: Some(reason), complaint, .. }) => {
                Err(CallError::Refused { reason, complaint })
            }
            Ok(answer) => {
                T::deserialize(answer.result).map_err(|error| Error::Format(error.to_string()).into())
            }
            Err(RecvTimeoutError::Timeout) => Err(CallError::Timeout(limit)),
            Err(RecvTimeoutError::Disconnected) => Err(self.explain_exit()),
        }
    }

    fn send(&self, mut request: Json, caller: Sender<Answer>) -> Result<(), CallError> {
        let mut state = lock(&self.state);
        state.last_id += 1;
        let id = state.last_id;
        request["id"] = id.into();
        let line = format!("{request}\n");
        if line.len() >= MAX_REQUEST_BYTES {
            return Err(CallError::TooLong);
        }
        if state.input.as_ref().is_some_and(|input| input.send(line).is_ok()) {
            state.unanswered.insert(id, caller);
        }
        Ok(())
    }

    fn explain_exit(&self) -> CallError {
        self.close();
        wait_until(KILL_LIMIT, || self.stderr_reader.is_finished());
        let status = lock(&self.child).try_wait().ok().flatten();
        CallError::Exited {
            status: status.map_or_else(|| "no exit status".to_owned(), |status| status.to_string()),
            stderr: String::from_utf8_lossy(&lock(&self.state).stderr).trim().to_owned(),
        }
    }

    /// Ends the run if it is still going, and waits until the process has cleaned up.
    pub(crate) fn close(&self) {
        lock(&self.state).input = None;
        let has_exited = || !matches!(lock(&self.child).try_wait(), Ok(None));
        wait_until(EXIT_LIMIT, has_exited);
        // This does nothing after the exit.
        let _ = lock(&self.child).kill();
        wait_until(KILL_LIMIT, has_exited);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.close();
    }
}

fn deliver_answers(stdout: impl Read, state: &Mutex<State>) {
    for line in BufReader::new(stdout).split(b'\n').map_while(io::Result::ok) {
        // A wrapper script can print lines of its own.
        let Ok(answer) = serde_json::from_slice::<Answer>(&line) else { continue };
        if let Some(caller) = lock(state).unanswered.remove(&answer.id) {
            let _ = caller.send(answer);
        }
    }
    let mut state = lock(state);
    state.input = None;
    state.unanswered.clear();
}

fn keep_tail(stderr: impl Read, state: &Mutex<State>) {
    for line in BufReader::new(stderr).split(b'\n').map_while(io::Result::ok) {
        let tail = &mut lock(state).stderr;
        tail.extend(line);
        tail.push(b'\n');
        tail.drain(..tail.len().saturating_sub(MAX_STDERR_BYTES));
    }
}

fn wait_until(limit: Duration, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() && began.elapsed() < limit {
        thread::sleep(EXIT_POLL);
    }
}
