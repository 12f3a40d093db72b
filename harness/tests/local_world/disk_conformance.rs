//! Checks that a healthy disk is indistinguishable from a plain directory.
//!
//! The same random system calls run on both. The test compares every result, including error codes, and
//! the final contents. proptest shrinks any difference to a few calls.

use std::ffi::CString;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirEntryExt, FileExt, FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use harness::disk::Disk;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, FallocateFlags, OFlag, fallocate};
use nix::sys::stat::Mode;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use crate::scenario::sequences;

/// The number of sequences outside nightly runs.
const SEQUENCES: u32 = 200;
/// Files that a program has open at a time.
const SLOTS: usize = 3;

/// One system call of a program, on a few paths and a few open files.
#[derive(Clone, Debug)]
enum Call {
    Open { slot: usize, path: usize, flags: i32 },
    Close { slot: usize },
    Write { slot: usize, length: usize, byte: u8 },
    WriteAt { slot: usize, at: u64, length: usize, byte: u8 },
    ReadAt { slot: usize, at: u64, length: usize },
    SetLength { slot: usize, length: u64 },
    Truncate { path: usize, length: u64 },
    Allocate { slot: usize, at: i64, length: i64, how: i32 },
    Seek { slot: usize, at: i64, whence: i32 },
    Fsync { slot: usize },
    WriteMapped { slot: usize, at: usize, byte: u8 },
    Fstat { slot: usize },
    Lock { slot: usize, how: i32 },
    Mkdir { path: usize, mode: u32 },
    Rmdir { path: usize },
    Unlink { path: usize },
    Rename { from: usize, to: usize, flags: u32 },
    Link { from: usize, to: usize },
    LinkOpen { slot: usize, to: usize },
    Symlink { target: usize, path: usize },
    MakePipe { path: usize },
    Chmod { path: usize, mode: u32 },
    SetModified { path: usize, seconds: i64 },
    SetAttribute { path: usize, name: usize, byte: u8 },
    GetAttribute { path: usize, name: usize },
    RemoveAttribute { path: usize, name: usize },
    Stat { path: usize },
    List { path: usize },
}

/// Few enough to be reused often, and nested so that operations conflict.
const PATHS: [&str; 9] = [".", "a", "b", "d", "d/a", "d/b", "d/e", "d/e/a", "a/impossible"];
const ATTRIBUTES: [&str; 2] = ["user.one", "user.two"];

fn calls() -> impl Strategy<Value = Vec<Call>> {
    prop::collection::vec(call(), 1..40)
}

