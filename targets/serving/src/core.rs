//! The [`Core`] trait with its inputs and outputs.

use std::fmt::Debug;
use std::time::Duration;

use crate::failpoints::FailpointCommand;
use crate::identity::{Members, NodeId};
#[doc(hidden)]
pub use crate::this_thread::log_undo;
use crate::wire::Encodable;

/// A server without I/O. Its behavior depends only on its inputs and its seed.
pub trait Core: Sized + Send + 'static {
    /// A request from a client.
    type Request: Encodable;
    /// A response to a client.
    type Response: Encodable;
    /// A message between servers. Messages may be lost, delayed, duplicated and reordered.
    type Message: Encodable;
    /// A write to stable storage.
    type Write: Clone + Debug + Send + 'static;

    /// Processes one input. [`flush`](Core::flush) returns the resulting outputs.
    fn step(&mut self, now: Now, input: Input<Self>);

    /// Returns the outputs since the last call. One flush may follow many steps, so that they share one
    /// write, one fsync and one message per peer.
    fn flush(&mut self) -> Outputs<Self>;

    /// Returns the [`Now::monotonic`] time at which the next [`Input::Tick`] is due.
    fn next_deadline(&self) -> Duration;

    /// Returns all servers that the core may send to. They may include this server.
    fn peers(&self) -> &Members;

    /// Called after a flush has dispatched its messages and writes, just before clients get their
    /// responses.
    fn before_answers(&mut self) {}

    /// Records the client address of a server. Called for this server and for each peer that connects.
    fn meet(&mut self, _id: NodeId, _client_address: &str) {}

    /// Returns the failpoint command in a request, if any. Such a request bypasses [`step`](Core::step).
    fn order(_request: &Self::Request) -> Option<FailpointCommand> {
        None
    }

    /// Returns the response to a successful failpoint command.
    fn obeyed() -> Self::Response {
        Self::malformed("this server does not support failpoint commands".to_owned())
    }

    /// Returns the response to an invalid request.
    fn malformed(reason: String) -> Self::Response;
}

/// A reading of a server's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// The time since the server started. It never decreases.
    pub monotonic: Duration,
    /// The wall-clock time since the Unix epoch. It may jump in either direction.
    pub wall: Duration,
}

/// Identifies a pending client request. The caller chooses it, and the core returns it with the
/// response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// An event for the core to process.
#[derive(Clone, Debug)]
pub enum Input<C: Core> {
    /// The timer fired. The caller must send this at [`Core::next_deadline`].
    Tick,
    /// A message arrived from a peer or from the server itself.
    Message {
        /// The ID of the sender.
        from: NodeId,
        /// The protocol message.
        message: C::Message,
    },
    /// A client request arrived.
    Request {
        /// Identifies the request in [`Outputs::responses`].
        token: Token,
        /// The decoded request.
        request: C::Request,
    },
    /// All [`Outputs::writes`] up to and including this batch are durable. Batches are counted from 1.
    Persisted {
        /// The number of the latest durable batch.
        batch: u64,
    },
}

/// A message and its recipient.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope<M> {
    /// The ID of the recipient.
    pub to: NodeId,
    /// The protocol message.
    pub message: M,
}

/// The I/O that the caller must perform. Most fields are usually empty.
#[derive(Clone, Debug)]
pub struct Outputs<C: Core> {
    /// The writes to persist in order. A non-empty list forms one batch.
    pub writes: Vec<C::Write>,
    /// Messages to send immediately.
    pub send: Vec<Envelope<C::Message>>,
    /// Messages to send only once all `writes` so far are durable. A server can address one to itself to
    /// learn when that is.
    pub send_when_durable: Vec<Envelope<C::Message>>,
    /// Responses to client requests.
    pub responses: Vec<(Token, C::Response)>,
    /// Whether [`Core::peers`] has changed.
    pub peers_changed: bool,
}

impl<C: Core> Default for Outputs<C> {
    fn default() -> Self {
        Outputs {
            writes: Vec::new(),
            send: Vec::new(),
            send_when_durable: Vec::new(),
            responses: Vec::new(),
            peers_changed: false,
        }
    }
}
