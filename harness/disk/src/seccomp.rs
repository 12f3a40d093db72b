//! Intercepts a process's calls of `sync` and `syncfs`. See seccomp_unotify(2).

use std::io::{self, IoSliceMut};
use std::mem::{offset_of, zeroed};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};

/// This program's `AUDIT_ARCH_*`. The calls of other architectures have other numbers.
const ARCHITECTURE: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(0xc000_003e)
} else if cfg!(target_arch = "aarch64") {
    Some(0xc000_00b7)
} else {
    None
};

nix::ioctl_readwrite!(receive_call, b'!', 0, libc::seccomp_notif);
nix::ioctl_readwrite!(send_response, b'!', 1, libc::seccomp_notif_resp);

/// Filters the calling process and its descendants, and sends the [`Listener`] through `socket`. Does nothing if
/// the kernel refuses the filter. It does not allocate, so it can run between fork and exec.
pub(super) fn install(socket: &UnixStream) -> io::Result<()> {
    let Some(architecture) = ARCHITECTURE else { return Ok(()) };
    let instruction = |code: u32, k, jt, jf| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = |offset: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0);
    let skip =
        |value, if_equal, otherwise| instruction(libc::BPF_JMP | libc::BPF_JEQ, value, if_equal, otherwise);
    let finish = |action| instruction(libc::BPF_RET, action, 0, 0);
    let mut filter = [
        load(offset_of!(libc::seccomp_data, arch)),
        skip(architecture, 0, 3),
        load(offset_of!(libc::seccomp_data, nr)),
        skip(libc::SYS_sync as u32, 2, 0),
        skip(libc::SYS_syncfs as u32, 1, 0),
        finish(libc::SECCOMP_RET_ALLOW),
        finish(libc::SECCOMP_RET_USER_NOTIF),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // As on a real disk, only SIGKILL ends a sync that has begun. This needs Linux 5.19.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    // SAFETY: the program and its instructions outlive the call.
    let listener =
        unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program) };
    // The exec closes this process's copy of the listener.
    if listener < 0 { Ok(()) } else { send_descriptor(socket, listener as RawFd) }
}

/// The `sendmsg` of `nix` allocates.
fn send_descriptor(socket: &UnixStream, descriptor: RawFd) -> io::Result<()> {
    const LENGTH: u32 = size_of::<RawFd>() as u32;
    let mut byte = 0_u8;
    let mut data = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
    let mut control = [0_u64; 4];
    // SAFETY: zeros are a valid header. `control` is aligned and has room for one descriptor, and all buffers
    // outlive the call.
    let sent = unsafe {
        let mut message: libc::msghdr = zeroed();
        message.msg_iov = &raw mut data;
        message.msg_iovlen = 1;
        message.msg_control = control.as_mut_ptr().cast();
        message.msg_controllen = libc::CMSG_SPACE(LENGTH) as _;
        let header = libc::CMSG_FIRSTHDR(&message);
        (*header).cmsg_level = libc::SOL_SOCKET;
        (*header).cmsg_type = libc::SCM_RIGHTS;
        (*header).cmsg_len = libc::CMSG_LEN(LENGTH) as _;
        libc::CMSG_DATA(header).cast::<RawFd>().write_unaligned(descriptor);
        libc::sendmsg(socket.as_raw_fd(), &message, 0)
    };
    Errno::result(sent)?;
    Ok(())
}

/// A call that waits for [`Listener::answer`].
pub(super) struct InterceptedCall {
    id: u64,
    pub thread: u32,
    /// The argument of `syncfs`, or `None` for `sync`.
    pub descriptor: Option<RawFd>,
}

/// Receives the calls of one filter. Once it is dropped, they fail with ENOSYS.
pub(super) struct Listener(OwnedFd);

impl Listener {
    /// Returns the listener that [`install`] has sent, if any.
    pub(super) fn take_from(socket: &UnixStream) -> io::Result<Option<Self>> {
        let mut byte = [0];
        let mut data = [IoSliceMut::new(&mut byte)];
        let mut control = nix::cmsg_space!(RawFd);
        let flags = MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_CMSG_CLOEXEC;
        let message = match recvmsg::<()>(socket.as_raw_fd(), &mut data, Some(&mut control), flags) {
            Err(Errno::EAGAIN) => return Ok(None),
            message => message?,
        };
        let Some(ControlMessageOwned::ScmRights(descriptors)) = message.cmsgs()?.next() else {
            return Ok(None);
        };
        // SAFETY: the kernel has just created the descriptor, so nothing else owns it.
        Ok(descriptors.first().map(|descriptor| Listener(unsafe { OwnedFd::from_raw_fd(*descriptor) })))
    }

    /// Waits for a call. Returns `None` when the last process with the filter has exited.
    pub(super) fn next_call(&self) -> Option<InterceptedCall> {
        loop {
            match self.receive() {
                // ENOENT means that a signal has reached the caller first.
                Err(Errno::EINTR | Errno::ENOENT) => {}
                received => return received.ok(),
            }
        }
    }

    fn receive(&self) -> nix::Result<InterceptedCall> {
        let mut polled = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
        poll(&mut polled, PollTimeout::NONE)?;
        if polled[0].revents().is_some_and(|events| events.contains(PollFlags::POLLHUP)) {
            return Err(Errno::ESRCH);
        }
        // SAFETY: the struct consists of integers.
        let mut call: libc::seccomp_notif = unsafe { zeroed() };
        // SAFETY: `call` is valid for writes.
        unsafe { receive_call(self.0.as_raw_fd(), &mut call) }?;
        let is_syncfs = libc::c_long::from(call.data.nr) == libc::SYS_syncfs;
        let descriptor = is_syncfs.then_some(call.data.args[0] as RawFd);
        Ok(InterceptedCall { id: call.id, thread: call.pid, descriptor })
    }

    /// Fails the call, or lets the kernel perform it for the other file systems.
    pub(super) fn answer(&self, call: &InterceptedCall, result: io::Result<()>) {
        let mut response = libc::seccomp_notif_resp { id: call.id, val: 0, error: 0, flags: 0 };
        match result {
            // `sync` cannot report an error.
            Err(error) if call.descriptor.is_some() => {
                response.error = -error.raw_os_error().unwrap_or(libc::EIO)
            }
            _ => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
        }
        // SAFETY: `response` is valid for reads. The call fails only if the thread was killed.
        let _ = unsafe { send_response(self.0.as_raw_fd(), &mut response) };
    }
}
