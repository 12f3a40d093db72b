//! Finds the processes of a container in a PID namespace that also has the agent, and perhaps other containers.

use std::collections::BTreeSet;
use std::fs::DirEntry;
use std::io::ErrorKind;

use model::text::shorten;
use serde_json::{Value as Json, json};

use crate::nodes::clocks::Family;
use crate::nodes::proc_scan::{ProcessId, ProcessInfo};
use crate::nodes::process_tree::{self, Threads};

const MAX_COMMANDS: usize = 100;
const MAX_COMMAND_CHARS: usize = 300;

/// The main process of a container and its descendants, including daemons. Health checks are not among them.
#[derive(Clone)]
pub(super) struct ContainerProcesses {
    main: ProcessId,
    container: String,
}

fn is_inside(container: &str, pid: i32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|groups| groups.contains(container))
}

impl ContainerProcesses {
    /// Returns `None` if the container with this id has ended.
    pub(super) fn find(container: &str) -> Option<Self> {
        let all = ProcessInfo::all().into_iter().map(|process| process.identity);
        let inside = all.filter(|process| is_inside(container, process.pid));
        let main = inside.min_by_key(|process| (process.began, process.pid));
        // Without control groups, as under a rootless engine, the container's own PID namespace must do.
        let main = main.or_else(|| first_process().filter(|_| has_no_groups()))?;
        Some(ContainerProcesses { main, container: container.to_owned() })
    }

    pub(super) fn is_alive(&self) -> bool {
        self.main.is_alive()
    }

    pub(super) fn threads(&self) -> Threads {
        Threads::of(self.processes().iter().map(|process| process.pid))
    }

    pub(super) fn evidence(&self, state: &str) -> Json {
        let Threads { processes, all, .. } = self.threads();
        json!({"processes": processes, "threads": all, "state": state})
    }

    /// Returns the inodes of the open sockets, or `None` if a process does not show its files.
    pub(super) fn sockets(&self) -> Option<BTreeSet<u64>> {
        let inode = |file: DirEntry| {
            let link = std::fs::read_link(file.path()).ok()?;
            link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse::<u64>().ok()
        };
        // A security module can hide all links of a process.
        std::fs::read_link(format!("/proc/{}/exe", self.main.pid)).ok()?;
        let mut inodes = BTreeSet::new();
        for process in self.processes() {
            match std::fs::read_dir(format!("/proc/{}/fd", process.pid)) {
                Ok(files) => inodes.extend(files.flatten().filter_map(inode)),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(_) => return None,
            }
        }
        Some(inodes)
    }

    pub(super) fn commands(&self) -> Vec<String> {
        let command = |process: &ProcessId| {
            let line = std::fs::read(format!("/proc/{}/cmdline", process.pid)).ok()?;
            Some(shorten(String::from_utf8_lossy(&line).replace('\0', " ").trim(), MAX_COMMAND_CHARS))
        };
        self.processes().iter().take(MAX_COMMANDS).filter_map(command).collect()
    }
}

fn first_process() -> Option<ProcessId> {
    // The first process of a pod that shares its namespace only holds it.
    let is_placeholder = std::fs::read_to_string("/proc/1/comm").ok()?.trim() == "pause";
    ProcessInfo::now(1).filter(|_| !is_placeholder).map(|process| process.identity)
}

/// Returns whether process 1 belongs to another container, although no control group tells the two apart.
fn has_no_groups() -> bool {
    let groups = ["1", "self"].map(|pid| std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok());
    let mounts = ["1", "self"].map(|pid| std::fs::read_link(format!("/proc/{pid}/ns/mnt")).ok());
    groups[0] == groups[1] && mounts[0] != mounts[1]
}

impl Family for ContainerProcesses {
    fn pid(&self) -> i32 {
        self.main.pid
    }

    fn is_running(&self) -> bool {
        self.is_alive()
    }

    fn processes(&self) -> Vec<ProcessId> {
        if !self.is_alive() {
            return Vec::new();
        }
        // In a shared PID namespace, a daemon becomes a child of another container's process.
        process_tree::find_with_orphans(self.main.pid, |pid| is_inside(&self.container, pid))
    }
}
