//! Names through the layer: found, made, moved and removed.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::sync::Arc;

use fuser::Owner;
use nix::sys::stat::{FileStat, Mode};

use super::below::{Below, Key, kind, permissions};
use super::inode::{Inode, Inodes, ROOT};
use super::layer::{Layer, errno};
use super::names::{NameChange, Place};
use super::scratch;

/// What the kernel is told of a file.
pub(super) struct Found {
    pub inode: Arc<Inode>,
    pub stat: FileStat,
    /// Whether the kernel may remember that it has this name.
    pub remember: bool,
}

/// How something new is to look.
#[derive(Clone, Copy, Debug)]
pub(super) struct Look {
    pub mode: u32,
    pub owner: Owner,
}

impl Layer {
    /// Finds what has this name in a directory, and notes that the kernel knows it.
    pub(super) fn look_up(&self, directory: u64, name: &OsStr) -> io::Result<Found> {
        let directory = self.inode(directory)?;
        if directory.is_scratch {
            return match name.to_str().and_then(|name| name.parse().ok()) {
                Some(number) => self.meet_again(number),
                None => self.meet_scratch(scratch::file()?),
            };
        }
        if directory.number == ROOT && name == self.device.scratch {
            return self.meet_scratch(directory.below.child(".".as_ref())?);
        }
        self.meet(directory.below.child(name)?)
    }

    fn meet(&self, below: Below) -> io::Result<Found> {
        let stat = below.stat()?;
        let mut inodes = self.inodes();
        let inode = inodes.meet(below, &stat);
        self.tell(&mut inodes, &inode);
        Ok(Found { inode, stat, remember: true })
    }

    /// One of the node's own files, by its number.
    fn meet_again(&self, number: u64) -> io::Result<Found> {
        let inode = self.inode(number)?;
        let stat = inode.below.stat()?;
        self.tell(&mut self.inodes(), &inode);
        Ok(Found { inode, stat, remember: false })
    }

    /// Something of ours: whoever looks for it again gets a new one.
    fn meet_scratch(&self, below: Below) -> io::Result<Found> {
        let stat = below.stat()?;
        let mut inodes = self.inodes();
        let inode = inodes.add_scratch(below, &stat);
        self.tell(&mut inodes, &inode);
        Ok(Found { inode, stat, remember: false })
    }

    /// Notes that the kernel is told of this one. If it knows too many, it forgets those that nobody uses.
    fn tell(&self, inodes: &mut Inodes, inode: &Inode) {
        if inodes.tell(inode.number) {
            self.forget_unused();
        }
    }

    /// Makes a file and opens it.
    pub(super) fn create(&self, directory: u64, name: &OsStr, look: Look) -> io::Result<(Found, u64)> {
        let (found, file) = self.add(directory, name, look, |below, mode| below.create(name, mode))?;
        let handle = self.opened(Arc::clone(&found.inode), Some(file));
        Ok((found, handle))
    }

    /// Makes a file without a name and opens it.
    pub(super) fn create_nameless(&self, directory: u64, look: Look) -> io::Result<(Found, u64)> {
        let directory = self.inode(directory)?;
        self.need_room(&directory)?;
        let file = directory.below.create_nameless(Mode::from_bits_truncate(look.mode))?;
        let mut found = self.meet(Below::of(&file)?)?;
        found.stat = dress(&found.inode.below, &directory.below, found.stat, look)?;
        let handle = self.opened(Arc::clone(&found.inode), Some(file));
        Ok((found, handle))
    }

    pub(super) fn create_directory(&self, directory: u64, name: &OsStr, look: Look) -> io::Result<Found> {
        let made = self.add(directory, name, look, |below, mode| below.create_directory(name, mode))?;
        Ok(made.0)
    }

    pub(super) fn create_link_to(
        &self,
        directory: u64,
        name: &OsStr,
        target: &OsStr,
        owner: Owner,
    ) -> io::Result<Found> {
        // A link has no permissions of its own.
        let look = Look { mode: 0o777, owner };
        Ok(self.add(directory, name, look, |below, _| below.create_link_to(name, target))?.0)
    }

    pub(super) fn create_node(
        &self,
        directory: u64,
        name: &OsStr,
        look: Look,
        device: u32,
    ) -> io::Result<Found> {
        let make = |below: &Below, _| below.create_node(name, look.mode, device.into());
        Ok(self.add(directory, name, look, make)?.0)
    }