fn call() -> impl Strategy<Value = Call> {
    let slot = 0..SLOTS;
    let path = 0..PATHS.len();
    let at = prop_oneof![0u64..64, 4000u64..4200, 0u64..20_000];
    let length = prop_oneof![0usize..64, Just(4096usize), 1usize..9000];
    let flags = prop_oneof![
        4 => Just(libc::O_RDWR | libc::O_CREAT),
        1 => Just(libc::O_RDONLY),
        1 => Just(libc::O_WRONLY | libc::O_TRUNC),
        1 => Just(libc::O_RDWR | libc::O_CREAT | libc::O_EXCL),
        1 => Just(libc::O_WRONLY | libc::O_CREAT | libc::O_APPEND),
        1 => Just(libc::O_WRONLY | libc::O_APPEND | libc::O_DSYNC),
        1 => Just(libc::O_RDONLY | libc::O_DIRECTORY),
        1 => Just(libc::O_RDWR | libc::O_TMPFILE),
        1 => Just(libc::O_RDWR | libc::O_NOFOLLOW),
    ];
    let how = prop_oneof![
        Just(FallocateFlags::empty()),
        Just(FallocateFlags::FALLOC_FL_KEEP_SIZE),
        Just(FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE),
        Just(FallocateFlags::FALLOC_FL_ZERO_RANGE),
    ];
    let how = how.prop_map(|how| how.bits());
    let whence = prop_oneof![Just(libc::SEEK_DATA), Just(libc::SEEK_HOLE)];
    let rename =
        prop_oneof![3 => Just(0), 1 => Just(libc::RENAME_NOREPLACE), 1 => Just(libc::RENAME_EXCHANGE)];
    let content = prop_oneof![
        (slot.clone(), length.clone(), any::<u8>()).prop_map(|(slot, length, byte)| Call::Write {
            slot,
            length,
            byte
        }),
        (slot.clone(), at.clone(), length.clone(), any::<u8>())
            .prop_map(|(slot, at, length, byte)| Call::WriteAt { slot, at, length, byte }),
        (slot.clone(), at.clone(), length).prop_map(|(slot, at, length)| Call::ReadAt { slot, at, length }),
        (slot.clone(), at.clone()).prop_map(|(slot, length)| Call::SetLength { slot, length }),
        (path.clone(), at.clone()).prop_map(|(path, length)| Call::Truncate { path, length }),
        (slot.clone(), 0i64..9000, 0i64..9000, how).prop_map(|(slot, at, length, how)| Call::Allocate {
            slot,
            at,
            length,
            how
        }),
        (slot.clone(), 0i64..9000, whence).prop_map(|(slot, at, whence)| Call::Seek { slot, at, whence }),
        slot.clone().prop_map(|slot| Call::Fsync { slot }),
        (slot.clone(), 0usize..5000, any::<u8>()).prop_map(|(slot, at, byte)| Call::WriteMapped {
            slot,
            at,
            byte
        }),
        slot.clone().prop_map(|slot| Call::Fstat { slot }),
        (slot.clone(), prop_oneof![Just(libc::LOCK_EX), Just(libc::LOCK_SH), Just(libc::LOCK_UN)])
            .prop_map(|(slot, how)| Call::Lock { slot, how }),
    ];
    let two = (path.clone(), path.clone());
    let names = prop_oneof![
        3 => (path.clone(), prop_oneof![Just(0o755), Just(0o700), Just(0o2775)])
            .prop_map(|(path, mode)| Call::Mkdir { path, mode }),
        1 => path.clone().prop_map(|path| Call::Rmdir { path }),
        2 => path.clone().prop_map(|path| Call::Unlink { path }),
        3 => (two.clone(), rename).prop_map(|((from, to), flags)| Call::Rename { from, to, flags }),
        2 => two.clone().prop_map(|(from, to)| Call::Link { from, to }),
        1 => (slot.clone(), path.clone()).prop_map(|(slot, to)| Call::LinkOpen { slot, to }),
        1 => two.prop_map(|(target, path)| Call::Symlink { target, path }),
        1 => path.clone().prop_map(|path| Call::MakePipe { path }),
        1 => (path.clone(), 0u32..0o10000).prop_map(|(path, mode)| Call::Chmod { path, mode }),
        1 => (path.clone(), -5i64..5_000_000_000).prop_map(|(path, seconds)| Call::SetModified { path, seconds }),
        2 => path.clone().prop_map(|path| Call::Stat { path }),
        1 => path.clone().prop_map(|path| Call::List { path }),
    ];
    let name = 0..ATTRIBUTES.len();
    let attributes = prop_oneof![
        (path.clone(), name.clone(), any::<u8>()).prop_map(|(path, name, byte)| Call::SetAttribute {
            path,
            name,
            byte
        }),
        (path.clone(), name.clone()).prop_map(|(path, name)| Call::GetAttribute { path, name }),
        (path.clone(), name).prop_map(|(path, name)| Call::RemoveAttribute { path, name }),
    ];
    prop_oneof![
        4 => (slot.clone(), path, flags).prop_map(|(slot, path, flags)| Call::Open { slot, path, flags }),
        1 => slot.prop_map(|slot| Call::Close { slot }),
        8 => content,
        7 => names,
        1 => attributes,
    ]
}

/// A program in a directory.
struct Program {
    root: PathBuf,
    open: [Option<File>; SLOTS],
}

