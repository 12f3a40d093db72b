//! Connections between servers.
//!
//! Every server dials every other and speaks only on the connection it dialled. The other side
//! only acknowledges how many bytes it has read. These acknowledgements are there because a
//! partition makes TCP back off: seconds after the network has healed it may still be silent. So a
//! connection on which data stays unacknowledged is dropped and dialled anew at once. Whatever is
//! lost on the way, the cores send again.
//!
//! An address may change hands: a server that has lost its disk comes back as another one. What is
//! said to the former must not reach it, so a dialler says whom it means, and is told if that one
//! is gone.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, info, warn};

use super::{Event, Hello, no_delay};
use crate::core::Core;
use crate::identity::NodeId;
use crate::wire::{self, Encodable, MAX_PEER_FRAME, Malformed, next_frame, put_frame};

/// Messages that wait for a peer; when there are more, the new ones are dropped.
const QUEUE: usize = 1024;

/// Longest attempt to connect.
const CONNECT_LIMIT: Duration = Duration::from_millis(300);

/// Pause between two attempts to connect.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long a reader waits for more before it acknowledges.
const ACK_PAUSE: Duration = Duration::from_millis(50);

/// How long sent data may stay unacknowledged before the connection is given up.
const ACK_TIMEOUT: Duration = Duration::from_millis(600);

/// How long a dialler may take to say who it is.
const HELLO_LIMIT: Duration = Duration::from_secs(5);

/// In the place of an acknowledgement: the server that the dialler means does not live here.
const WRONG_RECIPIENT: u64 = u64::MAX;

/// A frame from the dialler to the server it dialled.
#[derive(Debug)]
enum PeerFrame<M> {
    /// Who speaks; the first frame, and only that.
    Hello(Hello),
    /// A message of the cores.
    Message(M),
}

impl<M: Encodable> PeerFrame<M> {
    fn put(&self, out: &mut Vec<u8>) {
        put_frame(out, |out| match self {
            PeerFrame::Hello(hello) => {
                out.push(0);
                hello.put(out);
            }
            PeerFrame::Message(message) => {
                out.push(1);
                message.put(out);
            }
        });
    }

    fn take(body: &[u8]) -> Result<Self, Malformed> {
        match body.split_first() {
            Some((0, hello)) => wire::decode(hello).map(PeerFrame::Hello),
            Some((1, message)) => M::take(message).map(PeerFrame::Message),
            _ => Err(Malformed("neither an introduction nor a message".to_owned())),
        }
    }
}

/// The way to one peer. Dropping it ends the connection.
#[derive(Debug)]
pub(super) struct Link<M> {
    address: String,
    queue: mpsc::Sender<M>,
}

impl<M: Encodable> Link<M> {
    /// Starts to dial.
    pub(super) fn dial(address: String, hello: Hello) -> Self {
        let (queue, messages) = mpsc::channel(QUEUE);
        tokio::spawn(keep_connected(address.clone(), hello, messages));
        Link { address, queue }
    }

    /// Whether it leads to this address, and somebody may still answer there.
    pub(super) fn leads_to(&self, address: &str) -> bool {
        self.address == address && !self.queue.is_closed()
    }

    /// Sends if there is room; cores tolerate loss.
    pub(super) fn send(&self, message: M) {
        let _ = self.queue.try_send(message);
    }
}

