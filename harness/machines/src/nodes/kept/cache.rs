//! The directory with the kept clusters, which parallel runs share.
//!
//! A copy is written under a temporary name and then renamed to its key. A run holds a shared lock on the
//! copy that it reads or writes, so an unlocked temporary directory belongs to a run that was killed.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};

use super::fingerprint::digest;
use crate::nodes::keep_task::Contents;

const VARIABLE: &str = "STORMGLASS_CACHE";
const MANIFEST: &str = "manifest.json";
const CHECKSUM: &str = "checksum";
const TEMPORARY: &str = "tmp";
const MAX_BYTES: u64 = 2 << 30;
const MAX_COPIES: usize = 100;

/// The description of a copy.
#[derive(Serialize, Deserialize)]
pub struct Manifest {
    /// The name of the target.
    pub target: String,
    /// The archives of the nodes, in order.
    pub(crate) nodes: Vec<Contents>,
}

/// The directory with the copies.
#[derive(Clone)]
pub struct Cache {
    pub(crate) dir: PathBuf,
}

/// A locked copy. Dropping it removes it if it was never published.
pub struct Entry {
    dir: PathBuf,
    lock: Flock<File>,
}

impl Cache {
    /// Finds the user's cache, which need not exist.
    pub fn locate() -> io::Result<Self> {
        let get = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let common = get("XDG_CACHE_HOME").or_else(|| Some(get("HOME")?.join(".cache")));
        let root = get(VARIABLE).or_else(|| Some(common?.join("stormglass")));
        let root =
            root.ok_or_else(|| io::Error::other(format!("HOME is not set; set {VARIABLE} to a directory")))?;
        Ok(Cache { dir: std::path::absolute(root)?.join("clusters") })
    }

    /// Creates the user's cache if necessary, and checks that it is private.
    pub(crate) fn open() -> io::Result<Self> {
        let cache = Self::locate()?;
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&cache.dir);
        let reason = match created.and_then(|()| cache.dir.metadata()) {
            Ok(state) if state.uid() != nix::unistd::geteuid().as_raw() => {
                "it belongs to another user".to_owned()
            }
            Ok(state) if state.mode() & 0o022 != 0 => "other users can write to it".to_owned(),
            Ok(_) => return Ok(cache),
            Err(error) => error.to_string(),
        };
        Err(io::Error::other(format!(
            "cannot use {} ({reason}); set {VARIABLE} to another directory",
            cache.dir.display()
        )))
    }

    pub(crate) fn find(&self, key: &str) -> Option<Entry> {
        let entry = Entry::lock(self.dir.join(key), FlockArg::LockSharedNonblock).ok()?;
        // The time of the last use decides only which copy is evicted first.
        let _ = entry.lock.set_modified(SystemTime::now());
        Some(entry)
    }

    /// Creates an empty copy that other runs do not see.
    pub(crate) fn begin(&self) -> io::Result<Entry> {
        let create = || {
            let dir = temporary(&self.dir);
            DirBuilder::new().mode(0o700).create(&dir)?;
            Entry::lock(dir, FlockArg::LockSharedNonblock)
        };
        // Another run can remove the directory before it is locked.
        create().or_else(|_| create())
    }

    /// Returns the directories and their sizes, most recently used first. Names that Stormglass does not
    /// create are left out, so that a wrong variable cannot make it delete a user's files.
    pub fn list(&self) -> Vec<(PathBuf, u64)> {
        let is_key = |name: &str| name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut dirs = files(&self.dir);
        dirs.retain(|dir| is_key(&dir.file_stem().unwrap_or_default().to_string_lossy()));
        dirs.retain(|dir| is_temporary(dir) || dir.join(CHECKSUM).exists());
        dirs.sort_by_cached_key(|dir| dir.metadata().and_then(|state| state.modified()).ok());
        let size =
            |dir: &Path| files(dir).iter().flat_map(|file| file.metadata()).map(|state| state.len()).sum();
        dirs.into_iter().rev().map(|dir| (dir.clone(), size(&dir))).collect()
    }

    /// Removes what killed runs left, and the least recently used copies beyond the limits.
    pub(crate) fn trim(&self) {
        let (mut count, mut total) = (0, 0);
        for (dir, bytes) in self.list() {
            if !is_temporary(&dir) {
                (count, total) = (count + 1, total + bytes);
            }
            if is_temporary(&dir) || count > MAX_COPIES || total > MAX_BYTES {
                // A later run removes a copy that is in use now.
                let _ = Entry::exclusive(dir).and_then(Entry::remove);
            }
        }
    }
}

impl Entry {
    /// Locks a copy for removal. The error is `WouldBlock` if a run uses it.
    pub fn exclusive(dir: PathBuf) -> io::Result<Self> {
        Self::lock(dir, FlockArg::LockExclusiveNonblock)
    }

    fn lock(dir: PathBuf, how: FlockArg) -> io::Result<Self> {
        let lock = Flock::lock(File::open(&dir)?, how).map_err(|(_, errno)| errno)?;
        let entry = Entry { dir, lock };
        entry.check_in_place().map(|()| entry)
    }

