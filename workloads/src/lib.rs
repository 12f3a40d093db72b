//! Workloads: the operations that clients run against a system, and the checkers for the resulting
//! history.
//!
//! Start at [`Workload`]. Workloads are built from [`Generator`] combinators, and targets implement
//! [`Client`].
//!
//! | Module | Contents |
//! |---|---|
//! | [`workload`], [`registry`] | the trait, and all workloads by name |
//! | [`register`], [`set`], [`counter`], [`queue`], [`append`], [`watch`] | workloads for stores |
//! | `rw_register`, `bank`, `long_fork`, `write_skew`, `monotonic` | workloads for transactions, by `isolation` level |
//! | `unique_ids`, `kafka` | workloads for id generators and logs |
//! | [`action`] | the requests of those two groups, and their effect |
//! | [`convergence`], [`election`], [`lock`](mod@lock), [`locks`] | workloads for replicas, leaders and locks |
//! | [`generator`] | combinators that schedule operations, and a simulator |
//! | [`file`](mod@file), [`checks`], [`nearest`] | workload files, checkers by name, and suggestions for misspelled names |
//! | [`client`] | the trait that a target implements |
//! | `reference` | a store with broken and awkward behaviors, against which workloads are tested |
//! | [`memory_kv`], [`noop`] | clients without a target, for tests and measurements |
//!
//! This example runs a workload against an in-memory store for ten virtual seconds:
//!
//! ```
//! use std::time::Duration;
//! use workloads::generator::simulate::{Response, Simulation};
//! use workloads::generator::{GeneratorExt, per_second};
//! use workloads::memory_kv::MemoryKv;
//! use workloads::{WorkloadOptions, by_name};
//!
//! let workload = (by_name("register").unwrap().build)();
//! let options = WorkloadOptions { concurrency: 10, nodes: 5, compare_and_set: true };
//! let mut load =
//!     workload.generator(&options).stagger(per_second(100.0)).time_limit(Duration::from_secs(10));
//! let store = MemoryKv::new();
//! let trace = Simulation::with_clients(options.concurrency)
//!     .run(&mut load, |call, _| Response::new(Duration::from_millis(3), store.perform(call.op)));
//! assert!(trace.history().unwrap().operations().count() > 900);
//! ```

pub mod action;
mod adapted;
pub mod append;
mod atomic_commit;
mod bank;
pub mod checks;
pub mod client;
mod common;
mod compat;
pub mod convergence;
pub mod counter;
pub mod election;
pub mod file;
pub mod generator;
mod isolation;
mod kafka;
pub mod lock;
pub mod locks;
mod long_fork;
pub mod memory_kv;
mod monotonic;
pub mod nearest;
pub mod noop;
mod operation;
pub mod queue;
#[doc(hidden)]
pub mod reference;
pub mod register;
pub mod registry;
mod rw_register;
pub mod set;
mod unique_ids;
pub mod watch;
pub mod workload;
mod write_skew;

pub use action::Action;
pub use client::{Client, Op, Outcome};
pub use generator::{Context, Generator, GeneratorExt, Next, Thread};
pub use operation::Operation;
pub use registry::{all, by_name, supported_by};
pub use workload::{Capability, Setting, Workload, WorkloadOptions};

/// Every workload. Add new ones at the end: among workloads with the same requirements, the first
/// can be a target's default.
const WORKLOADS: &[fn() -> Box<dyn Workload>] = &[
    registry::build::<register::Register>,
    registry::build::<set::Set>,
    registry::build::<counter::ConfigurableCounter>,
    registry::build::<queue::ConfigurableQueue>,
    registry::build::<append::Append>,
    registry::build::<watch::WatchWorkload>,
    registry::build::<convergence::Convergence>,
    registry::build::<lock::Lock>,
    registry::build::<locks::Locks>,
    registry::build::<election::Election>,
    registry::build::<rw_register::RwRegister>,
    registry::build::<long_fork::LongFork>,
    registry::build::<write_skew::WriteSkew>,
    registry::build::<bank::Bank>,
    registry::build::<monotonic::Monotonic>,
    registry::build::<unique_ids::UniqueIds>,
    registry::build::<kafka::Kafka>,
    registry::build::<atomic_commit::AtomicCommit>,
];
