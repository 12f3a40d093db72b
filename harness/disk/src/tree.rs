//! Operations on metadata: lookup, create, link, rename, remove and changes to attributes.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use fuser::Owner;
use nix::sys::stat::{FileStat, Mode};

use super::attributes::Attribute;
use super::backing_file::{BackingFile, FileId, kind, permissions};
use super::inode::{Inode, Inodes, ROOT};
use super::layer::{Layer, errno};
use super::names::{EntryName, NameChange};
use super::scratch;

/// The result of a lookup.
pub(super) struct Lookup {
    pub inode: Arc<Inode>,
    pub stat: FileStat,
    /// Whether the kernel may cache the directory entry.
    pub cacheable: bool,
}

/// The mode and owner of a new file.
#[derive(Clone, Copy, Debug)]
pub(super) struct NewAttributes {
    pub mode: u32,
    pub owner: Owner,
}

impl Layer {
    /// Looks up a name and increments the inode's lookup count.
    pub(super) fn look_up(&self, directory: u64, name: &OsStr) -> io::Result<Lookup> {
        let directory = self.inode(directory)?;
        if directory.is_scratch {
            return match name.to_str().and_then(|name| name.parse().ok()) {
                Some(number) => self.look_up_number(number),
                None => self.register_scratch(scratch::file()?),
            };
        }
        if directory.number == ROOT && name == self.device.scratch {
            return self.register_scratch(directory.backing.child(".".as_ref())?);
        }
        self.register(directory.backing.child(name)?)
    }

    fn register(&self, backing: BackingFile) -> io::Result<Lookup> {
        let stat = backing.stat()?;
        let mut inodes = self.inodes();
        let inode = inodes.register(backing, &stat);
        self.add_lookup(&mut inodes, &inode);
        Ok(Lookup { inode, stat, cacheable: true })
    }

    /// Looks up one of the server's files by inode number.
    fn look_up_number(&self, number: u64) -> io::Result<Lookup> {
        let inode = self.inode(number)?;
        let stat = inode.backing.stat()?;
        self.add_lookup(&mut self.inodes(), &inode);
        Ok(Lookup { inode, stat, cacheable: false })
    }

    /// Registers a scratch file. The entry is not cached, so each lookup yields a new file.
    fn register_scratch(&self, backing: BackingFile) -> io::Result<Lookup> {
        let stat = backing.stat()?;
        let mut inodes = self.inodes();
        let inode = inodes.add_scratch(backing, &stat);
        self.add_lookup(&mut inodes, &inode);
        Ok(Lookup { inode, stat, cacheable: false })
    }

    /// Increments the lookup count, and evicts unused inodes if too many are cached.
    fn add_lookup(&self, inodes: &mut Inodes, inode: &Inode) {
        if inodes.add_lookup(inode.number) {
            self.evict_unused();
        }
    }

    /// Creates and opens a file.
    pub(super) fn create(
        &self,
        directory: u64,
        name: &OsStr,
        attributes: NewAttributes,
    ) -> io::Result<(Lookup, u64)> {
        let (found, file) =
            self.add(directory, name, attributes, |backing, mode| backing.create(name, mode))?;
        let handle = self.opened(Arc::clone(&found.inode), Some(file));
        Ok((found, handle))
    }

    /// Creates and opens an unnamed file.
    pub(super) fn create_unnamed(
        &self,
        directory: u64,
        attributes: NewAttributes,
    ) -> io::Result<(Lookup, u64)> {
        let directory = self.inode(directory)?;
        self.require_space(&directory)?;
        let file = directory.backing.create_unnamed(Mode::from_bits_truncate(attributes.mode))?;
        let mut found = self.register(BackingFile::of(&file)?)?;
        found.stat = apply_attributes(&found.inode.backing, &directory.backing, found.stat, attributes)?;
        let handle = self.opened(Arc::clone(&found.inode), Some(file));
        Ok((found, handle))
    }

    pub(super) fn create_directory(
        &self,
        directory: u64,
        name: &OsStr,
        attributes: NewAttributes,
    ) -> io::Result<Lookup> {
        let made =
            self.add(directory, name, attributes, |backing, mode| backing.create_directory(name, mode))?;
        Ok(made.0)
    }

    pub(super) fn create_symlink(
        &self,
        directory: u64,
        name: &OsStr,
        target: &OsStr,
        owner: Owner,
    ) -> io::Result<Lookup> {
        // A symlink has no permissions of its own.
        let attributes = NewAttributes { mode: 0o777, owner };
        Ok(self.add(directory, name, attributes, |backing, _| backing.create_symlink(name, target))?.0)
    }

    pub(super) fn create_node(
        &self,
        directory: u64,
        name: &OsStr,
        attributes: NewAttributes,
        device: u32,
    ) -> io::Result<Lookup> {
        let make = |backing: &BackingFile, _| backing.create_node(name, attributes.mode, device.into());
        Ok(self.add(directory, name, attributes, make)?.0)
    }

    /// Creates an entry with `make` and logs it as unsynced.
    fn add<T>(
        &self,
        directory: u64,
        name: &OsStr,
        attributes: NewAttributes,
        make: impl FnOnce(&BackingFile, Mode) -> io::Result<T>,
    ) -> io::Result<(Lookup, T)> {
        let directory = self.inode(directory)?;
        self.require_space(&directory)?;
        let _guard = self.begin_mutation()?;
        let mut names = self.names();
        let made = make(&directory.backing, Mode::from_bits_truncate(attributes.mode & 0o7777))?;
        let mut found = self.register(directory.backing.child(name)?)?;
        let (inode, is_directory) = (found.inode.key, found.inode.is_directory);
        let entry = EntryName::new(&directory, name);
        names.record(NameChange::Added { entry, inode, is_directory });
        found.inode.content().note_creation();
        drop(names);
        found.stat = apply_attributes(&found.inode.backing, &directory.backing, found.stat, attributes)?;
        Ok((found, made))
    }

