//! A deployment in a static, and its stop when the process exits.

use std::ffi::c_int;
use std::io::{self, Write};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use serde_json::json;

use crate::answers::Endpoint;
use crate::deployment::{Deployment, HEADING, or_fail};
use crate::link::{CallError, lock};
use crate::options::Options;
use crate::running_test::{Afterwards, RunningTest};
use crate::storm::Storm;

/// The exit code of Rust's test harness after a failure.
const TESTS_FAILED: c_int = 101;

static STARTED: Mutex<Vec<Weak<Deployment>>> = Mutex::new(Vec::new());

// SAFETY: These are the signatures in the C library, and both functions accept any argument of these types.
unsafe extern "C" {
    safe fn atexit(handler: extern "C" fn()) -> c_int;
    safe fn _exit(code: c_int) -> !;
}

/// A deployment that starts at its first use, and that the tests of one process use in turn.
///
/// ```no_run
/// use stormglass_test::{Options, Shared};
///
/// static REDIS: Shared = Shared::new(|| Options::new("redis"));
///
/// let storm = REDIS.begin();
/// ```
///
/// Statics are never dropped, so it stops when the process exits. A failure that no test has reported then sets
/// the exit code 101. nextest gives each test its own process, and so its own deployment.
#[derive(Debug)]
#[non_exhaustive]
pub struct Shared {
    options: fn() -> Options,
    started: OnceLock<Result<Arc<Deployment>, CallError>>,
}

impl Shared {
    /// Starts nothing yet.
    pub const fn new(options: fn() -> Options) -> Self {
        Shared { options, started: OnceLock::new() }
    }

    /// Waits until no other test uses the deployment, and gives it to this test, healed.
    ///
    /// # Panics
    /// Panics if the system has not started, or has not recovered from an earlier test.
    #[track_caller]
    pub fn begin(&'static self) -> Storm {
        Storm { test: RunningTest::begin(self.deployment(), Afterwards::KeepRunning) }
    }

    /// Like [`Storm::endpoint`], for set-up outside a test's turn.
    #[track_caller]
    pub fn endpoint<'n>(&'static self, name: impl Into<Option<&'n str>>) -> Endpoint {
        self.deployment().endpoint(name.into())
    }

    #[track_caller]
    fn deployment(&self) -> &Arc<Deployment> {
        let start = || Deployment::start(&(self.options)()).inspect(stop_at_exit);
        or_fail(self.started.get_or_init(start).as_ref())
    }
}

/// Judges the deployment when the process exits, unless it has been dropped.
pub(crate) fn stop_at_exit(deployment: &Arc<Deployment>) {
    let mut started = lock(&STARTED);
    if started.is_empty() {
        let status = atexit(stop_all);
        assert!(status == 0, "stormglass: cannot register the stop of the shared deployment");
    }
    started.push(Arc::downgrade(deployment));
}

extern "C" fn stop_all() {
    let mut has_failed = false;
    for deployment in lock(&STARTED).iter().filter_map(Weak::upgrade) {
        let judgement = deployment.judge(json!({"op": "stop"}));
        deployment.link.close();
        if !judgement.passed {
            has_failed = true;
            let _ = writeln!(io::stderr(), "{HEADING}: the shared deployment has failed\n{}", judgement.text);
        }
    }
    if has_failed {
        // A handler must not call `exit` again.
        _exit(TESTS_FAILED);
    }
}
