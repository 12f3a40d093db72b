//! Observes `sync` and `syncfs` of processes that cannot get a seccomp filter, such as those of a container.
//!
//! The kernel does not pass these calls to a FUSE mount, but both write back its dirty pages. The disk keeps one such
//! page, and takes its arrival for a sync. It applies that sync when the next page is dirty, so it misses no call, and
//! later changes wait meanwhile. In doubt it keeps more: a change can overtake the page, and the kernel can write the
//! page back by itself, as it would a real disk.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;

use super::dirty_page::{DirtyPage, MARK};
use super::disk::Disk;
use super::inode::ROOT;
use super::layer::{Extent, Layer, SyncCall};
use super::pending::Cause;
use super::sightings::State;

/// Applies the `sync` and `syncfs` calls of all processes to a disk, until it is finished. That must happen before a
/// power failure.
pub struct SyncWitness {
    disk: Arc<Disk>,
    /// `None` if the calls cannot be observed.
    thread: Option<JoinHandle<u64>>,
}

impl SyncWitness {
    /// Tries a `syncfs` of its own, which makes the disk durable. If that shows nothing, the disk reports the calls
    /// as [unobserved](Disk::unobserved).
    pub fn start(disk: Arc<Disk>) -> Self {
        *disk.device.sightings.state() = State::default();
        let watched = Arc::clone(&disk);
        let thread = tested_page(&disk).and_then(|page| {
            std::thread::Builder::new().name("disk-witness".to_owned()).spawn(move || watch(&watched, page))
        });
        if thread.is_err() {
            disk.device.misses_syncfs.store(true, Relaxed);
        }
        SyncWitness { disk, thread: thread.ok() }
    }

    /// Applies the calls that have returned so far, and returns the number of syncs.
    pub fn finish(mut self) -> u64 {
        self.end()
    }

    fn end(&mut self) -> u64 {
        let Some(thread) = self.thread.take() else { return 0 };
        let sightings = &self.disk.device.sightings;
        sightings.state().is_ending = true;
        sightings.changed.notify_all();
        thread.join().unwrap_or_else(|_| {
            self.disk.device.misses_syncfs.store(true, Relaxed);
            0
        })
    }
}

impl Drop for SyncWitness {
    fn drop(&mut self) {
        self.end();
    }
}

fn tested_page(disk: &Disk) -> io::Result<DirtyPage> {
    let scratch = disk.scratch().map_err(io::Error::other)?;
    let page = DirtyPage::start(&scratch)?;
    page.renew()?;
    nix::unistd::syncfs(&*scratch)?;
    page.renew()?;
    if !disk.device.sightings.take_arrival() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    apply_sync(disk);
    Ok(page)
}

/// Returns the number of syncs.
fn watch(disk: &Disk, page: DirtyPage) -> u64 {
    let sightings = &disk.device.sightings;
    let mut syncs = 0;
    while sightings.wait() {
        // A call before the renewal may have found no dirty page, so the sync is applied after it.
        let has_arrived = sightings.take_arrival();
        if page.renew().is_err() {
            disk.device.misses_syncfs.store(true, Relaxed);
            break;
        }
        if has_arrived {
            apply_sync(disk);
            syncs += 1;
        }
    }
    drop(page);
    if sightings.take_arrival() {
        apply_sync(disk);
        syncs += 1;
    }
    let _ = disk.execute(|mounted| mounted.layer.release_changes());
    syncs
}

/// A disk that is gone has nothing to sync, so errors are ignored.
fn apply_sync(disk: &Disk) {
    let _ = disk.execute(|mounted| {
        let _ = mounted.layer.sync_everything();
        mounted.layer.release_changes();
    });
    // Mapped pages can arrive after the marked one. A write that is held could have locked them.
    disk.collect_mapped_writes();
    let _ = disk.execute(|mounted| mounted.layer.sync_mapped_files());
}

impl Layer {
    /// Takes in a mapped page of a scratch file.
    pub(super) fn note_write_back(&self, page: &[u8]) {
        if page.first() != Some(&MARK) {
            return;
        }
        let sightings = &self.device.sightings;
        let mut state = sightings.state();
        state.has_arrived = true;
        if state.may_hold {
            self.pending.block(Cause::Sync);
            state.holds = true;
        }
        sightings.changed.notify_all();
    }

    fn release_changes(&self) {
        let mut state = self.device.sightings.state();
        state.may_hold = false;
        state.holds = false;
        self.pending.release(Cause::Sync);
    }

    fn sync_everything(&self) -> io::Result<()> {
        let _guard = self.begin_mutation()?;
        let root = self.inode(ROOT)?;
        self.make_durable(&root, SyncCall::Fsync, &Extent::Disk);
        Ok(())
    }

    fn sync_mapped_files(&self) -> io::Result<()> {
        let _guard = self.begin_mutation()?;
        let all = Vec::from_iter(self.inodes().all().cloned());
        for file in all.iter().filter(|file| file.has_mapped_writes.load(Relaxed)) {
            self.make_durable(file, SyncCall::Fdatasync, &Extent::File);
        }
        Ok(())
    }
}
