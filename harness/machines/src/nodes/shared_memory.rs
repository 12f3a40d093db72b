//! Finds and removes the shared memory that a run without a sandbox has made.
//!
//! A killed PostgreSQL leaves a System V segment, of which a machine has only a few thousand, and files in `/dev/shm`.
//! Other programs use both places too, and once a process is gone, nothing shows whose it was. So each new object is
//! judged once, when it is first seen, and an object in doubt stays.
//!
//! The guardian looks all the time. A look also precedes each kill and each reaping of an orphan, so that the end of a
//! run cannot come too early. The stub, the guardian and the controller share one [`Ledger`], since any of them can die.

mod files;
mod ledger;

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use nix::unistd::{Pid, geteuid, seteuid};

use self::ledger::{Entry, Ledger, Object, Segment};
use super::proc_scan::{self, ProcessInfo};

/// A look that finds nothing new reads one short file and one directory.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);
/// A process gets another parent if its own ends during the search.
const ANCESTRY_TRIES: usize = 3;
const MAX_ANCESTORS: usize = 1000;

/// Empty in a run that has a sandbox.
static WATCH: Mutex<Option<Watch>> = Mutex::new(None);

struct Watch {
    ledger: Ledger,
    /// All its descendants are the run's.
    root: Option<Pid>,
}

/// Takes all present objects for those of others. Call this before the first fork.
pub(crate) fn begin() -> nix::Result<()> {
    let mut ledger = Ledger::create()?;
    objects().into_iter().for_each(|object| ledger.add(Entry::Foreign(object)));
    *WATCH.lock().unwrap_or_else(PoisonError::into_inner) = Some(Watch { ledger, root: None });
    Ok(())
}

/// Declares that all descendants of this process are the run's. Later forks inherit that.
pub(crate) fn own_descendants() {
    with_watch(|watch| watch.root = Some(Pid::this()));
}

/// Notes that this process is the harness, whose files are results and must stay.
pub(crate) fn note_controller() {
    with_watch(|watch| watch.ledger.add(Entry::Controller(Pid::this().as_raw())));
}

/// Notes a child of the controller, which is reaped without a look.
pub(super) fn note_start(pid: Pid) {
    with_watch(|watch| watch.ledger.add(Entry::Started(pid.as_raw())));
}

/// Looks until the process ends, for a process whose own parent reaps it.
pub(crate) fn keep_looking() {
    // Without the thread, the looks before kills remain.
    let _ = std::thread::Builder::new().spawn(|| {
        loop {
            std::thread::sleep(LOOK_INTERVAL);
            look();
        }
    });
}

/// Judges the objects that are new.
pub(crate) fn look() {
    with_watch(Watch::look);
}

/// Removes what the run has made. Its processes must have ended.
pub(crate) fn remove() {
    with_watch(|watch| {
        watch.ledger.catch_up();
        let is_own = |object| watch.ledger.is_own(object) == Some(true);
        segments().iter().filter(|it| is_own(Object::Segment(it.segment))).for_each(ListedSegment::remove);
        for (path, _) in files::all().into_iter().filter(|(_, file)| is_own(Object::File(*file))) {
            let _ = std::fs::remove_file(path);
        }
    });
}

fn with_watch(work: impl FnOnce(&mut Watch)) {
    if let Some(watch) = WATCH.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
        work(watch);
    }
}

impl Watch {
    fn look(&mut self) {
        let Some(root) = self.root.map(Pid::as_raw) else { return };
        let mut new = objects();
        self.ledger.catch_up();
        new.retain(|object| self.ledger.is_own(*object).is_none());
        let has_new_file = new.iter().any(|object| matches!(object, Object::File(_)));
        let own_files = if has_new_file { self.files_of_run(root) } else { BTreeSet::new() };
        for object in new {
            let is_own = match object {
                Object::Segment(segment) => self.is_of_run(segment.creator, root),
                Object::File(file) => own_files.contains(&file.inode),
            };
            self.ledger.add(if is_own { Entry::Own(object) } else { Entry::Foreign(object) });
        }
    }

    fn is_of_run(&mut self, pid: i32, root: i32) -> bool {
        // The creator is in another PID namespace.
        if pid == 0 {
            return false;
        }
        (0..ANCESTRY_TRIES).find_map(|_| descends_from(pid, root)).unwrap_or_else(|| {
            self.ledger.catch_up();
            self.ledger.has_started(pid)
        })
    }

    /// Returns the inodes of the files that the run's programs write, and that no other process uses.
    fn files_of_run(&self, root: i32) -> BTreeSet<u64> {
        let mut others = ProcessInfo::all();
        let run = proc_scan::take_descendants(&mut others, root);
        let mut others = Vec::from_iter(others.iter().map(|it| it.identity.pid));
        others.extend(self.ledger.controller());
        let mut inodes = files::written_by(&Vec::from_iter(run.iter().map(|it| it.pid)));
        if !inodes.is_empty() {
            let shared = files::used_by(&others);
            inodes.retain(|inode| !shared.contains(inode));
        }
        inodes
    }
}

/// Returns `None` if the process or one of its ancestors has been reaped.
fn descends_from(mut pid: i32, root: i32) -> Option<bool> {
    for _ in 0..MAX_ANCESTORS {
        pid = proc_scan::parent_of(pid)?;
        if pid == root || pid == 0 {
            break;
        }
    }
    Some(pid == root)
}

fn objects() -> Vec<Object> {
    let segments = segments().into_iter().map(|it| Object::Segment(it.segment));
    segments.chain(files::all().into_iter().map(|(_, file)| Object::File(file))).collect()
}

/// A row of `/proc/sysvipc/shm`.
struct ListedSegment {
    segment: Segment,
    is_attached: bool,
    owner: u32,
}

fn segments() -> Vec<ListedSegment> {
    let parse = |row: &str| {
        let fields: Vec<i64> = row.split_whitespace().map_while(|field| field.parse().ok()).collect();
        let [_, id, _, _, creator, _, attached, owner, ..] = fields[..] else { return None };
        let segment = Segment { id: id.try_into().ok()?, creator: creator.try_into().ok()? };
        Some(ListedSegment { segment, is_attached: attached > 0, owner: owner.try_into().ok()? })
    };
    std::fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default().lines().filter_map(parse).collect()
}

impl ListedSegment {
    fn remove(&self) {
        // Only another program can still use it.
        if self.is_attached {
            return;
        }
        // Root in a container can remove it only as the user that the server was given.
        let own = geteuid();
        let _ = seteuid(self.owner.into());
        // SAFETY: this command reads no buffer.
        unsafe { libc::shmctl(self.segment.id, libc::IPC_RMID, std::ptr::null_mut()) };
        let _ = seteuid(own);
    }
}
