//! A thread for system calls that may block on the disk's own FUSE mount.
//!
//! A thread waiting for a FUSE reply cannot be killed. If the harness is killed, closing the last
//! `/dev/fuse` descriptor makes the kernel fail all pending requests. But a waiting thread that holds
//! that descriptor would keep it open and hang forever, together with the sandbox. This thread does not
//! hold it.

use std::io;
use std::sync::mpsc::{Sender, channel};

type Work = Box<dyn FnOnce() + Send>;

/// A handle to the thread, which exits when the handle is dropped.
pub(super) struct HelperThread(Sender<Work>);

impl std::fmt::Debug for HelperThread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HelperThread")
    }
}

impl HelperThread {
    /// Starts the thread. It shares the caller's descriptor table, which must not contain `/dev/fuse`
    /// if the work uses the mount.
    pub(super) fn start() -> io::Result<Self> {
        let (jobs, received) = channel::<Work>();
        let run_jobs = move || received.into_iter().for_each(|work| work());
        std::thread::Builder::new().name("disk-helper".to_owned()).spawn(run_jobs)?;
        Ok(HelperThread(jobs))
    }

    /// Runs `work` and returns its result, or `None` if it panics. SIGKILL can interrupt the wait. The
    /// result must not contain file descriptors, because the caller has a different descriptor table.
    pub(super) fn wait_for<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (answer, answered) = channel();
        self.submit(move || {
            let _ = answer.send(work());
        });
        answered.recv().ok()
    }

    /// Queues `work` without waiting for it.
    pub(super) fn submit(&self, work: impl FnOnce() + Send + 'static) {
        // If the thread has exited, dropping the work also closes its reply channel.
        let _ = self.0.send(Box::new(work));
    }
}
