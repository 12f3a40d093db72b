//! A child process that keeps one mapped page of a scratch file dirty.
//!
//! The mapping cannot be in this process. At its exit, the kernel would write the page back and wait for the FUSE
//! threads that have just ended.

use std::ffi::c_void;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::num::NonZeroUsize;
use std::os::unix::net::UnixStream;
use std::ptr::NonNull;

use nix::fcntl::{OFlag, openat};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::stat::Mode;
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork};

use super::scratch::FILLED_BYTES;

/// The first byte of the current page. The child clears it before it causes a write-back itself.
pub(super) const MARK: u8 = b'S';
const LENGTH: NonZeroUsize = NonZeroUsize::new(FILLED_BYTES).unwrap();

/// The child. Dropping it waits for the write-back of its page, if the kernel has begun one.
pub(super) struct DirtyPage {
    child: Pid,
    socket: UnixStream,
}

impl DirtyPage {
    /// The child has no page until the first renewal. The calling thread must not have `/dev/fuse` open.
    pub(super) fn start(scratch: &File) -> io::Result<Self> {
        let (socket, childs_end) = UnixStream::pair()?;
        // SAFETY: the child makes only system calls, without allocation, and never returns.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(DirtyPage { child, socket }),
            ForkResult::Child => {
                drop(socket);
                serve(scratch, &childs_end);
                // SAFETY: this ends the child without running the parent's handlers.
                unsafe { libc::_exit(0) }
            }
        }
    }

    /// Dirties a new page, and then gives up the last one. A write-back of that one has ended when this returns.
    ///
    /// A sync passes over the dirty files twice, so it finds at least one of the two pages marked.
    pub(super) fn renew(&self) -> io::Result<()> {
        (&self.socket).write_all(&[0])?;
        (&self.socket).read_exact(&mut [0])
    }
}

impl Drop for DirtyPage {
    fn drop(&mut self) {
        let _ = self.socket.shutdown(Shutdown::Both);
        let _ = waitpid(self.child, None);
    }
}

/// Answers each byte with a renewal, until the socket closes or a renewal fails.
fn serve(scratch: &File, mut socket: &UnixStream) {
    let mut current = None;
    while socket.read_exact(&mut [0]).is_ok() {
        let Ok(next) = MarkedPage::new(scratch) else { return };
        drop(current.replace(next));
        if socket.write_all(&[0]).is_err() {
            return;
        }
    }
}

struct MarkedPage(NonNull<c_void>);

impl MarkedPage {
    /// Each page has a new file, because the kernel writes back a file that first became dirty 30 s ago.
    fn new(scratch: &File) -> nix::Result<Self> {
        let file = openat(scratch, c"page", OFlag::O_RDWR, Mode::empty())?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so no memory of this process changes.
        let page = MarkedPage(unsafe { mmap(None, LENGTH, access, MapFlags::MAP_SHARED, file, 0) }?);
        page.store(MARK);
        Ok(page)
    }

    /// Waits while the kernel writes the page back.
    fn store(&self, byte: u8) {
        // SAFETY: the page is mapped for writing until the drop.
        unsafe { self.0.cast::<u8>().write_volatile(byte) };
    }
}

impl Drop for MarkedPage {
    fn drop(&mut self) {
        self.store(0);
        // SAFETY: nothing else refers to the mapping.
        let _ = unsafe { munmap(self.0, LENGTH.get()) };
    }
}
