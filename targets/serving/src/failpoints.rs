//! Failpoints: named places at which a server can be told to die, as if by SIGKILL.
//!
//! A kill from outside comes at any time, and hardly ever between two steps that are microseconds
//! apart. One that is armed here comes there, the next time the server passes the place.
//!
//! [`Failpoint`] has the places that every server has. One with places of its own has an enum of its
//! own for them.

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

/// A place in a server's program, of at most 32 in an enum.
pub trait FailpointId: Copy + Display {
    /// Its position in the enum.
    fn position(self) -> u32;
}

/// A place that every server has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failpoint {
    /// What is to be durable is written and not fsynced.
    BeforeFsync,
    /// It is on disk, and nobody has been told.
    AfterFsync,
    /// Something is done that took more than this server's word, and the client has no answer.
    BeforeReply,
}

crate::named!(
    Failpoint, "failpoint",
    "before-fsync" => BeforeFsync,
    "after-fsync" => AfterFsync,
    "before-reply" => BeforeReply,
);

impl Failpoint {
    /// In which moment the server dies, in one sentence.
    pub const fn summary(self) -> &'static str {
        match self {
            Failpoint::BeforeFsync => "what is to be durable is written to the file and not yet fsynced",
            Failpoint::AfterFsync => "it is on disk, and neither clients nor other servers have been told",
            Failpoint::BeforeReply => {
                "what a client wants is done, with the disk or with others, and it has not been answered"
            }
        }
    }
}

impl FailpointId for Failpoint {
    fn position(self) -> u32 {
        self as u32
    }
}

/// What a client can want of a process rather than of its core.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailpointCommand {
    /// That it dies the next time that it passes this failpoint.
    Arm(String),
    /// That it lives after all.
    Disarm,
}

/// What a core says to an [`FailpointCommand`], which only simulated clients bring to one.
pub const NO_PROCESS: &str = "there is no process here that could obey";

/// The failpoints of one server that are armed. Clones arm and pass the same ones.
#[derive(Debug)]
pub struct Failpoints<P> {
    /// A bit for each.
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
    /// Lets the process die the next time that it passes `failpoint`.
    pub fn arm(&self, failpoint: P) {
        self.armed.fetch_or(1 << failpoint.position(), Relaxed);
    }

    /// Takes back whatever is armed.
    pub fn disarm(&self) {
        self.armed.store(0, Relaxed);
    }

    /// Whether any is armed.
    pub fn any(&self) -> bool {
        self.armed.load(Relaxed) != 0
    }

    /// Marks the place: if it is armed, the process ends here.
    pub fn hit(&self, failpoint: P) {
        if self.armed.load(Relaxed) & (1 << failpoint.position()) != 0 {
            warn!(%failpoint, "dies here, as it was told");
            let _ = kill(Pid::this(), Signal::SIGKILL);
            // Not reached: a process does not come back from a SIGKILL to itself.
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
