//! Runs a user's program as a child that speaks JSON lines on its standard streams: a client, a generator, a checker
//! or a simulated server. The callers implement the protocols.
//!
//! | module | contents |
//! |---|---|
//! | `blocking` | **start here**: a child that one thread serves, with a limit on every wait |
//! | `streams` | a child that the tasks of a runtime serve |
//! | `group` | the lifetime of both, and of their descendants |
//! | `error_log` | their standard error |
//! | `separators` | the characters that their requests must not contain |

mod blocking;
mod error_log;
mod group;
mod separators;
mod streams;
#[cfg(test)]
mod tests;

pub use blocking::{CHUNK_BYTES, Child, ChildError, Errors};
pub use error_log::ErrorLog;
pub use group::{ProcessGroup, command_in, executable, signal_at_parent_death};
pub use separators::escape_separators;
pub use streams::{Streams, read_line};
