//! Ends `check` with a verdict when memory runs out.
//!
//! Rust aborts when an allocation fails, and the kernel kills a process that exceeds its cgroup's limit.
//! Neither can be caught, so the output is prepared in advance. The allocator prints it when an allocation
//! fails, and a watching thread prints it shortly before a cgroup is full.

mod limits;

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::Verdict;
use machines::exit::Exit;
use results::text::visible;

use limits::Cgroups;
pub(crate) use limits::available;

const UNKNOWN: &str = "Memory ran out before a verdict. Raise the memory limit (ulimit -v, or the container's limit) or \
     check a shorter history.";
/// An upper bound on how fast a process can touch new memory, so that the watcher wakes up in time.
const BYTES_PER_MS: u64 = 8 << 20;

/// What to print and return when memory runs out.
struct Fallback {
    json: bool,
    output: String,
    code: u8,
}

/// The allocator takes this lock, so no holder may allocate.
fn fallback() -> MutexGuard<'static, Option<Fallback>> {
    static FALLBACK: Mutex<Option<Fallback>> = Mutex::new(None);
    FALLBACK.lock().unwrap_or_else(PoisonError::into_inner)
}

fn prepare(json: bool, verdict: Verdict, reason: &str) {
    let (head, exit) = match verdict {
        Verdict::Invalid => ("✕ INVALID", Exit::Invalid),
        Verdict::Valid | Verdict::Unknown => ("? UNKNOWN", Exit::Unknown),
    };
    let code = exit.code();
    let output = match json {
        true => {
            format!("{:#}\n", serde_json::json!({"verdict": verdict, "exit_code": code, "reason": reason}))
        }
        false => format!("{head}  (exit code {code})\n  {}\n", visible(reason)),
    };
    *fallback() = Some(Fallback { json, output, code });
}

/// From now on, running out of memory ends the process with `unknown`.
pub(crate) fn guard(json: bool) {
    prepare(json, Verdict::Unknown, UNKNOWN);
    #[cfg(target_env = "gnu")]
    if limits::under_rlimits().is_some() {
        // Each thread's own arena would reserve 64 MiB of the limited address space.
        // SAFETY: `mallopt` takes two integers, and no other thread runs yet.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, 1) };
    }
    let cgroups = Cgroups::of_this_process();
    if cgroups.available().is_some() {
        // If the thread cannot start, a check that fits in memory still succeeds.
        let _ = std::thread::Builder::new().stack_size(256 << 10).spawn(move || watch(&cgroups));
    }
}

/// Returns freed memory to the kernel. glibc would keep it for the thread that allocated it.
pub(crate) fn release_unused() {
    // SAFETY: `malloc_trim` takes an integer, and locks what it changes.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}

fn watch(cgroups: &Cgroups) {
    while let Some(bytes) = cgroups.available() {
        if bytes == 0 {
            exit_if_guarded();
        }
        std::thread::sleep(Duration::from_millis((bytes / BYTES_PER_MS).clamp(1, 200)));
    }
}

/// A proven violation stays `invalid` if memory runs out while it is explained or reported.
pub(crate) fn keep_violation(reason: &str) {
    let json = fallback().as_ref().map(|fallback| fallback.json);
    if let Some(json) = json {
        prepare(
            json,
            Verdict::Invalid,
            &format!("{reason}. Memory ran out before the details were written."),
        );
    }
}

/// Marks the result as printed, so that an abandoned checker cannot trigger a second one.
pub(crate) fn finish(code: u8) {
    *fallback() = Some(Fallback { json: false, output: String::new(), code });
}

#[cold]
fn exit_if_guarded() {
    if let Some(Fallback { output, code, .. }) = &*fallback() {
        // SAFETY: the pointer and length are those of a live string. The call neither allocates nor takes a lock.
        let written = unsafe { libc::write(libc::STDOUT_FILENO, output.as_ptr().cast(), output.len()) };
        let is_lost = written < 0 && nix::errno::Errno::last() != nix::errno::Errno::EPIPE;
        let code = if is_lost { Exit::HarnessFailure.code() } else { *code };
        // SAFETY: it only ends the process.
        unsafe { libc::_exit(i32::from(code)) }
    }
}

/// The system's allocator, except that a failure during `check` ends the process with a verdict.
pub struct Allocator;

#[inline]
fn checked(block: *mut u8) -> *mut u8 {
    if block.is_null() {
        exit_if_guarded();
    }
    block
}

// SAFETY: every method passes its arguments to `System` and returns the result unchanged; none unwinds.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        checked(unsafe { System.alloc(layout) })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        checked(unsafe { System.alloc_zeroed(layout) })
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller keeps the same contract, and `System` allocated the block.
        checked(unsafe { System.realloc(block, layout, size) })
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract, and `System` allocated the block.
        unsafe { System.dealloc(block, layout) }
    }
}
