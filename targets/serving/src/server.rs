//! A core as a process: sockets, disk and clock.
//!
//! One thread runs everything except the disk, which has its own, so that heartbeats go on while
//! an fsync takes its time. Start with `driver`, the loop that owns the core: every other task only
//! sends it events. `clients` and `peers` own the sockets, `disk` the thread that writes, `args` the
//! part of the command line that all servers share.
//!
//! A server ends when it is killed, or by itself when its disk can no longer be relied on: with the
//! exit code [`EXIT_DISK_FAILED`] or [`EXIT_DATA_CORRUPT`], and the reason in the last line of its
//! log.

mod args;
mod clients;
mod disk;
mod driver;
mod peers;

use std::future::Future;
use std::io;

use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tracing::{error, info};

pub use args::{NodeArgs, PeerAddress, parse_duration};
pub use disk::Disk;

use crate::core::Core;
use crate::failpoints::{Failpoint, Failpoints};
use crate::identity::{BadNodeName, Members, NodeId};
use crate::store::StorageError;
use driver::{Driver, FailpointControl};

#[doc(hidden)]
pub use crate::compat::server::*;

/// Events that may wait for the driver; a socket that has more to say waits.
const EVENT_QUEUE: usize = 8192;

/// How a server ends after a read, write or fsync that failed, also one for want of space: the
/// `EX_IOERR` of `sysexits.h`. What it had promised is on disk; started again, it goes on from there.
pub const EXIT_DISK_FAILED: i32 = 74;

/// How a server ends when what it finds in its data directory is damaged, or not its own: the
/// `EX_DATAERR` of `sysexits.h`. It will not start until it is given another directory.
pub const EXIT_DATA_CORRUPT: i32 = 65;

/// Why a server stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// A socket to listen on could not be had.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: String,
        /// Why not.
        source: io::Error,
    },
    /// The disk failed or is corrupt.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The data directory belongs to another server.
    #[error("the data directory is that of {owner}, not of {name}")]
    Foreign {
        /// Whose it is.
        owner: NodeId,
        /// Who was started with it.
        name: NodeId,
    },
    /// What is stored makes no sense to this version.
    #[error("what is stored makes no sense: {0}")]
    Stored(String),
    /// It was told something that its cluster does not allow.
    #[error("cannot serve like this: {0}")]
    Setup(String),
    /// A name that is too long to join with.
    #[error("cannot join: {0}")]
    Name(#[from] BadNodeName),
    /// The operating system gave no event loop or no thread.
    #[error("cannot start: {0}")]
    Start(#[from] io::Error),
    /// The storage thread is gone, which only a panic in it can cause.
    #[error("the storage thread is gone")]
    DiskGone,
}

impl ServerError {
    /// The exit code of a server that has to stop although nobody made a mistake in starting it.
    pub fn exit_code(&self) -> Option<i32> {
        match self {
            ServerError::Storage(StorageError::Io { .. }) => Some(EXIT_DISK_FAILED),
            ServerError::Storage(StorageError::Corrupt { .. })
            | ServerError::Stored(_)
            | ServerError::Foreign { .. } => Some(EXIT_DATA_CORRUPT),
            ServerError::Listen { .. }
            | ServerError::Setup(_)
            | ServerError::Name(_)
            | ServerError::Start(_)
            | ServerError::DiskGone => None,
        }
    }
}

/// A core with its disk, ready to serve.
#[derive(Debug)]
pub struct Ready<C, D> {
    /// Who it is, with its mark if it joined.
    pub id: NodeId,
    /// The core.
    pub core: C,
    /// Where its writes go.
    pub disk: D,
    /// Where it may be told to die.
    pub failpoints: Failpoints<Failpoint>,
}

/// Runs a server until it fails; it does not stop by itself.
///
/// Made for a process of its own: logs to stderr, turns every panic into an abort, so that no half
/// of a server lives on, and ends the process if the disk fails (see the module's beginning).
///
/// # Errors
/// The server could not start.
pub fn run<F>(serving: impl FnOnce() -> F) -> Result<(), ServerError>
where
    F: Future<Output = Result<(), ServerError>>,
{
    log_to_stderr();
    abort_on_panic();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(async { serving().await });
    if let Err(reason) = &ended
        && let Some(exit_code) = reason.exit_code()
    {
        error!(exit_code, %reason, "stopped: the disk cannot be relied on");
        std::process::exit(exit_code);
    }
    ended
}

/// Serves on the current runtime until `shutdown` is ready.
///
/// # Errors
/// As [`run`].
pub async fn serve<C, D>(
    args: &NodeArgs,
    ready: Ready<C, D>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), ServerError>
where
    C: Core,
    D: Disk<C::Write>,
{
    let Ready { id, core, disk, failpoints } = ready;
    if id.name() != args.id.name() {
        return Err(ServerError::Foreign { owner: id, name: args.id });
    }
    let peer_listener = listen(&args.listen_peer).await?;
    let client_listener = listen(&args.listen_client).await?;
    let hello = Hello {
        id,
        to: id,
        peer_address: args.own_peer_address(&address(&peer_listener)?),
        client_address: address(&client_listener)?,
    };
    info!(node = %id, listen_peer = hello.peer_address, listen_client = hello.client_address, "serving");
    let (events, inbox) = mpsc::channel(EVENT_QUEUE);
    // Unbounded, but what can wait here is bounded: by the requests and messages that a server takes on.
    let (jobs, writes) = std::sync::mpsc::channel();
    let disk_thread = disk::spawn(disk, writes, events.clone(), failpoints.clone())?;
    // Aborted when this function returns, together with every connection they own.
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(peers::accept(peer_listener, id, events.clone()));
    tasks.spawn(clients::accept(client_listener, events.clone()));
    let mut addresses = args.peers();
    // Who joined goes by another name than the command line's; it need not call itself.
    addresses.remove(&args.id);
    let control = FailpointControl { failpoints, may_be_armed: args.failpoints };
    let ended = Driver::new(core, jobs, hello, addresses, control).run(inbox, shutdown).await;
    // Whoever starts a server on the same directory next must not find it in use.
    let _ = disk_thread.join();
    ended
}

async fn listen(address: &str) -> Result<TcpListener, ServerError> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|source| ServerError::Listen { address: address.to_owned(), source })
}

fn address(listener: &TcpListener) -> io::Result<String> {
    Ok(listener.local_addr()?.to_string())
}

/// Small messages leave at once.
fn no_delay(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)
}

/// Sends the log to stderr, unless the program has already decided otherwise.
fn log_to_stderr() {
    let subscriber = tracing_subscriber::fmt()
        .with_writer(io::stderr)
        .with_ansi(false)
        .with_target(false)
        .with_max_level(tracing::Level::INFO);
    let _ = subscriber.try_init();
}

fn abort_on_panic() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        std::process::abort();
    }));
}

/// The first frame of a connection between servers: who dialled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The dialler.
    id: NodeId,
    /// Whom it means to reach. Another server may live at that address by now.
    to: NodeId,
    /// Where the dialler's peers reach it.
    peer_address: String,
    /// Where its clients reach it.
    client_address: String,
}

/// What the driver is told.
#[derive(Debug)]
enum Event<C: Core> {
    /// A client asks.
    Request { request: C::Request, reply_to: clients::ReplyTo<C::Response> },
    /// Another server dialled us.
    Hello(Hello),
    /// Another server says something.
    Message { from: NodeId, message: C::Message },
    /// Everything up to this batch is durable.
    Persisted(u64),
    /// The disk failed.
    DiskFailed(StorageError),
}

/// All addresses that a server knows by now.
type Addresses = Members;
