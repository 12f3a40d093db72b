//! The handle and the guard of an injected fault.

use std::ops::Deref;
use std::panic::Location;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::answers::Effect;
use crate::error::Complaint;
use crate::running_test::RunningTest;

/// A fault that lasts until it is healed, its length has passed, or the test ends. Dropping it does nothing.
#[derive(Debug)]
#[non_exhaustive]
pub struct Fault<'a> {
    /// The affected nodes. Empty for a fault on connections or at a point, which is verified at healing.
    pub nodes: Vec<String>,
    /// The proof of the effect, or null if it is verified at healing; see [`Fault::try_heal`].
    pub evidence: Json,
    id: u64,
    test: &'a RunningTest,
}

#[derive(Deserialize)]
struct Injected {
    fault: u64,
    nodes: Vec<String>,
    evidence: Json,
}

impl<'a> Fault<'a> {
    #[track_caller]
    pub(crate) fn inject(test: &'a RunningTest, text: &str, when: Option<&str>) -> Self {
        let injected: Injected = test.call(json!({"op": "inject", "fault": text, "when": when}));
        Self::new(test, injected)
    }

    #[track_caller]
    pub(crate) fn try_inject(test: &'a RunningTest, text: &str) -> Result<Self, Complaint> {
        let injected = test.try_call(json!({"op": "inject", "fault": text}))?;
        Ok(Self::new(test, injected))
    }

    fn new(test: &'a RunningTest, injected: Injected) -> Self {
        Fault { nodes: injected.nodes, evidence: injected.evidence, id: injected.fault, test }
    }

    #[track_caller]
    pub(crate) fn guard(self) -> FaultGuard<'a> {
        FaultGuard { fault: self, created_at: Location::caller() }
    }

    /// Returns once the effect is gone. A fault with a length first lasts that long. Healing twice does nothing.
    ///
    /// # Panics
    /// Panics if the fault has had no effect, or cannot be healed.
    #[track_caller]
    pub fn heal(&self) {
        self.test.call::<Json>(json!({"op": "heal", "fault": self.id}));
    }

    /// Like [`Fault::heal`], and returns what the fault has hit.
    ///
    /// # Errors
    /// Fails if the fault has had no effect, or cannot be healed. The test then decides about that.
    #[track_caller]
    pub fn try_heal(&self) -> Result<Effect, Complaint> {
        self.test.try_call(json!({"op": "heal", "fault": self.id}))
    }
}

/// Heals its fault when it is dropped: like [`Fault::heal`], or at once if the test is failing.
#[derive(Debug)]
#[non_exhaustive]
#[must_use = "the fault is healed when the guard is dropped; bind it, as in `let _fault = ...`"]
pub struct FaultGuard<'a> {
    fault: Fault<'a>,
    created_at: &'static Location<'static>,
}

impl<'a> Deref for FaultGuard<'a> {
    type Target = Fault<'a>;

    fn deref(&self) -> &Fault<'a> {
        &self.fault
    }
}

impl Drop for FaultGuard<'_> {
    fn drop(&mut self) {
        self.fault.test.leave_fault(self.fault.id, self.created_at);
    }
}
