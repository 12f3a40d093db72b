//! A thread without the device, for whatever waits for answers that go through it.
//!
//! Whoever waits for an answer of ours cannot even be killed. When we are killed all the same, our
//! descriptors of the device are closed, and with the last of them the kernel answers everybody itself, with
//! an error. But a thread that waits while it has the device keeps it open: it would wait for ever, and the
//! sandbox with it. So nothing that may wait is done on the threads of the disk.

use std::io;
use std::sync::mpsc::{Sender, channel};

type Work = Box<dyn FnOnce() + Send>;

/// The thread. It ends when this is dropped.
pub(super) struct HelperThread(Sender<Work>);

impl std::fmt::Debug for HelperThread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HelperThread")
    }
}

impl HelperThread {
    /// Starts it with the descriptors of the calling thread, which must not have the device.
    pub(super) fn start() -> io::Result<Self> {
        let (jobs, received) = channel::<Work>();
        let run_jobs = move || received.into_iter().for_each(|work| work());
        std::thread::Builder::new().name("disk-helper".to_owned()).spawn(run_jobs)?;
        Ok(HelperThread(jobs))
    }

    /// Has something done there and waits for it, which SIGKILL can end. Nothing that holds a descriptor may
    /// come back: its number means another file here. `None` if it panicked.
    pub(super) fn wait_for<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (answer, answered) = channel();
        self.submit(move || {
            let _ = answer.send(work());
        });
        answered.recv().ok()
    }

    /// Has something done there after all that was asked for before, and does not wait for it.
    pub(super) fn submit(&self, work: impl FnOnce() + Send + 'static) {
        // If the thread is gone, so is the work, and with it whoever would answer.
        let _ = self.0.send(Box::new(work));
    }
}
