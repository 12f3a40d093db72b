//! The flags of `suite`, `merge` and `serve`. The doc comments here are the help text.

pub(crate) mod args;
pub(crate) mod kubernetes;
mod merge;
mod suite;

pub use args::{Keep, MergeArgs, ServeArgs, SuiteArgs, shard};
pub use merge::MergeOptions;
pub use suite::{BaseSeed, SuiteOptions};
