//! Runs a core as a process with sockets, a disk and a clock.
//!
//! Everything runs on one thread except storage, so that heartbeats continue during a slow fsync. Start
//! at `driver`, the event loop that owns the core; all other tasks send it events. `clients` and `peers`
//! own the sockets, `disk` is the storage thread, and `args` has the shared command-line options.
//!
//! A server runs until it is killed or its storage fails. In the latter case it exits with
//! [`EXIT_DISK_FAILED`] or [`EXIT_DATA_CORRUPT`], and the last log line gives the reason.

mod args;
mod clients;
mod disk;
mod driver;
mod peers;

use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::{debug, error, info, warn};

pub use args::{NodeArgs, PeerAddress, parse_duration};

use crate::core::Core;
use crate::failpoints::{Failpoint, Failpoints};
use crate::identity::{BadNodeName, Members, NodeId};
pub use crate::store::Disk;
use crate::store::StorageError;
use driver::{Driver, FailpointControl};

#[doc(hidden)]
pub use crate::compat::server::*;

/// The capacity of the driver's queue. A full queue applies backpressure to the sockets.
const EVENT_QUEUE: usize = 8192;

/// The exit code after a failed read, write or fsync, including a full disk (`EX_IOERR` in
/// `sysexits.h`). Acknowledged data is durable, and a restart recovers it.
pub const EXIT_DISK_FAILED: i32 = 74;

/// The exit code for a data directory that is corrupt or belongs to another server (`EX_DATAERR` in
/// `sysexits.h`). The server needs a different directory to start.
pub const EXIT_DATA_CORRUPT: i32 = 65;

/// The reason why a server stopped or could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// A listening socket could not be bound.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The requested listen address.
        address: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The disk failed or is corrupt.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The data directory belongs to another server.
    #[error("the data directory belongs to {owner}, not to {name}")]
    Foreign {
        /// The ID stored in the directory.
        owner: NodeId,
        /// The name given on the command line.
        name: NodeId,
    },
    /// The stored data cannot be decoded.
    #[error("invalid stored data: {0}")]
    Stored(String),
    /// The configuration is invalid for this cluster.
    #[error("invalid configuration: {0}")]
    Setup(String),
    /// The name of a joining server is too long to add a suffix.
    #[error("cannot join: {0}")]
    Name(#[from] BadNodeName),
    /// The runtime or a thread could not be created.
    #[error("cannot start: {0}")]
    Start(#[from] io::Error),
    /// The storage thread panicked.
    #[error("the storage thread exited unexpectedly")]
    DiskGone,
}

impl ServerError {
    /// Returns the dedicated exit code for a storage problem, or `None` for other errors.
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
    /// The server's full ID, including any suffix.
    pub id: NodeId,
    /// The state machine, recovered from `disk`.
    pub core: C,
    /// The storage for the core's writes.
    pub disk: D,
    /// The failpoints at which the process can be made to crash.
    pub failpoints: Failpoints<Failpoint>,
}

/// Runs a server until it fails.
///
/// This function takes over the process. It logs to stderr, aborts on any panic so that no partial
/// server keeps running, and exits if the storage fails (see the module docs).
///
/// # Errors
/// Fails if the server cannot start.
pub fn run<F>(serving: impl FnOnce() -> F) -> Result<(), ServerError>
where
    F: Future<Output = Result<(), ServerError>>,
{
    run_future(pin!(async { serving().await }))
}

fn run_future(serving: Pin<&mut dyn Future<Output = Result<(), ServerError>>>) -> Result<(), ServerError> {
    log_to_stderr();
    abort_on_panic();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(serving);
    if let Err(reason) = &ended
        && let Some(exit_code) = reason.exit_code()
    {
        error!(exit_code, %reason, "stopped: storage failure");
        std::process::exit(exit_code);
    }
    ended
}

/// Serves on the current runtime until `shutdown` is ready.
///
/// # Errors
/// Fails if the server cannot start or its storage fails.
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
    // The channel is unbounded, but the limits on pending requests and messages bound its contents.
    let (jobs, writes) = std::sync::mpsc::channel();
    let disk_thread = disk::spawn(disk, writes, events.clone(), failpoints.clone())?;
    // Aborted when this function returns, together with every connection they own.
    let mut tasks = JoinSet::new();
    spawn_acceptor(&mut tasks, peer_listener, "peer", peers::handler(id, events.clone()));
    spawn_acceptor(&mut tasks, client_listener, "client", clients::handler(events.clone()));
    let mut addresses = args.peers();
    // A joined server's ID differs from its command-line name. Remove the name so that it does not dial
    // itself.
    addresses.remove(&args.id);
    let control = FailpointControl { failpoints, may_be_armed: args.failpoints };
    let ended = Driver::new(core, jobs, hello, addresses, control).run(inbox, shutdown).await;
    // Wait until the directory is released, so that another server can open it.
    let _ = disk_thread.join();
    ended
}

async fn listen(address: &str) -> Result<TcpListener, ServerError> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|source| ServerError::Listen { address: address.to_owned(), source })
}

/// Serves one connection. It is boxed so that the tasks are compiled once, and not for each core.
type Handler = Box<dyn Fn(TcpStream) -> Pin<Box<dyn Future<Output = io::Result<()>> + Send>> + Send>;

fn spawn_acceptor(tasks: &mut JoinSet<()>, listener: TcpListener, kind: &'static str, handle: Handler) {
    tasks.spawn(accept_connections(listener, kind, handle));
}

/// Handles each incoming connection in a task. Dropping the future aborts all of them.
async fn accept_connections(listener: TcpListener, kind: &'static str, handle: Handler) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, from)) => {
                let connection = handle(stream);
                connections.spawn(async move {
                    if let Err(error) = connection.await {
                        debug!(%from, %error, "{kind} connection ended");
                    }
                });
            }
            Err(error) => {
                // Errors such as running out of file descriptors are temporary.
                warn!(%error, "cannot accept a {kind}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

fn address(listener: &TcpListener) -> io::Result<String> {
    Ok(listener.local_addr()?.to_string())
}

/// Disables Nagle's algorithm.
fn no_delay(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)
}

/// Logs to stderr unless a subscriber is already installed.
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

/// The handshake that starts a connection between servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The ID of the sender.
    id: NodeId,
    /// The intended recipient. Another server may have taken over its address.
    to: NodeId,
    /// The sender's peer address.
    peer_address: String,
    /// The sender's client address.
    client_address: String,
}

/// An input to the driver.
#[derive(Debug)]
enum Event<C: Core> {
    Request {
        request: C::Request,
        reply_to: clients::ReplyTo<C::Response>,
    },
    /// A peer has connected.
    Hello(Hello),
    Message {
        from: NodeId,
        message: C::Message,
    },
    /// Everything up to this batch is durable.
    Persisted(u64),
    DiskFailed(StorageError),
}

/// The peer addresses that a server has learned.
type Addresses = Members;
