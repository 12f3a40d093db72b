//! Protects the directories of the nodes while their files are not masked.
//!
//! Other users cannot enter them. A file with a secret is written elsewhere, and the node's directory has only a link
//! to it, so no end of the run leaves that file among the results.
//!
//! In a sandbox, a file system in memory covers the parent of these directories. It holds the secret files, and lets
//! through a server that has changed its own user, which the mode of the real parent would stop.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use targets::{FileContent, NodeFile};
use tempfile::TempDir;

use super::node::DATA;

/// No node has a name that begins with a dot.
const SECRET_FILES: &str = ".secrets";
/// A larger copy is a program or data.
const MAX_COPY_BYTES: u64 = 1 << 20;

/// One process performs one run on real nodes.
static SECRET: Mutex<Option<SecretFiles>> = Mutex::new(None);

/// Returns whether a file with this content has a secret.
pub type HasSecret = Box<dyn Fn(&[u8]) -> bool + Send>;

struct SecretFiles {
    nodes: PathBuf,
    dir: PathBuf,
    has_secret: HasSecret,
    /// Where each file is, by the path of its link.
    places: BTreeMap<PathBuf, PathBuf>,
}

/// The parent of the nodes' directories, during a run.
pub struct Shelter {
    nodes: PathBuf,
    /// The mode that the parent had before.
    pub mode: u32,
    is_covered: bool,
    temporary: Option<TempDir>,
}

impl Shelter {
    /// Closes `nodes` to other users. The directory of each node must exist in it.
    ///
    /// # Errors
    /// Fails if the directory is missing.
    pub fn open(nodes: &Path, is_in_sandbox: bool) -> io::Result<Self> {
        let nodes = std::path::absolute(nodes)?;
        let mode = nodes.metadata()?.permissions().mode();
        // Some shared file systems have no modes.
        let _ = fs::set_permissions(&nodes, Permissions::from_mode(0o700));
        let is_covered = is_in_sandbox && cover(&nodes).is_ok();
        Ok(Shelter { nodes, mode, is_covered, temporary: None })
    }

    /// Keeps the files with a secret out of the nodes' directories from now on. Returns the directory that has them, if
    /// the kernel does not remove it with the run.
    ///
    /// # Errors
    /// Fails if there is no sandbox and no temporary directory.
    pub fn divert(&mut self, has_secret: HasSecret) -> io::Result<Option<PathBuf>> {
        if !self.is_covered {
            let dir = crate::temporary::directory()?;
            fs::set_permissions(&dir, Permissions::from_mode(0o700))?;
            self.temporary = Some(dir);
        }
        let temporary = self.temporary.as_ref().map(|dir| dir.path().to_owned());
        let dir = temporary.clone().unwrap_or_else(|| self.nodes.join(SECRET_FILES));
        *secret_files() =
            Some(SecretFiles { nodes: self.nodes.clone(), dir, has_secret, places: BTreeMap::new() });
        Ok(temporary)
    }

    /// Replaces the link to each secret file by what `masked` makes of it, if anything. The servers must have ended.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn collect(&mut self, masked: impl Fn(&[u8]) -> Option<Vec<u8>>) -> io::Result<()> {
        let secret = secret_files().take_if(|files| files.nodes == self.nodes);
        let places = secret.map(|files| files.places).unwrap_or_default();
        let mut files = Vec::new();
        for (link, place) in places.into_iter().filter(|(link, place)| leads_to(link, place)) {
            fs::remove_file(&link)?;
            files.extend(fs::read(place).ok().and_then(|content| masked(&content)).map(|copy| (link, copy)));
        }
        self.temporary = None;
        if std::mem::take(&mut self.is_covered) {
            // What was written beside the nodes' directories is on the cover.
            for path in
                self.nodes.read_dir()?.flatten().map(|entry| entry.path()).filter(|path| path.is_file())
            {
                let content = fs::read(&path)?;
                files.push((path, content));
            }
            umount2(&self.nodes, MntFlags::MNT_DETACH)?;
        }
        files.into_iter().try_for_each(|(path, content)| fs::write(path, content))
    }
}

