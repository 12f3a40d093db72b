//! What a sync makes durable: that which survives on both ext4 and XFS.
//!
//! `harness/tests/local_world/disk_sequences.py` has the table of cases.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::caller::{self, SystemCall};
use super::conditions::{Completion, Event, FsyncOutcome};
use super::inode::Inode;
use super::layer::{Extent, Layer, SyncCall, errno};
use super::pending::{Cause, Release};
use super::point::Operation;
use super::trap::{Change, Reply, Subject};

/// A sync that a server waits for.
pub(super) struct SyncRequest {
    pub inode: Arc<Inode>,
    pub call: SyncCall,
    pub extent: Extent,
    /// The thread that waits, or 0 if it is outside this PID namespace.
    pub caller: u32,
}

impl Layer {
    /// Handles FUSE's fsync request. The kernel also sends it for `msync` and after a synchronous write, but
    /// without their ranges.
    pub(super) fn fsync(self: &Arc<Self>, inode: Arc<Inode>, call: SyncCall, caller: u32, reply: Reply<()>) {
        let written = inode.synchronous_writes().remove(&caller);
        let may_be_msync = call == SyncCall::Fdatasync && inode.has_mapped_writes.load(Relaxed);
        let range_matters = (written.is_some() || may_be_msync) && !inode.content().is_synced();
        let mut request = SyncRequest { inode, call, extent: Extent::File, caller };
        if !range_matters || caller == 0 {
            return self.sync(request, reply);
        }
        let layer = Arc::clone(self);
        self.inspector.submit(move || {
            request.extent = layer.extent_of(&request, written);
            layer.sync(request, reply);
        });
    }

    /// In doubt, a sync covers the whole file, so that no correct server loses data.
    fn extent_of(&self, request: &SyncRequest, written: Option<Range<u64>>) -> Extent {
        let ranges = caller::system_call(request.caller).and_then(|call| match call {
            SystemCall::Msync(memory) => caller::mapped_ranges(request.caller, &memory, request.inode.number),
            SystemCall::Fsync => Ok(Vec::new()),
            SystemCall::Other => Ok(Vec::from_iter(written)),
        });
        match ranges {
            Ok(ranges) if !ranges.is_empty() => Extent::Ranges(ranges),
            Ok(_) => Extent::File,
            Err(_) => {
                self.device.misses_ranges.store(true, Relaxed);
                Extent::File
            }
        }
    }

    /// Performs a sync and replies, when the trap and the conditions allow it.
    pub(super) fn sync(self: &Arc<Self>, request: SyncRequest, reply: Reply<()>) {
        let subject = Subject::File(request.inode.number);
        let change = Change { caller: request.caller, operation: Operation::Fsync, subject, data: &[] };
        self.pass(change, move |layer, _, reply| layer.sync_under_conditions(request, reply), reply);
    }

    fn sync_under_conditions(self: &Arc<Self>, request: SyncRequest, reply: Reply<()>) {
        let state = &self.device.state;
        state.count(&request.inode, Event::Fsync);
        let outcome = state.fsync(&request.inode);
        if outcome == (FsyncOutcome { fails: false, completion: Completion::Immediate }) {
            return reply(self.complete(&request));
        }
        let due = match outcome.completion {
            Completion::Immediate => Some(std::time::Instant::now()),
            Completion::At(due) => Some(due),
            Completion::OnHeal => None,
        };
        if outcome.completion != Completion::Immediate {
            state.count(&request.inode, Event::FsyncDelayed);
            self.device.delayed_probes.fetch_add(usize::from(request.inode.is_scratch), Relaxed);
        }
        let layer = Arc::clone(self);
        self.pending.push(Cause::Conditions, due, request.caller, move |release| {
            reply(match release {
                Release::Proceed if outcome.fails => Err(layer.fail_fsync(&request.inode)),
                Release::Proceed => layer.complete(&request),
                Release::CallerKilled => Err(errno(libc::EINTR)),
                Release::PowerLost => Err(errno(libc::EIO)),
            });
        });
    }

    fn complete(&self, request: &SyncRequest) -> io::Result<()> {
        let _guard = self.begin_mutation()?;
        self.make_durable(&request.inode, request.call, &request.extent);
        Ok(())
    }

    /// Applies the effect of a successful sync.
    pub(super) fn make_durable(&self, inode: &Inode, call: SyncCall, extent: &Extent) {
        // A probe must not commit the journal on the server's behalf.
        if !inode.is_scratch {
            self.sync_metadata(inode, call);
        }
        match extent {
            Extent::Ranges(ranges) => ranges.iter().for_each(|range| inode.content().sync_pages(range)),
            Extent::File => inode.content().sync(),
            Extent::Disk => {
                self.names().commit();
                let all: Vec<Arc<Inode>> = self.inodes().all().cloned().collect();
                all.iter().for_each(|file| file.content().sync());
            }
        }
    }

    /// See [`NameRule`](super::NameRule).
    fn sync_metadata(&self, inode: &Inode, call: SyncCall) {
        let mut names = self.names();
        if !self.device.is_journaled.load(Relaxed) {
            names.sync_attributes();
            if inode.is_directory {
                names.sync_directory(inode.key);
            }
            return;
        }
        let content = inode.content();
        let has_changed = names.has_changed(inode.key) || content.has_new_timestamp();
        if content.needs_journal() || (call == SyncCall::Fsync && has_changed) {
            drop(content);
            names.commit();
        }
    }
}
