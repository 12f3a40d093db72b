//! The `[node]` table, which says how to start a server, and per-node overrides such as `[nodes.n1]`.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serving::internal::CollectTree;
use workloads::internal::{Field, FileError, Text};

use super::probes::Ready;
use super::restart::Restart;
use crate::adapter::service::RestartPolicy;
use crate::types::{Launch, RESERVED, StopSignal};

/// The size limit for `copy`. Files are copied before every start, possibly over a network.
const MAX_COPIED_BYTES: u64 = 256 << 20;

const MAX_PROCESSES: usize = 16;
const MAX_NAME_BYTES: usize = 32;
/// The default timeout for `init`.
const INIT_WITHIN: Duration = Duration::from_secs(120);

pub(super) const NODE_FIELDS: &[&str] = &[
    "command",
    "args",
    "env",
    "files",
    "logs",
    "ready",
    "stop",
    "init",
    "path",
    "inherit_env",
    "non_root",
    "process",
    "restart",
    "restart_delay",
];
const PROCESS_FIELDS: &[&str] =
    &["command", "args", "env", "ready", "stop", "before_server", "restart", "restart_delay"];

const SIGNALS: &[(&str, StopSignal)] =
    &[("SIGTERM", StopSignal::Terminate), ("SIGINT", StopSignal::Interrupt), ("SIGQUIT", StopSignal::Quit)];

