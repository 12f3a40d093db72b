//! A primary-backup key-value store that serves as a system under test. The primary orders all changes,
//! the backups apply them in that order, and a backup takes over when the primary fails.
//!
//! By default the store is linearizable. A change is acknowledged once a majority has persisted it. A
//! new primary needs a majority of votes and must have all changes of its voters. Members reject
//! outdated primaries. A read waits until a majority has reconfirmed the primary. Each rule can be
//! disabled to produce a textbook failure:
//!
//! | option | behavior | consequence |
//! |---|---|---|
//! | `--replication semi-sync` | waits for one backup, regardless of cluster size | with more than three members, a failover loses acknowledged writes |
//! | `--replication async` | waits for no backup | a failover loses acknowledged writes |
//! | `--failover timeout` | the next in rank takes over without a vote | a lagging successor loses acknowledged writes; every pause causes a failover |
//! | `--fencing false` | backups follow any primary | split brain: two primaries acknowledge writes |
//! | `--reads any` | every server serves reads from local data | stale reads |
//!
//! For example, try `stormglass run primary-backup --opt replication=async --faults partition
//! --fault-interval 2s`. Exposing disabled fencing requires `partition:rolling`, which reconnects the
//! old primary to the backups but not to its successor.
//!
//! `--witness n3` makes `n3` vote without storing data, so that two data servers can fail over safely.
//! `--bug NAME` enables a seeded bug that a test harness should detect.
//!
//! The modules, from the bottom up:
//!
//! - [`log`]: log positions and the backlog of recent changes.
//! - [`api`]: requests, responses, and which failures guarantee that the request had no effect.
//! - [`config`]: the options.
//! - [`core`]: **start here.** The server as a state machine without I/O.
//! - [`bugs`]: the seeded bugs.
//! - [`server`]: the command line and the server process.
//!
//! The membership is fixed. A full copy is sent in one message, so the stored data must stay below
//! [`serving::wire::MAX_PEER_FRAME`].

pub mod api;
pub mod bugs;
mod compat;
pub mod config;
pub mod core;
pub mod log;
pub mod server;

pub use core::Node;
