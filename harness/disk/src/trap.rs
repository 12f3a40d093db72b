//! Stops a server at a [`FilePoint`](super::point::FilePoint).
//!
//! A round trip to the harness would miss the point. So the disk holds back the reply to that call, and every later
//! change by any thread, until the harness has injected its fault. The files then stay as they were at the point.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};

use super::calls::{Call, Place};
use super::conditions::Event;
use super::inode::Inode;
use super::layer::{Device, Layer, errno};
use super::pending::{Cause, Release};
use super::point::Operation;
use super::watch::{Trap, Watch};

/// The most changes that are listed as not durable.
const MAX_UNSYNCED: usize = 8;

/// The files of a request, by inode number.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    File(u64),
    Entry(u64, &'a OsStr),
    Renamed { from: (u64, &'a OsStr), to: (u64, &'a OsStr) },
}

/// A request that changes the disk.
pub(super) struct Change<'a> {
    pub caller: u32,
    pub operation: Operation,
    pub subject: Subject<'a>,
    pub data: &'a [u8],
}

/// Sends the result of a request.
pub(super) type Reply<T> = Box<dyn FnOnce(io::Result<T>) + Send>;

enum Admission {
    Now,
    Before(Cause, Call),
    After,
}

impl Device {
    /// Returns whether the released call must fail.
    fn note_release(&self, cause: Cause, release: Release) -> bool {
        let mut watch = self.watch();
        if cause == Cause::Caught && release != Release::Proceed {
            watch.trap.iter_mut().for_each(|trap| trap.is_spent = trap.caught.is_some());
        }
        cause == Cause::Caught && std::mem::take(&mut watch.fails)
    }
}

