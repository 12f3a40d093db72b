//! Builds a `stormglass drive` command.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What a test deploys. The name or path of a target converts into its default options.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[must_use = "pass the options to `Storm::start`"]
pub struct Options {
    program: PathBuf,
    target: PathBuf,
    flags: BTreeMap<&'static str, OsString>,
    args: Vec<OsString>,
}

impl<T: AsRef<Path>> From<T> for Options {
    fn from(target: T) -> Self {
        Options::new(target.as_ref())
    }
}

impl Options {
    /// Takes a built-in target such as `redis`, a target file, or a Compose file or directory.
    /// It can also name built-in and running servers, as in `db=postgres cache=env:REDIS_URL pay=127.0.0.1:8123`.
    pub fn new(target: impl Into<PathBuf>) -> Self {
        let named = std::env::var_os("STORMGLASS").filter(|path| !path.is_empty());
        let program = named.unwrap_or_else(|| "stormglass".into());
        Options { program: program.into(), target: target.into(), flags: BTreeMap::new(), args: Vec::new() }
    }

    /// Sets the program. The default is `$STORMGLASS`, or else `stormglass` in `PATH`.
    pub fn program(self, path: impl Into<PathBuf>) -> Self {
        Options { program: path.into(), ..self }
    }

    /// Runs a workload in the background, by name or from a file.
    pub fn workload(self, workload: &str) -> Self {
        self.set("--workload", workload)
    }

    /// Sets the number of nodes. A built-in target has one by default.
    pub fn nodes(self, count: usize) -> Self {
        self.set("--nodes", count.to_string())
    }

    /// Announces the faults that need preparation or consent, separated by commas. It injects nothing.
    pub fn faults(self, list: &str) -> Self {
        self.set("--faults", list)
    }

    /// Sets an option of the target or the workload.
    pub fn option(self, name: &str, value: impl Display) -> Self {
        self.args([format!("--opt={name}={value}")])
    }

    /// Sets the directory in which runs are stored.
    pub fn out(self, dir: impl Into<PathBuf>) -> Self {
        self.set("--out", dir.into())
    }

    /// Stores the run even if nothing fails.
    pub fn keep(self) -> Self {
        self.args(["--keep"])
    }

    /// Makes warnings about faults fail the test.
    pub fn strict(self) -> Self {
        self.args(["--strict"])
    }

    /// Lets a test pass although nothing could notice its fault, as when it proves that a cache answers.
    pub fn not_strict(self) -> Self {
        self.args(["--strict=false"])
    }

    /// Allows the errors that contain this text, if the server only logs them and survives. It can be repeated.
    pub fn log_ignore(self, text: &str) -> Self {
        self.args([format!("--log-ignore={text}")])
    }

    /// Adds other arguments of `stormglass run`.
    pub fn args(mut self, args: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    fn set(mut self, flag: &'static str, value: impl Into<OsString>) -> Self {
        self.flags.insert(flag, value.into());
        self
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("drive").arg(&self.target).args(&self.args);
        for (flag, value) in &self.flags {
            command.arg(flag).arg(value);
        }
        command
    }
}
