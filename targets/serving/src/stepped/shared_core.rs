//! Keeps a simulation and its program on one core.
//!
//! The two take turns, so a second core gains nothing. But the kernel wakes each of them on an idle core if there is
//! one, and in a virtual machine that made a seed up to ten times slower.

use std::fs;
use std::sync::{Mutex, PoisonError};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::{Pid, gettid};

/// Bounds the walk through a program's descendants.
const MAX_PROCESSES: usize = 100;

/// The core of each simulation that runs now.
static TAKEN: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Binds a thread to a core until it is dropped. Between two seeds, the kernel can thus move it off a busy one.
pub(super) struct SharedCore {
    pub(super) number: usize,
    only: CpuSet,
    thread: Pid,
    before: CpuSet,
}

impl SharedCore {
    /// Binds this thread to the core that the fewest simulations use, preferably its current one.
    pub(super) fn take() -> Option<Self> {
        let (thread, current) = (gettid(), sched_getcpu().ok()?);
        let before = sched_getaffinity(thread).ok()?;
        let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        let allowed = (0..CpuSet::count()).filter(|core| before.is_set(*core) == Ok(true));
        let number =
            allowed.min_by_key(|core| (taken.iter().filter(|it| *it == core).count(), *core != current))?;
        let mut only = CpuSet::new();
        only.set(number).and_then(|()| sched_setaffinity(thread, &only)).ok()?;
        taken.push(number);
        Some(SharedCore { number, only, thread, before })
    }

    /// Moves all threads of a process here, and those of its descendants, since `go run` or a script may be between.
    pub(super) fn admit(&self, process: u32) {
        let mut waiting = vec![process.to_string()];
        for _ in 0..MAX_PROCESSES {
            let Some(process) = waiting.pop() else { return };
            for task in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
                let Ok(thread) = task.file_name().to_string_lossy().parse() else { continue };
                // A thread that stays elsewhere is only slower.
                let _ = sched_setaffinity(Pid::from_raw(thread), &self.only);
                let children = fs::read_to_string(task.path().join("children")).unwrap_or_default();
                waiting.extend(children.split_whitespace().map(str::to_owned));
            }
        }
    }
}

impl Drop for SharedCore {
    fn drop(&mut self) {
        let _ = sched_setaffinity(self.thread, &self.before);
        let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(at) = taken.iter().position(|core| *core == self.number) {
            taken.swap_remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_program_joins_the_core_and_the_thread_is_free_afterwards() {
        let mut program = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let before = sched_getaffinity(gettid()).unwrap();
        let core = SharedCore::take().unwrap();
        core.admit(program.id());
        for id in [gettid(), Pid::from_raw(program.id().cast_signed())] {
            assert_eq!(sched_getaffinity(id).unwrap(), core.only);
        }
        drop(core);
        assert_eq!(sched_getaffinity(gettid()).unwrap(), before);
        program.wait().unwrap();
    }
}
