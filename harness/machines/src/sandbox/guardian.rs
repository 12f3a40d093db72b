//! Ends every process of a run that has no sandbox, however the run ends.
//!
//! The three processes are those of the sandbox, with a guardian in the place of init. The stub and the guardian both
//! adopt orphans, so each process of the run stays their descendant, and whichever survives kills them all.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::time::{Duration, Instant, SystemTime};

use nix::fcntl::OFlag;
use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{geteuid, getpid, pipe2, seteuid};

use super::processes::{self, Init};
use super::{SandboxError, ensure_single_thread};
use crate::nodes::local::STARTS;
use crate::nodes::proc_scan::{ProcessId, ProcessInfo};

/// A process in uninterruptible sleep dies later, by itself.
const SWEEP_LIMIT: Duration = Duration::from_secs(10);
const SWEEP_PAUSE: Duration = Duration::from_millis(2);

struct Sweep {
    /// The children of a shell that has replaced itself with this program. They are not the run's.
    inherited: Vec<ProcessId>,
    servers: File,
    /// In seconds since 1970.
    began: i64,
}

/// Like [`enter`](super::enter), without namespaces.
pub(crate) fn enter() -> Result<(), SandboxError> {
    ensure_single_thread()?;
    let (servers, report) =
        pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK).map_err(SandboxError::system("create a pipe"))?;
    STARTS.get_or_init(|| report.into());
    // The kernel's clock for shared memory is coarser.
    let began = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64 - 1;
    let sweep = Sweep { inherited: descendants(&[]), servers: servers.into(), began };
    let adopt = || set_child_subreaper(true).map_err(SandboxError::system("adopt orphans"));
    // Otherwise the stub would also adopt the orphans of those children.
    if sweep.inherited.is_empty() {
        adopt()?;
    }
    processes::split(&Init {
        // `pkill stormglass` must leave it to do its work.
        name: c"sg-guardian",
        without_stub: processes::ORPHANED,
        set_up: &adopt,
        clean_up: &|| sweep.perform(),
    })
}

fn descendants(spared: &[ProcessId]) -> Vec<ProcessId> {
    let mut others = ProcessInfo::all();
    others.retain(|process| !spared.contains(&process.identity));
    let mut parents = vec![getpid().as_raw()];
    let mut found = Vec::new();
    while let Some(parent) = parents.pop() {
        for child in others.extract_if(.., |process| process.parent == parent) {
            parents.push(child.identity.pid);
            found.push(child.identity);
        }
    }
    found
}

impl Sweep {
    fn perform(&self) {
        let deadline = Instant::now() + SWEEP_LIMIT;
        let mut pids = BTreeSet::new();
        // A scan can miss a process whose parent is just ending, but the kernel knows whether children are left.
        while has_children() && Instant::now() < deadline {
            let left = descendants(&self.inherited);
            if left.is_empty() && self.inherited.iter().any(|it| is_own_child(*it)) {
                break;
            }
            left.iter().for_each(|process| process.signal(Signal::SIGKILL));
            pids.extend(left.iter().map(|process| i64::from(process.pid)));
            std::thread::sleep(SWEEP_PAUSE);
        }
        let mut pid = [0; 4];
        while (&self.servers).read_exact(&mut pid).is_ok() {
            pids.insert(i32::from_ne_bytes(pid).into());
        }
        self.remove_shared_memory(&pids);
    }

    /// A killed PostgreSQL leaves a System V segment, of which a machine has only a few thousand.
    fn remove_shared_memory(&self, pids: &BTreeSet<i64>) {
        for row in std::fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default().lines() {
            let fields: Vec<i64> = row.split_whitespace().map_while(|field| field.parse().ok()).collect();
            let [_, id, _, _, creator, _, attached, owner, _, _, _, _, _, created, ..] = fields[..] else {
                continue;
            };
            if attached == 0 && created >= self.began && pids.contains(&creator) {
                // Root in a container can remove it only as the user that the server was given.
                let own = geteuid();
                let _ = seteuid((owner as u32).into());
                // SAFETY: this command reads no buffer.
                unsafe { libc::shmctl(id as i32, libc::IPC_RMID, std::ptr::null_mut()) };
                let _ = seteuid(own);
            }
        }
    }
}

fn is_own_child(process: ProcessId) -> bool {
    ProcessInfo::now(process.pid).is_some_and(|it| it.parent == getpid().as_raw())
}

/// Reaps those that have ended.
fn has_children() -> bool {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)).map(|status| status.pid()) {
            Ok(Some(_)) => {}
            left => return left.is_ok(),
        }
    }
}
