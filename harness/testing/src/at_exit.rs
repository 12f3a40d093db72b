//! Stops and judges the deployments that are never dropped.

use std::ffi::c_int;
use std::io::{self, Write};
use std::sync::{Arc, Mutex, Weak};

use serde_json::json;

use crate::deployment::{Deployment, HEADING};
use crate::link::lock;

/// The exit code of Rust's test harness after a failure.
const TESTS_FAILED: c_int = 101;

static STARTED: Mutex<Vec<Weak<Deployment>>> = Mutex::new(Vec::new());
static HIDDEN_FAILURES: Mutex<Vec<String>> = Mutex::new(Vec::new());

// SAFETY: These are the signatures in the C library, and both functions accept any argument of these types.
unsafe extern "C" {
    safe fn atexit(handler: extern "C" fn()) -> c_int;
    safe fn _exit(code: c_int) -> !;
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

/// Fails the process for a test that the test harness may count as passed.
pub(crate) fn fail_at_exit(text: String) {
    lock(&HIDDEN_FAILURES).push(text);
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
    for text in lock(&HIDDEN_FAILURES).iter() {
        has_failed = true;
        let _ = writeln!(io::stderr(), "{HEADING}: {text}");
    }
    if has_failed {
        // A handler must not call `exit` again.
        _exit(TESTS_FAILED);
    }
}
