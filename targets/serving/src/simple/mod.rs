//! A small trait for servers without I/O whose membership is fixed.
//!
//! A [`Server`] runs both as a process and in a [simulation](crate::simulator). It needs no client, command line,
//! encoding or handling of fsync: every message and response waits until the writes before it are durable.
//!
//! | module | contents |
//! |---|---|
//! | `about` | [`About`]: the name, workloads, options and seeded bugs |
//! | `api` | the [`Request`]s of the workloads, and their [`Response`]s |
//! | `io` | [`Io`]: the clock, the network and the disk |
//! | `node` | adapts a server to [`Core`](crate::Core) |
//! | `words` | how the diagram describes requests, responses and messages |

mod about;
mod api;
mod io;
mod node;
mod spelling;
pub(crate) mod words;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use about::{About, Need, Promise, Routing, SeededBug, Setting, Values};
pub use api::{Caller, Request, RequestId, Response, Status};
pub use io::Io;
pub use node::{Call, Node, Reply, System};
pub(crate) use words::status as describe_status;

/// A server whose behavior depends only on its inputs.
///
/// Take time and random numbers from [`Io`], and do not iterate over a `HashMap`. A simulation could otherwise
/// not repeat a run.
pub trait Server: Sized + Send + 'static {
    /// A message between servers. Faults can lose, delay, duplicate and reorder messages.
    type Message: Serialize + DeserializeOwned;

    /// Describes the system to Stormglass.
    const ABOUT: About;

    /// Starts a server, also after a crash. [`Io::load`] returns what it has stored.
    fn start(io: &mut Io<'_, Self::Message>) -> Self;

    /// Takes a client's request. Answer it with [`Io::respond`], now or later.
    fn request(&mut self, io: &mut Io<'_, Self::Message>, caller: Caller, request: Request);

    /// Takes a message from the server with the index `from`, which may be this server.
    fn message(&mut self, io: &mut Io<'_, Self::Message>, from: usize, message: Self::Message);

    /// Is called every 20 ms.
    fn tick(&mut self, _io: &mut Io<'_, Self::Message>) {}

    /// Tells the nemesis who leads, and the search which states are new.
    fn status(&self) -> Status {
        Status::default()
    }

    /// Describes a message for the report's diagram. The first word is its type. The default is the
    /// name of its variant, followed by JSON.
    fn describe(&self, message: &Self::Message) -> String {
        words::message(serde_json::to_value(message).unwrap_or_default())
    }

    /// Returns at most a few dozen named values, which the report shows beside the diagram. The default
    /// shows the [`status`](Self::status).
    fn state(&self) -> Vec<(String, String)> {
        words::status(self.status())
    }
}
