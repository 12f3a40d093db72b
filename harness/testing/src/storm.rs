//! What a test calls.

use std::fmt::Debug;
use std::panic::Location;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::answers::{Endpoint, WorkloadVerdict};
use crate::at_exit::stop_at_exit;
use crate::deployment::{Deployment, or_fail};
use crate::each_call::{Body, Trial, run_trials};
use crate::error::Complaint;
use crate::failure::resume;
use crate::fault::{Fault, FaultGuard};
use crate::options::Options;
use crate::running_test::{Afterwards, RunningTest};

const CONDITION_POLL: Duration = Duration::from_millis(50);

/// A running system in one test. Dropping it heals the faults and ends the test.
///
/// Any thread may call it. Every call and the drop block that thread, so tasks that must run meanwhile need
/// `#[tokio::test(flavor = "multi_thread")]`.
///
/// # Panics
/// A call that fails panics at the caller's line, like an assertion. The drop panics if Stormglass has found a
/// failure, such as the panic of a server.
#[derive(Debug)]
#[non_exhaustive]
#[must_use = "the test ends when this is dropped"]
pub struct Storm {
    pub(crate) test: RunningTest,
}

impl Storm {
    /// Deploys a target for this test alone. Takes its name, its path or [`Options`].
    #[track_caller]
    pub fn start(target: impl Into<Options>) -> Self {
        let deployment = or_fail(Deployment::start(&target.into()));
        // A `Storm` in a static or in a detached thread is never dropped.
        stop_at_exit(&deployment);
        Storm { test: RunningTest::begin(&deployment, Afterwards::Stop) }
    }

    /// Returns the names of the nodes.
    pub fn nodes(&self) -> &[String] {
        &self.test.deployment().nodes
    }

    /// Says where the test reaches a role, a service, a node or `primary`, or with `None` the only service.
    /// Add `:PORT` for another port than its usual one.
    #[track_caller]
    pub fn endpoint<'n>(&self, name: impl Into<Option<&'n str>>) -> Endpoint {
        self.test.deployment().endpoint(name.into())
    }

    /// Returns `127.0.0.1:PORT` of the only service. [`Storm::endpoint`] takes a name.
    #[track_caller]
    pub fn address(&self) -> String {
        self.endpoint(None).address
    }

    /// Returns the URL of the only service, with the login if the target has one.
    #[track_caller]
    pub fn url(&self) -> String {
        self.endpoint(None).url
    }

    /// Runs `trial` without a fault, and then with each request and each answer of its [`Trial::block`] lost.
    ///
    /// Each run has its own thread, which is left behind if it hangs. So move the addresses into the closure.
    /// If none of these faults ends the block with an error, the others of [`Storm::each_call_with`] follow.
    #[track_caller]
    pub fn each_call(&self, trial: impl Fn(&Trial) + Send + Sync + 'static) {
        self.sweep(None, &(Arc::new(trial) as Body));
    }

    /// Like [`Storm::each_call`], with a choice of faults. `"all"` tries every way in which a call fails.
    ///
    /// Otherwise, list some of `"reset,error,cut,outage,reconnect,late"`. `outage=2s`, `late=500ms` and `all=2s`
    /// limit how long the faults last.
    #[track_caller]
    pub fn each_call_with(&self, faults: &str, trial: impl Fn(&Trial) + Send + Sync + 'static) {
        self.sweep(Some(faults), &(Arc::new(trial) as Body));
    }

    #[track_caller]
    fn sweep(&self, faults: Option<&str>, body: &Body) {
        if let Some(failure) = run_trials(&self.test, faults, body) {
            resume(failure);
        }
    }

    /// Injects a fault such as `kill@db`, and heals it when the guard is dropped.
    #[track_caller]
    pub fn fault(&self, text: &str) -> FaultGuard<'_> {
        self.inject(text).guard()
    }

    /// Like [`Storm::fault`], at a point such as `after:call(COMMIT)`.
    #[track_caller]
    pub fn fault_when(&self, text: &str, when: &str) -> FaultGuard<'_> {
        self.inject_when(text, when).guard()
    }

    /// Injects a fault, and returns once it is in force. It outlasts the handle.
    #[track_caller]
    pub fn inject(&self, text: &str) -> Fault<'_> {
        Fault::inject(&self.test, text, None)
    }

    /// Like [`Storm::inject`], at a point such as `after:call(COMMIT)`.
    #[track_caller]
    pub fn inject_when(&self, text: &str, when: &str) -> Fault<'_> {
        Fault::inject(&self.test, text, Some(when))
    }

    /// Like [`Storm::inject`], for a test that expects a refusal.
    ///
    /// # Errors
    /// Fails if the fault is refused, or has no effect. The test then decides about that.
    #[track_caller]
    pub fn try_inject(&self, text: &str) -> Result<Fault<'_>, Complaint> {
        Fault::try_inject(&self.test, text)
    }

    /// Heals all faults. A fault with a length first lasts that long.
    #[track_caller]
    pub fn heal(&self) {
        self.test.call::<Json>(json!({"op": "heal"}));
    }

    /// Heals all faults, and waits until every server is ready and a failover has ended.
    #[track_caller]
    pub fn recover(&self) {
        self.test.call::<Json>(json!({"op": "recover"}));
    }

    /// Stops the servers and checks the workload. The test must then assert on the result itself.
    #[track_caller]
    pub fn verdict(&self) -> WorkloadVerdict {
        let answer: WorkloadVerdict = self.test.call(json!({"op": "verdict"}));
        WorkloadVerdict { valid: answer.verdict == "valid", ..answer }
    }

    /// Calls `condition` until it holds, and fails the test after the limit. It does not interrupt a call.
    #[track_caller]
    pub fn eventually(&self, within: Duration, mut condition: impl FnMut() -> bool) {
        let began = Instant::now();
        while !condition() {
            assert!(began.elapsed() < within, "the condition did not hold within {within:?}");
            thread::sleep(CONDITION_POLL);
        }
    }

    /// Records an error as the test's failure, as in `storm.check(client.get())?`.
    ///
    /// A destructor cannot see what a test returns. So a bare `?` fails the test, but leaves no report.
    ///
    /// # Errors
    /// Returns `result` unchanged.
    #[track_caller]
    pub fn check<T, E: Debug>(&self, result: Result<T, E>) -> Result<T, E> {
        if let Err(error) = &result {
            self.test.note_error(&format!("{error:?}"), Location::caller());
        }
        result
    }
}
