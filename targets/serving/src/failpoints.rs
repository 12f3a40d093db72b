//! Failpoints: named points in the code at which a server can be made to kill itself with SIGKILL.
//!
//! An external kill rarely lands between two steps that are microseconds apart. An armed failpoint
//! crashes the server exactly there.
//!
//! [`Failpoint`] lists the generic failpoints. A server can define its own enum by implementing
//! [`FailpointId`].

use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use tracing::warn;

#[doc(hidden)]
pub use crate::compat::failpoints::*;

/// An enum of at most 32 failpoints.
pub trait FailpointId: Copy + Display {
    /// Returns the index of this variant.
    fn position(self) -> u32;
}

/// A failpoint that any server can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failpoint {
    /// Data is written but not fsynced.
    BeforeFsync,
    /// Data is durable but not acknowledged.
    AfterFsync,
    /// A request that waited for the disk or for peers is complete, but its response has not been sent.
    BeforeReply,
}

crate::named!(
    Failpoint, "failpoint",
    "before-fsync" => BeforeFsync,
    "after-fsync" => AfterFsync,
    "before-reply" => BeforeReply,
);

impl Failpoint {
    /// Returns one sentence that describes the moment of the crash.
    pub const fn summary(self) -> &'static str {
        match self {
            Failpoint::BeforeFsync => "data is written to the file but not yet fsynced",
            Failpoint::AfterFsync => "data is durable but not yet acknowledged to clients or peers",
            Failpoint::BeforeReply => {
                "a request that waited for the disk or for peers is complete, but the response is not \
                 yet sent"
            }
        }
    }
}

impl FailpointId for Failpoint {
    fn position(self) -> u32 {
        self as u32
    }
}

/// A client request that the server process handles instead of the core.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailpointCommand {
    /// Makes the server kill itself with SIGKILL when it next reaches the named failpoint.
    Arm(String),
    /// Disarms all failpoints of the server.
    Disarm,
}

/// The error message of a core that receives a [`FailpointCommand`] without a driver.
pub const NO_PROCESS: &str = "failpoints require a server process";

/// The armed failpoints of one server. Clones share the same set.
#[derive(Debug)]
pub struct Failpoints<P> {
    /// One bit per failpoint.
    armed: Arc<AtomicU32>,
    of: PhantomData<fn(P)>,
}

impl<P> Clone for Failpoints<P> {
    fn clone(&self) -> Self {
        Failpoints { armed: Arc::clone(&self.armed), of: PhantomData }
    }
}

impl<P> Default for Failpoints<P> {
    fn default() -> Self {
        Failpoints { armed: Arc::default(), of: PhantomData }
    }
}

impl<P: FailpointId> Failpoints<P> {
    /// Makes the process crash when it next reaches `failpoint`.
    pub fn arm(&self, failpoint: P) {
        self.armed.fetch_or(1 << failpoint.position(), Relaxed);
    }

    /// Disarms all failpoints of the server.
    pub fn disarm(&self) {
        self.armed.store(0, Relaxed);
    }

    /// Returns whether any failpoint is armed.
    pub fn any(&self) -> bool {
        self.armed.load(Relaxed) != 0
    }

    /// Kills the process if `failpoint` is armed. A simulated server runs on until it returns to the
    /// simulator, which discards its outputs.
    pub fn hit(&self, failpoint: P) {
        if self.armed.load(Relaxed) & (1 << failpoint.position()) != 0 {
            warn!(%failpoint, "crashing at an armed failpoint");
            if crate::this_thread::crash_here() {
                return;
            }
            let _ = kill(Pid::this(), Signal::SIGKILL);
            // Unreachable, because SIGKILL ends the process.
            std::process::abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unarmed_failpoint_does_nothing() {
        let failpoints = Failpoints::default();
        failpoints.clone().arm(Failpoint::BeforeFsync);
        failpoints.hit(Failpoint::BeforeReply);
        assert!(failpoints.any());
        failpoints.disarm();
        failpoints.hit(Failpoint::BeforeFsync);
    }
}