/// The parts of a call's result that a program may rely on.
type Answer = Result<String, Errno>;

impl Program {
    fn start(root: PathBuf) -> Self {
        fs::create_dir(&root).expect("a directory of its own");
        Program { root, open: [const { None }; SLOTS] }
    }

    fn path(&self, path: usize) -> PathBuf {
        self.root.join(PATHS[path])
    }

    fn c_path(&self, path: usize) -> CString {
        CString::new(self.path(path).as_os_str().as_bytes()).expect("no zero in a path")
    }

    fn file(&self, slot: usize) -> Result<&File, Errno> {
        self.open[slot].as_ref().ok_or(Errno::EBADF)
    }

    fn make(&mut self, call: &Call) -> Answer {
        let done = String::new();
        match *call {
            Call::Open { slot, path, flags } => {
                // Without O_NONBLOCK, opening a FIFO would block.
                let flags = OFlag::from_bits_retain(flags | libc::O_CLOEXEC | libc::O_NONBLOCK);
                let opened: OwnedFd =
                    nix::fcntl::open(&self.path(path), flags, Mode::from_bits_truncate(0o666))?;
                self.open[slot] = Some(File::from(opened));
            }
            Call::Close { slot } => self.open[slot] = None,
            Call::Write { slot, length, byte } => {
                return Ok(nix::unistd::write(self.file(slot)?, &vec![byte; length])?.to_string());
            }
            Call::WriteAt { slot, at, length, byte } => {
                return Ok(self.file(slot)?.write_at(&vec![byte; length], at).map_err(errno)?.to_string());
            }
            Call::ReadAt { slot, at, length } => {
                let mut bytes = vec![0; length];
                let length = self.file(slot)?.read_at(&mut bytes, at).map_err(errno)?;
                return Ok(format!("{:?}", runs(&bytes[..length])));
            }
            Call::SetLength { slot, length } => nix::unistd::ftruncate(self.file(slot)?, length as i64)?,
            Call::Truncate { path, length } => nix::unistd::truncate(&self.path(path), length as i64)?,
            Call::Allocate { slot, at, length, how } => {
                fallocate(self.file(slot)?, FallocateFlags::from_bits_retain(how), at, length)?;
            }
            Call::Seek { slot, at, whence } => return seek(self.file(slot)?, at, whence),
            Call::Fsync { slot } => self.file(slot)?.sync_all().map_err(errno)?,
            Call::WriteMapped { slot, at, byte } => write_mapped(self.file(slot)?, at, byte)?,
            Call::Fstat { slot } => return Ok(describe(&self.file(slot)?.metadata().map_err(errno)?)),
            Call::Lock { slot, how } => {
                // SAFETY: `flock` takes no pointers.
                let locked = unsafe { libc::flock(self.file(slot)?.as_raw_fd(), how | libc::LOCK_NB) };
                Errno::result(locked)?;
            }
            Call::Mkdir { path, mode } => {
                nix::unistd::mkdir(&self.path(path), Mode::from_bits_truncate(mode))?
            }
            Call::Rmdir { path } => fs::remove_dir(self.path(path)).map_err(errno)?,
            Call::Unlink { path } => nix::unistd::unlink(&self.path(path))?,
            Call::Rename { from, to, flags } => {
                let (from, to) = (self.c_path(from), self.c_path(to));
                // SAFETY: both paths are terminated.
                Errno::result(unsafe {
                    libc::syscall(libc::SYS_renameat2, AT_FDCWD, from.as_ptr(), AT_FDCWD, to.as_ptr(), flags)
                })?;
            }
            Call::Link { from, to } => fs::hard_link(self.path(from), self.path(to)).map_err(errno)?,
            Call::LinkOpen { slot, to } => {
                let open = format!("/proc/self/fd/{}", self.file(slot)?.as_raw_fd());
                let follow = nix::unistd::LinkatFlags::AT_SYMLINK_FOLLOW;
                nix::unistd::linkat(AT_FDCWD, open.as_str(), AT_FDCWD, &self.path(to), follow)?;
            }
            Call::Symlink { target, path } => {
                std::os::unix::fs::symlink(PATHS[target], self.path(path)).map_err(errno)?;
            }
            Call::MakePipe { path } => {
                nix::unistd::mkfifo(&self.path(path), Mode::from_bits_truncate(0o600))?
            }
            Call::Chmod { path, mode } => {
                fs::set_permissions(self.path(path), std::os::unix::fs::PermissionsExt::from_mode(mode))
                    .map_err(errno)?;
            }
            Call::SetModified { path, seconds } => {
                let time = nix::sys::time::TimeSpec::new(seconds, 500);
                let follow = nix::sys::stat::UtimensatFlags::NoFollowSymlink;
                nix::sys::stat::utimensat(AT_FDCWD, &self.path(path), &time, &time, follow)?;
                let seen = fs::symlink_metadata(self.path(path)).map_err(errno)?;
                return Ok(format!("{} {}", seen.mtime(), seen.mtime_nsec()));
            }
            Call::SetAttribute { path, name, byte } => {
                let (path, name) = (self.c_path(path), CString::new(ATTRIBUTES[name]).expect("a name"));
                let value = [byte; 5];
                // SAFETY: both strings are NUL-terminated, and the length matches the value.
                Errno::result(unsafe {
                    libc::setxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0)
                })?;
            }
            Call::GetAttribute { path, name } => {
                let (path, name) = (self.c_path(path), CString::new(ATTRIBUTES[name]).expect("a name"));
                let mut value = [0u8; 16];
                // SAFETY: both strings are NUL-terminated, and the length matches the buffer.
                let length = Errno::result(unsafe {
                    libc::getxattr(path.as_ptr(), name.as_ptr(), value.as_mut_ptr().cast(), value.len())
                })?;
                return Ok(format!("{:?}", &value[..length as usize]));
            }
            Call::RemoveAttribute { path, name } => {
                let (path, name) = (self.c_path(path), CString::new(ATTRIBUTES[name]).expect("a name"));
                // SAFETY: both strings are terminated.
                Errno::result(unsafe { libc::removexattr(path.as_ptr(), name.as_ptr()) })?;
            }
            Call::Stat { path } => {
                return Ok(describe(&fs::symlink_metadata(self.path(path)).map_err(errno)?));
            }
            Call::List { path } => return list(&self.path(path)).map(|names| format!("{names:?}")),
        }
        Ok(done)
    }
}

