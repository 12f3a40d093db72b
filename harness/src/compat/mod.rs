//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod agent;
pub(crate) mod commands;
pub(crate) mod faults;
