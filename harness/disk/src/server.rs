//! Translates FUSE requests into calls on the [`Layer`].

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr,
    Request, SecurityContext, SetAttr, TimeOrNow, Whence, WriteFlags, XattrFlags,
};
use nix::sys::stat::{FileStat, Mode, SFlag};
use nix::sys::time::TimeSpec;

use super::attributes::{self, Attribute};
use super::backing_file::{kind, permissions};
use super::conditions::Event;
use super::inode::Inode;
use super::layer::{Layer, SyncCall, WriteMode, errno};
use super::point::Operation::{self, Create, Delete, Rename, Truncate, Write};
use super::trap::{Change, Subject};
use super::tree::{Lookup, NewAttributes};

/// How long the kernel may cache a reply. Files change behind its back only while the disk is unmounted.
const TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum size of a write request.
const LARGEST_WRITE: u32 = 1 << 20;

/// The FUSE request handler.
pub(super) struct Server(pub Arc<Layer>);

/// Sends either the success reply or the error.
macro_rules! answer {
    ($reply:expr, $result:expr, $value:pat => $good:expr) => {
        match $result {
            Ok($value) => $good,
            Err(error) => $reply.error(Errno::from(error)),
        }
    };
}

impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // These features are optional, so older kernels may reject them.
        let _ = config.set_max_write(LARGEST_WRITE);
        for capability in [InitFlags::FUSE_PARALLEL_DIROPS, InitFlags::FUSE_HANDLE_KILLPRIV_V2] {
            let _ = config.add_capabilities(capability);
        }
        // The first turns a short direct write into `EIO`, and reorders the parts of a large one. The second would
        // leave it to us to clear the setgid bit.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO | InitFlags::FUSE_SETXATTR_EXT);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        answer!(reply, self.0.look_up(parent.0, name), found => entry(reply, &found));
    }

    fn forget(&self, _: &Request, ino: INodeNo, nlookup: u64) {
        self.0.inodes().forget(ino.0, nlookup);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer!(reply, self.attributes(ino), attributes => reply.attr(&TTL, &attributes));
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        SetAttr { mode, uid, gid, size, atime, mtime, .. }: SetAttr,
        fh: Option<FileHandle>,
        kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let set = move |layer: &Layer, _: &[u8]| {
            let inode = layer.inode(ino.0)?;
            if uid.is_some() || gid.is_some() {
                layer.set_attribute(&inode, Attribute::owner, |file| file.set_owner(uid, gid))?;
            }
            if let Some(mode) = mode {
                let mode = Mode::from_bits_truncate(mode.bits().into());
                layer.set_attribute(&inode, Attribute::permissions, |file| file.set_permissions(mode))?;
            }
            if let Some(size) = size {
                layer.resize(&inode, fh.map(|handle| handle.0), size)?;
            }
            if atime.is_some() || mtime.is_some() {
                inode.backing.set_times(&time_spec(atime), &time_spec(mtime))?;
                layer.names().note_change(inode.key);
            }
            if kill_suid_gid {
                layer.drop_privileges(&inode)?;
            }
            Ok(describe(&inode, &inode.backing.stat()?))
        };
        let send = move |done: io::Result<FileAttr>| answer!(reply, done, attributes => reply.attr(&TTL, &attributes));
        match size {
            Some(_) => self.change(change(request, Truncate, Subject::File(ino.0)), set, send),
            None => send(set(&self.0, &[])),
        }
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        let target = self.0.inode(ino.0).and_then(|inode| inode.backing.target());
        answer!(reply, target, target => reply.data(target.as_bytes()));
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: fuser::Mode,
        _: fuser::Mode,
        rdev: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mode = type_bits(kind).bits() | u32::from(mode.bits());
        let made = self.0.create_node(parent.0, name, NewAttributes { mode, owner }, rdev);
        answer!(reply, made, found => entry(reply, &found));
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        _: fuser::Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (change, name) = (change(request, Create, Subject::Entry(parent.0, name)), name.to_owned());
        self.change(
            change,
            move |layer, _| layer.create_directory(parent.0, &name, new_attributes(mode, owner)),
            move |done| answer!(reply, done, found => entry(reply, &found)),
        );
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let (change, name) = (change(request, Delete, Subject::Entry(parent.0, name)), name.to_owned());
        self.change(
            change,
            move |layer, _| layer.remove(parent.0, &name),
            move |done| answer!(reply, done, () => reply.ok()),
        );
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let (change, name) = (change(request, Delete, Subject::Entry(parent.0, name)), name.to_owned());
        self.change(
            change,
            move |layer, _| layer.remove_directory(parent.0, &name),
            move |done| answer!(reply, done, () => reply.ok()),
        );
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        link_name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (change, link_name, target) = (
            change(request, Create, Subject::Entry(parent.0, link_name)),
            link_name.to_owned(),
            target.to_owned(),
        );
        self.change(
            change,
            move |layer, _| layer.create_symlink(parent.0, &link_name, target.as_os_str(), owner),
            move |done| answer!(reply, done, found => entry(reply, &found)),
        );
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let subject = Subject::Renamed { from: (parent.0, name), to: (newparent.0, newname) };
        let (from, to) = (name.to_owned(), newname.to_owned());
        self.change(
            change(request, Rename, subject),
            move |layer, _| layer.rename((parent.0, &from), (newparent.0, &to), flags.bits()),
            move |done| answer!(reply, done, () => reply.ok()),
        );
    }

    fn link(&self, request: &Request, ino: INodeNo, newparent: INodeNo, newname: &OsStr, reply: ReplyEntry) {
        let (change, newname) =
            (change(request, Create, Subject::Entry(newparent.0, newname)), newname.to_owned());
        self.change(
            change,
            move |layer, _| layer.link(ino.0, newparent.0, &newname),
            move |done| answer!(reply, done, found => entry(reply, &found)),
        );
    }

    fn open(&self, _: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let opened = self.0.open(ino.0, flags.0);
        // On kernels such as Linux 6.1, `close` would wait for a hung fsync of the file. A reader has nothing to flush.
        let is_reader = flags.0 & libc::O_ACCMODE == libc::O_RDONLY;
        let options = if is_reader { FopenFlags::FOPEN_NOFLUSH } else { FopenFlags::empty() };
        answer!(reply, opened, handle => reply.opened(FileHandle(handle), options));
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        _: fuser::Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let (change, name) = (change(request, Create, Subject::Entry(parent.0, name)), name.to_owned());
        self.change(
            change,
            move |layer, _| layer.create(parent.0, &name, new_attributes(mode, owner)),
            move |done| answer!(reply, done, (found, handle) => created(reply, &found, handle)),
        );
    }

    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: fuser::Mode,
        _: fuser::Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let made = self.0.create_unnamed(parent.0, new_attributes(mode, owner));
        answer!(reply, made, (found, handle) => created(reply, &found, handle));
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        answer!(reply, self.0.read(fh.0, offset, size as usize), data => reply.data(&data));
    }

    fn write(
        &self,
        request: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let is_mapped = write_flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        // Some kernels name the thread that caused a writeback, although it has made no call to stop at.
        let caller = if is_mapped { 0 } else { request.pid() };
        let mode = match synchronous(flags.0) {
            _ if is_mapped => WriteMode::Mapped,
            Some(call) => WriteMode::Synchronous { call, caller },
            None => WriteMode::Buffered,
        };
        let write = move |layer: &Layer, data: &[u8]| {
            layer.write(fh.0, offset, data, mode)?;
            if write_flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
                layer.drop_privileges(&layer.handle(fh.0)?.inode)?;
            }
            Ok(data.len() as u32)
        };
        let change = Change { caller, operation: Write, subject: Subject::File(ino.0), data };
        self.change(change, write, move |done| answer!(reply, done, length => reply.written(length)));
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        // Closing makes nothing durable. After ENOSYS, the kernel stops sending this request.
        reply.error(Errno::ENOSYS);
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.release(fh.0);
        reply.ok();
    }

    fn fsync(&self, request: &Request, ino: INodeNo, _: FileHandle, data_only: bool, reply: ReplyEmpty) {
        let call = if data_only { SyncCall::Fdatasync } else { SyncCall::Fsync };
        self.sync(request, ino, call, reply);
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let opened = self.0.open_directory(ino.0);
        answer!(reply, opened, handle => reply.opened(FileHandle(handle), FopenFlags::empty()));
    }

    fn readdir(&self, _: &Request, _: INodeNo, fh: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        answer!(reply, self.list(fh.0, offset, &mut reply), () => reply.ok());
    }

    fn releasedir(&self, _: &Request, _: INodeNo, fh: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.0.release(fh.0);
        reply.ok();
    }

    fn fsyncdir(&self, request: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.sync(request, ino, SyncCall::Fsync, reply);
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let full = self.0.device.state.conditions().full;
        let backing = self.0.inode(super::inode::ROOT).and_then(|root| {
            if full {
                self.0.device.state.count(&root, Event::ReportedFull);
            }
            let directory = nix::fcntl::openat(
                &root.backing,
                ".",
                nix::fcntl::OFlag::O_RDONLY | nix::fcntl::OFlag::O_CLOEXEC,
                Mode::empty(),
            )?;
            Ok(nix::sys::statvfs::fstatvfs(&directory)?)
        });
        let free = |blocks| if full { 0 } else { blocks };
        answer!(reply, backing, backing => reply.statfs(
            backing.blocks(),
            free(backing.blocks_free()),
            free(backing.blocks_available()),
            backing.files(),
            backing.files_free(),
            backing.block_size() as u32,
            backing.name_max() as u32,
            backing.fragment_size() as u32,
        ));
    }

    fn setxattr(
        &self,
        _: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let set = self.0.inode(ino.0).and_then(|inode| {
            self.0.require_space(&inode)?;
            self.0.set_attribute(&inode, Attribute::extended(name), |file| {
                attributes::set(file, name, value, flags.bits())
            })
        });
        answer!(reply, set, () => reply.ok());
    }

    fn getxattr(&self, _: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let value = self.0.inode(ino.0).and_then(|inode| attributes::get(&inode.backing, name));
        sized(reply, value, size);
    }

    fn listxattr(&self, _: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let names = self.0.inode(ino.0).and_then(|inode| attributes::list(&inode.backing));
        sized(reply, names, size);
    }

    fn removexattr(&self, _: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.0.inode(ino.0).and_then(|inode| {
            self.0.set_attribute(&inode, Attribute::extended(name), |file| attributes::remove(file, name))
        });
        answer!(reply, removed, () => reply.ok());
    }

    fn fallocate(
        &self,
        request: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        self.change(
            change(request, Truncate, Subject::File(ino.0)),
            move |layer, _| layer.allocate(fh.0, offset, length, mode.bits()),
            move |done| answer!(reply, done, () => reply.ok()),
        );
    }

    fn lseek(&self, _: &Request, _: INodeNo, fh: FileHandle, offset: u64, whence: Whence, reply: ReplyLseek) {
        let whence = match whence {
            Whence::Data => nix::unistd::Whence::SeekData,
            Whence::Hole => nix::unistd::Whence::SeekHole,
        };
        answer!(reply, self.0.seek(fh.0, offset, whence), offset => reply.offset(offset));
    }
}

