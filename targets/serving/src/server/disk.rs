//! The storage thread. It persists all queued writes with one fsync (group commit).

use std::io;
use std::sync::mpsc::Receiver;
use std::thread::{self, JoinHandle};

use tokio::sync::mpsc;

use super::Event;
use crate::core::Core;
use crate::failpoints::{Failpoint, Failpoints};
use crate::store::Disk;

/// The writes from one flush of the core.
#[derive(Debug)]
pub(super) struct Job<W> {
    pub(super) batch: u64,
    pub(super) writes: Vec<W>,
}

/// Starts the storage thread. It exits when a channel closes or the disk fails.
pub(super) fn spawn<C: Core>(
    disk: impl Disk<C::Write>,
    inbox: Receiver<Job<C::Write>>,
    events: mpsc::Sender<Event<C>>,
    failpoints: Failpoints<Failpoint>,
) -> io::Result<JoinHandle<()>> {
    spawn_thread(Box::new(move || work(disk, &inbox, &events, &failpoints)))
}

/// Takes a box, so that the start of a thread is compiled once and not for each core.
fn spawn_thread(work: Box<dyn FnOnce() + Send>) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name("disk".to_owned()).spawn(work)
}

fn work<C: Core>(
    mut disk: impl Disk<C::Write>,
    inbox: &Receiver<Job<C::Write>>,
    events: &mpsc::Sender<Event<C>>,
    failpoints: &Failpoints<Failpoint>,
) {
    while let Ok(Job { mut batch, mut writes }) = inbox.recv() {
        while let Ok(next) = inbox.try_recv() {
            batch = next.batch;
            writes.extend(next.writes);
        }
        let event = match disk.persist(writes) {
            Ok(()) => {
                failpoints.hit(Failpoint::AfterFsync);
                Event::Persisted(batch)
            }
            Err(error) => Event::DiskFailed(error),
        };
        let has_failed = matches!(event, Event::DiskFailed(_));
        if events.blocking_send(event).is_err() || has_failed {
            return;
        }
    }
}