/// The definition of a node, or of one of its further processes. In an override, unset fields are inherited from `[node]`.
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
    /// The command that fills an empty data directory.
    pub init: Option<Box<NodeDefinition>>,
    pub path: Option<Vec<Text>>,
    pub inherit_env: Option<bool>,
    pub non_root: Option<bool>,
    /// The `[node.process.NAME]` tables, in file order.
    pub processes: Vec<(String, NodeDefinition)>,
    pub before_server: Option<bool>,
    pub restart: Restart,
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
    /// Parses `[node]`, or an override of `common`.
    pub fn read(field: &Field, base_dir: &Path, common: &NodeDefinition) -> Result<Self, FileError> {
        Self::read_table(field.table(NODE_FIELDS)?, base_dir, common)
    }

    /// Parses the fields of a node in a table that may have others.
    pub(super) fn read_table(
        table: &Field,
        base_dir: &Path,
        common: &NodeDefinition,
    ) -> Result<Self, FileError> {
        let processes: Vec<_> =
            table.each_of("process", |name, field| process(name, field, base_dir, common))?;
        let added = processes.iter().filter(|(name, _)| common.process(name).is_none());
        if common.processes.len() + added.count() > MAX_PROCESSES {
            return Err(table.at.error(format!("a node can have at most {MAX_PROCESSES} named processes")));
        }
        Ok(NodeDefinition { processes, ..Self::of_table(table, base_dir)? })
    }

    fn of_table(table: &Field, base_dir: &Path) -> Result<Self, FileError> {
        let flag = |name| table.optional(name, Field::flag);
        let env = table.each_of("env", |name, field| Ok((name.to_owned(), field.text()?)))?;
        let files = table
            .each_of("files", |path, field| Ok((relative_path(path, field)?, file(field, base_dir)?)))?;
        Ok(NodeDefinition {
            command: table.text_of("command")?,
            args: table.texts_of("args")?,
            env: env.into_iter().collect_map(),
            files: files.into_iter().collect_map(),
            logs: table.optional("logs", logs)?,
            ready: table.optional("ready", Ready::read)?.flatten(),
            ready_within: table.optional("ready", Ready::within)?.flatten(),
            stop: table.optional("stop", |field| field.choice(SIGNALS))?,
            init: table.optional("init", |field| init(field).map(Box::new))?,
            path: table.texts_of("path")?,
            inherit_env: flag("inherit_env")?,
            non_root: flag("non_root")?,
            processes: Vec::new(),
            before_server: flag("before_server")?,
            restart: Restart::read(table)?,
        })
    }

    /// Parses `[node]`, in which `command` is required.
    pub fn read_common(field: &Field, base_dir: &Path) -> Result<Self, FileError> {
        let node = Self::read(field, base_dir, &Self::default())?;
        match node.command {
            Some(_) => Ok(node),
            None => Err(field.at.error("`command` is missing; set it to the server program")),
        }
    }

    /// Returns whether a start takes more than running the server's command.
    pub fn has_stages(&self) -> bool {
        self.init.is_some()
            || self.path.is_some()
            || self.inherit_env.or(self.non_root).is_some()
            || !self.processes.is_empty()
    }

    /// Returns the server and the other processes with their names.
    pub fn in_start_order(&self) -> impl Iterator<Item = (&str, &NodeDefinition)> {
        let side = |is_before: bool| {
            let all = self.processes.iter().map(|(name, process)| (name.as_str(), process));
            all.filter(move |(_, process)| process.before_server.unwrap_or(false) == is_before)
        };
        side(true).chain([(Launch::SERVER, self)]).chain(side(false))
    }

    /// Returns the processes that have a restart policy. That of the node applies to all of them.
    pub(super) fn restart_policies(&self) -> Vec<(String, RestartPolicy)> {
        let policy = |process: &NodeDefinition| process.restart.or(self.restart).policy();
        self.in_start_order()
            .filter_map(|(name, process)| Some((name.to_owned(), policy(process)?)))
            .collect()
    }

    fn process(&self, name: &str) -> Option<&NodeDefinition> {
        self.processes.iter().find(|(other, _)| other == name).map(|(_, process)| process)
    }

    /// Returns the templates of the command line, the environment and the files.
    pub fn templates(&self) -> impl Iterator<Item = &Text> {
        let files = self.files.values().filter_map(|file| match &file.content {
            Content::Template(text) => Some(text),
            Content::Copy(_) => None,
        });
        let processes = self.in_start_order().map(|(_, process)| process).chain(self.init.as_deref());
        let commands =
            processes.flat_map(|it| it.command.iter().chain(it.args.iter().flatten()).chain(it.env.values()));
        commands.chain(self.path.iter().flatten()).chain(files)
    }

    /// Applies this override on top of `common`.
    pub fn merged_with(&self, common: &NodeDefinition) -> NodeDefinition {
        fn merge<T: Clone>(
            common: &BTreeMap<String, T>,
            overrides: &BTreeMap<String, T>,
        ) -> BTreeMap<String, T> {
            common.iter().chain(overrides).map(|(name, value)| (name.clone(), value.clone())).collect_map()
        }
        let inherited = common.processes.iter().map(|(name, process)| {
            (name.clone(), self.process(name).map_or_else(|| process.clone(), |own| own.merged_with(process)))
        });
        let added = self.processes.iter().filter(|(name, _)| common.process(name).is_none()).cloned();
        NodeDefinition {
            command: self.command.clone().or_else(|| common.command.clone()),
            args: self.args.clone().or_else(|| common.args.clone()),
            env: merge(&common.env, &self.env),
            files: merge(&common.files, &self.files),
            logs: self.logs.clone().or_else(|| common.logs.clone()),
            ready: self.ready.clone().or_else(|| common.ready.clone()),
            ready_within: self.ready_within.or(common.ready_within),
            stop: self.stop.or(common.stop),
            init: self.init.clone().or_else(|| common.init.clone()),
            path: self.path.clone().or_else(|| common.path.clone()),
            inherit_env: self.inherit_env.or(common.inherit_env),
            non_root: self.non_root.or(common.non_root),
            processes: inherited.chain(added).collect(),
            before_server: self.before_server.or(common.before_server),
            restart: self.restart.or(common.restart),
        }
    }
}