    /// Fails if another run has removed or replaced this copy.
    pub(crate) fn check_in_place(&self) -> io::Result<()> {
        let is_same = self.dir.metadata()?.ino() == self.lock.metadata()?.ino();
        if is_same { Ok(()) } else { Err(io::Error::other("another run has replaced it")) }
    }

    pub(crate) fn archive(&self, node: &str) -> PathBuf {
        self.dir.join(format!("{node}.tar.gz"))
    }

    /// Verifies all files and returns the manifest.
    pub(crate) fn read(&self) -> io::Result<Manifest> {
        if fs::read(self.dir.join(CHECKSUM)).unwrap_or_default() != self.checksum()?.as_bytes() {
            return Err(io::Error::other("its files are damaged"));
        }
        Manifest::read(&self.dir)
    }

    fn checksum(&self) -> io::Result<String> {
        let files = files(&self.dir).into_iter().filter(|file| !file.ends_with(CHECKSUM));
        Ok(digest(files.map(|file| Ok(digest([fs::read(file)?]))).collect::<io::Result<Vec<_>>>()?))
    }

    /// Makes the copy visible, unless a parallel run was first. The checksum makes an fsync unnecessary.
    pub(crate) fn publish(self, key: &str, manifest: &Manifest) -> io::Result<()> {
        if files(&self.dir).iter().flat_map(|file| file.metadata()).map(|state| state.len()).sum::<u64>()
            > MAX_BYTES
        {
            return Err(io::Error::other(format!("the copy exceeds {} GiB", MAX_BYTES >> 30)));
        }
        fs::write(self.dir.join(MANIFEST), serde_json::to_vec(manifest)?)?;
        fs::write(self.dir.join(CHECKSUM), self.checksum()?)?;
        let published = self.dir.with_file_name(key);
        fs::rename(&self.dir, &published)
            .or_else(|error| if published.is_dir() { Ok(()) } else { Err(error) })
    }

    /// Removes the copy.
    pub fn remove(self) -> io::Result<()> {
        self.check_in_place()?;
        let hidden = temporary(self.dir.parent().unwrap_or(&self.dir));
        fs::rename(&self.dir, &hidden)?;
        fs::remove_dir_all(hidden)
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if is_temporary(&self.dir) {
            // The next run tries again.
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

impl Manifest {
    /// Reads the description of the copy in `dir`.
    pub fn read(dir: &Path) -> io::Result<Self> {
        Ok(serde_json::from_slice(&fs::read(dir.join(MANIFEST))?)?)
    }
}

fn temporary(cache: &Path) -> PathBuf {
    cache.join(format!("{:032x}.{TEMPORARY}", rand::random::<u128>()))
}

fn is_temporary(dir: &Path) -> bool {
    dir.extension().is_some_and(|extension| extension == TEMPORARY)
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> =
        fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    files.sort();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(entry: Entry, key: &str, target: &str) {
        fs::write(entry.archive("n1"), target).unwrap();
        entry.publish(key, &Manifest { target: target.to_owned(), nodes: Vec::new() }).unwrap();
    }

    #[test]
    fn first_of_two_parallel_copies_wins_and_any_damage_shows() {
        let root = tempfile::tempdir().unwrap();
        let (cache, key) = (Cache { dir: root.path().to_owned() }, digest(["a"]));
        let (first, second) = (cache.begin().unwrap(), cache.begin().unwrap());
        cache.trim();
        publish(first, &key, "first");
        publish(second, &key, "second");
        let entry = cache.find(&key).unwrap();
        assert_eq!((entry.read().unwrap().target.as_str(), cache.list().len()), ("first", 1));
        for file in files(&entry.dir) {
            let bytes = fs::read(&file).unwrap();
            fs::write(&file, &bytes[1..]).unwrap();
            assert!(entry.read().is_err());
            fs::remove_file(&file).unwrap();
            assert!(entry.read().is_err());
            fs::write(&file, bytes).unwrap();
        }
    }

    #[test]
    fn trimming_removes_old_and_abandoned_copies_only() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache { dir: root.path().to_owned() };
        let keys = ["in use", "old", "new"].map(|name| digest([name]));
        let mut entries = Vec::new();
        for (key, seconds) in keys.iter().zip(1..) {
            publish(cache.begin().unwrap(), key, "db");
            let entry = cache.find(key).unwrap();
            File::create(entry.archive("n1")).unwrap().set_len(MAX_BYTES / 2).unwrap();
            entry
                .lock
                .set_modified(SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(seconds))
                .unwrap();
            entries.push(entry);
        }
        entries.truncate(1);
        let others = [temporary(&cache.dir), cache.dir.join("notes.tmp")];
        others.iter().for_each(|dir| fs::create_dir(dir).unwrap());
        cache.trim();
        assert_eq!(keys.map(|key| cache.find(&key).is_some()), [true, false, true]);
        assert_eq!(others.map(|dir| dir.exists()), [false, true]);
    }
}
