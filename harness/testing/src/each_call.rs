//! Runs the trials of `each_call`. Stormglass decides which ones there are.

use std::fmt::Debug;
use std::panic::{self, AssertUnwindSafe, Location};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::deployment::{Deployment, or_fail};
use crate::failure::{Failure, last_panic, shorten};
use crate::link::{CALL_LIMIT, CallError, END_LIMIT};
use crate::running_test::RunningTest;

/// This guards against a process that never says stop. Stormglass has a lower limit.
const MAX_TRIALS: usize = 10_000;

pub(crate) type Body = Arc<dyn Fn(&Trial) + Send + Sync>;

/// One run of the closure of [`Storm::each_call`](crate::Storm::each_call).
#[derive(Debug)]
#[non_exhaustive]
pub struct Trial {
    /// A trial that hangs must not keep the deployment alive.
    deployment: Weak<Deployment>,
    faults: Option<String>,
    has_block: AtomicBool,
    has_hung: AtomicBool,
}

#[derive(Deserialize)]
struct Order {
    again: bool,
    limit: Option<f64>,
    failed: Option<usize>,
}

impl Trial {
    /// Marks the calls that get the faults. Returns `Some` if `action` has succeeded, and `None` if the fault has
    /// struck and `action` has returned an error.
    ///
    /// # Panics
    /// Panics on an error without a fault, and on a block without calls. A panic in `action` fails the trial.
    #[track_caller]
    pub fn block<T, E: Debug>(&self, action: impl FnOnce() -> Result<T, E>) -> Option<T> {
        self.enter();
        self.has_block.store(true, Ordering::SeqCst);
        let ended = panic::catch_unwind(AssertUnwindSafe(action));
        let error = match &ended {
            Ok(Err(error)) => Some(shorten(&format!("{error:?}"))),
            _ => None,
        };
        let left = self.call(json!({"op": "leave", "error": error}));
        match ended {
            Err(payload) => panic::resume_unwind(payload),
            Ok(Ok(value)) => or_fail(left.map(|_| Some(value))),
            Ok(Err(_)) if left.is_ok_and(|left| left["struck"] == true) => None,
            Ok(Err(error)) => panic!("the block has failed without a fault: {error:?}"),
        }
    }

    #[track_caller]
    fn enter(&self) {
        let spelling = json!({"succeeded": "trial.block(..).is_some()", "resets_only": r#"each_call_with("reset", body)"#});
        let request = json!({"op": "block", "faults": self.faults, "spelling": spelling});
        let entered = or_fail(self.call(request));
        // An older program ignores the field, and would pass the test with fewer faults.
        assert!(
            self.faults.is_none() || entered["faults"].is_string(),
            "stormglass: this program cannot choose the faults of `each_call_with`; upgrade the program to the \
             version of stormglass-test"
        );
    }

    fn call(&self, request: Json) -> Result<Json, CallError> {
        // An abandoned trial stops here, because its destructors would disturb a later one.
        if self.has_hung.load(Ordering::SeqCst) {
            thread::sleep(Duration::MAX);
        }
        let deployment = or_fail(self.deployment.upgrade().ok_or("the test has ended"));
        deployment.link.call(request, END_LIMIT)
    }

    /// A thread cannot be interrupted, so one that hangs is left behind.
    #[track_caller]
    fn run(self: &Arc<Self>, body: Body, limit: Duration) -> Option<Arc<Failure>> {
        let (sender, ended) = mpsc::channel();
        let trial = Arc::clone(self);
        thread::spawn(move || {
            let result = panic::catch_unwind(AssertUnwindSafe(|| body(&trial)));
            let _ = sender.send(result.err().and_then(|_| last_panic()));
        });
        if let Ok(failure) = ended.recv_timeout(limit) {
            return failure;
        }
        self.has_hung.store(true, Ordering::SeqCst);
        Some(Failure::new(&format!("the trial did not end within {limit:.0?}"), Some(Location::caller())))
    }
}

/// Returns the failure that the test should show.
#[track_caller]
pub(crate) fn run_trials(test: &RunningTest, faults: Option<&str>, body: &Body) -> Option<Arc<Failure>> {
    let mut failures = Vec::new();
    let mut limit = CALL_LIMIT;
    while failures.len() < MAX_TRIALS {
        let deployment = Arc::downgrade(test.deployment());
        let faults = faults.map(str::to_owned);
        let trial = Arc::new(Trial { deployment, faults, has_block: false.into(), has_hung: false.into() });
        let failure = trial.run(Arc::clone(body), limit);
        if failures.is_empty() && !trial.has_block.load(Ordering::SeqCst) {
            assert!(failure.is_some(), "stormglass: `each_call` tried nothing; mark the calls with `block`");
            return failure;
        }
        let described = failure.as_ref().map(|failure| test.describe(failure));
        failures.push(failure);
        let hung = trial.has_hung.load(Ordering::SeqCst);
        let order: Order = test.call(json!({"op": "trial", "failure": described, "hung": hung}));
        if !order.again {
            return failures.swap_remove(order.failed.unwrap_or(0));
        }
        limit = order.limit.map_or(CALL_LIMIT, Duration::from_secs_f64);
    }
    panic!("stormglass has asked for more than {MAX_TRIALS} trials")
}
