//! Lets Stormglass step a server through virtual time: implement [`Server`], and call [`serve`] first in `main`.
//!
//! A seed repeats only if the server uses [`Io`] for time and random numbers, starts no threads, and never iterates
//! over a `HashMap`. A panic is the node's crash, and `println!` writes to the node's log. The feature `tokio` adds
//! `AsyncServer`. See docs/own/simulation.md of Stormglass.
//!
//! To use a debugger, start the program with the arguments `--replay RUN/events.jsonl NODE`.
//!
//! | module | contents |
//! |---|---|
//! | `io` | **start here**: what a node can know and do |
//! | `steps` | the loop that reads events and writes their effects |
//! | `replay` | the loop that takes the events from a stored run |
//! | `paused` | async servers on a paused Tokio clock |

mod io;
#[cfg(feature = "tokio")]
mod paused;
mod replay;
mod steps;

pub use io::Io;
#[cfg(feature = "tokio")]
pub use paused::{AsyncServer, serve_async};
use serde::Deserialize;
use serde::de::DeserializeOwned;
pub use serde_json::{Value, json};
use steps::{Event, Kind, Node};

/// One node. It is created anew at each start, so only the disk survives a crash.
#[allow(unused_variables)]
pub trait Server: Sized {
    /// What nodes send to each other.
    type Message: DeserializeOwned;

    /// Creates the node from what [`Io::stored`] has.
    fn start(io: &Io) -> Self;
    /// Handles a message from another node.
    fn message(&mut self, io: &Io, from: &str, message: Self::Message);
    /// Handles a client's operation. The response, such as [`Io::ok`], can follow in a later call.
    fn request(&mut self, io: &Io, request: Request);
    /// Handles a timer of [`Io::set_timer`].
    fn timer(&mut self, io: &Io, name: &str) {}
    /// The peer runs, and both directions are open.
    fn connected(&mut self, io: &Io, peer: &str) {}
    /// The peer has stopped or is cut off.
    fn disconnected(&mut self, io: &Io, peer: &str) {}
    /// An [`Io::fsync`] has ended. After a failure, nothing becomes durable, so crash.
    fn fsynced(&mut self, io: &Io, id: u64, ok: bool) {}
    /// Lets faults select the leader.
    fn status(&self) -> Status {
        Status::default()
    }
    /// Returns an object for the message diagram.
    fn state(&self) -> Value {
        json!({})
    }
}

/// A client's operation. Fields that it does not have are `null`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Request {
    /// Identifies the request in the response.
    pub id: u64,
    /// The client that sent it.
    pub client: u64,
    /// Counts the client's requests. A retry has the same number.
    pub number: u64,
    /// The operation, such as `read`, `write` or `cas`.
    pub f: String,
    /// The register or counter.
    pub key: Value,
    /// What to write or add.
    pub value: Value,
    /// The value that `cas` expects.
    pub from: Value,
    /// The value that `cas` writes.
    pub to: Value,
}

/// A node's own view of its role and progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether it acts as the leader.
    pub leader: bool,
    /// Its term, epoch or ballot.
    pub term: u64,
    /// The number of entries that it has applied.
    pub applied: u64,
}

/// Serves Stormglass on standard input and output until it closes them, or obeys `--replay`.
pub fn serve<S: Server>() {
    steps::run::<S>();
}

impl<S: Server> Node for S {
    fn create(io: &Io) -> Self {
        S::start(io)
    }

    fn handle(&mut self, io: &Io, event: &Event<'_>) {
        match event.event {
            Kind::Message => self.message(io, event.from, steps::decode(event.value())),
            Kind::Request => self.request(io, event.request()),
            Kind::Timer => self.timer(io, &event.name),
            Kind::Connected => self.connected(io, event.peer),
            Kind::Disconnected => self.disconnected(io, event.peer),
            Kind::Fsynced => self.fsynced(io, event.id, event.ok),
            Kind::Start | Kind::Unknown => {}
        }
    }

    fn describe(&self, with_state: bool) -> (Status, Option<Value>) {
        (self.status(), with_state.then(|| self.state()))
    }
}
