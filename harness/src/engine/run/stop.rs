//! Lets `stormglass serve` end a run as Ctrl-C does.

use std::io;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use machines::interrupt::Interrupt;
use results::catalog::control::{self, Control};

use crate::engine::progress::Progress;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STOPPED: &str = "stopped from `stormglass serve`: healing faults and checking the history";

/// Marks a run as in progress and watches for a request to stop it, until it is dropped.
pub(crate) struct StopWatcher {
    _control: Control,
    _alive: Sender<()>,
}

impl StopWatcher {
    pub(crate) fn start(dir: &Path, interrupt: &Interrupt, progress: &Progress) -> io::Result<Self> {
        let (alive, dropped) = channel();
        let watcher = StopWatcher { _control: Control::create(dir)?, _alive: alive };
        let (dir, interrupt, announce) =
            (dir.to_owned(), interrupt.clone(), progress.deferred_println(STOPPED));
        std::thread::Builder::new().name("stop".to_owned()).spawn(move || {
            while dropped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if control::is_stop_requested(&dir) {
                    tracing::info!("{STOPPED}");
                    interrupt.raise();
                    return announce();
                }
            }
        })?;
        Ok(watcher)
    }
}