impl Server {
    fn attributes(&self, ino: INodeNo) -> io::Result<FileAttr> {
        let inode = self.0.inode(ino.0)?;
        Ok(describe(&inode, &inode.backing.stat()?))
    }

    fn sync(&self, request: &Request, ino: INodeNo, call: SyncCall, reply: ReplyEmpty) {
        let send = move |done: io::Result<()>| answer!(reply, done, () => reply.ok());
        match self.0.inode(ino.0) {
            Ok(inode) => self.0.fsync(inode, call, request.pid(), Box::new(send)),
            Err(error) => send(Err(error)),
        }
    }

    /// Performs a change that needs no delay of its own. A trap may still hold it.
    fn change<T: Send + 'static>(
        &self,
        change: Change<'_>,
        perform: impl FnOnce(&Layer, &[u8]) -> io::Result<T> + Send + 'static,
        reply: impl FnOnce(io::Result<T>) + Send + 'static,
    ) {
        self.0.pass(change, move |layer, data, reply| reply(perform(layer, data)), reply);
    }

    fn list(&self, handle: u64, offset: u64, reply: &mut ReplyDirectory) -> io::Result<()> {
        let open = self.0.handle(handle)?;
        let mut listing = open.listing.lock().unwrap_or_else(PoisonError::into_inner);
        if offset == 0 {
            *listing = open.inode.backing.names()?;
        }
        for (line, next) in listing.iter().zip(1..).skip(offset as usize) {
            let number =
                if line.name == "." { open.inode.number } else { self.0.number_in(&open.inode, line.number) };
            let kind = line.kind.map_or(FileType::RegularFile, |kind| match kind {
                nix::dir::Type::Directory => FileType::Directory,
                nix::dir::Type::Symlink => FileType::Symlink,
                nix::dir::Type::Fifo => FileType::NamedPipe,
                nix::dir::Type::Socket => FileType::Socket,
                nix::dir::Type::CharacterDevice => FileType::CharDevice,
                nix::dir::Type::BlockDevice => FileType::BlockDevice,
                nix::dir::Type::File => FileType::RegularFile,
            });
            if reply.add(INodeNo(number), next, kind, &line.name) {
                break;
            }
        }
        Ok(())
    }
}

