//! Workloads: the operations that clients run against a system, and the checkers for the resulting
//! history.
//!
//! Start at [`Workload`]. Workloads are built from [`Generator`] combinators, and targets implement
//! [`Client`].
//!
//! | Module | Contents |
//! |---|---|
//! | [`workload`], [`registry`] | the trait, and all workloads by name |
//! | `capability`, `operation` | the operations that systems support and workloads require |
//! | [`register`], [`set`], [`counter`], [`queue`], [`append`], [`watch`] | workloads for stores |
//! | `rw_register`, `bank`, `long_fork`, `write_skew`, `monotonic` | workloads for transactions, by `isolation` level |
//! | `unique_ids`, `kafka` | workloads for id generators and logs |
//! | [`action`] | the requests of those two groups, their effect and the shape of their answers |
//! | [`convergence`], [`election`], [`lock`](mod@lock), [`locks`] | workloads for replicas, leaders and locks |
//! | `jobs` | the workload for job queues and their workers |
//! | `scenarios` | the workload for a service's own requests, which a target file lists |
//! | `atomic_commit` | the workload for commit protocols |
//! | `echo`, `eventual_set`, `eventual_counter` | Maelstrom's `echo`, `broadcast`, `g-set`, `g-counter` and `pn-counter` |
//! | [`generator`] | combinators that schedule operations, and a simulator |
//! | [`file`](mod@file), [`checks`], [`nearest`] | workload files, checkers by name, and suggestions for misspelled names |
//! | `document` | the reader of all TOML files that users write |
//! | [`client`] | the trait that a target implements |
//! | `outcome`, `refusal`, `perform` | the engine's outcome of an operation, which errors are contention, and the trait for clients that know |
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
mod capability;
pub mod checks;
pub mod client;
mod common;
mod compat;
pub mod convergence;
pub mod counter;
mod document;
mod echo;
pub mod election;
mod eventual_counter;
mod eventual_set;
pub mod file;
pub mod generator;
#[doc(hidden)]
pub mod internal;
mod isolation;
mod jobs;
mod kafka;
pub mod lock;
pub mod locks;
mod long_fork;
pub mod memory_kv;
mod monotonic;
pub mod nearest;
mod needs;
pub mod noop;
mod operation;
mod outcome;
mod perform;
pub mod queue;
mod reference;
mod refusal;
pub mod register;
pub mod registry;
mod rw_register;
mod scenarios;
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
const WORKLOADS: &[registry::Entry] = &[
    registry::entry::<register::Register>("register"),
    registry::entry::<set::Set>("set"),
    registry::entry::<counter::ConfigurableCounter>("counter"),
    registry::entry::<queue::ConfigurableQueue>("queue"),
    registry::entry::<append::Append>("append"),
    registry::entry::<watch::WatchWorkload>("watch"),
    registry::entry::<convergence::Convergence>("convergence"),
    registry::entry::<lock::Lock>("lock"),
    registry::entry::<locks::Locks>("locks"),
    registry::entry::<election::Election>("election"),
    registry::entry::<rw_register::RwRegister>("rw-register"),
    registry::entry::<long_fork::LongFork>("long-fork"),
    registry::entry::<write_skew::WriteSkew>("write-skew"),
    registry::entry::<bank::Bank>("bank"),
    registry::entry::<monotonic::Monotonic>("monotonic"),
    registry::entry::<unique_ids::UniqueIds>("unique-ids"),
    registry::entry::<kafka::Kafka>("kafka"),
    registry::entry::<atomic_commit::AtomicCommit>("atomic-commit"),
    registry::entry::<echo::Echo>("echo"),
    registry::entry::<eventual_set::Broadcast>("broadcast"),
    registry::entry::<eventual_set::GrowOnlySet>("g-set"),
    registry::entry::<eventual_counter::GrowOnlyCounter>("g-counter"),
    registry::entry::<eventual_counter::PositiveNegativeCounter>("pn-counter"),
    registry::entry::<jobs::Jobs>("jobs"),
];
