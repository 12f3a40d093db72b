//! Packs the data of a node, and unpacks it in the directory of another run.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use crate::nodes::keep_task::Contents;
use crate::nodes::node::DATA;

const MAX_FILES: usize = 100_000;
const MAX_DATA_GIB: u64 = 4;
const MAX_ARCHIVE_MIB: u64 = 256;
/// A larger file is not searched for paths.
const MAX_TEXT_BYTES: u64 = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;

/// Returns the paths to store, relative to the node's directory.
fn roots(state_files: &BTreeSet<String>) -> impl Iterator<Item = PathBuf> {
    state_files.iter().map(PathBuf::from).filter(|path| !path.starts_with(DATA)).chain([DATA.into()])
}

pub(super) fn pack(dir: &Path, state_files: &BTreeSet<String>, archive: &Path) -> io::Result<Contents> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(archive)?;
    let mut tar =
        tar::Builder::new(BufWriter::with_capacity(BUFFER_BYTES, GzEncoder::new(&file, Compression::fast())));
    tar.follow_symlinks(false);
    let mut contents = Contents { origin: dir.to_owned(), ..Contents::default() };
    let spellings = BTreeSet::from([dir.display().to_string(), dir.canonicalize()?.display().to_string()]);
    let mut pending: Vec<PathBuf> = roots(state_files).filter(|name| dir.join(name).exists()).collect();
    let (mut files, mut bytes) = (0, 0);
    while let Some(name) = pending.pop() {
        let path = crate::nodes::shelter::place_of(dir.join(&name));
        let state = path.symlink_metadata()?;
        (files, bytes) = (files + 1, bytes + state.blocks() * 512);
        if files > MAX_FILES || bytes > MAX_DATA_GIB << 30 {
            return Err(io::Error::other(format!(
                "the data exceeds {MAX_FILES} files or {MAX_DATA_GIB} GiB"
            )));
        }
        if state.is_dir() {
            for entry in fs::read_dir(&path)? {
                pending.push(name.join(entry?.file_name()));
            }
        } else if !state.is_file() && !state.is_symlink() {
            // A server creates its sockets and pipes again.
            continue;
        } else if state.len() <= MAX_TEXT_BYTES
            && let Some(text) = text_of(&path)
        {
            let found = spellings.iter().filter(|origin| text.contains(*origin));
            contents.with_origin.extend(found.map(|origin| (name.clone(), origin.clone())));
        }
        contents.has_other_owners |= state.uid() != nix::unistd::geteuid().as_raw();
        tar.append_path_with_name(&path, &name)?;
        if file.metadata()?.len() > MAX_ARCHIVE_MIB << 20 {
            return Err(io::Error::other(format!("the compressed data exceeds {MAX_ARCHIVE_MIB} MiB")));
        }
    }
    tar.into_inner()?.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?;
    Ok(contents)
}

/// Returns the target of a link or the content of a text file.
fn text_of(path: &Path) -> Option<String> {
    let is_text =
        |text: &String| text.bytes().all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace());
    match path.read_link() {
        Ok(target) => target.into_os_string().into_string().ok(),
        Err(_) => fs::read_to_string(path).ok().filter(is_text),
    }
}

pub(super) fn clear(dir: &Path, state_files: &BTreeSet<String>) -> io::Result<()> {
    for path in roots(state_files).map(|name| dir.join(name)).filter(|path| path.exists()) {
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
    }
    Ok(())
}

pub(super) fn unpack(dir: &Path, archive: &Path, contents: &Contents) -> io::Result<()> {
    let mut tar =
        tar::Archive::new(BufReader::with_capacity(BUFFER_BYTES, GzDecoder::new(File::open(archive)?)));
    tar.set_preserve_ownerships(contents.has_other_owners);
    tar.unpack(dir)?;
    for (name, origin) in &contents.with_origin {
        let path = dir.join(name);
        let text =
            text_of(&path).ok_or_else(|| io::Error::other(format!("cannot read {}", path.display())))?;
        let text = text.replace(origin, &dir.to_string_lossy());
        if path.is_symlink() {
            fs::remove_file(&path)?;
            symlink(text, path)?;
        } else {
            fs::write(path, text)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn data_moves_with_its_modes_links_and_paths() {
        let root = tempfile::tempdir().unwrap();
        let [old, new, archive] = ["old", "newer", "archive"].map(|name| root.path().join(name));
        fs::create_dir_all(old.join("data/empty")).unwrap();
        fs::set_permissions(old.join("data"), fs::Permissions::from_mode(0o700)).unwrap();
        let (line, long) =
            (|dir: &Path| format!("dir {}/data\n", dir.display()), format!("data/{}", "é".repeat(99)));
        let binary = format!("\x07{}", line(&old));
        for (name, text) in [("own.conf", &line(&old)), (&long, &binary), ("server.log", &binary)] {
            fs::write(old.join(name), text).unwrap();
        }
        File::create(old.join("data/sparse")).unwrap().set_len(1 << 24).unwrap();
        symlink(old.join("data/empty"), old.join("data/wal")).unwrap();
        nix::unistd::mkfifo(&old.join("data/pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        let state_files = BTreeSet::from(["own.conf".to_owned(), "absent.conf".to_owned()]);

        unpack(&new, &archive, &pack(&old, &state_files, &archive).unwrap()).unwrap();
        assert_eq!(fs::read_to_string(new.join("own.conf")).unwrap(), line(&new));
        assert_eq!(fs::read_to_string(new.join(long)).unwrap(), binary);
        assert_eq!(new.join("data/wal").read_link().unwrap(), new.join("data/empty"));
        assert_eq!(new.join("data").metadata().unwrap().mode() & 0o777, 0o700);
        assert_eq!(new.join("data/sparse").metadata().unwrap().len(), 1 << 24);
        assert!(new.join("data/empty").is_dir());
        clear(&new, &state_files).unwrap();
        assert_eq!(fs::read_dir(&new).unwrap().count(), 0);
    }
}
