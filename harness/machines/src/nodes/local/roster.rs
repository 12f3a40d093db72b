//! The processes of a node, for those who cannot wait until its current task has ended.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::nodes::clocks::Family;
use crate::nodes::proc_scan::ProcessId;
use crate::nodes::process::ProcessHandle;

#[derive(Default)]
pub(crate) struct Roster(Mutex<Members>);

#[derive(Default)]
pub(super) struct Members {
    pub(super) started: Vec<ProcessHandle>,
    /// What the last search has found.
    found: Vec<ProcessId>,
}

impl Roster {
    pub(super) fn members(&self) -> MutexGuard<'_, Members> {
        let mut members = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        members.started.retain(Family::is_running);
        members
    }

    /// Returns the pids that need no search.
    pub(crate) fn known(&self) -> Vec<i32> {
        let members = self.members();
        let mut pids = Vec::from_iter(members.started.iter().map(Family::pid));
        let children =
            Vec::from_iter(members.found.iter().filter(|it| !pids.contains(&it.pid) && it.is_alive()));
        pids.extend(children.iter().map(|it| it.pid));
        pids
    }

    /// Searches `/proc`.
    pub(crate) fn all(&self) -> Vec<i32> {
        let started = self.members().started.clone();
        let found = Vec::from_iter(started.iter().flat_map(Family::processes));
        let pids = found.iter().map(|it| it.pid).collect();
        self.members().found = found;
        pids
    }
}
