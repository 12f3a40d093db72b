//! What goes into a core, and what comes out of it.

use std::fmt::Debug;
use std::time::Duration;

use crate::failpoints::FailpointCommand;
use crate::identity::{Members, NodeId};
use crate::wire::Encodable;

/// A server without I/O. All that it does follows from what it is told, and from the seed that it
/// was made with.
pub trait Core: Sized + Send + 'static {
    /// What a client asks.
    type Request: Encodable;
    /// What it is answered.
    type Response: Encodable;
    /// What servers say to each other. Messages may be lost, delayed, doubled and reordered.
    type Message: Encodable;
    /// What the disk is told.
    type Write: Clone + Debug + Send + 'static;

    /// Takes note of what happened. What is to be done about it, [`flush`](Core::flush) says.
    fn step(&mut self, now: Now, input: Input<Self>);

    /// What is to be done since it was last asked. Asked once for many steps, so that one write, one
    /// fsync and one message can serve all of them.
    fn flush(&mut self) -> Outputs<Self>;

    /// When the next [`Input::Tick`] is due, in [`Now::monotonic`] time.
    fn next_deadline(&self) -> Duration;

    /// Everybody that it may speak to, itself or not.
    fn peers(&self) -> &Members;

    /// Called when all that a flush wanted was done, except that clients have no answer yet.
    fn before_answers(&mut self) {}

    /// Takes note of where clients reach a server: this one, and each that has spoken to it.
    fn meet(&mut self, _id: NodeId, _client_address: &str) {}

    /// What a request wants of the process that the core lives in; such a request never gets to the core.
    fn order(_request: &Self::Request) -> Option<FailpointCommand> {
        None
    }

    /// What a client is told whose order was carried out.
    fn obeyed() -> Self::Response {
        Self::malformed("this server takes no orders".to_owned())
    }

    /// What a client is told whose request made no sense.
    fn malformed(reason: String) -> Self::Response;
}

/// What a server's clocks say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Since the server started. Never goes back.
    pub monotonic: Duration,
    /// Since 1970, as the wall clock has it: it may jump, either way.
    pub wall: Duration,
}

/// Names a client's request until it is answered. The caller chooses it; the core gives it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Something that happened to a server.
#[derive(Clone, Debug)]
pub enum Input<C: Core> {
    /// Time passed. Due whenever [`Core::next_deadline`] is reached.
    Tick,
    /// A message arrived. `from` is the server itself for messages that it sent to itself.
    Message {
        /// The sender.
        from: NodeId,
        /// What it says.
        message: C::Message,
    },
    /// A client asks.
    Request {
        /// Comes back with the response.
        token: Token,
        /// The request.
        request: C::Request,
    },
    /// All [`Outputs::writes`] up to and including this batch are durable. Batches are counted from 1.
    Persisted {
        /// The batch.
        batch: u64,
    },
}

/// A message and where it goes.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope<M> {
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: M,
}

/// What a server wants done. Empty fields are the normal case.
#[derive(Clone, Debug)]
pub struct Outputs<C: Core> {
    /// To be written in this order and made durable: a batch, if there are any.
    pub writes: Vec<C::Write>,
    /// Messages that may leave at once.
    pub send: Vec<Envelope<C::Message>>,
    /// Messages that promise something, so they may leave only when all `writes` up to now are
    /// durable. One to the server itself tells it that they are.
    pub send_when_durable: Vec<Envelope<C::Message>>,
    /// Answers to clients.
    pub responses: Vec<(Token, C::Response)>,
    /// Whether [`Core::peers`] says something else than before.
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
