//! The files in `/dev/shm`, and the processes that have them open or mapped. The kernel does not keep their creators.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::ledger::FileId;
use crate::nodes::user::Peer;

/// One way in which a process holds a file.
struct Hold {
    inode: u64,
    can_write: bool,
}

/// Returns `None` if the user works there, so that its files are more than shared memory.
fn directory() -> Option<PathBuf> {
    let dir = fs::canonicalize("/dev/shm").ok()?;
    (std::env::current_dir().ok().as_ref() != Some(&dir)).then_some(dir)
}

/// Returns the regular files that are directly in it.
pub(super) fn all() -> Vec<(PathBuf, FileId)> {
    let identify = |entry: fs::DirEntry| {
        let file = entry.metadata().ok().filter(fs::Metadata::is_file)?;
        Some((entry.path(), FileId { inode: file.ino(), created: file.created().ok() }))
    };
    let entries = directory().and_then(|dir| fs::read_dir(dir).ok());
    entries.into_iter().flatten().flatten().filter_map(identify).collect()
}

/// Returns the inodes that these processes may have created: their user owns them, and they can write to them.
pub(super) fn written_by(pids: &[i32]) -> BTreeSet<u64> {
    let owned = |(path, file): (PathBuf, FileId)| Some((file.inode, path.symlink_metadata().ok()?.uid()));
    let owners = BTreeSet::from_iter(all().into_iter().filter_map(owned));
    let is_written = |(user, hold): &(u32, Hold)| hold.can_write && owners.contains(&(hold.inode, *user));
    holds(pids).into_iter().filter(is_written).map(|(_, hold)| hold.inode).collect()
}

/// Returns the inodes that any of these processes holds.
pub(super) fn used_by(pids: &[i32]) -> BTreeSet<u64> {
    holds(pids).into_iter().map(|(_, hold)| hold.inode).collect()
}

/// Returns each hold with the user of its process.
fn holds(pids: &[i32]) -> Vec<(u32, Hold)> {
    let Some(dir) = directory() else { return Vec::new() };
    let of_process = |pid: &i32| {
        let _peer = Peer::of_nobody(*pid);
        let user = fs::metadata(format!("/proc/{pid}")).ok()?.uid();
        // A program maps a file before it closes it, so this order misses neither.
        let mut holds = open_files(*pid, &dir);
        holds.extend(mapped_files(*pid, &dir));
        Some(holds.into_iter().map(move |hold| (user, hold)))
    };
    let scan = || pids.iter().filter_map(of_process).flatten().collect();
    // A thread that changes its user loses the signal that ties it to its parent.
    std::thread::scope(|scope| std::thread::Builder::new().spawn_scoped(scope, scan).ok()?.join().ok())
        .unwrap_or_default()
}

fn open_files(pid: i32, dir: &Path) -> Vec<Hold> {
    let hold = |entry: fs::DirEntry| {
        // Following any other link could wait for a disk that hangs.
        if !fs::read_link(entry.path()).ok()?.starts_with(dir) {
            return None;
        }
        // The permissions of the link are the mode in which the file is open.
        let can_write = entry.metadata().ok()?.mode() & libc::S_IWUSR != 0;
        Some(Hold { inode: fs::metadata(entry.path()).ok()?.ino(), can_write })
    };
    fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten().filter_map(hold).collect()
}

fn mapped_files(pid: i32, dir: &Path) -> Vec<Hold> {
    let hold = |line: &str| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, access, _, _, inode, path, ..] = fields[..] else { return None };
        let can_write = access.contains('w') && access.ends_with('s');
        Path::new(path).starts_with(dir).then_some(Hold { inode: inode.parse().ok()?, can_write })
    };
    let maps = fs::read(format!("/proc/{pid}/maps")).unwrap_or_default();
    String::from_utf8_lossy(&maps).lines().filter_map(hold).collect()
}
