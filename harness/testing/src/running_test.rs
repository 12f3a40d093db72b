//! Begins a test, and merges its own result with that of Stormglass when it ends.

use std::io::{self, Write};
use std::panic::{self, Location};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;

use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

use crate::at_exit::fail_at_exit;
use crate::deployment::{Deployment, HEADING, Turn, or_fail};
use crate::error::Complaint;
use crate::failure::{Failure, current_panic, watch_panics};
use crate::link::{ABORT_LIMIT, CALL_LIMIT, CallError, lock};
use crate::should_panic::would_hide;

#[derive(Debug, PartialEq)]
pub(crate) enum Afterwards {
    Stop,
    KeepRunning,
}

#[derive(Debug)]
pub(crate) struct RunningTest {
    turn: Turn,
    afterwards: Afterwards,
    name: String,
    start: &'static Location<'static>,
    /// The complaints that the test has received as a `Result`.
    expected: Mutex<Vec<u64>>,
    /// The errors that it has received as panics. The judgement does not repeat the one that has ended the test.
    raised: Mutex<Vec<String>>,
    /// The first failure that is not a panic.
    error: OnceLock<Arc<Failure>>,
    /// Each fault with the failure that has dropped its guard. The test may have caught that panic.
    aborted: Mutex<Vec<(u64, Arc<Failure>)>>,
}

impl RunningTest {
    #[track_caller]
    pub(crate) fn begin(deployment: &Arc<Deployment>, afterwards: Afterwards) -> Self {
        watch_panics();
        let caller = Location::caller();
        // Doc tests and some custom harnesses do not name a thread after the test.
        let name = match thread::current().name() {
            None | Some("main") => caller.to_string(),
            Some(name) => name.to_owned(),
        };
        let turn = Turn::take(deployment);
        or_fail(deployment.link.call::<Json>(json!({"op": "begin", "name": name}), CALL_LIMIT));
        RunningTest {
            turn,
            afterwards,
            name,
            start: caller,
            expected: Mutex::default(),
            raised: Mutex::default(),
            error: OnceLock::new(),
            aborted: Mutex::default(),
        }
    }

    pub(crate) fn deployment(&self) -> &Arc<Deployment> {
        &self.turn.0
    }

    #[track_caller]
    pub(crate) fn call<T: DeserializeOwned>(&self, request: Json) -> T {
        let answer = self.deployment().link.call(request, CALL_LIMIT);
        or_fail(answer.inspect_err(|error| lock(&self.raised).push(error.to_string())))
    }

    /// Like `call`, but a fault that did not happen is an error that the test expects.
    #[track_caller]
    pub(crate) fn try_call<T: DeserializeOwned>(&self, request: Json) -> Result<T, Complaint> {
        match self.deployment().link.call(request, CALL_LIMIT) {
            Err(CallError::Refused { reason, complaint: Some(number) }) => {
                lock(&self.expected).push(number);
                Err(Complaint { reason })
            }
            answer => Ok(or_fail(answer)),
        }
    }

    pub(crate) fn note_error(&self, message: &str, location: &Location<'_>) {
        self.error.get_or_init(|| Failure::new(message, Some(location)));
    }

    fn failure(&self) -> Option<Arc<Failure>> {
        self.error.get().cloned().or_else(current_panic)
    }

    /// Heals the fault of a guard that was created at `location`.
    pub(crate) fn leave_fault(&self, fault: u64, location: &Location<'_>) {
        let link = &self.deployment().link;
        if let Some(failure) = self.failure() {
            lock(&self.aborted).push((fault, failure));
            // An error would hide the test's own failure.
            let _ = link.call::<Json>(json!({"op": "heal", "fault": fault, "aborted": true}), ABORT_LIMIT);
        } else if let Err(error) = link.call::<Json>(json!({"op": "heal", "fault": fault}), CALL_LIMIT) {
            lock(&self.raised).push(error.to_string());
            self.note_error(&error.to_string(), location);
            fail(format!("stormglass: {location}: {error}"));
        }
    }

    pub(crate) fn describe(&self, failure: &Arc<Failure>) -> Json {
        let aborted = lock(&self.aborted);
        let by_this_failure = aborted.iter().filter(|(_, cause)| Arc::ptr_eq(cause, failure));
        let during: Vec<u64> = by_this_failure.map(|(fault, _)| *fault).collect();
        failure.describe(self.start.file(), &during)
    }
}

impl Drop for RunningTest {
    fn drop(&mut self) {
        let failure = self.failure().map(|failure| self.describe(&failure));
        let stop = self.afterwards == Afterwards::Stop;
        let request =
            json!({"op": "end", "failure": failure, "stop": stop, "expected": *lock(&self.expected)});
        let judgement = self.deployment().judge(request);
        for text in &judgement.warnings {
            // The runner hides what a passed test has printed with `eprintln!`.
            let _ = writeln!(io::stderr(), "{HEADING} warning in {}: {text}", self.name);
        }
        if let Some(summary) = &judgement.summary {
            let _ = writeln!(io::stderr(), "{HEADING} in {}: {summary}", self.name);
        }
        let finding = format!("{}\n{}", lock(&self.raised).join("\n"), judgement.text);
        if !judgement.passed && !judgement.excusable && would_hide(self.start, &finding) {
            fail_at_exit(format!("`should_panic` does not excuse {}\n{}", self.name, finding.trim()));
        }
        let section = format!("\n{HEADING}\n{}", judgement.text);
        // The test may have handled a recorded error, which has cut its faults short and left them unverified.
        let has_failed = !judgement.passed || self.error.get().is_some();
        // A second panic would abort the process, with all its tests.
        if has_failed && !thread::panicking() {
            // Unwinding discards the error that the test is returning.
            if let Some(error) = self.error.get() {
                eprintln!("Error: {}", error.message);
            }
            fail(section);
        }
        // A test that seems to pass may be returning an error. Otherwise the runner hides this output.
        if !judgement.text.is_empty() {
            eprintln!("{section}");
        }
    }
}

/// Fails the test from a destructor, where `panic!` would point at this file.
fn fail(message: String) -> ! {
    eprintln!("{message}");
    panic::resume_unwind(Box::new(message))
}
