//! The pipes to the process of the user's tests.
//!
//! | module | purpose |
//! |---|---|
//! | `protocol` | the requests |
//! | `outcome` | what a test is told at its end |
//!
//! `stormglass drive` performs an ordinary run without a schedule. A test library asks for each fault, which is
//! planned like an entry of `--faults` and performed as one step. The test is one more client of the proxy. Its
//! ports come from sockets that were created before the sandbox, so its process stays outside.
//!
//! | part | place |
//! |---|---|
//! | The libraries, and their packages | `harness/testing/`, `ci/packages/` |
//! | The defaults for tests, and the plan of one fault | `harness/src/engine/plan/driven.rs` |
//! | Answering requests, and judging one test of a shared run | `harness/src/engine/run/driven/` |
//! | Steps that a caller begins and ends | `harness/src/faults/runner/{on_demand,watchers}.rs` |
//! | Addresses, URLs, and the readiness of each container | `targets/src/client_program/entrance.rs`, `targets/src/file/attached/test_ports.rs` |
//! | A test's failure in the verdict and the report | `results/src/judgement/rules/user_tests.rs`, `results/src/account/explanation/user_tests.rs` |

pub(crate) mod outcome;
pub(crate) mod protocol;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::os::fd::{AsFd, FromRawFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use machines::interrupt::Interrupt;
use machines::output::runner_commands;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde::Deserialize;
use serde_json::{Value as Json, json};
use serving::internal::child::escape_separators;
use tokio::sync::mpsc;

use outcome::FaultsOfTest;
use protocol::{Operation, Request, VERSION};

const MAX_LINE_BYTES: u64 = 1 << 20;
const MAX_WATCHED: usize = 16;
/// With more requests waiting, the pipe is not read.
const MAX_QUEUED: usize = 64;
/// The parts of an answer that the test libraries print.
const PRINTED: [&str; 4] = ["/error", "/result/text", "/result/summary", "/result/warnings"];

pub(crate) struct TestLink {
    /// Until [`Self::listen`] takes it.
    source: Mutex<Option<Source>>,
    /// `None` says that the tests have gone.
    requests: tokio::sync::Mutex<mpsc::Receiver<Option<Request>>>,
    output: Mutex<File>,
    notes: Mutex<Notes>,
}

struct Source {
    input: BufReader<File>,
    /// The descriptors of the processes without which the run ends.
    runners: Vec<OwnedFd>,
    requests: mpsc::Sender<Option<Request>>,
}

/// What the phases leave for the answers after the check.
#[derive(Default)]
pub(crate) struct Notes {
    /// The request that the start or the end of the run answers.
    pub(crate) waiting: Option<Request>,
    /// The requests that were taken, and have no answer yet.
    pub(crate) unanswered: BTreeSet<u64>,
    /// The fingerprints of the failures that a test has been told.
    pub(crate) reported: BTreeSet<String>,
    pub(crate) last_faults: FaultsOfTest,
    /// The errors that have told the current test that a fault did not happen.
    pub(crate) complaints: Vec<String>,
    /// The classes of the faults that the tests have injected.
    pub(crate) classes: BTreeSet<&'static str>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TestLink {
    /// Takes standard input and output away from the rest of the program and its children, and reads `start`. Call it
    /// before the sandbox is entered, which hides the tests' processes.
    pub(crate) fn open() -> io::Result<Self> {
        if io::stdin().is_terminal() {
            return Err(io::Error::other("test libraries start this command; see docs/own/tests.md"));
        }
        let parent = nix::unistd::getppid().as_raw();
        // Ctrl-C must reach only the test runner, which still has to report its test.
        let _ = nix::unistd::setsid();
        let mut input = BufReader::new(File::from(io::stdin().as_fd().try_clone_to_owned()?));
        let output = Mutex::new(File::from(io::stdout().as_fd().try_clone_to_owned()?));
        nix::unistd::dup2_stdin(File::open("/dev/null")?)?;
        nix::unistd::dup2_stdout(io::stderr())?;
        let (requests, received) = mpsc::channel(MAX_QUEUED);
        let link =
            TestLink { source: Mutex::default(), requests: received.into(), output, notes: Mutex::default() };

        let first =
            link.read(&mut input).ok_or_else(|| io::Error::other("the input ended before `start`"))?;
        let Operation::Start { protocol: VERSION, watch } = &first.operation else {
            let error = format!(
                "expected `start` with protocol {VERSION}; use the library of this version of Stormglass"
            );
            link.refuse(first.id, &error);
            return Err(io::Error::other(error));
        };
        // A child that the tests have forked can keep the pipe open.
        let runners =
            [&parent].into_iter().chain(watch).take(MAX_WATCHED).filter_map(|pid| open_process(*pid));
        *lock(&link.source) = Some(Source { input, runners: runners.collect(), requests });
        link.notes().waiting = Some(first);
        Ok(link)
    }

