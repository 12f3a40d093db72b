//! Finds the files that a suite refers to, so that a ConfigMap can carry them to the pods.
//!
//! Commands and templates are free text. Every word in them that is the relative path of a file counts as
//! a reference. Absolute paths refer to the image.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use targets::user_file::{self, CONFIG_MIB};
use toml::Value;

use crate::drivers::suite::Suite;
use crate::engine::secrets::{mask_command, without_secrets};
use crate::engine::workload_file::split_reference;

/// The capacity of a ConfigMap.
const MAX_BYTES: u64 = 1 << 20;
/// The maximum number of files, and of entries below the included directories. Every pod lists them.
const MAX_FILES: usize = 1_000;
const USE_IMAGE: &str = "copy the project into the image and pass --workdir DIR";

/// A file for the pods.
pub(super) struct File {
    /// The path below the directory that contains all files.
    pub(super) path: String,
    pub(super) bytes: Vec<u8>,
    pub(super) is_executable: bool,
}

/// The files for the pods, in the same relative positions as on this machine.
#[derive(Default)]
pub(super) struct Bundle {
    pub(super) files: Vec<File>,
    /// The current directory, below the directory that contains all files.
    pub(super) current_dir: String,
    /// The suite file, as seen from the current directory.
    pub(super) suite: String,
}

fn current_dir() -> Result<PathBuf, String> {
    std::env::current_dir().map_err(|error| format!("cannot read the current directory: {error}"))
}

impl Bundle {
    /// Returns no files, for an image that has a copy of the current directory.
    pub(super) fn in_image(file: &Path) -> Result<Self, String> {
        let cwd = current_dir()?;
        Ok(Bundle { suite: relative(&cwd, &normal(&cwd.join(file)))?, ..Bundle::default() })
    }

    /// Reads the suite `file`, the files that it refers to, and `include`.
    pub(super) fn gather(file: &Path, suite: &Suite, include: &[PathBuf]) -> Result<Self, String> {
        let cwd = current_dir()?;
        let file = cwd.join(file);
        let found = References::of(&cwd, &file, suite);
        let included = walk(include.iter().map(|path| cwd.join(path)).collect())?;
        let paths: BTreeMap<_, _> =
            found.files.iter().chain(&included).map(|path| (normal(path), path)).collect();
        if paths.len() > MAX_FILES {
            return Err(format!("the suite needs more than {MAX_FILES} files; {USE_IMAGE}"));
        }
        let root = cwd.ancestors().find(|dir| paths.keys().all(|path| path.starts_with(dir))).unwrap_or(&cwd);
        let sizes = paths.iter().filter_map(|(place, path)| Some((path.metadata().ok()?.len(), place)));
        if sizes.clone().map(|(size, _)| size).sum::<u64>() > MAX_BYTES
            && let Some((size, place)) = sizes.max()
        {
            let (name, kib) = (relative(&cwd, place)?, size / 1024);
            return Err(format!(
                "the suite's files exceed the 1 MiB of a ConfigMap ({name} has {kib} KiB); {USE_IMAGE}"
            ));
        }
        let mut files = Vec::new();
        for (place, path) in &paths {
            let name = relative(&cwd, place)?;
            let Some(metadata) = path.metadata().ok().filter(std::fs::Metadata::is_file) else {
                return Err(format!("cannot send {name} to the pods; it must be a regular file"));
            };
            let bytes = std::fs::read(path).map_err(|error| format!("cannot read {name}: {error}"))?;
            let is_secret = found.with_password.contains(place)
                || has_password("", &read_toml(path))
                || place.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".env"))
                || String::from_utf8_lossy(&bytes).contains("PRIVATE KEY-----");
            if is_secret && !include.iter().any(|path| normal(&cwd.join(path)) == *place) {
                return Err(format!(
                    "{name} seems to hold a password or a key, which a ConfigMap does not protect; use `env:NAME` \
                     with --env-secret, or pass --include {name} to send it anyway"
                ));
            }
            files.push(File {
                path: relative(root, place)?,
                bytes,
                is_executable: metadata.permissions().mode() & 0o100 != 0,
            });
        }
        Ok(Bundle { files, current_dir: relative(root, &cwd)?, suite: relative(&cwd, &normal(&file))? })
    }
}

#[derive(Default)]
struct References {
    files: BTreeSet<PathBuf>,
    with_password: BTreeSet<PathBuf>,
}

