//! The tasks that a node performs for a kept cluster.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The work that a node does for a kept cluster. Its content is private to the harness.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeepTask(pub(crate) Action);

/// Relative paths start at the node's directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    /// Returns a digest of the programs and files that these words name.
    Fingerprint(BTreeSet<String>),
    /// Writes the data and the state files to an archive, and returns its [`Contents`].
    Pack { state_files: BTreeSet<String>, archive: PathBuf },
    /// Removes the data and the state files.
    Clear { state_files: BTreeSet<String> },
    /// Fills a cleared node from an archive.
    Unpack { archive: PathBuf, contents: Contents },
    /// Fails if the server has a file open in the directory that the data came from.
    CheckMoved { origin: PathBuf },
}

/// What unpacking needs to know about an archive.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// The node's directory in the run that made the archive.
    pub(crate) origin: PathBuf,
    /// The text files and symbolic links that contain `origin`, each with the spelling that it uses.
    pub(super) with_origin: Vec<(PathBuf, String)>,
    pub(super) has_other_owners: bool,
}