fn errno(error: std::io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().expect("an OS error"))
}

fn describe(file: &fs::Metadata) -> String {
    let size = if file.is_dir() { 0 } else { file.len() };
    format!("{:o} {}:{} {size} bytes, {} names", file.mode(), file.uid(), file.gid(), file.nlink())
}

/// Lists a directory. For each entry, also returns whether its inode number matches `stat`.
fn list(path: &Path) -> Result<Vec<(String, bool)>, Errno> {
    let mut names = Vec::new();
    for entry in fs::read_dir(path).map_err(errno)? {
        let entry = entry.map_err(errno)?;
        let file = fs::symlink_metadata(entry.path()).map_err(errno)?;
        names.push((entry.file_name().to_string_lossy().into_owned(), file.ino() == entry.ino()));
    }
    names.sort();
    Ok(names)
}

/// Seeks to data or a hole. File systems may report zeros as data, so this checks only that no nonzero
/// byte was skipped.
fn seek(file: &File, at: i64, whence: i32) -> Answer {
    let metadata = file.metadata().map_err(errno)?;
    if metadata.is_dir() || at as u64 >= metadata.len() {
        return Ok("past the end".to_owned());
    }
    // SAFETY: `lseek` takes no pointers.
    let found = unsafe { libc::lseek(file.as_raw_fd(), at, whence) };
    let found = match Errno::result(found) {
        Err(Errno::ENXIO) if whence == libc::SEEK_DATA => metadata.len(),
        found => found? as u64,
    };
    let mut left_out = vec![0; if whence == libc::SEEK_DATA { found - at as u64 } else { 0 } as usize];
    // Reopen the file, because reading a write-only descriptor could fail on one side only.
    let readable = File::open(format!("/proc/self/fd/{}", file.as_raw_fd())).map_err(errno)?;
    readable.read_exact_at(&mut left_out, at as u64).map_err(errno)?;
    // SAFETY: as above. The offset is reset because it may differ and would affect the next write.
    unsafe { libc::lseek(file.as_raw_fd(), 0, libc::SEEK_SET) };
    Ok(format!("left out: {:?}", left_out.iter().find(|byte| **byte != 0)))
}

