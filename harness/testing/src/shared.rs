//! A deployment in a static.

use std::sync::{Arc, OnceLock};

use crate::answers::Endpoint;
use crate::at_exit::stop_at_exit;
use crate::deployment::{Deployment, or_fail};
use crate::link::CallError;
use crate::options::Options;
use crate::running_test::{Afterwards, RunningTest};
use crate::storm::Storm;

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
