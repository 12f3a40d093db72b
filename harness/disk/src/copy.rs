//! A copy of the data directory, to make a node forget what came after.
//!
//! It is a single file without a name, so that nothing is left of it if we are killed.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use glob::Pattern;
use nix::errno::Errno;
use nix::sys::stat::{FileStat, Mode, SFlag};
use nix::unistd::{Whence, lseek};

use super::below::{Below, kind, permissions};
use super::damage::matches;
use super::revive::dress;
use super::walk;

/// How much is copied at a time.
const PIECE: u64 = 1 << 20;

/// What a directory held at one moment.
#[derive(Debug)]
pub(super) struct DirectoryCopy {
    files: Vec<Copied>,
    contents: File,
}

#[derive(Debug)]
struct Copied {
    path: PathBuf,
    stat: FileStat,
    what: What,
}

#[derive(Debug)]
enum What {
    /// Where the parts that are no holes begin in the file, and where they are in the copy.
    File(Vec<(u64, Range<u64>)>),
    Link(OsString),
    Directory,
    /// A pipe, a socket or a device.
    Node,
}

impl DirectoryCopy {
    pub(super) fn of(root: &Below) -> io::Result<Self> {
        let mut copy = DirectoryCopy { files: Vec::new(), contents: nameless(root)? };
        let mut end = 0;
        for found in walk::everything(root)? {
            let what = match kind(&found.stat) {
                SFlag::S_IFREG => What::File(copy.add(&found.below(root)?, &mut end)?),
                SFlag::S_IFLNK => What::Link(found.below(root)?.target()?),
                SFlag::S_IFDIR => What::Directory,
                _ => What::Node,
            };
            copy.files.push(Copied { path: found.path, stat: found.stat, what });
        }
        Ok(copy)
    }

    fn add(&self, file: &Below, end: &mut u64) -> io::Result<Vec<(u64, Range<u64>)>> {
        let file = file.open(false)?;
        let mut parts = Vec::new();
        let mut at = 0;
        loop {
            let data = match lseek(&file, at as i64, Whence::SeekData) {
                Err(Errno::ENXIO) => return Ok(parts),
                data => data? as u64,
            };
            at = lseek(&file, data as i64, Whence::SeekHole)? as u64;
            let part = *end..*end + (at - data);
            transfer(&file, data, &self.contents, part.clone())?;
            *end = part.end;
            parts.push((data, part));
        }
    }

    /// Makes all that fits `pattern` what it was, and returns the paths that were touched.
    pub(super) fn restore(&self, root: &Below, pattern: &Pattern) -> io::Result<Vec<PathBuf>> {
        let mut touched = Vec::new();
        // What is in a directory comes after it, so from the end everything is empty in its turn.
        for found in walk::everything(root)?.iter().rev().filter(|found| matches(pattern, &found.path)) {
            let (directory, name) = walk::parent(root, &found.path)?;
            if !found.is_directory() {
                directory.remove(name)?;
                touched.push(found.path.clone());
            } else if !self.files.iter().any(|copied| copied.path.starts_with(&found.path)) {
                match directory.remove_directory(name) {
                    // Something in it does not fit the pattern.
                    Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {}
                    removed => removed?,
                }
            }
        }
        for copied in self.files.iter().filter(|copied| matches(pattern, &copied.path)) {
            self.put_back(root, copied)?;
            if !matches!(copied.what, What::Directory) {
                touched.push(copied.path.clone());
            }
        }
        touched.sort_unstable();
        touched.dedup();
        Ok(touched)
    }

    fn put_back(&self, root: &Below, copied: &Copied) -> io::Result<()> {
        for directory in copied.path.ancestors().skip(1).collect::<Vec<_>>().into_iter().rev().skip(1) {
            let (parent, name) = walk::parent(root, directory)?;
            make_directory(&parent, name)?;
        }
        let (directory, name) = walk::parent(root, &copied.path)?;
        match &copied.what {
            What::Directory => make_directory(&directory, name)?,
            What::Link(target) => directory.create_link_to(name, target)?,
            What::Node => directory.create_node(name, copied.stat.st_mode, copied.stat.st_rdev)?,
            What::File(parts) => {
                let file = directory.create(name, permissions(&copied.stat))?;
                for (at, part) in parts {
                    let length = part.end - part.start;
                    transfer(&self.contents, part.start, &file, *at..*at + length)?;
                }
                file.set_len(copied.stat.st_size.unsigned_abs())?;
            }
        }
        dress(&directory.child(name)?, &copied.stat)
    }
}

fn make_directory(parent: &Below, name: &std::ffi::OsStr) -> io::Result<()> {
    match parent.create_directory(name, Mode::S_IRWXU) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made,
    }
}

/// Copies bytes of one file, from `at` on, to this place in another.
fn transfer(from: &File, at: u64, to: &File, place: Range<u64>) -> io::Result<()> {
    let mut piece = vec![0; (place.end - place.start).min(PIECE) as usize];
    let mut done = 0;
    while done < place.end - place.start {
        let length = (place.end - place.start - done).min(PIECE) as usize;
        from.read_exact_at(&mut piece[..length], at + done)?;
        to.write_all_at(&piece[..length], place.start + done)?;
        done += length as u64;
    }
    Ok(())
}

/// A file on the same file system that is gone when it is closed.
fn nameless(root: &Below) -> io::Result<File> {
    let owner_only = Mode::S_IRUSR | Mode::S_IWUSR;
    match root.create_nameless(owner_only) {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EOPNOTSUPP | libc::EISDIR)) => {}
        file => return file,
    }
    // Not every file system has such files.
    let name = ".stormglass-copy".as_ref();
    let file = root.create(name, owner_only)?;
    root.remove(name)?;
    Ok(file)
}
