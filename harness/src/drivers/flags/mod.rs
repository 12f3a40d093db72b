//! The flags of `suite`, `merge` and `hunt`. The doc comments here are the help text.

pub(crate) mod hunt;
pub(crate) mod kubernetes;
mod merge;
pub(crate) mod shard;
mod suite;

pub(crate) use merge::MergeArgs;
pub(crate) use suite::SuiteArgs;
pub use suite::{BaseSeed, Keep};
