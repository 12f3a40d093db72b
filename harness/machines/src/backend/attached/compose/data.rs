//! Tells the data that a project has stored in its bind mounts from its code, settings and init scripts.
//!
//! The files of a known database are data wherever they lie. In a mount whose name says that it is for data,
//! so is every file that does not look like a setting or a script.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde_json::Value as Json;
use targets::internal::attached::{DataSign, data_signs};

use super::binds::{is_copyable, is_written, source_of};
use super::entries;
use crate::backend::kubectl::{list, text};

const MAX_CLUSTER_FILE_BYTES: u64 = 1 << 20;
const SQLITE_EXTENSIONS: [&str; 3] = ["db", "sqlite", "sqlite3"];
const SQLITE_COMPANIONS: [&str; 3] = ["-wal", "-shm", "-journal"];
const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";
/// Libraries ship databases of their own.
const LIBRARY_DIRS: [&str; 6] = ["node_modules", "site-packages", "vendor", ".venv", "venv", ".git"];

/// A directory with one of these is a checkout, whatever its name.
const PROJECT_MARKERS: [&str; 4] = [".git", "Dockerfile", "compose.yaml", "docker-compose.yml"];
/// The last part of a path has one of these words, or a word that ends in `data`.
const DATA_WORDS: [&str; 9] =
    ["datalog", "datadir", "db", "database", "upload", "uploads", "storage", "media", "store"];
const DATA_ROOTS: [&str; 2] = ["/var/lib", "/bitnami"];
/// A word of a path that outweighs those above.
const SETTING_WORDS: [&str; 22] = [
    "seed",
    "fixtures",
    "etc",
    "conf",
    "config",
    "configs",
    "cert",
    "certs",
    "ssl",
    "tls",
    "secrets",
    "script",
    "scripts",
    "init",
    "initdb",
    "entrypoint",
    "migrations",
    "plugins",
    "modules",
    "templates",
    "dashboards",
    "src",
];
const SETTING_EXTENSIONS: [&str; 27] = [
    "conf", "cnf", "cfg", "config", "ini", "toml", "yaml", "yml", "hcl", "xml", "acl", "env", "pem", "crt",
    "key", "sh", "bash", "py", "js", "mjs", "ts", "rb", "php", "lua", "sql", "so", "jar",
];
const SETTING_NAMES: [&str; 6] =
    ["myid", ".erlang.cookie", ".env", "enabled_plugins", "definitions.json", "package.json"];
/// Settings lie near the top, and a directory of uploads can have millions of entries below.
const MAX_DATA_DEPTH: usize = 2;
/// A list of the data ends after this many entries of one mount.
const MAX_LISTED_VISITS: usize = 200_000;

/// What a copy has in place of the data in the user's bind mounts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Data {
    /// Nothing.
    Empty,
    /// A copy.
    #[default]
    Copied,
}

/// What becomes of an entry in a copy without data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Kept,
    /// It exists with its owner and mode, but has no content.
    Emptied,
    Omitted,
}

/// What the entries of a directory are taken for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Zone {
    Code,
    Data {
        depth: usize,
    },
    Verbatim,
    /// The directory of a database, in which the project mounts something else too.
    Store,
}

/// Decides the fate of each file in the bind mounts of a project.
#[derive(Default)]
pub(super) struct Sieve {
    /// The source of each mount. `None` keeps everything.
    zones: Option<BTreeMap<PathBuf, Zone>>,
}

fn words(name: &str) -> impl Iterator<Item = String> {
    name.split(|c: char| !c.is_ascii_alphanumeric()).map(str::to_ascii_lowercase)
}

