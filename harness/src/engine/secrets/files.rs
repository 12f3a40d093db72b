//! Replaces the secrets in files by as many stars, so that positions in logs stay right.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use results::internal::MESSAGES;
use results::store::file::NODES;
use serving::stepped::EVENTS;

use super::{Reach, Secrets};

/// Larger than any spelling of a secret.
const CHUNK_BYTES: usize = 1 << 20;
/// Enough for an ordinary word with the name before it.
const NAMED_WORD_BYTES: usize = 256;

/// What a directory holds.
#[derive(Clone, Copy, PartialEq)]
enum Level {
    Results,
    Nodes,
    Node,
    Data,
}

/// Each of these names a file that may still have a secret in its error. The other files are masked nevertheless.
impl Secrets {
    /// Masks the files of a run, except the servers' data. That can be large, and a run that passes deletes it.
    pub(crate) fn mask_record(&self, run: &Path) -> io::Result<()> {
        self.mask_tree(run, Level::Results, false)
    }

    /// Masks every file below `dir`.
    pub(crate) fn mask_files(&self, dir: &Path) -> io::Result<()> {
        self.mask_tree(dir, Level::Results, true)
    }

    /// The same for the parent of the nodes' directories.
    pub(super) fn mask_nodes(&self, nodes: &Path) -> io::Result<()> {
        self.mask_tree(nodes, Level::Nodes, true)
    }

    fn mask_tree(&self, dir: &Path, level: Level, with_data: bool) -> io::Result<()> {
        if self.is_empty() || level == Level::Data && !with_data {
            return Ok(());
        }
        let entries = match dir.read_dir() {
            Ok(entries) => entries,
            Err(error) => return failed(dir, error),
        };
        let mut result = Ok(());
        for entry in entries.flatten() {
            let path = entry.path();
            // A link may lead out of the run's directory.
            let Ok(kind) = entry.file_type() else { continue };
            if kind.is_dir() {
                let below = match level {
                    Level::Results if path.ends_with(NODES) => Level::Nodes,
                    Level::Results => Level::Results,
                    Level::Nodes => Level::Node,
                    Level::Node | Level::Data => Level::Data,
                };
                result = result.and(self.mask_tree(&path, below, with_data));
            } else if kind.is_file() {
                let is_text = level != Level::Results
                    || path.extension().is_some_and(|extension| extension == "log")
                    || path.ends_with(MESSAGES)
                    || path.ends_with(EVENTS);
                let least = if is_text { Reach::Named } else { Reach::Everywhere };
                result = result.and(self.mask_file(&path, least).or_else(|error| failed(&path, error)));
            }
        }
        result
    }

    fn mask_file(&self, path: &Path, least: Reach) -> io::Result<()> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let overlap = self.spellings.iter().map(|(text, _)| text.len()).fold(NAMED_WORD_BYTES, usize::max);
        let zeros = vec![0; CHUNK_BYTES + overlap];
        for from in (0..length).step_by(CHUNK_BYTES) {
            let mut bytes = vec![0; (length - from).min((CHUNK_BYTES + overlap) as u64) as usize];
            file.read_exact_at(&mut bytes, from)?;
            // Databases reserve large files in advance.
            if zeros.starts_with(&bytes) {
                continue;
            }
            let mut found = self.find(&bytes, least);
            // These have the user's own fields and numbers, and no verdict depends on them.
            let is_events = path.ends_with(EVENTS);
            if !is_events && path.extension().is_some_and(|it| it == "json" || it == "jsonl") {
                found.retain(|place| !is_json_structure(&bytes, place));
            }
            if !found.is_empty() {
                // The next chunk has the whole of a secret that begins in the overlap.
                found.retain(|place| place.start < CHUNK_BYTES || place.end < bytes.len());
                for place in found {
                    let must_stay_a_number = is_events && bytes[place.clone()].iter().all(u8::is_ascii_digit);
                    bytes[place].fill(if must_stay_a_number { b'1' } else { b'*' });
                }
                // Servers often make a file with a key read-only.
                let mode = file.metadata()?.permissions().mode();
                fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o200))?;
                File::options().write(true).open(path)?.write_all_at(&bytes, from)?;
            }
        }
        Ok(())
    }
}

/// A file that is gone has no secret.
fn failed(path: &Path, error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::NotFound {
        return Ok(());
    }
    Err(io::Error::other(format!("cannot remove the secrets from {}: {error}; delete it", path.display())))
}

/// Returns whether a match is the name of a field or part of a number, where stars would damage the file.
fn is_json_structure(bytes: &[u8], place: &Range<usize>) -> bool {
    let line = bytes[..place.start].rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    if bytes[place.clone()].iter().all(u8::is_ascii_digit) {
        let before = line.iter().rposition(|byte| !byte.is_ascii_digit() && !b" ,.-[]".contains(byte));
        return before.is_none_or(|at| line[..=at].ends_with(b"\":") && !line[..=at].ends_with(b"\\\":"));
    }
    line.ends_with(b"\"") && bytes[place.end..].starts_with(b"\":")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_field_names_in_json_stay() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(MESSAGES);
        fs::write(&path, r#"{"time":91234567,"after":[1,123456],"message":"pin: 123456 message"}"#).unwrap();
        Secrets::new(&["123456", "message"].map(str::to_owned)).mask_record(dir.path()).unwrap();
        let masked = fs::read_to_string(path).unwrap();
        assert_eq!(masked, r#"{"time":91234567,"after":[1,123456],"message":"pin: ****** *******"}"#);
    }

    #[test]
    fn a_history_loses_only_the_secrets_that_cannot_be_its_own_words() {
        let dir = tempfile::tempdir().unwrap();
        let line = r#"{"type":"invoke","value":"tok_51f0c2d9"}"#;
        fs::create_dir_all(dir.path().join("nodes/n1/data")).unwrap();
        let names = ["history.jsonl", "nodes/n1/data/dump"];
        names.iter().for_each(|name| fs::write(dir.path().join(name), line).unwrap());
        Secrets::new(&["invoke", "tok_51f0c2d9"].map(str::to_owned)).mask_files(dir.path()).unwrap();
        assert_eq!(
            names.map(|name| fs::read_to_string(dir.path().join(name)).unwrap()),
            [r#"{"type":"invoke","value":"************"}"#, r#"{"type":"******","value":"************"}"#]
        );
    }
}
