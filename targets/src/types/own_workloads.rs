//! The workloads of a target file.

use std::path::PathBuf;

use workloads::file::Definition;

/// The workloads that a target defines itself.
#[derive(Debug)]
#[non_exhaustive]
pub struct OwnWorkloads {
    /// The definitions, in the order of the file.
    pub definitions: Vec<Definition>,
    /// The working directory of their programs.
    pub dir: PathBuf,
    /// The built-in workloads that the target's client can perform, whether or not the target offers them.
    pub of_client: Vec<&'static str>,
}