fn last_part(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn has_setting_word(name: &str) -> bool {
    words(name).any(|word| SETTING_WORDS.contains(&word.as_str()))
}

fn ends_in_data(word: &str) -> bool {
    word.ends_with("data") && !["metadata", "testdata"].contains(&word)
}

/// Returns whether the paths of a mount say that it is for data.
fn is_for_data(service: &Json, mount: &Json) -> bool {
    let target = Path::new(text(&mount["target"]));
    let source = source_of(mount);
    // Images often keep their application there, with its data beside it.
    let place = text(&mount["target"]).trim_start_matches("/usr/src/");
    if has_setting_word(place) || PROJECT_MARKERS.iter().any(|marker| source.join(marker).exists()) {
        return false;
    }
    let is_data_word = |word: String| ends_in_data(&word) || DATA_WORDS.contains(&word.as_str());
    let is_below_root = DATA_ROOTS.iter().any(|root| target.starts_with(root));
    let names_target = |variable: &str| Path::new(text(&service["environment"][variable])) == target;
    let is_named = data_signs().any(|sign| matches!(sign, DataSign::Variable(name) if names_target(name)));
    // Directories named `db` or `database` usually have a project's schema, so a source needs a plainer word.
    let has_data_source = words(last_part(&source)).any(|word| ends_in_data(&word));
    is_below_root || is_named || has_data_source || words(last_part(target)).any(is_data_word)
}

fn is_sqlite(path: &Path) -> bool {
    let name = last_part(path);
    let main = SQLITE_COMPANIONS.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name);
    let main = path.with_file_name(main);
    if !main.extension().is_some_and(|found| SQLITE_EXTENSIONS.iter().any(|known| found == *known))
        || !main.is_file()
    {
        return false;
    }
    let mut header = [0; SQLITE_HEADER.len()];
    File::open(main).and_then(|mut file| file.read_exact(&mut header)).is_ok() && header == *SQLITE_HEADER
}

fn is_cluster_state(path: &Path, found: &Metadata) -> bool {
    let may_be =
        last_part(path).ends_with(".conf") && found.is_file() && found.len() <= MAX_CLUSTER_FILE_BYTES;
    let is_state = |line: &str| {
        data_signs().any(|sign| matches!(sign, DataSign::StateLine(start) if line.starts_with(start)))
    };
    may_be && std::fs::read_to_string(path).is_ok_and(|text| text.lines().any(is_state))
}

fn is_setting(name: &str) -> bool {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    SETTING_EXTENSIONS.contains(&extension)
        || SETTING_NAMES.contains(&name)
        || name.contains("config")
        || name.contains("settings")
}

impl Sieve {
    /// Returns the sieve that takes the data out of the mounts of `project`.
    pub(super) fn of(project: &Json) -> Self {
        let mut zones = BTreeMap::new();
        for (_, service) in entries(&project["services"]) {
            for mount in list(&service["volumes"]).iter().filter(|mount| is_copyable(mount)) {
                let zone = zones.entry(source_of(mount)).or_insert(Zone::Code);
                if is_written(mount) && is_for_data(service, mount) {
                    *zone = Zone::Data { depth: 0 };
                }
            }
        }
        Sieve { zones: Some(zones) }
    }

    pub(super) fn keeps_data(&self) -> bool {
        self.zones.is_none()
    }

    /// Visits `root` and what lies below it, except inside a directory that is not kept. `visit` returns whether to
    /// go on.
    pub(super) fn walk(
        &self,
        root: &Path,
        mut visit: impl FnMut(&Path, &Metadata, Fate) -> io::Result<bool>,
    ) -> io::Result<()> {
        let mut waiting = vec![(root.to_owned(), Zone::Code)];
        while let Some((path, outer)) = waiting.pop() {
            let found = match path.symlink_metadata() {
                // The user's instance may be running.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                found => found?,
            };
            let (fate, zone) = self.judge(&path, &found, outer);
            if !visit(&path, &found, fate)? {
                break;
            }
            if found.is_dir() && fate == Fate::Kept {
                for entry in path.read_dir()? {
                    waiting.push((entry?.path(), zone));
                }
            }
        }
        Ok(())
    }