fn secret_files() -> MutexGuard<'static, Option<SecretFiles>> {
    SECRET.lock().unwrap_or_else(PoisonError::into_inner)
}

fn leads_to(link: &Path, place: &Path) -> bool {
    link.read_link().is_ok_and(|target| target == place)
}

fn cover(nodes: &Path) -> io::Result<()> {
    let mut covered: Vec<(OsString, File)> = Vec::new();
    for entry in nodes.read_dir()? {
        let entry = entry?;
        covered.push((entry.file_name(), File::open(entry.path())?));
    }
    mount(Some("tmpfs"), nodes, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, Some("mode=755"))?;
    let bound = covered.iter().try_for_each(|(name, dir)| -> io::Result<()> {
        let source = PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd()));
        let target = nodes.join(name);
        fs::create_dir(&target)?;
        Ok(mount(Some(&source), &target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
    });
    if bound.is_err() {
        umount2(nodes, MntFlags::MNT_DETACH)?;
    }
    bound
}

/// Creates a file for the node in `dir`. `is_down` says that no process of the node can be using it.
pub(super) fn write(file: &NodeFile, dir: &Path, is_down: bool) -> io::Result<()> {
    let mut all = secret_files();
    let secret = all.as_mut().filter(|files| dir.starts_with(&files.nodes) && files.is_secret(file));
    let Some(secret) = secret else { return file.write(dir) };
    let link = dir.join(&file.path);
    let name = link.file_name().unwrap_or_default();
    // Each has a directory of its own, in which `link_neighbours` cannot take the name of another.
    let own_dir = secret.dir.join(secret.places.len().to_string());
    let place = secret.places.entry(link.clone()).or_insert_with(|| own_dir.join(name));
    let own_dir = place.parent().unwrap_or(&own_dir);
    let moved = NodeFile { path: name.to_string_lossy().into_owned(), ..file.clone() };
    if leads_to(&link, place) {
        return moved.write(own_dir);
    }
    if file.once && link.metadata().is_ok_and(|state| state.len() > 0) {
        // The server has put its own version there. In the data directory, that is subject to faults of the disk.
        if !is_down || Path::new(&file.path).starts_with(DATA) {
            return Ok(());
        }
        fs::create_dir_all(own_dir)?;
        fs::copy(&link, &*place)?;
    } else {
        NodeFile { once: false, ..moved }.write(own_dir)?;
    }
    fs::create_dir_all(link.parent().unwrap_or(dir))?;
    let _ = fs::remove_file(&link);
    symlink(place, link)
}

/// Links to the neighbours of each secret file of the node in `dir`, because a script finds its modules beside its real path.
pub(super) fn link_neighbours(dir: &Path) {
    let all = secret_files();
    for (link, place) in all.iter().flat_map(|files| &files.places).filter(|(link, _)| link.starts_with(dir))
    {
        for entry in link.parent().into_iter().flat_map(fs::read_dir).flatten().flatten() {
            // The file itself and earlier links exist already.
            let _ = symlink(entry.path(), place.with_file_name(entry.file_name()));
        }
    }
}

/// Returns where the content of a node's file is.
pub(super) fn place_of(path: PathBuf) -> PathBuf {
    let place = secret_files().as_ref().and_then(|files| files.places.get(&path).cloned());
    place.filter(|place| leads_to(&path, place)).unwrap_or(path)
}

impl SecretFiles {
    fn is_secret(&self, file: &NodeFile) -> bool {
        match &file.content {
            FileContent::Text(text) => (self.has_secret)(text.as_bytes()),
            FileContent::Copy(from) => {
                from.metadata().is_ok_and(|state| state.len() <= MAX_COPY_BYTES)
                    && fs::read(from).is_ok_and(|content| (self.has_secret)(&content))
            }
            FileContent::Log => false,
        }
    }
}
