//! Consistency checkers for histories of concurrent operations.
//!
//! A *history* records when each client invoked an operation and how the operation completed. A
//! *checker* decides whether a guarantee allows that history. For example, *linearizability* requires
//! that each operation appears to take effect at one instant between its invocation and its completion.
//!
//! The library uses no async runtime, clock or files, and starts threads only during a check. Readers
//! take any [`BufRead`](std::io::BufRead). A check takes a [`History`] and a [`Budget`].
//!
//! Start with the [`guide`], or with [`History`], [`Checker`] and [`CheckResult`].
//!
//! | module | contents |
//! |---|---|
//! | [`event`], [`value`] | events and their arguments and results |
//! | [`encoding`] | compact storage of values |
//! | [`history`] | recording, validating and pairing events |
//! | [`jsonl`] | the `history.jsonl` format |
//! | [`formats`] | history formats of other tools |
//! | [`checker`] | the checker trait and its resource limits |
//! | [`answers`] | matching responses to requests |
//! | [`initial`] | systems that did not start empty |
//! | [`verdict`], [`evidence`], [`violations`] | check results |
//! | [`html`] | a picture of a history and its evidence |
//! | [`model`], [`models`] | sequential specifications: the traits and the built-in models |
//! | [`linearizability`], [`fast_linearizability`] | linearizability: the general search, and near-linear algorithms for special cases |
//! | [`sequential`] | sequential consistency |
//! | [`sessions`] | read your writes, and causal order |
//! | [`staleness`] | how far reads lag, in versions and in time |
//! | [`transactions`] | isolation levels and their anomalies |
//! | [`invariants`] | checkers for sets, banks, queues, counters, logs, locks and elections |
//! | [`stats`], [`availability`] | success rates and latencies |
//! | [`registry`] | checkers, models, consistency levels and formats by name |
//!
//! ```
//! use checkers::models::Register;
//! use checkers::{Budget, Checker, Linearizability, Recorder};
//!
//! let recorder = Recorder::new();
//! let (mut writer, mut reader) = (recorder.client(), recorder.client());
//! let write = writer.invoke("write", 1);
//! reader.invoke("read", ()).ok(1); // A read may observe a write that is still in flight.
//! write.ok(());
//!
//! Linearizability::new(Register).check(&recorder.history()?, &Budget::default()).assert_valid();
//! # Ok::<(), checkers::HistoryError>(())
//! ```

// The parts share private helpers, so only a build with all of them can tell which are unused.
#![cfg_attr(
    not(all(feature = "registry", feature = "html")),
    allow(dead_code, unused_imports, rustdoc::broken_intra_doc_links)
)]

mod abbreviate;
pub mod answers;
pub mod availability;
mod budget;
mod call;
pub mod checker;
mod cold;
mod compat;
pub mod encoding;
pub mod event;
pub mod evidence;
mod exercise;
pub mod fast_linearizability;
#[cfg(feature = "formats")]
pub mod formats;
#[cfg(any(feature = "transactions", feature = "invariants"))]
mod graph;
mod hash;
pub mod history;
#[cfg(feature = "html")]
pub mod html;
pub mod initial;
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "invariants")]
pub mod invariants;
#[cfg(feature = "jsonl")]
pub mod jsonl;
#[cfg(feature = "linearizability")]
pub mod linearizability;
mod meter;
mod mismatch;
pub mod model;
#[cfg(feature = "linearizability")]
pub mod models;
mod particulars;
#[cfg(feature = "registry")]
pub mod registry;
#[cfg(any(feature = "transactions", feature = "invariants"))]
mod scc;
#[cfg(feature = "sequential")]
pub mod sequential;
#[cfg(all(feature = "sequential", feature = "invariants"))]
pub mod sessions;
#[cfg(feature = "sequential")]
pub mod staleness;
mod state;
pub mod stats;
#[cfg(any(feature = "formats", feature = "jsonl"))]
mod syntax;
mod text;
#[cfg(feature = "transactions")]
pub mod transactions;
pub mod value;
pub mod verdict;
pub mod violations;
mod words;

pub use checker::{Budget, Checker, check_guarded};
pub use encoding::ValueRef;
pub use event::{Event, EventRef, EventType, Extra, Name, Process};
pub use evidence::Evidence;
pub use history::{History, HistoryError, HistoryProblem, OpStatus, Operation, Recorder, TypedRecorder};
#[cfg(feature = "invariants")]
pub use invariants::{SetFull, SetGuarantee};
#[cfg(feature = "linearizability")]
pub use linearizability::Linearizability;
pub use model::Spec;
#[cfg(feature = "sequential")]
pub use sequential::Sequential;
#[cfg(feature = "sequential")]
pub use staleness::Staleness;
pub use stats::StatsChecker;
pub use value::{Value, to_value};
pub use verdict::{CheckResult, Verdict};

#[doc(hidden)]
pub use crate::compat::root::*;

#[cfg(any(doc, doctest))]
#[doc = include_str!("../GUIDE.md")]
pub mod guide {}

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
mod readme {}
