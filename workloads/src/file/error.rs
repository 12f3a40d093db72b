//! The error of this module's public functions.

/// A mistake in a workload file, displayed as `bank.toml:7: load[0].weight: cause; remedy`.
// Users may convert both this and the error of target files to their own, so the types must differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(pub(super) crate::document::FileError);