    /// Also returns the zone inside the entry.
    fn judge(&self, path: &Path, found: &Metadata, outer: Zone) -> (Fate, Zone) {
        let Some(zones) = &self.zones else { return (Fate::Kept, Zone::Verbatim) };
        let name = last_part(path);
        let of_mount = zones.get(path).copied();
        let leads_to_mount = || zones.keys().any(|source| source != path && source.starts_with(path));
        if outer == Zone::Store && of_mount.is_none() {
            return (if leads_to_mount() { Fate::Kept } else { Fate::Omitted }, outer);
        }
        if outer == Zone::Verbatim && of_mount.is_none() || found.is_symlink() {
            return (Fate::Kept, outer);
        }
        if !found.is_dir() {
            let is_database = is_sqlite(path);
            let is_data = is_database
                || data_signs().any(|sign| matches!(sign, DataSign::Ending(ending) if name.ends_with(ending)))
                || is_cluster_state(path, found)
                // What only the server may read is the server's.
                || matches!(outer, Zone::Data { .. }) && !(is_setting(name) && found.is_file() && File::open(path).is_ok());
            let fate = match of_mount {
                // SQLite takes an empty file for an empty database.
                Some(_) if is_database => Fate::Emptied,
                None if is_data => Fate::Omitted,
                _ => Fate::Kept,
            };
            return (fate, outer);
        }
        let zone = of_mount.unwrap_or_else(|| match outer {
            _ if LIBRARY_DIRS.contains(&name) => Zone::Verbatim,
            Zone::Data { .. } if has_setting_word(name) => Zone::Code,
            Zone::Data { depth } => Zone::Data { depth: depth + 1 },
            other => other,
        });
        let is_store_dir = data_signs().any(|sign| match sign {
            DataSign::Directory { name: dir, entry } => name == dir && path.join(entry).exists(),
            _ => false,
        });
        let is_store =
            data_signs().any(|sign| matches!(sign, DataSign::Marker(file) if path.join(file).is_file()));
        let fate = match zone {
            _ if is_store && leads_to_mount() => return (Fate::Kept, Zone::Store),
            _ if is_store => Fate::Emptied,
            Zone::Data { .. } if path.read_dir().is_err() => Fate::Emptied,
            _ if is_store_dir && of_mount.is_some() => Fate::Emptied,
            _ if is_store_dir => Fate::Omitted,
            Zone::Data { depth } if depth >= MAX_DATA_DEPTH && !leads_to_mount() => Fate::Emptied,
            _ => Fate::Kept,
        };
        (fate, zone)
    }

