//! The `[node]` table, which says how to start a server, and per-node overrides such as `[nodes.n1]`.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use super::fields::{Field, FileError, Text};
use super::probes::Ready;
use crate::target::{RESERVED, StopSignal};

/// The size limit for `copy`. Files are copied before every start, possibly over a network.
const MAX_COPIED_BYTES: u64 = 256 << 20;

const SIGNALS: &[(&str, StopSignal)] =
    &[("SIGTERM", StopSignal::Terminate), ("SIGINT", StopSignal::Interrupt), ("SIGQUIT", StopSignal::Quit)];

/// The definition of a server process. In an override, unset fields are inherited from `[node]`.
#[derive(Clone, Debug, Default)]
pub struct NodeDefinition {
    pub command: Option<Text>,
    pub args: Option<Vec<Text>>,
    pub env: BTreeMap<String, Text>,
    pub files: BTreeMap<String, FileDefinition>,
    /// The log files that the server writes itself.
    pub logs: Option<Vec<String>>,
    pub ready: Option<Ready>,
    /// The timeout for becoming ready.
    pub ready_within: Option<Duration>,
    pub stop: Option<StopSignal>,
}

/// A file to create in the node's directory.
#[derive(Clone, Debug)]
pub struct FileDefinition {
    pub content: Content,
    pub once: bool,
}

#[derive(Clone, Debug)]
pub enum Content {
    Template(Text),
    /// A verbatim copy of this file.
    Copy(PathBuf),
}

impl NodeDefinition {
    /// Parses `[node]` or an override.
    pub fn read(field: &Field, base_dir: &Path) -> Result<Self, FileError> {
        let table = field.table_of(&["command", "args", "env", "files", "logs", "ready", "stop"])?;
        Ok(NodeDefinition {
            command: table.text("command")?,
            args: table.texts("args")?,
            env: table.each("env", |name, field| Ok((name.to_owned(), field.text()?)))?,
            files: table
                .each("files", |path, field| Ok((relative_path(path, field)?, file(field, base_dir)?)))?,
            logs: table.field("logs").map(|field| logs(&field)).transpose()?,
            ready: table.field("ready").map(|field| Ready::read(&field)).transpose()?,
            ready_within: table.field("ready").map(|field| Ready::within(&field)).transpose()?.flatten(),
            stop: table.field("stop").map(|field| field.one_of(SIGNALS)).transpose()?,
        })
    }

    /// Parses `[node]`, in which `command` is required.
    pub fn read_common(field: &Field, base_dir: &Path) -> Result<Self, FileError> {
        let node = Self::read(field, base_dir)?;
        match node.command {
            Some(_) => Ok(node),
            None => Err(field.location.error("`command` is missing; set it to the server program")),
        }
    }

    /// Returns the templates of the command line, the environment and the files.
    pub fn templates(&self) -> impl Iterator<Item = &Text> {
        let files = self.files.values().filter_map(|file| match &file.content {
            Content::Template(text) => Some(text),
            Content::Copy(_) => None,
        });
        self.command.iter().chain(self.args.iter().flatten()).chain(self.env.values()).chain(files)
    }

    /// Applies this override on top of `common`.
    pub fn merged_with(&self, common: &NodeDefinition) -> NodeDefinition {
        fn merge<T: Clone>(
            common: &BTreeMap<String, T>,
            overrides: &BTreeMap<String, T>,
        ) -> BTreeMap<String, T> {
            common.iter().chain(overrides).map(|(name, value)| (name.clone(), value.clone())).collect()
        }
        NodeDefinition {
            command: self.command.clone().or_else(|| common.command.clone()),
            args: self.args.clone().or_else(|| common.args.clone()),
            env: merge(&common.env, &self.env),
            files: merge(&common.files, &self.files),
            logs: self.logs.clone().or_else(|| common.logs.clone()),
            ready: self.ready.clone().or_else(|| common.ready.clone()),
            ready_within: self.ready_within.or(common.ready_within),
            stop: self.stop.or(common.stop),
        }
    }
}

/// Validates a node name such as `n1`.
pub fn node_name(name: &str, field: &Field) -> Result<String, FileError> {
    let number = name.strip_prefix('n').and_then(|digits| digits.parse::<u32>().ok());
    match number {
        Some(number) if number > 0 && name == format!("n{number}") => Ok(name.to_owned()),
        _ => Err(field.location.error("invalid node name; expected n1, n2, and so on")),
    }
}

/// Checks that `path` stays inside the node's directory.
fn relative_path(path: &str, field: &Field) -> Result<String, FileError> {
    let mut steps = Path::new(path).components();
    if Path::new(path).starts_with(RESERVED) {
        return Err(field
            .location
            .error(format!("`{RESERVED}` is reserved for Stormglass; choose another name")));
    }
    if path.is_empty() || path.ends_with('/') || !steps.all(|step| matches!(step, Component::Normal(_))) {
        return Err(field.location.error(format!("`{path}` is not a path inside the node's directory")));
    }
    Ok(path.to_owned())
}

fn logs(field: &Field) -> Result<Vec<String>, FileError> {
    field.list()?.iter().map(|path| relative_path(&path.text()?.text, path)).collect()
}

/// Parses a file entry: either a template string or a table.
fn file(field: &Field, base_dir: &Path) -> Result<FileDefinition, FileError> {
    if !field.is_table() {
        return Ok(FileDefinition { content: Content::Template(field.text()?), once: false });
    }
    let table = field.table_of(&["text", "copy", "once"])?;
    let once = table.flag("once")?;
    match (table.text("text")?, table.text("copy")?) {
        (Some(text), None) => Ok(FileDefinition { content: Content::Template(text), once }),
        (None, Some(copy)) => Ok(FileDefinition { content: Content::Copy(copied(&copy, base_dir)?), once }),
        _ => Err(field.location.error("expected either text = \"…\" or copy = \"PATH\"")),
    }
}

/// Resolves and checks the source of a `copy`.
fn copied(copy: &Text, base_dir: &Path) -> Result<PathBuf, FileError> {
    let path = base_dir.join(&copy.text);
    let read_error =
        |reason: String| copy.location.error(format!("cannot copy {}: {reason}", path.display()));
    let file =
        File::open(&path).and_then(|file| file.metadata()).map_err(|error| read_error(error.to_string()))?;
    match file.len() {
        _ if !file.is_file() => {
            Err(read_error("not a regular file; list the files of a directory one by one".to_owned()))
        }
        size if size > MAX_COPIED_BYTES => {
            Err(read_error(format!("its size of {size} bytes exceeds the limit of {MAX_COPIED_BYTES}")))
        }
        _ => Ok(path),
    }
}
