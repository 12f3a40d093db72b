//! A private `/tmp` and `/dev/shm`. Files that a run creates directly in them are removed with it.
//!
//! Users keep results, programs and sockets there too, so the entries that exist at the start stay reachable. An overlay
//! would not do: it discards results, and sockets cannot be reached through it.

use std::fs::{self, DirEntry, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::namespaces::resolve;
use crate::output;

/// Where the host's directory is mounted inside the private one.
const MACHINE: &str = ".stormglass-machine";
/// Java creates a file in a directory with this prefix and leaves it behind when killed.
const JAVA_COUNTERS: &str = "hsperfdata_";

/// Replaces both directories. One that cannot be replaced stays shared, with a warning.
pub(super) fn make_private(keep_visible: &[PathBuf]) {
    let kept: Vec<PathBuf> = keep_visible.iter().map(|path| resolve(path)).collect();
    let named: Vec<PathBuf> = std::env::args_os().map(|word| resolve(Path::new(&word))).collect();
    let working_dir = std::env::current_dir();
    for name in ["/tmp", "/dev/shm"] {
        let Ok(directory) = fs::canonicalize(name) else { continue };
        if kept.iter().any(|path| would_vanish(path, &directory)) {
            continue;
        }
        // Files in /dev/shm are the shared memory of other programs, unless the user works there.
        let with_files = name == "/tmp" || named.iter().any(|path| path.parent() == Some(&directory));
        if let Err(error) = replace(&directory, with_files) {
            output::err(format_args!(
                "warning: cannot give the run its own {name} ({error}); servers may leave files there"
            ));
        } else if let Some(dir) = working_dir.as_ref().ok().filter(|dir| dir.starts_with(&directory)) {
            // Relative paths must resolve through the same mounts as absolute ones. If the directory
            // cannot be entered by name, no absolute path reaches it either.
            let _ = std::env::set_current_dir(dir);
        }
    }
}

/// Whether writing to `path` creates an entry directly in `directory`.
fn would_vanish(path: &Path, directory: &Path) -> bool {
    path.strip_prefix(directory)
        .is_ok_and(|rest| rest.iter().next().is_none_or(|top| !directory.join(top).exists()))
}

fn replace(directory: &Path, with_files: bool) -> io::Result<()> {
    let covered = File::open(directory)?;
    mount(
        Some("tmpfs"),
        directory,
        Some("tmpfs"),
        MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
        Some("mode=1777"),
    )?;
    let filled = fill(directory, &covered, with_files);
    if filled.is_err() {
        umount2(directory, MntFlags::MNT_DETACH)?;
    }
    filled
}

fn fill(directory: &Path, covered: &File, with_files: bool) -> io::Result<()> {
    let machine = directory.join(MACHINE);
    bind(Path::new(&format!("/proc/self/fd/{}", covered.as_raw_fd())), &machine)?;
    // The recursive bind also copied the tmpfs that covers the directory.
    umount2(&machine, MntFlags::MNT_DETACH)?;
    for entry in fs::read_dir(&machine)? {
        match expose(&entry?, directory, with_files) {
            // Other programs may remove their entries at any time, and some are inaccessible to this
            // user.
            Err(error)
                if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => {}
            other => other?,
        }
    }
    Ok(())
}

fn expose(entry: &DirEntry, directory: &Path, with_files: bool) -> io::Result<()> {
    let name = entry.file_name();
    let target = directory.join(&name);
    match entry.file_type()? {
        _ if name == MACHINE || name.to_string_lossy().starts_with(JAVA_COUNTERS) => Ok(()),
        // A mount keeps the canonical paths below it, which plans and reports record.
        kind if kind.is_dir() => bind(&entry.path(), &target),
        kind if kind.is_symlink() => symlink(fs::read_link(entry.path())?, target),
        // A server can remove a link, unlike a mount, to replace its stale socket or lock file.
        _ if with_files => symlink(Path::new(MACHINE).join(name), target),
        _ => Ok(()),
    }
}

fn bind(source: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir(target)?;
    Ok(mount(Some(source), target, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)?)
}
