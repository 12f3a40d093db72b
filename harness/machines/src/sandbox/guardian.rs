//! Ends every process of a run that has no sandbox, however the run ends.
//!
//! The three processes are those of the sandbox, with a guardian in the place of init. The stub and the guardian both
//! adopt orphans, so each process of the run stays their descendant, and whichever survives kills them all.

use std::time::{Duration, Instant};

use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::Signal;
use nix::unistd::getpid;

use super::processes::{self, Init};
use super::{SandboxError, ensure_single_thread};
use crate::nodes::proc_scan::{self, ProcessId, ProcessInfo};
use crate::nodes::shared_memory;

/// A process in uninterruptible sleep dies later, by itself.
const SWEEP_LIMIT: Duration = Duration::from_secs(10);
const SWEEP_PAUSE: Duration = Duration::from_millis(2);

struct Sweep {
    /// The children of a shell that has replaced itself with this program. They are not the run's.
    inherited: Vec<ProcessId>,
}

/// Like [`enter`](super::enter), without namespaces.
pub(crate) fn enter() -> Result<(), SandboxError> {
    ensure_single_thread()?;
    shared_memory::begin().map_err(SandboxError::system("create a file in memory"))?;
    let sweep = Sweep { inherited: descendants(&[]) };
    let adopt = || {
        shared_memory::own_descendants();
        set_child_subreaper(true).map_err(SandboxError::system("adopt orphans"))
    };
    // Otherwise the stub would also adopt the orphans of those children.
    if sweep.inherited.is_empty() {
        adopt()?;
    }
    processes::split(&Init {
        // `pkill stormglass` must leave it to do its work.
        name: c"sg-guardian",
        without_stub: processes::ORPHANED,
        set_up: &adopt,
        watch: &shared_memory::keep_looking,
        clean_up: &|| sweep.perform(),
    })?;
    shared_memory::note_controller();
    Ok(())
}

fn descendants(spared: &[ProcessId]) -> Vec<ProcessId> {
    let mut others = ProcessInfo::all();
    others.retain(|process| !spared.contains(&process.identity));
    proc_scan::take_descendants(&mut others, getpid().as_raw())
}

impl Sweep {
    fn perform(&self) {
        let deadline = Instant::now() + SWEEP_LIMIT;
        // A scan can miss a process whose parent is just ending, but the kernel knows whether children are left.
        while has_children() && Instant::now() < deadline {
            let left = descendants(&self.inherited);
            if left.is_empty() && self.inherited.iter().any(|it| is_own_child(*it)) {
                break;
            }
            // What they made must be seen while they hold it.
            left.iter().for_each(|process| process.signal(Signal::SIGSTOP));
            shared_memory::look();
            left.iter().for_each(|process| process.signal(Signal::SIGKILL));
            std::thread::sleep(SWEEP_PAUSE);
        }
        shared_memory::remove();
    }
}

fn is_own_child(process: ProcessId) -> bool {
    ProcessInfo::now(process.pid).is_some_and(|it| it.parent == getpid().as_raw())
}

/// Reaps those that have ended.
fn has_children() -> bool {
    loop {
        match processes::reap_one().map(|status| status.pid()) {
            Ok(Some(_)) => {}
            left => return left.is_ok(),
        }
    }
}