fn change<'a>(request: &Request, operation: Operation, subject: Subject<'a>) -> Change<'a> {
    Change { caller: request.pid(), operation, subject, data: &[] }
}

fn new_attributes(mode: fuser::Mode, owner: Owner) -> NewAttributes {
    NewAttributes { mode: mode.bits().into(), owner }
}

fn type_bits(kind: FileType) -> SFlag {
    match kind {
        FileType::Directory => SFlag::S_IFDIR,
        FileType::Symlink => SFlag::S_IFLNK,
        FileType::NamedPipe => SFlag::S_IFIFO,
        FileType::Socket => SFlag::S_IFSOCK,
        FileType::CharDevice => SFlag::S_IFCHR,
        FileType::BlockDevice => SFlag::S_IFBLK,
        FileType::RegularFile => SFlag::S_IFREG,
    }
}

/// Returns the sync that these open flags imply for each write.
fn synchronous(flags: i32) -> Option<SyncCall> {
    match flags & libc::O_SYNC {
        0 => None,
        libc::O_DSYNC => Some(SyncCall::Fdatasync),
        _ => Some(SyncCall::Fsync),
    }
}

fn entry(reply: ReplyEntry, found: &Lookup) {
    let attributes = describe(&found.inode, &found.stat);
    reply.entry_with_ttls(&TTL, &entry_ttl(found), &attributes, Generation(0));
}