impl References {
    fn of(cwd: &Path, file: &Path, suite: &Suite) -> Self {
        let mut found = References::default();
        found.files.insert(file.to_owned());
        for words in suite.cases.iter().flat_map(|case| [&case.run, &case.control]) {
            if without_secrets(words) != *words {
                found.with_password.insert(normal(file));
            }
            let mut flag = "";
            for word in words.iter().flat_map(|word| word.splitn(2, '=')) {
                // The suite has resolved the paths of the files beside it.
                let (place, _) = split_reference(word.strip_prefix("-w").unwrap_or(word));
                let is_beside = file.parent().is_some_and(|dir| Path::new(place).starts_with(dir));
                if place.ends_with(".toml")
                    && (is_beside || !place.starts_with('/'))
                    && cwd.join(place).is_file()
                {
                    found.files.insert(cwd.join(place));
                }
                match flag {
                    "--schedule" | "--opt-file" | "--fault-file" | "--identity" => found.add(cwd, word),
                    "--metrics-file" => {}
                    _ => found.add_words(cwd, word),
                }
                flag = word;
            }
        }
        // Target, workload, option and fault files name further files, relative to themselves.
        for file in found.files.clone() {
            found.add_value(&file, "", &read_toml(&file));
        }
        found
    }

    fn add(&mut self, dir: &Path, path: &str) {
        if !path.starts_with('/') && dir.join(path).is_file() {
            self.files.insert(dir.join(path));
        }
    }

    fn add_words(&mut self, dir: &Path, text: &str) {
        // `{{ here }}/a` becomes `a`.
        for part in text.split("}}/") {
            let quoted = part.split(['\'', '"']);
            let words = part.split(|c: char| c.is_whitespace() || "=,;'\"()<>|&".contains(c));
            quoted.chain(words).filter(|word| word.contains(['.', '/'])).for_each(|word| self.add(dir, word));
        }
    }

    fn add_value(&mut self, file: &Path, key: &str, value: &Value) {
        let dir = file.parent().unwrap_or(file);
        match value {
            Value::Table(table) => table.iter().for_each(|(key, value)| self.add_value(file, key, value)),
            Value::Array(values) => values.iter().for_each(|value| self.add_value(file, key, value)),
            Value::String(text) => {
                match key {
                    "copy" => self.add(dir, text),
                    // Descriptions, and the commands of cases, which `--only` may have left out.
                    "title" | "name" | "summary" | "precedent" | "run" | "control" | "targets" => {}
                    _ => self.add_words(dir, text),
                }
            }
            _ => {}
        }
    }
}

fn read_toml(file: &Path) -> Value {
    let text = user_file::read_text(file, CONFIG_MIB).unwrap_or_default();
    Value::Table(toml::from_str(&text).unwrap_or_default())
}

fn has_password(key: &str, value: &Value) -> bool {
    let text = match value {
        Value::Table(table) => return table.iter().any(|(key, value)| has_password(key, value)),
        Value::Array(values) => return values.iter().any(|value| has_password(key, value)),
        other => other.as_str().unwrap_or_default(),
    };
    let is_reference =
        text.is_empty() || text.starts_with("env:") || text.starts_with("file:") || text.contains("{{");
    let masked = match key {
        "endpoint" | "endpoints" => targets::endpoints::redact(text),
        _ => mask_command(text),
    };
    let is_secret_key = ["password", "_token", "secret"].iter().any(|end| key.to_lowercase().ends_with(end));
    !is_reference && (is_secret_key || masked != text && !text.contains(":$"))
}

/// Returns the files at or below `paths`, without hidden entries such as `.git`.
fn walk(mut paths: Vec<PathBuf>) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for _ in 0..=MAX_FILES {
        let Some(path) = paths.pop() else { return Ok(files) };
        let fail = |error| format!("--include {}: {error}", path.display());
        if !path.metadata().map_err(fail)?.is_dir() {
            files.push(path);
            continue;
        }
        for entry in path.read_dir().map_err(fail)? {
            let name = entry.map_err(fail)?.file_name();
            if !name.as_encoded_bytes().starts_with(b".") {
                paths.push(path.join(name));
            }
        }
    }
    Err(format!("--include names more than {MAX_FILES} files and directories; {USE_IMAGE}"))
}

/// Resolves `..` without following symlinks, since the pods get copies in their place.
fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}

fn relative(from: &Path, to: &Path) -> Result<String, String> {
    let path = |(up, dir): (usize, &Path)| Some("../".repeat(up) + to.strip_prefix(dir).ok()?.to_str()?);
    from.ancestors()
        .enumerate()
        .find_map(path)
        .ok_or_else(|| format!("the name {} is not UTF-8; rename it", to.display()))
}
