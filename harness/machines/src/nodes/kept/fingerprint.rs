//! Digests of the programs and files that a kept cluster depends on.
//!
//! A file that counts without need costs one more setup. A file that is missed gives a run stale data.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

/// A larger file is identified by its size and times, because reading it would delay every run.
const MAX_READ_BYTES: u64 = 1 << 20;
const MAX_FILES: usize = 10_000;
/// The files below these directories change by themselves.
const VOLATILE: [&str; 3] = ["/proc", "/sys", "/dev"];

pub(crate) fn digest(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.as_ref().len() as u64).to_le_bytes());
        hash.update(part);
    }
    HEXLOWER.encode(&hash.finalize()[..16])
}

/// Identifies the files that the words name: by absolute path, relative to `dir`, or as programs in `PATH`
/// or in a directory that another word names.
pub(crate) fn of_words(words: &BTreeSet<String>, dir: Option<&Path>) -> String {
    let (absolute, relative): (Vec<_>, Vec<_>) = words.iter().partition(|word| word.starts_with('/'));
    let mut paths: Vec<PathBuf> = absolute.into_iter().flat_map(|word| expand(word)).collect();
    paths.retain(|path| path.starts_with("/dev/shm") || !VOLATILE.iter().any(|dir| path.starts_with(dir)));
    let mut searched: Vec<PathBuf> = paths.iter().filter(|path| path.is_dir()).cloned().collect();
    searched.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    // In a script, the program of `$BIN/server` is the last part.
    let names: BTreeSet<&str> = words.iter().filter_map(|word| word.rsplit('/').next()).collect();
    let programs = searched.iter().flat_map(|dir| names.iter().map(move |name| dir.join(name)));
    paths.extend(programs.filter(|path| path.metadata().is_ok_and(|state| state.mode() & 0o111 != 0)));
    paths.extend(relative.iter().filter_map(|word| Some(dir?.join(word))));
    digest(paths.iter().filter_map(|path| of_file(path)))
}

/// Expands a wildcard for a version. The start of a comment, `/*`, is not one.
fn expand(word: &str) -> Vec<PathBuf> {
    if word.matches('*').count() != 1 || word.starts_with("/*") {
        return vec![word.into()];
    }
    glob::glob(word).into_iter().flatten().flatten().take(MAX_FILES).collect()
}

/// Identifies files, and directories with all that they contain.
pub(crate) fn of_trees(roots: &BTreeSet<PathBuf>) -> io::Result<String> {
    let (mut pending, mut parts) = (roots.clone(), Vec::new());
    while let Some(path) = pending.pop_first() {
        if path.is_dir() {
            pending.extend(fs::read_dir(&path)?.flatten().map(|entry| entry.path()));
        }
        parts.push(format!("{:?} {:?}", path.file_name(), of_file(&path)));
        if parts.len() + pending.len() > MAX_FILES {
            return Err(io::Error::other(format!("`keep.files` has more than {MAX_FILES} files")));
        }
    }
    Ok(digest(parts))
}

fn of_file(path: &Path) -> Option<String> {
    let state = path.metadata().ok().filter(fs::Metadata::is_file)?;
    // A start script is often the same in all versions, and only its directory differs.
    let real = path.canonicalize().ok().filter(|_| state.mode() & 0o111 != 0);
    Some(match (state.len() <= MAX_READ_BYTES).then(|| fs::read(path)) {
        Some(Ok(bytes)) => format!("{real:?} {}", digest([bytes])),
        _ => format!("{real:?} {:?}", (state.len(), state.mtime(), state.ctime(), state.ctime_nsec())),
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn changes_with_each_named_file_and_no_other() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path();
        fs::create_dir_all(dir.join("15/bin")).unwrap();
        let words = ["D/*/bin", "server", "D/library", "schema.sql", "/proc/self/stat", "/**/*"];
        let words = words.map(|word| word.replace('D', dir.to_str().unwrap())).into();
        for (name, counts) in
            [("15/bin/server", true), ("library", true), ("schema.sql", true), ("15/bin/other", false)]
        {
            let [one, other] = ["1", "2"].map(|text| {
                fs::write(dir.join(name), text).unwrap();
                fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o700)).unwrap();
                (of_words(&words, Some(dir)), of_trees(&[dir.to_owned()].into()).unwrap())
            });
            assert_eq!((one.0 != other.0, one.1 != other.1), (counts, true), "{name}");
        }
    }
}
