//! Handles to files in the backing directory, underneath the FUSE mount.
//!
//! A handle is an `O_PATH` descriptor. It needs no permissions, follows renames, and keeps the file
//! alive after its last link is removed, so that an unsynced removal can be undone.

use std::ffi::{CString, OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag, openat, readlinkat};
use nix::sys::stat::{FileStat, Mode, SFlag, UtimensatFlags, fchmodat, fstat, mkdirat, mknodat, utimensat};
use nix::sys::time::TimeSpec;
use nix::unistd::{Gid, LinkatFlags, Uid, UnlinkatFlags, fchownat, linkat, symlinkat, unlinkat};

/// A file, directory or symlink in the backing directory.
#[derive(Debug)]
pub(super) struct BackingFile(OwnedFd);

/// The device and inode number, which identify a file while it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct FileId(pub u64, pub u64);

impl FileId {
    pub(super) fn of(stat: &FileStat) -> Self {
        FileId(stat.st_dev, stat.st_ino)
    }
}

/// Returns the file type.
pub(super) fn kind(stat: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(stat.st_mode & SFlag::S_IFMT.bits())
}

pub(super) fn permissions(stat: &FileStat) -> Mode {
    Mode::from_bits_truncate(stat.st_mode & !SFlag::S_IFMT.bits())
}

impl AsFd for BackingFile {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl BackingFile {
    /// Opens a handle by path, relative to the working directory.
    pub(super) fn at(path: &Path) -> io::Result<Self> {
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Ok(BackingFile(nix::fcntl::open(path, flags, Mode::empty())?))
    }

    /// Opens a handle to an open file.
    pub(super) fn of(file: &File) -> io::Result<Self> {
        let flags = OFlag::O_PATH | OFlag::O_CLOEXEC;
        Ok(BackingFile(nix::fcntl::open(path_of(file.as_fd()).as_c_str(), flags, Mode::empty())?))
    }

    /// Opens a handle to an entry of this directory.
    pub(super) fn child(&self, name: &OsStr) -> io::Result<Self> {
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Ok(BackingFile(openat(self, name, flags, Mode::empty())?))
    }

    pub(super) fn stat(&self) -> io::Result<FileStat> {
        Ok(fstat(self)?)
    }

    /// Opens the file. It is always readable, because the undo log reads data before overwriting it.
    pub(super) fn open(&self, writable: bool) -> io::Result<File> {
        let access = if writable { OFlag::O_RDWR } else { OFlag::O_RDONLY };
        let flags = access | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOCTTY;
        Ok(File::from(nix::fcntl::open(self.path().as_c_str(), flags, Mode::empty())?))
    }

    /// Creates and opens a file in this directory.
    pub(super) fn create(&self, name: &OsStr, mode: Mode) -> io::Result<File> {
        let flags = OFlag::O_RDWR | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Ok(File::from(openat(self, name, flags, mode)?))
    }

    /// Creates an unnamed file with `O_TMPFILE`.
    pub(super) fn create_unnamed(&self, mode: Mode) -> io::Result<File> {
        let flags = OFlag::O_RDWR | OFlag::O_TMPFILE | OFlag::O_CLOEXEC;
        Ok(File::from(openat(self, ".", flags, mode)?))
    }

    pub(super) fn create_directory(&self, name: &OsStr, mode: Mode) -> io::Result<()> {
        Ok(mkdirat(self, name, mode)?)
    }

    pub(super) fn create_symlink(&self, name: &OsStr, target: &OsStr) -> io::Result<()> {
        Ok(symlinkat(target, self, name)?)
    }

    pub(super) fn create_node(&self, name: &OsStr, mode: u32, device: u64) -> io::Result<()> {
        let kind = SFlag::from_bits_truncate(mode & SFlag::S_IFMT.bits());
        Ok(mknodat(self, name, kind, Mode::from_bits_truncate(mode), device)?)
    }

