//! The designs from which people learn distributed systems, each as a [`serving::simple::Server`] with seeded bugs.
//!
//! They are written to be read and tested, not to be deployed: none of them compacts its log. Each seeded bug stands
//! next to the rule that it breaks, under a comment `BUG <name>`. `targets/textbook/README.md` walks through them.
//!
//! | module | target | design |
//! |---|---|---|
//! | `paxos` | `paxos-kv` | CASPaxos and Multi-Paxos |
//! | `commit` | `commit` | two-phase and three-phase commit, and sagas |
//! | `multi_leader` | `multi-leader` | asynchronous replication between sites that all accept writes |
//! | `shards` | `shards` | partitioned data that moves while it is in use |
//! | `cache` | `cache` | caches in front of a store |
//! | `pbft` | `pbft` | consensus with one server that lies |
//! | `registers` | | the state machine that they share |

mod cache;
mod commit;
mod multi_leader;
mod paxos;
mod pbft;
mod registers;
mod shards;

use serving::simple::System;

/// Every system of this crate.
pub const SYSTEMS: [System; 6] = [
    System::of::<cache::Cache>(),
    System::of::<commit::Commit>(),
    System::of::<multi_leader::Site>(),
    System::of::<paxos::Paxos>(),
    System::of::<pbft::Replica>(),
    System::of::<shards::Shards>(),
];