    /// Returns the places below `root` that have data: a mount for data as a whole, and elsewhere each database.
    pub(super) fn data_in(&self, root: &Path) -> BTreeSet<PathBuf> {
        let mut places = BTreeSet::new();
        let mut visits = 0;
        // The copy reports what cannot be read.
        let _ = self.walk(root, |path, found, fate| {
            let is_empty = match found.is_dir() {
                true => path.read_dir().is_ok_and(|mut entries| entries.next().is_none()),
                false => found.len() == 0,
            };
            if fate != Fate::Kept && !is_empty {
                let mut mounts =
                    path.ancestors().filter_map(|dir| Some((dir, self.zones.as_ref()?.get(dir)?)));
                let for_data = mounts.next().filter(|(_, zone)| matches!(zone, Zone::Data { .. }));
                places.insert(for_data.map_or(path, |(dir, _)| dir).to_owned());
            }
            visits += 1;
            Ok(visits < MAX_LISTED_VISITS)
        });
        places
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the files with content that a copy has, and the places with data. Each mount is `SOURCE:TARGET`.
    fn sift(mounts: &[&str], files: &[&str]) -> (Vec<String>, Vec<String>) {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap().join("project");
        for file in files {
            let path = root.join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            let content: &[u8] = match file {
                _ if file.contains("sqlite") => SQLITE_HEADER,
                _ if file.contains("nodes-") => {
                    b"a1 :0@0 myself,master
vars currentEpoch 0 lastVoteEpoch 0
"
                }
                _ => b"some content, but no database",
            };
            std::fs::write(path, content).unwrap();
        }
        let mounts = mounts.iter().map(|mount| mount.split_once(':').unwrap());
        let mounts = mounts
            .map(|(source, target)| json!({"type": "bind", "source": root.join(source), "target": target}));
        let sieve = Sieve::of(&json!({"services": {"app": {"volumes": Vec::from_iter(mounts)}}}));
        let name = |path: &Path| path.strip_prefix(&root).unwrap().display().to_string();
        let mut kept = Vec::new();
        let collect = |path: &Path, found: &Metadata, fate| {
            kept.extend((found.is_file() && fate == Fate::Kept).then(|| name(path)));
            Ok(true)
        };
        sieve.walk(&root, collect).unwrap();
        kept.sort();
        (kept, sieve.data_in(&root).iter().map(|path| name(path)).collect())
    }

    #[test]
    fn a_database_is_data_wherever_it_lies() {
        let files = [
            "app.py",
            "db.sqlite3",
            "db.sqlite3-wal",
            "geo.db",
            "member/views.py",
            "node_modules/zones/all.sqlite",
            "state/PG_VERSION",
            "state/postgresql.conf",
            "var/dump.rdb",
            "var/member/wal/0.wal",
        ];
        let (kept, data) = sift(&[".:/app"], &files);
        assert_eq!(kept, ["app.py", "geo.db", "member/views.py", "node_modules/zones/all.sqlite"]);
        assert_eq!(data, ["db.sqlite3", "db.sqlite3-wal", "state", "var/dump.rdb", "var/member"]);
    }

    #[test]
    fn a_mount_for_data_keeps_only_settings_and_scripts() {
        let files = [
            "redis/redis.conf",
            "redis/nodes-6379.conf",
            "redis/certs/ca",
            "redis/a/b/c/deep.conf",
            "shop-data/orders.json",
            "shop-data/config.json",
            "zk/myid",
            "zk/version-2/log.1",
        ];
        let (kept, data) = sift(&["redis:/data", "shop-data:/srv/shop", "zk:/var/lib/zookeeper"], &files);
        assert_eq!(kept, ["redis/certs/ca", "redis/redis.conf", "shop-data/config.json", "zk/myid"]);
        assert_eq!(data, ["redis", "shop-data", "zk"]);
    }

    #[test]
    fn init_scripts_and_their_input_are_copied_whatever_their_directory_is_called() {
        let files = ["data/a/b/seed/rows.csv", "data/log", "db/rows.csv", "seed-data/rows.csv"];
        let mounts =
            ["seed-data:/docker-entrypoint-initdb.d", "data:/data", "data/a/b/seed:/import", "db:/sql"];
        let (kept, data) = sift(&mounts, &files);
        assert_eq!(kept, ["data/a/b/seed/rows.csv", "db/rows.csv", "seed-data/rows.csv"]);
        assert_eq!(data, ["data"]);
    }

    #[test]
    fn a_name_alone_makes_no_checkout_or_mounted_script_data() {
        let files = [
            "data-service/Dockerfile",
            "data-service/a/b/main.go",
            "library/photo.jpg",
            "metadata/a/b/tables.json",
            "mongo/WiredTiger",
            "mongo/init.js",
            "mongo/journal/1",
        ];
        let mounts = [
            "data-service:/app",
            "library:/usr/src/app/upload",
            "metadata:/hasura-metadata",
            "mongo:/data/db",
            "mongo/init.js:/docker-entrypoint-initdb.d/init.js",
        ];
        let (kept, data) = sift(&mounts, &files);
        assert_eq!(
            kept,
            [
                "data-service/Dockerfile",
                "data-service/a/b/main.go",
                "metadata/a/b/tables.json",
                "mongo/init.js"
            ]
        );
        assert_eq!(data, ["library", "mongo"]);
    }
}