    /// Makes something new, and remembers that its name is not durable.
    fn add<T>(
        &self,
        directory: u64,
        name: &OsStr,
        look: Look,
        make: impl FnOnce(&Below, Mode) -> io::Result<T>,
    ) -> io::Result<(Found, T)> {
        let directory = self.inode(directory)?;
        self.need_room(&directory)?;
        let _changing = self.changing()?;
        let mut names = self.names();
        let made = make(&directory.below, Mode::from_bits_truncate(look.mode & 0o7777))?;
        let mut found = self.meet(directory.below.child(name)?)?;
        let (inode, is_directory) = (found.inode.key, found.inode.is_directory);
        let place = Place::new(&directory, name);
        names.remember(NameChange::Added { place, inode, is_directory });
        drop(names);
        found.stat = dress(&found.inode.below, &directory.below, found.stat, look)?;
        Ok((found, made))
    }

    /// Gives a file one more name.
    pub(super) fn link(&self, inode: u64, directory: u64, name: &OsStr) -> io::Result<Found> {
        let (file, directory) = (self.inode(inode)?, self.inode(directory)?);
        let _changing = self.changing()?;
        let mut names = self.names();
        directory.below.add_name(name, &file.below)?;
        let place = Place::new(&directory, name);
        let change = NameChange::Added { place, inode: file.key, is_directory: false };
        names.remember(change);
        let stat = file.below.stat()?;
        self.tell(&mut self.inodes(), &file);
        Ok(Found { inode: file, stat, remember: true })
    }

    pub(super) fn remove(&self, directory: u64, name: &OsStr) -> io::Result<()> {
        self.take_away(directory, name, Below::remove)
    }

    pub(super) fn remove_directory(&self, directory: u64, name: &OsStr) -> io::Result<()> {
        self.take_away(directory, name, Below::remove_directory)
    }

    fn take_away(
        &self,
        directory: u64,
        name: &OsStr,
        remove: impl FnOnce(&Below, &OsStr) -> io::Result<()>,
    ) -> io::Result<()> {
        let directory = self.inode(directory)?;
        let _changing = self.changing()?;
        let mut names = self.names();
        let inode = self.known(&directory, name)?;
        remove(&directory.below, name)?;
        let place = Place::new(&directory, name);
        names.remember(NameChange::Removed { place, inode });
        Ok(())
    }

    /// renameat2(2).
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
        let _changing = self.changing()?;
        let mut names = self.names();
        let moved = self.known(&directory, name)?;
        let replaced = match self.known(&new_directory, new_name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            replaced => Some(replaced?),
        };
        directory.below.rename(name, &new_directory.below, new_name, flags)?;
        let (from, to) = (Place::new(&directory, name), Place::new(&new_directory, new_name));
        let change = match replaced {
            // Two names of one file: rename(2) does nothing.
            Some(same) if same.key == moved.key => return Ok(()),
            Some(other) if flags & libc::RENAME_EXCHANGE != 0 => {
                NameChange::Exchanged { first: (from, moved.key), second: (to, other.key) }
            }
            replaced => {
                NameChange::Moved { from, to, inode: moved.key, is_directory: moved.is_directory, replaced }
            }
        };
        names.remember(change);
        Ok(())
    }

    /// What has this name, without telling the kernel.
    fn known(&self, directory: &Inode, name: &OsStr) -> io::Result<Arc<Inode>> {
        let below = directory.below.child(name)?;
        let stat = below.stat()?;
        Ok(self.inodes().meet(below, &stat))
    }

    pub(super) fn open(&self, inode: u64, flags: i32) -> io::Result<u64> {
        let inode = self.inode(inode)?;
        let writable = flags & libc::O_ACCMODE != libc::O_RDONLY;
        let file: File = inode.below.open(writable)?;
        Ok(self.opened(inode, Some(file)))
    }

    pub(super) fn open_directory(&self, inode: u64) -> io::Result<u64> {
        Ok(self.opened(self.inode(inode)?, None))
    }

    /// The number that a line of this directory has here.
    pub(super) fn number_in(&self, directory: &Inode, number_below: u64) -> u64 {
        self.inodes().number_of(Key(directory.key.0, number_below))
    }
}

/// Gives something new the owner and the permissions that it was made with: ours are others, and our umask
/// is none of a node's business.
fn dress(file: &Below, directory: &Below, stat: FileStat, look: Look) -> io::Result<FileStat> {
    let inherits_group = directory.stat()?.st_mode & libc::S_ISGID != 0;
    let group = if inherits_group { stat.st_gid } else { look.owner.gid };
    if (stat.st_uid, stat.st_gid) != (look.owner.uid, group) {
        file.set_owner(Some(look.owner.uid), Some(group))?;
    }
    let is_link = kind(&stat) == nix::sys::stat::SFlag::S_IFLNK;
    let inherited = permissions(&stat) & Mode::S_ISGID;
    let wanted = Mode::from_bits_truncate(look.mode & 0o7777) | inherited;
    if !is_link && permissions(&stat) != wanted {
        file.set_permissions(wanted)?;
    }
    file.stat()
}
