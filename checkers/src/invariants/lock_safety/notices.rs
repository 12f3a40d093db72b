//! Reads the `client` events, in which a run records what happened to the process of a client program.

use crate::encoding::ValueRef;
use crate::event::{EventRef, Process};
use crate::invariants::shape::{field, word};

/// An event that limits what a client's grants prove.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Notice {
    /// The process was stopped, so its session may expire.
    Paused,
    /// The process was killed, or it reported that it no longer holds the lock.
    Lost,
}

/// Returns the notice in a nemesis event, and the client that it concerns.
pub(super) fn read(event: &EventRef<'_>) -> Option<(Process, Notice)> {
    if event.f.as_str() != "client" {
        return None;
    }
    let process = Process::client(u64::try_from(field(event.value, "process")?.as_int()?).ok()?)?;
    match word(field(event.value, "state")?)? {
        "paused" => Some((process, Notice::Paused)),
        "killed" | "lost" => Some((process, Notice::Lost)),
        _ => None,
    }
}

/// Returns the named locks that a nemesis event concerns.
pub(in crate::invariants) fn locks<'h>(event: &EventRef<'h>) -> impl Iterator<Item = ValueRef<'h>> + use<'h> {
    read(event).and_then(|_| field(event.value, "locks")?.as_list()).into_iter().flatten()
}