/// Parses `[node.process.NAME]`, or an override of it.
fn process(
    name: &str,
    field: &Field,
    base_dir: &Path,
    common: &NodeDefinition,
) -> Result<(String, NodeDefinition), FileError> {
    check_name(name, field, "process")?;
    let table = field.table(PROCESS_FIELDS)?;
    if common.process(name).is_none() {
        table.required("command", "set it to the program of this process")?;
    }
    Ok((name.to_owned(), NodeDefinition::of_table(table, base_dir)?))
}

/// Validates the name of a process or a role, which `what` tells apart.
pub(super) fn check_name(name: &str, field: &Field, what: &str) -> Result<(), FileError> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    if !name.starts_with(|c: char| c.is_ascii_lowercase())
        || name.len() > MAX_NAME_BYTES
        || !name.chars().all(is_plain)
    {
        return Err(field.at.error(format!(
            "invalid {what} name; use up to {MAX_NAME_BYTES} lowercase letters, digits, - and _, starting with a letter"
        )));
    }
    if [Launch::SERVER, Launch::INIT].contains(&name) || node_name(name, field).is_ok() {
        return Err(field.at.error(format!(
            "`server`, `init` and the names of nodes are reserved; give the {what} another name"
        )));
    }
    Ok(())
}

/// Parses `init`: a shell script, a command, or a table with either and a timeout.
fn init(field: &Field) -> Result<NodeDefinition, FileError> {
    let within = Ready::within(field)?;
    let field = match field.is_table() {
        true => field
            .table(&["command", "within"])?
            .required("command", "set it to a script or a list of words")?,
        false => field,
    };
    let word = |text: &str| Text { text: text.to_owned(), location: field.at.clone() };
    let words =
        field.text().map(|script| vec![word("sh"), word("-ec"), script]).or_else(|_| field.texts())?;
    let (command, args) =
        words.split_first().ok_or_else(|| field.at.error("the command is empty; name a program"))?;
    Ok(NodeDefinition {
        command: Some(command.clone()),
        args: Some(args.to_vec()),
        ready_within: within.or(Some(INIT_WITHIN)),
        ..NodeDefinition::default()
    })
}

/// Validates a node name such as `n1`.
pub fn node_name(name: &str, field: &Field) -> Result<String, FileError> {
    let number = name.strip_prefix('n').and_then(|digits| digits.parse::<u32>().ok());
    match number {
        Some(number) if number > 0 && name == format!("n{number}") => Ok(name.to_owned()),
        _ => Err(field.at.error("invalid node name; expected n1, n2, and so on")),
    }
}

/// Checks that `path` stays inside the node's directory.
fn relative_path(path: &str, field: &Field) -> Result<String, FileError> {
    let mut steps = Path::new(path).components();
    if Path::new(path).starts_with(RESERVED) {
        return Err(field.at.error(format!("`{RESERVED}` is reserved for Stormglass; choose another name")));
    }
    if path.is_empty() || path.ends_with('/') || !steps.all(|step| matches!(step, Component::Normal(_))) {
        return Err(field.at.error(format!("`{path}` is not a path inside the node's directory")));
    }
    Ok(path.to_owned())
}

fn logs(field: &Field) -> Result<Vec<String>, FileError> {
    field.list()?.iter().map(|path| relative_path(path.string()?, path)).collect()
}

/// Parses a file entry: either a template string or a table.
fn file(field: &Field, base_dir: &Path) -> Result<FileDefinition, FileError> {
    if !field.is_table() {
        return Ok(FileDefinition { content: Content::Template(field.text()?), once: false });
    }
    let table = field.table(&["text", "copy", "once"])?;
    let once = table.flag_or("once", false)?;
    match (table.text_of("text")?, table.text_of("copy")?) {
        (Some(text), None) => Ok(FileDefinition { content: Content::Template(text), once }),
        (None, Some(copy)) => Ok(FileDefinition { content: Content::Copy(copied(&copy, base_dir)?), once }),
        _ => Err(field.at.error("expected either text = \"…\" or copy = \"PATH\"")),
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
