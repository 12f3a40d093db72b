//! Stops a server at a [`FilePoint`].
//!
//! A round trip to the harness would miss the point. So the disk holds back the reply to that call, and every later
//! change by any thread, until the harness has injected its fault. The files then stay as they were at the point.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, MutexGuard, PoisonError};

use glob::Pattern;
use serde::{Deserialize, Serialize};

use super::calls::{Call, CallCount, Calls, Place};
use super::conditions::Event;
use super::disk::Disk;
use super::error::DiskError;
use super::inode::Inode;
use super::layer::{Device, Layer, errno};
use super::pending::{Cause, Release};
use super::point::{FilePoint, Operation};

/// The most changes that [`LastCalls`] lists as not durable.
const MAX_UNSYNCED: usize = 8;

/// The calls of a server, and the trap that waits for one.
#[derive(Debug, Default)]
pub(super) struct Watch {
    calls: Calls,
    trap: Option<Trap>,
    /// Whether the caught call fails when it is released.
    fails: bool,
}

#[derive(Debug)]
struct Trap {
    owner: u64,
    point: FilePoint,
    files: Pattern,
    /// The matching calls up to the point.
    left: u32,
    caught: Option<Call>,
    /// Whether the caught call waits. One that is caught afterwards first takes effect.
    is_reached: bool,
    /// Whether the caught call has ended with its server.
    is_spent: bool,
    holds_others: bool,
}

/// What becomes of a caught call. The other calls go on in every case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// It goes on, and the trap is removed.
    Proceed,
    /// It fails with EIO.
    Fail,
    /// It waits for [`Fate::Proceed`].
    Stall,
}

/// What a server did to its files last.
#[derive(Clone, Debug, Serialize)]
pub struct LastCalls {
    /// The oldest first.
    last: Vec<String>,
    /// The trigger that would stop it here again.
    point: Option<FilePoint>,
    /// What a power failure could undo.
    not_durable: Vec<String>,
}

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
    fn watch(&self) -> MutexGuard<'_, Watch> {
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }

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

    fn not_durable(&self) -> Vec<String> {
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

#[doc(hidden)]
impl Disk {
    /// Sets a trap. Returns false if another owner has one.
    ///
    /// # Errors
    /// Fails if the glob is invalid.
    pub fn arm(&self, owner: u64, point: &FilePoint) -> Result<bool, DiskError> {
        let files = Pattern::new(&point.files)
            .map_err(|source| DiskError::Glob { glob: point.files.clone(), source })?;
        let (point, left) = (point.clone(), point.occurrence);
        let new = Trap {
            owner,
            point,
            files,
            left,
            caught: None,
            is_reached: false,
            is_spent: false,
            holds_others: false,
        };
        // Another fault has killed the caught server first.
        if self.device.watch().trap.as_ref().is_some_and(|trap| trap.is_spent) {
            self.resolve(Some(owner), Fate::Proceed);
        }
        Ok(self.device.watch().trap.get_or_insert(new).owner == owner)
    }

    /// Returns whether a trap has caught a call.
    pub fn holds_a_call(&self) -> bool {
        self.device.watch().trap.as_ref().is_some_and(|trap| trap.caught.is_some())
    }

    /// Describes the call that waits in the owner's trap.
    pub fn caught(&self, owner: u64) -> Option<String> {
        let watch = self.device.watch();
        let trap =
            watch.trap.as_ref().filter(|trap| trap.owner == owner && trap.is_reached && !trap.is_spent)?;
        Some(format!("{} {}", if trap.point.is_after { "after" } else { "before" }, trap.caught.as_ref()?))
    }

    /// Decides on the call in the owner's trap, and returns whether there is one. `None` stands for any owner.
    pub fn resolve(&self, owner: Option<u64>, fate: Fate) -> bool {
        let resolve = move |layer: &Layer| {
            let Watch { trap: slot, fails, .. } = &mut *layer.device.watch();
            let Some(trap) = slot.as_mut().filter(|trap| owner.is_none_or(|owner| trap.owner == owner))
            else {
                return false;
            };
            let is_caught = trap.is_reached && !trap.is_spent;
            if is_caught || fate == Fate::Proceed {
                (trap.holds_others, *fails) = (false, *fails || fate == Fate::Fail);
                layer.pending.release(Cause::Behind);
                if fate != Fate::Stall {
                    layer.pending.release(Cause::Caught);
                    *slot = None;
                }
            }
            is_caught
        };
        self.execute(move |mounted| resolve(&mounted.layer)).unwrap_or(false)
    }

    /// Notes that a new server starts.
    pub fn note_start(&self) {
        let mut watch = self.device.watch();
        watch.calls.note_start();
        watch.trap.iter_mut().for_each(|trap| trap.holds_others = false);
    }

    /// Notes that the server is ready.
    pub fn note_ready(&self) {
        self.device.watch().calls.note_ready();
    }

    /// Returns how often the server has made each kind of call, and counts from zero again.
    pub fn take_call_counts(&self) -> Vec<CallCount> {
        self.device.watch().calls.take_counts()
    }

    /// Returns the last calls, and the changes that are not durable yet.
    ///
    /// # Errors
    /// Fails if the disk is gone.
    pub fn last_calls(&self) -> Result<LastCalls, DiskError> {
        let not_durable = self.execute(|mounted| mounted.layer.not_durable())?;
        let calls = &self.device.watch().calls;
        Ok(LastCalls { last: calls.recent(), point: calls.last_point(), not_durable })
    }
}
