//! The addresses, server process and status of a node.

use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use checkers::Name;
use serde::{Deserialize, Serialize};

/// The name and addresses of a node.
#[derive(Clone, Debug)]
pub struct NodeAddress {
    /// The node name, such as `n1`.
    pub name: Name,
    /// The address that other nodes use. Network faults apply to this network.
    pub peer: IpAddr,
    /// The address for clients and control requests.
    pub client: IpAddr,
    /// The file that receives the server's output, if the harness can read it directly.
    pub log: Option<PathBuf>,
}

/// The program that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Program {
    /// The Stormglass binary in server mode.
    Own,
    /// A program installed on the machine that runs the server.
    Path(PathBuf),
    /// A local file that is uploaded to the machine that runs the server.
    Brought(PathBuf),
}

/// The description of a server process. It runs in the node's directory and keeps its data under
/// `data/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSpec {
    /// The program to run.
    pub program: Program,
    /// The arguments, without the program name.
    pub args: Vec<String>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// The files to create in the node's directory before the start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<NodeFile>,
    /// The signal for a graceful shutdown.
    #[serde(default, skip_serializing_if = "StopSignal::is_default")]
    pub stop: StopSignal,
}

impl ProcessSpec {
    /// Creates a process with no extra environment or files, and the default stop signal.
    pub fn new(program: Program, args: Vec<String>) -> Self {
        ProcessSpec { program, args, env: Vec::new(), files: Vec::new(), stop: StopSignal::default() }
    }
}

/// A file to create before a server starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFile {
    /// The path relative to the node's directory. It must not contain `..`.
    pub path: String,
    /// The source of the file's contents.
    pub content: FileContent,
    /// Whether to write the file only if it is missing or empty. Set this for files that the server
    /// rewrites and needs after a restart.
    pub once: bool,
}

/// The contents of a [`NodeFile`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileContent {
    /// Literal text.
    Text(String),
    /// A copy of a local file, including its permissions. It is uploaded if the server is remote.
    Copy(PathBuf),
    /// A symlink to `server.log`, so that a log which the server writes itself is collected too.
    Log,
}

/// The default timeout for a server to become ready.
pub const READY_WITHIN: Duration = Duration::from_secs(15);
/// The subdirectory of a node's directory that is reserved for Stormglass.
pub const RESERVED: &str = ".stormglass";
/// The subdirectory for files with secrets. Other users cannot enter it, and it is not fetched from hosts.
pub(crate) const PRIVATE_DIR: &str = ".stormglass/private";
/// The file in a node's directory that receives the server's output.
const SERVER_LOG: &str = "server.log";

impl NodeFile {
    /// Creates the file and its parent directories under `dir`, subject to [`once`](Self::once).
    ///
    /// # Errors
    /// Fails on an I/O error, or if the path leaves `dir`.
    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        if !Path::new(&self.path).components().all(|step| matches!(step, Component::Normal(_))) {
            return Err(std::io::Error::other("the path is outside the node's directory"));
        }
        let path = dir.join(&self.path);
        // A power failure may have left an empty file.
        if self.once && path.metadata().is_ok_and(|file| file.len() > 0) {
            return Ok(());
        }
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        // The mode of the file itself would not survive a rewrite by the server.
        if Path::new(&self.path).starts_with(PRIVATE_DIR) {
            std::fs::set_permissions(dir.join(PRIVATE_DIR), std::fs::Permissions::from_mode(0o700))?;
        }
        match &self.content {
            FileContent::Text(text) => std::fs::write(&path, text)?,
            FileContent::Copy(from) => {
                // Unlink first, because a read-only or running file cannot be overwritten.
                match std::fs::remove_file(&path) {
                    Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
                    _ => drop(std::fs::copy(from, &path)?),
                }
            }
            // Keep the existing link, or the file that the server replaced it with.
            FileContent::Log if path.symlink_metadata().is_ok() => {}
            FileContent::Log => {
                let up = "../".repeat(Path::new(&self.path).components().count() - 1);
                std::os::unix::fs::symlink(format!("{up}{SERVER_LOG}"), &path)?;
            }
        }
        Ok(())
    }
}

/// The signal that shuts a server down gracefully.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopSignal {
    /// SIGTERM, which most servers handle.
    #[default]
    Terminate,
    /// SIGINT, which makes PostgreSQL stop without waiting for its clients.
    Interrupt,
    /// SIGQUIT, for servers that use it as their shutdown signal.
    Quit,
}

impl StopSignal {
    fn is_default(&self) -> bool {
        *self == StopSignal::default()
    }
}

/// The status that a node reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeStatus {
    /// Whether the node claims to be the primary (leader).
    pub primary: bool,
    /// The current term or epoch, if the system has one.
    pub term: Option<u64>,
    /// The primary according to this node, if it knows one.
    pub leader: Option<String>,
    /// The position of the last applied change, if the system reports one.
    pub applied: Option<u64>,
}

#[cfg(test)]
mod tests {
    use std::fs::{File, read_to_string};
    use std::io::Write;

    use super::*;

    #[test]
    fn extra_log_files_are_redirected_to_the_server_log() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(SERVER_LOG), "printed\n").unwrap();
        for (path, line) in [("own.log", "first"), ("data/logs/own.log", "second"), ("own.log", "third")] {
            let log = NodeFile { path: path.to_owned(), content: FileContent::Log, once: false };
            log.write(dir.path()).unwrap();
            let mut log = File::options().append(true).create(true).open(dir.path().join(path)).unwrap();
            writeln!(log, "{line}").unwrap();
        }
        assert_eq!(read_to_string(dir.path().join(SERVER_LOG)).unwrap(), "printed\nfirst\nsecond\nthird\n");
    }
}