    /// Creates a hard link to `file` in this directory.
    pub(super) fn hard_link(&self, name: &OsStr, file: &BackingFile) -> io::Result<()> {
        Ok(linkat(AT_FDCWD, file.path().as_c_str(), self, name, LinkatFlags::AT_SYMLINK_FOLLOW)?)
    }

    pub(super) fn remove(&self, name: &OsStr) -> io::Result<()> {
        Ok(unlinkat(self, name, UnlinkatFlags::NoRemoveDir)?)
    }

    pub(super) fn remove_directory(&self, name: &OsStr) -> io::Result<()> {
        Ok(unlinkat(self, name, UnlinkatFlags::RemoveDir)?)
    }

    /// Calls renameat2(2) directly. Linux has had it since 3.15, but some C libraries lack a wrapper.
    pub(super) fn rename(
        &self,
        name: &OsStr,
        to: &BackingFile,
        new_name: &OsStr,
        flags: u32,
    ) -> io::Result<()> {
        let (name, new_name) = (CString::new(name.as_bytes())?, CString::new(new_name.as_bytes())?);
        // SAFETY: both descriptors are open and both names are NUL-terminated during the call.
        let answer = unsafe {
            libc::syscall(
                libc::SYS_renameat2,
                self.0.as_raw_fd(),
                name.as_ptr(),
                to.0.as_raw_fd(),
                new_name.as_ptr(),
                flags,
            )
        };
        Errno::result(answer)?;
        Ok(())
    }

    pub(super) fn target(&self) -> io::Result<OsString> {
        Ok(readlinkat(self, "")?)
    }

    /// Lists this directory, including `.` and `..`.
    pub(super) fn names(&self) -> io::Result<Vec<DirEntry>> {
        // Open `.` rather than the descriptor's path, which for the root would lead into the FUSE mount.
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let mut directory = Dir::openat(self, ".", flags, Mode::empty())?;
        let mut names = Vec::new();
        for entry in directory.iter() {
            let entry = entry?;
            names.push(DirEntry {
                name: OsString::from_vec(entry.file_name().to_bytes().to_vec()),
                number: entry.ino(),
                kind: entry.file_type(),
            });
        }
        Ok(names)
    }

    pub(super) fn set_permissions(&self, mode: Mode) -> io::Result<()> {
        Ok(fchmodat(AT_FDCWD, self.path().as_c_str(), mode, nix::sys::stat::FchmodatFlags::FollowSymlink)?)
    }

    pub(super) fn set_owner(&self, user: Option<u32>, group: Option<u32>) -> io::Result<()> {
        let (user, group) = (user.map(Uid::from_raw), group.map(Gid::from_raw));
        Ok(fchownat(self, "", user, group, AtFlags::AT_EMPTY_PATH)?)
    }

    pub(super) fn set_times(&self, accessed: &TimeSpec, modified: &TimeSpec) -> io::Result<()> {
        let follow = UtimensatFlags::FollowSymlink;
        Ok(utimensat(AT_FDCWD, self.path().as_c_str(), accessed, modified, follow)?)
    }

    /// Returns the file's current path, for display.
    pub(super) fn location(&self) -> PathBuf {
        std::fs::read_link(OsStr::from_bytes(self.path().as_bytes())).unwrap_or_default()
    }

    /// Returns a `/proc` path to this file, for system calls that accept no descriptor.
    pub(super) fn path(&self) -> CString {
        path_of(self.as_fd())
    }
}

#[derive(Clone, Debug)]
pub(super) struct DirEntry {
    pub name: OsString,
    pub number: u64,
    pub kind: Option<nix::dir::Type>,
}

impl DirEntry {
    /// Returns whether this is `.` or `..`.
    pub(super) fn is_dots(&self) -> bool {
        self.name == "." || self.name == ".."
    }
}

/// Uses `thread-self` because a disk's threads have a separate descriptor table.
fn path_of(descriptor: BorrowedFd<'_>) -> CString {
    CString::new(format!("/proc/thread-self/fd/{}", descriptor.as_raw_fd())).unwrap_or_default()
}
