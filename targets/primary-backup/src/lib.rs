//! A replicated key-value store that is put under test: one primary orders all changes, its backups
//! make them in the same order, and one of them takes over when the primary is gone.
//!
//! As it comes it is linearizable: a change is answered when a majority has it on disk, a new primary
//! needs the votes of a majority, which go only to who has all that the voters have, nobody obeys an
//! older primary than the latest that they know of, and a read is answered when a majority has said
//! once more that it obeys. Each of these rules can be switched off, and gives one of the failures
//! that textbooks warn of:
//!
//! | option | what it does | what it costs |
//! |---|---|---|
//! | `--replication semi-sync` | one backup is enough, whatever the cluster's size | with more than three members, acknowledged writes at a failover |
//! | `--replication async` | no backup is waited for | acknowledged writes at a failover |
//! | `--failover timeout` | the next in rank takes over when it does not hear the primary, and asks nobody | acknowledged writes, if it lagged; a new primary at each pause |
//! | `--fencing false` | backups obey whoever says to be primary | split brain: two primaries acknowledge writes |
//! | `--reads any` | every server answers reads with what it has | stale reads |
//!
//! `stormglass run primary-backup --opt replication=async --faults partition --fault-interval 2s` shows it,
//! and so for the others; without fencing it takes `partition:rolling`, which lets the former primary back
//! to the backups and keeps it from its successor.
//!
//! `--witness n3` makes a member one that votes and stores no data: two servers with data and a witness
//! fail over safely. With `--bug NAME` a rule is broken on purpose, so that a test harness can show that
//! it notices.
//!
//! The map, from the inside out:
//!
//! - [`log`]: the order of changes, and the latest of them.
//! - [`api`]: what clients ask and are answered, and which failures are definite.
//! - [`config`]: the options.
//! - [`core`]: **start here.** A server without I/O.
//! - [`bugs`]: the seeded bugs.
//! - [`server`]: the command line, and a server as a process.
//!
//! Members are those that the cluster was founded with. A whole copy travels in one message, so what is
//! stored must stay below [`serving::wire::MAX_PEER_FRAME`].

pub mod api;
pub mod bugs;
mod compat;
pub mod config;
pub mod core;
pub mod log;
pub mod server;

pub use core::Node;