async fn keep_connected<M: Encodable>(address: String, hello: Hello, mut messages: mpsc::Receiver<M>) {
    let peer = hello.to;
    while !messages.is_closed() {
        match timeout(CONNECT_LIMIT, TcpStream::connect(&address)).await {
            Ok(Ok(stream)) => {
                info!(%peer, %address, "peer connected");
                match send_messages(stream, &hello, &mut messages).await {
                    Ok(()) => return info!(%peer, %address, "peer given up"),
                    Err(reason) => info!(%peer, %reason, "peer disconnected"),
                }
            }
            Ok(Err(error)) => debug!(%peer, %error, "cannot connect"),
            Err(_) => debug!(%peer, "connecting takes too long"),
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Sends messages until the connection breaks, or until there is nobody to send them to any more.
async fn send_messages<M: Encodable>(
    mut stream: TcpStream,
    hello: &Hello,
    messages: &mut mpsc::Receiver<M>,
) -> io::Result<()> {
    prepare(&stream)?;
    // What waited for the connection is out of date.
    while messages.try_recv().is_ok() {}
    let (mut read, mut write) = stream.split();
    let mut bytes = Vec::new();
    PeerFrame::<M>::Hello(hello.clone()).put(&mut bytes);
    let mut batch = Vec::new();
    let mut acks = BytesMut::new();
    let (mut sent, mut acked) = (0u64, 0u64);
    let mut unacked_since = None;
    loop {
        if !bytes.is_empty() {
            let late = |_| Err(io::Error::other("cannot send"));
            timeout(ACK_TIMEOUT, write.write_all(&bytes)).await.unwrap_or_else(late)?;
            sent += bytes.len() as u64;
            bytes.clear();
            unacked_since.get_or_insert(Instant::now());
        }
        let ack_deadline = unacked_since.map_or_else(Instant::now, |at| at + ACK_TIMEOUT);
        tokio::select! {
            // Acknowledgements first: after a pause of this process they may be waiting already.
            biased;
            read = read.read_buf(&mut acks) => {
                if read? == 0 {
                    return Err(io::Error::other("closed by the peer"));
                }
                while let Some((ack, _)) = acks.split_first_chunk::<8>() {
                    acked = u64::from_le_bytes(*ack);
                    let _ = acks.split_to(8);
                }
                if acked == WRONG_RECIPIENT {
                    return Ok(());
                }
                unacked_since = (acked < sent).then(Instant::now);
            }
            count = messages.recv_many(&mut batch, 64) => {
                if count == 0 {
                    return Ok(());
                }
                for message in batch.drain(..) {
                    PeerFrame::Message(message).put(&mut bytes);
                }
            }
            () = sleep_until(ack_deadline), if unacked_since.is_some() => {
                return Err(io::Error::other("the peer is silent"));
            }
        }
    }
}

/// Listens to peers that mean `me` until it is dropped.
pub(super) async fn accept<C: Core>(listener: TcpListener, me: NodeId, events: mpsc::Sender<Event<C>>) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, from)) => {
                let events = events.clone();
                connections.spawn(async move {
                    if let Err(e) = listen(stream, me, events).await {
                        debug!(%from, error = %e, "connection from a peer ended");
                    }
                });
            }
            Err(e) => {
                // Out of file descriptors, for example; it passes.
                warn!(error = %e, "cannot accept a peer");
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

async fn listen<C: Core>(
    mut stream: TcpStream,
    me: NodeId,
    events: mpsc::Sender<Event<C>>,
) -> io::Result<()> {
    prepare(&stream)?;
    let (mut read, mut write) = stream.split();
    let mut received = BytesMut::with_capacity(16 << 10);
    let mut total = 0u64;
    let mut ack_due = None;
    let mut peer = None;
    let hello_deadline = Instant::now() + HELLO_LIMIT;
    loop {
        tokio::select! {
            count = read.read_buf(&mut received) => {
                let count = count?;
                if count == 0 {
                    return Ok(());
                }
                total += count as u64;
                ack_due.get_or_insert_with(|| Instant::now() + ACK_PAUSE);
            }
            () = sleep_until(ack_due.unwrap_or(hello_deadline)), if ack_due.is_some() => {
                write.write_all(&total.to_le_bytes()).await?;
                ack_due = None;
            }
            () = sleep_until(hello_deadline), if peer.is_none() => {
                return Err(io::Error::other("no introduction"));
            }
        }
        while let Some(body) = next_frame(&mut received, MAX_PEER_FRAME).map_err(io::Error::other)? {
            let frame = PeerFrame::<C::Message>::take(&body).map_err(io::Error::other)?;
            let event = match (frame, peer) {
                (PeerFrame::Hello(hello), None) if hello.to != me => {
                    info!(from = %hello.id, to = %hello.to, "refused what is meant for another");
                    write.write_all(&WRONG_RECIPIENT.to_le_bytes()).await?;
                    // The dialler hangs up. If we did, what it goes on sending would make the
                    // kernel reset the connection, and our answer could be lost.
                    let mut sink = tokio::io::sink();
                    let _ = timeout(HELLO_LIMIT, tokio::io::copy(&mut read, &mut sink)).await;
                    return Ok(());
                }
                (PeerFrame::Hello(hello), None) => {
                    peer = Some(hello.id);
                    Event::Hello(hello)
                }
                (PeerFrame::Message(message), Some(from)) => Event::Message { from, message },
                _ => return Err(io::Error::other("introduction out of place")),
            };
            if events.send(event).await.is_err() {
                return Ok(());
            }
        }
    }
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    no_delay(stream)?;
    let limit = ACK_TIMEOUT.as_millis() as u32;
    setsockopt(stream, sockopt::TcpUserTimeout, &limit).map_err(io::Error::from)
}
