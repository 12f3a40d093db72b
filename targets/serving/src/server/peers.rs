//! Connections between servers.
//!
//! Each server dials every peer and sends only on that outgoing connection. The receiver acknowledges
//! the number of bytes read. TCP backs off during a partition and may stay silent for seconds after the
//! heal, so the sender reconnects as soon as acknowledgements stop. The cores resend lost messages.
//!
//! A server that loses its disk returns at the same address with a new ID, and must not receive messages
//! for the old one. The handshake therefore names the intended recipient, and the receiver rejects a
//! mismatch.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, info};

use super::{Event, Handler, Hello, no_delay};
use crate::core::Core;
use crate::identity::NodeId;
use crate::wire::{self, Encodable, MAX_PEER_FRAME, Malformed, next_frame, put_frame};

/// The capacity of each peer's send queue. New messages are dropped when it is full.
const QUEUE: usize = 1024;

/// The timeout for one connection attempt.
const CONNECT_LIMIT: Duration = Duration::from_millis(300);

/// Pause between two attempts to connect.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The delay before the receiver acknowledges data.
const ACK_PAUSE: Duration = Duration::from_millis(50);

/// The sender reconnects if data stays unacknowledged for this long.
const ACK_TIMEOUT: Duration = Duration::from_millis(600);

/// The timeout for receiving the handshake.
const HELLO_LIMIT: Duration = Duration::from_secs(5);

/// A special acknowledgement: the receiver is not the server named in the handshake.
const WRONG_RECIPIENT: u64 = u64::MAX;

/// A frame from the connecting server.
#[derive(Debug)]
enum PeerFrame<M> {
    /// The handshake, which must be the first frame and appear only once.
    Hello(Hello),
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
            _ => Err(Malformed("expected a handshake or a message".to_owned())),
        }
    }
}

/// Appends the frame of a queued message. It hides the message's type, so that links are compiled once.
type Queued = Box<dyn FnOnce(&mut Vec<u8>) + Send>;

/// The outgoing link to one peer. Dropping it closes the connection.
#[derive(Debug)]
pub(super) struct Link {
    address: String,
    queue: mpsc::Sender<Queued>,
}

impl Link {
    /// Starts connecting in the background.
    pub(super) fn dial(address: String, hello: Hello) -> Self {
        let (queue, messages) = mpsc::channel(QUEUE);
        tokio::spawn(keep_connected(address.clone(), hello, messages));
        Link { address, queue }
    }

    /// Returns whether the link is still active and points to `address`.
    pub(super) fn leads_to(&self, address: &str) -> bool {
        self.address == address && !self.queue.is_closed()
    }

    /// Queues a message, or drops it if the queue is full. Cores tolerate loss.
    pub(super) fn send(&self, message: impl Encodable) {
        let _ = self.queue.try_send(Box::new(move |out: &mut Vec<u8>| PeerFrame::Message(message).put(out)));
    }
}

async fn keep_connected(address: String, hello: Hello, mut messages: mpsc::Receiver<Queued>) {
    let peer = hello.to;
    while !messages.is_closed() {
        match timeout(CONNECT_LIMIT, TcpStream::connect(&address)).await {
            Ok(Ok(stream)) => {
                info!(%peer, %address, "peer connected");
                match send_messages(stream, &hello, &mut messages).await {
                    Ok(()) => return info!(%peer, %address, "peer link closed"),
                    Err(reason) => info!(%peer, %reason, "peer disconnected"),
                }
            }
            Ok(Err(error)) => debug!(%peer, %error, "cannot connect"),
            Err(_) => debug!(%peer, "connection attempt timed out"),
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Sends messages until the connection breaks, the link is dropped or the peer has been replaced.
async fn send_messages(
    mut stream: TcpStream,
    hello: &Hello,
    messages: &mut mpsc::Receiver<Queued>,
) -> io::Result<()> {
    prepare(&stream)?;
    // Messages queued while disconnected are out of date.
    while messages.try_recv().is_ok() {}
    let (mut read, mut write) = stream.split();
    let mut bytes = Vec::new();
    PeerFrame::<()>::Hello(hello.clone()).put(&mut bytes);
    let mut batch: Vec<Queued> = Vec::new();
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
            // Read acknowledgements first. If this process was paused, they may be waiting while the
            // timeout has expired.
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
                for put in batch.drain(..) {
                    put(&mut bytes);
                }
            }
            () = sleep_until(ack_deadline), if unacked_since.is_some() => {
                return Err(io::Error::other("timed out waiting for an acknowledgement"));
            }
        }
    }
}

/// Accepts the peer connections that are addressed to `me`.
pub(super) fn handler<C: Core>(me: NodeId, events: mpsc::Sender<Event<C>>) -> Handler {
    Box::new(move |stream| Box::pin(listen(stream, me, events.clone())))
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
                return Err(io::Error::other("timed out waiting for the handshake"));
            }
        }
        while let Some(body) = next_frame(&mut received, MAX_PEER_FRAME).map_err(io::Error::other)? {
            let frame = PeerFrame::<C::Message>::take(&body).map_err(io::Error::other)?;
            let event = match (frame, peer) {
                (PeerFrame::Hello(hello), None) if hello.to != me => {
                    info!(from = %hello.id, to = %hello.to, "rejected a connection meant for another server");
                    write.write_all(&WRONG_RECIPIENT.to_le_bytes()).await?;
                    // Let the sender close the connection. If this side closed it, further data would
                    // cause a reset that could discard the reply.
                    let mut sink = tokio::io::sink();
                    let _ = timeout(HELLO_LIMIT, tokio::io::copy(&mut read, &mut sink)).await;
                    return Ok(());
                }
                (PeerFrame::Hello(hello), None) => {
                    peer = Some(hello.id);
                    Event::Hello(hello)
                }
                (PeerFrame::Message(message), Some(from)) => Event::Message { from, message },
                _ => return Err(io::Error::other("missing or repeated handshake")),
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
