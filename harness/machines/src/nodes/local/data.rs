//! Finds out whether a server keeps anything in its data directory.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::{LocalNode, State};

impl LocalNode {
    /// Returns whether the data directory has a file that the next start would not restore.
    pub(super) async fn has_data(&self, state: &State) -> bool {
        let data = self.data();
        let given = state.given_files.clone();
        let disk = state.disk.mounted();
        let search = tokio::task::spawn_blocking(move || match disk {
            Some(disk) => Some(disk.files().ok()?.iter().any(|file| !given.contains(&data.join(file)))),
            None => has_other_file(&data, &given).ok(),
        });
        // If the directory is unusable, the wipe reports that.
        search.await.ok().flatten().unwrap_or(true)
    }
}

fn has_other_file(directory: &Path, given: &BTreeSet<PathBuf>) -> io::Result<bool> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let path = entry.path();
        let is_found =
            if entry.file_type()?.is_dir() { has_other_file(&path, given)? } else { !given.contains(&path) };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}