    /// Starts the threads that read requests, and that raise `interrupt` when the tests have gone.
    pub(crate) fn listen(self: &Arc<Self>, interrupt: &Interrupt) -> io::Result<()> {
        let Some(Source { mut input, runners, requests }) = lock(&self.source).take() else { return Ok(()) };
        let leave = || {
            let interrupt = interrupt.clone();
            let requests = requests.clone();
            move || {
                interrupt.raise();
                let _ = requests.blocking_send(None);
            }
        };
        let after_exit = leave();
        let after_input = leave();
        std::thread::Builder::new().name("test-runner".to_owned()).spawn(move || {
            let mut ends =
                Vec::from_iter(runners.iter().map(|it| PollFd::new(it.as_fd(), PollFlags::POLLIN)));
            while poll(&mut ends, PollTimeout::NONE) == Err(Errno::EINTR) {}
            after_exit();
        })?;
        let link = Arc::clone(self);
        std::thread::Builder::new().name("test-requests".to_owned()).spawn(move || {
            while let Some(request) = link.read(&mut input) {
                let _ = requests.blocking_send(Some(request));
            }
            after_input();
        })?;
        Ok(())
    }

    /// Returns the next request that can be understood, and refuses the others.
    fn read(&self, input: &mut impl BufRead) -> Option<Request> {
        loop {
            let mut line = Vec::new();
            let length = input.take(MAX_LINE_BYTES).read_until(b'\n', &mut line).ok().filter(|it| *it > 0)?;
            if length as u64 == MAX_LINE_BYTES {
                self.send(&json!({"id": null, "error": "a request can have at most 1 MiB"}));
                return None;
            }
            let value: Json = match serde_json::from_slice(&line) {
                Ok(value) => value,
                Err(_) if line.trim_ascii().is_empty() => continue,
                Err(error) => {
                    self.send(&json!({"id": null, "error": format!("a request is no JSON: {error}")}));
                    continue;
                }
            };
            match Request::deserialize(&value) {
                Ok(request) => return Some(request),
                Err(error) => {
                    self.send(&json!({"id": value["id"], "error": format!("invalid request: {error}")}))
                }
            }
        }
    }

    /// Returns `None` once the tests have gone.
    pub(crate) async fn next(&self) -> Option<Request> {
        let mut requests = self.requests.lock().await;
        let request = requests.recv().await.flatten();
        match &request {
            Some(request) => _ = self.notes().unanswered.insert(request.id),
            None => requests.close(),
        }
        request
    }

    pub(crate) fn notes(&self) -> MutexGuard<'_, Notes> {
        lock(&self.notes)
    }

    pub(crate) fn answer(&self, id: u64, result: &Json) {
        self.notes().unanswered.remove(&id);
        self.send(&json!({"id": id, "result": result}));
    }

    pub(crate) fn refuse(&self, id: u64, error: &dyn Display) {
        self.notes().unanswered.remove(&id);
        self.send(&json!({"id": id, "error": error.to_string()}));
    }

    /// Refuses a request in a way that the test cannot catch by accident.
    pub(crate) fn complain(&self, id: u64, error: &str) {
        let mut notes = self.notes();
        notes.unanswered.remove(&id);
        self.send(&json!({"id": id, "error": error, "complaint": notes.complaints.len()}));
        notes.complaints.push(error.to_owned());
    }

    /// Returns the complaints that the test has not expected, and forgets all.
    pub(crate) fn take_unexpected(&self, end: &Operation) -> Vec<String> {
        let Operation::End { expected, failure, .. } = end else { return Vec::new() };
        let remedy =
            if failure.is_none() { " (to expect this error, catch exactly `StormglassError`)" } else { "" };
        let all = std::mem::take(&mut self.notes().complaints).into_iter().enumerate();
        all.filter(|(at, _)| expected.as_ref().is_some_and(|it| !it.contains(at)))
            .map(|(_, text)| text + remedy)
            .collect()
    }

    /// The reader notices if the tests have gone.
    fn send(&self, message: &Json) {
        let mut message = message.clone();
        for place in PRINTED {
            message.pointer_mut(place).into_iter().for_each(escape_runner_commands);
        }
        let line = format!("{message}\n");
        let _ = lock(&self.output).write_all(&escape_separators(line.as_bytes()));
    }
}

fn escape_runner_commands(value: &mut Json) {
    match value {
        Json::String(text) => *text = runner_commands::escape(text).into_owned(),
        Json::Array(texts) => texts.iter_mut().for_each(escape_runner_commands),
        _ => {}
    }
}

/// Returns a descriptor that becomes readable when the process exits.
fn open_process(pid: i32) -> Option<OwnedFd> {
    // SAFETY: the call takes two integers.
    let descriptor = Errno::result(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) }).ok()?;
    // SAFETY: the descriptor is new, and has no other owner.
    Some(unsafe { OwnedFd::from_raw_fd(descriptor as i32) })
}