/// Writes one byte through a shared mapping, if the offset is within the file.
fn write_mapped(file: &File, at: usize, byte: u8) -> Result<(), Errno> {
    if file.metadata().map_err(errno)?.len() <= at as u64 {
        return Err(Errno::EFAULT);
    }
    // SAFETY: the mapping is new, has `length` bytes and is unmapped before returning. The byte is
    // within the file, which is not truncated concurrently.
    unsafe {
        let length = at + 1;
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let memory = libc::mmap(std::ptr::null_mut(), length, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
        if memory == libc::MAP_FAILED {
            return Err(Errno::last());
        }
        memory.cast::<u8>().add(at).write(byte);
        let synced = Errno::result(libc::msync(memory, length, libc::MS_SYNC));
        libc::munmap(memory, length);
        synced.map(drop)
    }
}

/// Run-length encodes bytes for readable failure messages.
fn runs(bytes: &[u8]) -> Vec<(u8, usize)> {
    bytes.chunk_by(|a, b| a == b).map(|run| (run[0], run.len())).collect()
}

/// Describes the whole tree under `root`.
fn everything(root: &Path) -> String {
    let mut text = String::new();
    let mut paths = vec![root.to_owned()];
    while let Some(path) = paths.pop() {
        let file = fs::symlink_metadata(&path).expect("it is there");
        let name = path.strip_prefix(root).expect("below the root").display();
        write!(text, "{name}: {}", describe(&file)).expect("a string");
        if file.is_dir() {
            let names = list(&path).expect("a readable directory");
            paths.extend(names.into_iter().map(|(name, _)| path.join(name)));
        } else if file.is_symlink() {
            write!(text, " -> {:?}", fs::read_link(&path)).expect("a string");
        } else if !file.file_type().is_fifo() {
            write!(text, " {:?}", runs(&fs::read(&path).expect("a readable file"))).expect("a string");
        }
        text.push('\n');
    }
    text
}

/// Runs random sequences of calls on a disk and on a plain directory.
pub fn run(directory: &Path) {
    let (layered, plain) = (directory.join("layered"), directory.join("plain"));
    for root in [&layered, &plain] {
        fs::create_dir(root).expect("a directory");
    }
    let disk = Disk::mount(&layered, 1).expect("a disk");
    let sequences = sequences(SEQUENCES);
    let config = Config { cases: sequences, failure_persistence: None, ..Config::default() };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let number = std::cell::Cell::new(0);
    let compared = TestRunner::new_with_rng(config, random).run(&calls(), |calls| {
        let name = number.replace(number.get() + 1).to_string();
        let mut with = Program::start(layered.join(&name));
        let mut without = Program::start(plain.join(&name));
        for (at, call) in calls.iter().enumerate() {
            let (with, without) = (with.make(call), without.make(call));
            prop_assert_eq!(with, without, "call {} of {:?}: {:?}", at, calls, call);
        }
        prop_assert_eq!(everything(&with.root), everything(&without.root));
        Ok(())
    });
    if let Err(difference) = compared {
        panic!("the disk differs from a plain directory: {difference}");
    }
    let written = everything(&layered);
    drop(disk);
    assert_eq!(everything(&layered), written, "unmounting preserves the contents");
    println!("  no differences in {sequences} sequences of calls");
}