fn entry_ttl(found: &Lookup) -> Duration {
    if found.cacheable { TTL } else { Duration::ZERO }
}

fn created(reply: ReplyCreate, found: &Lookup, handle: u64) {
    let attributes = describe(&found.inode, &found.stat);
    reply.created(&entry_ttl(found), &attributes, Generation(0), FileHandle(handle), FopenFlags::empty());
}

/// Sends an extended attribute reply. A buffer size of 0 queries the required size.
fn sized(reply: ReplyXattr, value: io::Result<Vec<u8>>, buffer_size: u32) {
    match value {
        Ok(value) if buffer_size == 0 => reply.size(value.len() as u32),
        Ok(value) if value.len() > buffer_size as usize => reply.error(errno(libc::ERANGE).into()),
        Ok(value) => reply.data(&value),
        Err(error) => reply.error(error.into()),
    }
}

fn describe(inode: &Inode, stat: &FileStat) -> FileAttr {
    FileAttr {
        ino: INodeNo(inode.number),
        size: stat.st_size.unsigned_abs(),
        blocks: stat.st_blocks.unsigned_abs(),
        atime: time(stat.st_atime, stat.st_atime_nsec),
        mtime: time(stat.st_mtime, stat.st_mtime_nsec),
        ctime: time(stat.st_ctime, stat.st_ctime_nsec),
        crtime: UNIX_EPOCH,
        kind: match kind(stat) {
            SFlag::S_IFDIR => FileType::Directory,
            SFlag::S_IFLNK => FileType::Symlink,
            SFlag::S_IFIFO => FileType::NamedPipe,
            SFlag::S_IFSOCK => FileType::Socket,
            SFlag::S_IFCHR => FileType::CharDevice,
            SFlag::S_IFBLK => FileType::BlockDevice,
            _ => FileType::RegularFile,
        },
        perm: permissions(stat).bits() as u16,
        nlink: stat.st_nlink as u32,
        uid: stat.st_uid,
        gid: stat.st_gid,
        rdev: stat.st_rdev as u32,
        blksize: stat.st_blksize as u32,
        flags: 0,
    }
}

fn time(seconds: i64, nanoseconds: i64) -> SystemTime {
    let fraction = Duration::from_nanos(nanoseconds.unsigned_abs());
    let whole = Duration::from_secs(seconds.unsigned_abs());
    if seconds < 0 { UNIX_EPOCH - whole + fraction } else { UNIX_EPOCH + whole + fraction }
}

fn time_spec(time: Option<TimeOrNow>) -> TimeSpec {
    match time {
        None => TimeSpec::UTIME_OMIT,
        Some(TimeOrNow::Now) => TimeSpec::UTIME_NOW,
        Some(TimeOrNow::SpecificTime(time)) => match time.duration_since(UNIX_EPOCH) {
            Ok(since) => TimeSpec::from_duration(since),
            Err(before) => {
                let before = before.duration();
                let seconds = -(before.as_secs() as i64) - i64::from(before.subsec_nanos() > 0);
                TimeSpec::new(seconds, (1_000_000_000 - i64::from(before.subsec_nanos())) % 1_000_000_000)
            }
        },
    }
}
