//! Tests of target files, and of clients against real servers.
//!
//! | Module | Subject |
//! |---|---|
//! | [`cluster`] | the fixture that starts servers on loopback |
//! | `files` | error messages for target files |
//! | `stores` | each client against its system: results, rejections, timeouts, restarts |
//! | `locks` | locks on real servers: exclusion, tokens, majorities |
//! | `redis` | Redis Sentinel and Redis Cluster |
//! | `endpoints` | existing servers |
//! | `primary_reads` | clients that read from the primary only |
//! | `program_workloads` | every workload through a client program |
//! | `job_helpers` | the call by which job functions report their attempts |
//! | `programs` | the lifecycle of client programs |

mod cluster;
mod endpoints;
mod files;
mod job_helpers;
mod locks;
mod primary_reads;
mod program_workloads;
mod programs;
mod redis;
mod stores;
