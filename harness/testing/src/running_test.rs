//! Begins a test, and merges its own result with that of Stormglass when it ends.

use std::panic::{self, Location};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;

use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

use crate::deployment::{Deployment, HEADING, Turn, or_fail};
use crate::failure::{Failure, current_panic, watch_panics};
use crate::link::{ABORT_LIMIT, CALL_LIMIT, lock};

#[derive(Debug, PartialEq)]
pub(crate) enum Afterwards {
    Stop,
    KeepRunning,
}

#[derive(Debug)]
pub(crate) struct RunningTest {
    turn: Turn,
    afterwards: Afterwards,
    file: &'static str,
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
            file: caller.file(),
            error: OnceLock::new(),
            aborted: Mutex::default(),
        }
    }

    pub(crate) fn deployment(&self) -> &Deployment {
        &self.turn.0
    }

    #[track_caller]
    pub(crate) fn call<T: DeserializeOwned>(&self, request: Json) -> T {
        or_fail(self.deployment().link.call(request, CALL_LIMIT))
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
            self.note_error(&error.to_string(), location);
            fail(format!("stormglass: {location}: {error}"));
        }
    }

    fn describe(&self, failure: &Arc<Failure>) -> Json {
        let aborted = lock(&self.aborted);
        let by_this_failure = aborted.iter().filter(|(_, cause)| Arc::ptr_eq(cause, failure));
        let during: Vec<u64> = by_this_failure.map(|(fault, _)| *fault).collect();
        failure.describe(self.file, &during)
    }
}

impl Drop for RunningTest {
    fn drop(&mut self) {
        let failure = self.failure().map(|failure| self.describe(&failure));
        let stop = self.afterwards == Afterwards::Stop;
        let judgement = self.deployment().judge(json!({"op": "end", "failure": failure, "stop": stop}));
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