    /// Creates a hard link.
    pub(super) fn link(&self, inode: u64, directory: u64, name: &OsStr) -> io::Result<Lookup> {
        let (file, directory) = (self.inode(inode)?, self.inode(directory)?);
        let _guard = self.begin_mutation()?;
        let mut names = self.names();
        directory.backing.hard_link(name, &file.backing)?;
        let entry = EntryName::new(&directory, name);
        let change = NameChange::Added { entry, inode: file.key, is_directory: false };
        names.record(change);
        let stat = file.backing.stat()?;
        self.add_lookup(&mut self.inodes(), &file);
        Ok(Lookup { inode: file, stat, cacheable: true })
    }

    pub(super) fn remove(&self, directory: u64, name: &OsStr) -> io::Result<()> {
        self.unlink(directory, name, BackingFile::remove)
    }

    pub(super) fn remove_directory(&self, directory: u64, name: &OsStr) -> io::Result<()> {
        self.unlink(directory, name, BackingFile::remove_directory)
    }

    fn unlink(
        &self,
        directory: u64,
        name: &OsStr,
        remove: impl FnOnce(&BackingFile, &OsStr) -> io::Result<()>,
    ) -> io::Result<()> {
        let directory = self.inode(directory)?;
        let _guard = self.begin_mutation()?;
        let mut names = self.names();
        let inode = self.known(&directory, name)?;
        remove(&directory.backing, name)?;
        let entry = EntryName::new(&directory, name);
        names.record(NameChange::Removed { entry, inode });
        Ok(())
    }

    /// Implements renameat2(2).
    pub(super) fn rename(
        &self,
        (directory, name): (u64, &OsStr),
        (new_directory, new_name): (u64, &OsStr),
        flags: u32,
    ) -> io::Result<()> {
        if flags & !(libc::RENAME_NOREPLACE | libc::RENAME_EXCHANGE) != 0 {
            return Err(errno(libc::EINVAL));
        }
        let (directory, new_directory) = (self.inode(directory)?, self.inode(new_directory)?);
        let _guard = self.begin_mutation()?;
        let mut names = self.names();
        let moved = self.known(&directory, name)?;
        let replaced = match self.known(&new_directory, new_name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            replaced => Some(replaced?),
        };
        directory.backing.rename(name, &new_directory.backing, new_name, flags)?;
        self.renames.fetch_add(1, Relaxed);
        let (from, to) = (EntryName::new(&directory, name), EntryName::new(&new_directory, new_name));
        let change = match replaced {
            // rename(2) does nothing if both names refer to the same file.
            Some(same) if same.key == moved.key => return Ok(()),
            Some(other) if flags & libc::RENAME_EXCHANGE != 0 => {
                NameChange::Exchanged { first: (from, moved.key), second: (to, other.key) }
            }
            replaced => {
                NameChange::Moved { from, to, inode: moved.key, is_directory: moved.is_directory, replaced }
            }
        };
        names.record(change);
        Ok(())
    }

    /// Changes an attribute with `write`, and logs the earlier value that `read` returns.
    pub(super) fn set_attribute(
        &self,
        inode: &Arc<Inode>,
        read: impl FnOnce(&BackingFile) -> io::Result<Attribute>,
        write: impl FnOnce(&BackingFile) -> io::Result<()>,
    ) -> io::Result<()> {
        let _guard = self.begin_mutation()?;
        let mut names = self.names();
        let before = read(&inode.backing)?;
        write(&inode.backing)?;
        names.record(NameChange::Attribute { inode: Arc::clone(inode), before });
        Ok(())
    }

    /// Looks up a name without incrementing the lookup count.
    fn known(&self, directory: &Inode, name: &OsStr) -> io::Result<Arc<Inode>> {
        let backing = directory.backing.child(name)?;
        let stat = backing.stat()?;
        Ok(self.inodes().register(backing, &stat))
    }

    pub(super) fn open(&self, inode: u64, flags: i32) -> io::Result<u64> {
        let inode = self.inode(inode)?;
        let writable = flags & libc::O_ACCMODE != libc::O_RDONLY;
        let file: File = inode.backing.open(writable)?;
        Ok(self.opened(inode, Some(file)))
    }

    pub(super) fn open_directory(&self, inode: u64) -> io::Result<u64> {
        Ok(self.opened(self.inode(inode)?, None))
    }

    /// Returns the inode number to report for an entry of `directory`.
    pub(super) fn number_in(&self, directory: &Inode, backing_number: u64) -> u64 {
        self.inodes().number_of(FileId(directory.key.0, backing_number))
    }
}

/// Gives a new file the requested owner and mode, overriding the harness's own user and umask.
fn apply_attributes(
    file: &BackingFile,
    directory: &BackingFile,
    stat: FileStat,
    attributes: NewAttributes,
) -> io::Result<FileStat> {
    let inherits_group = directory.stat()?.st_mode & libc::S_ISGID != 0;
    let group = if inherits_group { stat.st_gid } else { attributes.owner.gid };
    if (stat.st_uid, stat.st_gid) != (attributes.owner.uid, group) {
        file.set_owner(Some(attributes.owner.uid), Some(group))?;
    }
    let is_link = kind(&stat) == nix::sys::stat::SFlag::S_IFLNK;
    let inherited = permissions(&stat) & Mode::S_ISGID;
    let wanted = Mode::from_bits_truncate(attributes.mode & 0o7777) | inherited;
    if !is_link && permissions(&stat) != wanted {
        file.set_permissions(wanted)?;
    }
    file.stat()
}
