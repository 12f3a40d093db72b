//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob. `paths` keeps
//! the released paths of the modules that now belong to a layer, and `nemesis` those of `faults`. Product code
//! calls none of them.
#![allow(deprecated, missing_docs)]

pub(crate) mod agent;
pub(crate) mod backend;
pub mod cli;
pub(crate) mod commands;
mod crashes;
pub mod nemesis;
pub(crate) mod nodes_and_backends;
pub(crate) mod paths;
mod plan;
mod suite;
mod target;
