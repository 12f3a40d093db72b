//! Connects from the sandbox to the running servers that a test has named.
//!
//! No process in the sandbox can return to the host's network. So a helper process stays there, makes each connection,
//! and passes its socket in. A request is the number of a server, with a Unix socket for the answer. The answer is the
//! connection, or the text of an error.

use std::io::{self, IoSlice, IoSliceMut, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;

use nix::sys::signal::SigSet;
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};
use nix::unistd::fork;
use tokio::io::Interest;
use tokio::net::TcpStream;

const MAX_ERROR_BYTES: usize = 256;

pub(super) struct Dialer {
    /// The helper connects to no other address.
    addresses: Vec<String>,
    requests: UnixStream,
}

impl Dialer {
    /// Call this before the sandbox is entered, while the program has one thread.
    pub(super) fn start(addresses: Vec<String>) -> io::Result<Self> {
        let (requests, of_helper) = UnixStream::pair()?;
        // SAFETY: the program has one thread, so the child inherits no lock that is held.
        if unsafe { fork() }?.is_child() {
            drop(requests);
            serve(&of_helper, &addresses);
            // SAFETY: this only ends the process, without the parent's handlers and buffers.
            unsafe { nix::libc::_exit(0) }
        }
        Ok(Dialer { addresses, requests })
    }

    pub(super) fn number_of(&self, address: &str) -> Option<u8> {
        let position = self.addresses.iter().position(|own| own == address)?;
        u8::try_from(position).ok()
    }

    pub(super) async fn connect(&self, server: u8) -> io::Result<TcpStream> {
        let (answers, of_helper) = UnixStream::pair()?;
        send(&self.requests, server, of_helper.as_fd())?;
        drop(of_helper);
        answers.set_nonblocking(true)?;
        let answers = tokio::net::UnixStream::from_std(answers)?;
        let mut error = [0; MAX_ERROR_BYTES];
        let (length, socket) =
            answers.async_io(Interest::READABLE, || receive(answers.as_fd(), &mut error)).await?;
        let socket = socket.ok_or_else(|| io::Error::other(String::from_utf8_lossy(&error[..length])))?;
        let stream = std::net::TcpStream::from(socket);
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        TcpStream::from_std(stream)
    }
}

impl Drop for Dialer {
    /// The other processes of the sandbox have copies of this socket, so closing it would not end the helper yet.
    fn drop(&mut self) {
        let _ = self.requests.shutdown(Shutdown::Both);
    }
}

/// Returns when the run has ended, even by SIGKILL.
fn serve(requests: &UnixStream, addresses: &[String]) {
    // After Ctrl-C, the clean-up of a test may still connect.
    let _ = SigSet::all().thread_block();
    let mut server = [0];
    while let Ok((1, answers)) = receive(requests.as_fd(), &mut server) {
        let address = addresses.get(usize::from(server[0])).cloned();
        if let Some((address, answers)) = address.zip(answers) {
            // A server that does not answer must not delay the others. Without a thread, the connection fails.
            let _ = std::thread::Builder::new().spawn(move || answer(&address, answers.into()));
        }
    }
}

fn answer(address: &str, mut answers: UnixStream) -> io::Result<()> {
    match std::net::TcpStream::connect(address) {
        Ok(stream) => send(&answers, 0, stream.as_fd()),
        Err(error) => answers.write_all(error.to_string().as_bytes()),
    }
}

fn send(to: &UnixStream, byte: u8, socket: BorrowedFd<'_>) -> io::Result<()> {
    let sockets = [socket.as_raw_fd()];
    let rights = [ControlMessage::ScmRights(&sockets)];
    sendmsg::<()>(to.as_raw_fd(), &[IoSlice::new(&[byte])], &rights, MsgFlags::MSG_NOSIGNAL, None)?;
    Ok(())
}

/// Returns the number of bytes, and the socket that came with them.
fn receive(from: BorrowedFd<'_>, bytes: &mut [u8]) -> io::Result<(usize, Option<OwnedFd>)> {
    let mut space = nix::cmsg_space!(std::os::fd::RawFd);
    let mut buffers = [IoSliceMut::new(bytes)];
    let message =
        recvmsg::<()>(from.as_raw_fd(), &mut buffers, Some(&mut space), MsgFlags::MSG_CMSG_CLOEXEC)?;
    let number = match message.cmsgs()?.next() {
        Some(ControlMessageOwned::ScmRights(numbers)) => numbers.first().copied(),
        _ => None,
    };
    // SAFETY: the kernel has just opened this descriptor for the message, so it has no other owner.
    let socket = number.map(|number| unsafe { OwnedFd::from_raw_fd(number) });
    Ok((message.bytes, socket))
}
