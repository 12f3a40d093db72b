//! Network namespaces, kept alive by file descriptors.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd, RawFd};

use nix::sched::{CloneFlags, setns, unshare};

/// Moves the calling thread into the network namespace behind `namespace`.
///
/// Safe between fork and exec (`Command::pre_exec`): one system call, no
/// allocation. The descriptor may be close-on-exec.
///
/// # Errors
///
/// Returns the error from `setns`, which is `EPERM` without the required capability.
pub fn enter(namespace: RawFd) -> io::Result<()> {
    // SAFETY: `setns` takes no pointers, and fails with EBADF for an invalid descriptor.
    let answer = unsafe { libc::setns(namespace, libc::CLONE_NEWNET) };
    if answer == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// A network namespace. It exists until this handle is dropped and its last process has exited.
#[derive(Debug)]
pub struct NetNamespace {
    namespace: OwnedFd,
}

impl NetNamespace {
    /// Creates a namespace and runs `set_up` in it, on a new thread.
    ///
    /// Sockets and devices opened by `set_up` stay in the new namespace, whichever thread uses them
    /// later.
    ///
    /// # Errors
    ///
    /// Fails if the namespace or the thread cannot be created.
    pub fn create<T: Send>(set_up: impl FnOnce() -> T + Send) -> io::Result<(Self, T)> {
        on_a_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET)?;
            let namespace = OwnedFd::from(File::open("/proc/thread-self/ns/net")?);
            Ok((Self { namespace }, set_up()))
        })
    }

    /// Runs `work` inside the namespace, on a new thread.
    ///
    /// # Errors
    ///
    /// Fails if the thread cannot enter the namespace.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        on_a_thread(|| {
            setns(&self.namespace, CloneFlags::CLONE_NEWNET)?;
            Ok(work())
        })
    }
}

impl AsFd for NetNamespace {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.namespace.as_fd()
    }
}

/// Runs `task` on a temporary thread, because a thread that has changed its namespace must not be
/// reused.
fn on_a_thread<T: Send>(task: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("netns".to_owned()).spawn_scoped(scope, task)?;
        match thread.join() {
            Ok(result) => result,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}
