//! A named process of a node, with the user and the environment that it runs in.

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::installed::matches;
use super::node::{ProcessSpec, Program};

/// The search path if the environment has none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// How to start one process of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Launch {
    /// The name that faults and messages use.
    pub name: String,
    /// The program with its arguments and files.
    pub spec: ProcessSpec,
    /// Directories to put in front of `PATH`. The name of one directory in each may end in `*`.
    pub path: Vec<String>,
    /// Whether the process gets the environment of Stormglass in addition to its own.
    pub inherit_env: bool,
    /// Whether the process must not see itself as root.
    pub non_root: bool,
}

impl Launch {
    /// The name of a node's main process.
    pub const SERVER: &str = "server";
    /// The name of the command that fills an empty data directory.
    pub const INIT: &str = "init";
    /// The user and group of a `non_root` process. Programs such as `initdb` need an ID that is in
    /// `/etc/passwd`, and this one is there even in a minimal container.
    pub const NOBODY: u32 = 65534;

    /// Creates the launch of a main process with default settings.
    pub fn server(spec: ProcessSpec) -> Self {
        Launch { name: Self::SERVER.to_owned(), spec, path: Vec::new(), inherit_env: true, non_root: false }
    }

    /// Applies `path` to the program and the environment. Call it on the machine that runs the process.
    ///
    /// # Errors
    /// Fails if a directory without `*` is missing, because another version of the program could run
    /// instead.
    pub fn resolved(&self) -> Result<ProcessSpec, String> {
        let mut spec = self.spec.clone();
        if self.path.is_empty() && self.inherit_env {
            return Ok(spec);
        }
        let mut dirs = Vec::new();
        for pattern in &self.path {
            let found = matches(pattern);
            if found.is_empty() && !pattern.contains('*') {
                return Err(format!("the directory {pattern} of `path` does not exist"));
            }
            dirs.extend(found);
        }
        let own = spec.env.iter().find(|(name, _)| name == "PATH").map(|(_, value)| OsString::from(value));
        let search = |inherits: bool| -> Vec<PathBuf> {
            let rest = own.clone().or(std::env::var_os("PATH").filter(|_| inherits));
            let rest = rest.unwrap_or_else(|| DEFAULT_PATH.into());
            dirs.iter().cloned().chain(std::env::split_paths(&rest)).collect()
        };
        let is_program = |file: &PathBuf| {
            file.is_absolute()
                && file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
        };
        if let Program::Path(program) = &mut spec.program
            && let Some(found) = search(true).iter().map(|dir| dir.join(&*program)).find(is_program)
        {
            *program = found;
        }
        if !self.path.is_empty() {
            let path = std::env::join_paths(search(self.inherit_env))
                .map_err(|_| "a directory of `path` contains `:`; list each one separately")?;
            spec.env.retain(|(name, _)| name != "PATH");
            spec.env.push(("PATH".to_owned(), path.to_string_lossy().into_owned()));
        }
        Ok(spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_prefers_the_highest_version_that_has_the_program() {
        let dir = tempfile::tempdir().unwrap();
        for file in ["db-9.6/serve", "db-15/serve", "db-17/client"].map(|file| dir.path().join(file)) {
            std::fs::create_dir(file.parent().unwrap()).unwrap();
            std::os::unix::fs::symlink("/bin/sh", file).unwrap();
        }
        let mut launch = Launch::server(ProcessSpec::new(Program::Path("serve".into()), Vec::new()));
        launch.path = ["other-*/bin", "db-*"].map(|it| format!("{}/{it}", dir.path().display())).into();
        assert_eq!(launch.resolved().unwrap().program, Program::Path(dir.path().join("db-15/serve")));
        launch.path.push(format!("{}/db-18", dir.path().display()));
        assert!(launch.resolved().unwrap_err().ends_with("db-18 of `path` does not exist"));
    }
}
