//! Target files, and clients against the real systems that the examples describe.
//!
//! | file | claims about |
//! |---|---|
//! | [`cluster`] | starts the servers of a target file on loopback |
//! | `files` | what is wrong in a file is told with its line and what would be right |
//! | `stores` | each client against its system: answers, refusals, silence, restarts |
//! | `locks` | locks on real servers: exclusion, tokens, majorities |
//! | `redis` | servers of Redis that belong together |
//! | `endpoints` | servers that are there already |
//! | `primary_reads` | clients that read from the primary only |
//! | `program_workloads` | every workload through a client program |
//! | `programs` | clients that are programs of the user's |

mod cluster;
mod endpoints;
mod files;
mod locks;
mod primary_reads;
mod program_workloads;
mod programs;
mod redis;
mod stores;