impl Layer {
    /// Performs a change and replies, at once or when the trap allows it.
    pub(super) fn pass<T: Send + 'static>(
        self: &Arc<Self>,
        change: Change<'_>,
        perform: impl FnOnce(&Arc<Layer>, &[u8], Reply<T>) + Send + 'static,
        reply: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        let (layer, caller) = (Arc::clone(self), change.caller);
        match self.admit(&change) {
            Admission::Now => perform(self, change.data, Box::new(reply)),
            Admission::After => {
                // Even a killed caller gets the true result, because the kernel caches it.
                let hold = move |result| {
                    layer
                        .device
                        .watch()
                        .trap
                        .iter_mut()
                        .for_each(|trap| trap.is_reached = trap.caught.is_some());
                    let device = Arc::clone(&layer.device);
                    layer.pending.push(Cause::Caught, None, caller, move |release| {
                        device.note_release(Cause::Caught, release);
                        reply(result);
                    });
                };
                perform(self, change.data, Box::new(hold));
            }
            Admission::Before(cause, call) => {
                let (data, file) = (change.data.to_vec(), self.file_of(change.subject));
                self.pending.push(cause, None, caller, move |release| {
                    let fails = layer.device.note_release(cause, release);
                    match release {
                        Release::Proceed if fails => reply(Err(layer.fail(call.operation, file))),
                        Release::Proceed => {
                            layer.device.watch().calls.note(&call);
                            perform(&layer, &data, Box::new(reply));
                        }
                        Release::CallerKilled => reply(Err(errno(libc::EINTR))),
                        Release::PowerLost => reply(Err(errno(libc::EIO))),
                    }
                });
            }
        }
    }

    fn admit(&self, change: &Change<'_>) -> Admission {
        // The kernel writes back mapped pages as caller 0, and a process cannot exit before that.
        let Some(call) = self.call_of(change).filter(|_| change.caller != 0) else { return Admission::Now };
        if self.device.sightings.holds_changes() {
            return Admission::Before(Cause::Sync, call);
        }
        let Watch { calls, trap, .. } = &mut *self.device.watch();
        let trap = trap.as_mut().filter(|trap| match trap.caught {
            Some(_) => trap.holds_others,
            None => {
                trap.point.operation == call.operation
                    && super::walk::matches(&trap.files, call.place.path.as_ref())
            }
        });
        // The harness would wait for itself. The check costs a system call, so it is made only where it matters.
        let may_stop = trap.as_ref().is_some_and(|trap| trap.left <= 1);
        if (may_stop || !calls.knows(&call.place)) && is_harness(change.caller) {
            return Admission::Now;
        }
        let admission = match trap {
            None => Admission::Now,
            Some(Trap { caught: Some(_), .. }) => return Admission::Before(Cause::Behind, call),
            Some(trap) if trap.left > 1 => {
                trap.left -= 1;
                Admission::Now
            }
            Some(trap) => {
                self.pending.block(Cause::Caught);
                self.pending.block(Cause::Behind);
                (trap.caught, trap.holds_others, trap.is_reached) =
                    (Some(call.clone()), true, !trap.point.is_after);
                if trap.is_reached {
                    return Admission::Before(Cause::Caught, call);
                }
                Admission::After
            }
        };
        calls.note(&call);
        admission
    }

    /// Returns `None` for the harness's probe files, and for a request that fails anyway.
    fn call_of(&self, change: &Change<'_>) -> Option<Call> {
        let entry = |(directory, name): (u64, &OsStr)| {
            let (directory, name) = (self.place(directory)?, name.to_string_lossy());
            Some(Place::new(if directory.path == "." {
                name.into()
            } else {
                format!("{}/{name}", directory.path)
            }))
        };
        let (place, from) = match change.subject {
            Subject::File(file) => (self.place(file)?, None),
            Subject::Entry(directory, name) => (entry((directory, name))?, None),
            Subject::Renamed { from, to } => (entry(to)?, entry(from)),
        };
        Some(Call { operation: change.operation, place, from })
    }

    fn place(&self, number: u64) -> Option<Arc<Place>> {
        let inode = self.inode(number).ok().filter(|inode| !inode.is_scratch)?;
        let renames = self.renames.load(Relaxed);
        let mut cached = inode.place.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.as_ref().is_none_or(|(at, _)| *at != renames) {
            *cached = Some((renames, Place::new(self.relative(&inode.backing.location()))));
        }
        cached.as_ref().map(|(_, place)| Arc::clone(place))
    }

    pub(super) fn relative(&self, location: &Path) -> String {
        let path = location.strip_prefix(&self.location).unwrap_or(location).to_string_lossy();
        if path.is_empty() { ".".to_owned() } else { path.trim_end_matches(" (deleted)").to_owned() }
    }

    fn file_of(&self, subject: Subject<'_>) -> Option<Arc<Inode>> {
        let (Subject::File(file) | Subject::Entry(file, _) | Subject::Renamed { to: (file, _), .. }) =
            subject;
        self.inode(file).ok()
    }

    fn fail(&self, operation: Operation, file: Option<Arc<Inode>>) -> io::Error {
        match file {
            Some(file) if operation == Operation::Fsync => return self.fail_fsync(&file),
            Some(file) => self.device.state.count(&file, Event::WriteFailed),
            None => {}
        }
        errno(libc::EIO)
    }

    pub(super) fn not_durable(&self) -> Vec<String> {
        let mut all = self.names().describe(&|path| self.relative(path));
        let inodes = Vec::from_iter(self.inodes().all().filter(|inode| !inode.is_scratch).cloned());
        for inode in inodes {
            let (bytes, is_linked) =
                (inode.content().unsynced_bytes(), inode.backing.stat().is_ok_and(|it| it.st_nlink > 0));
            if bytes > 0 && is_linked {
                all.push(format!("{bytes} bytes of {}", self.relative(&inode.backing.location())));
            }
        }
        all.sort();
        if all.len() > MAX_UNSYNCED {
            let more = all.split_off(MAX_UNSYNCED - 1).len();
            all.push(format!("{more} more changes"));
        }
        all
    }
}

fn is_harness(thread: u32) -> bool {
    Path::new(&format!("/proc/self/task/{thread}")).exists()
}
