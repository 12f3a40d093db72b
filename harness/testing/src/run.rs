//! Builds and executes a `stormglass run` command.

use std::ffi::OsString;
use std::fmt::Display;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::Outcome;
use crate::error::Error;

/// The settings of a run. Those that are not set have the defaults of `stormglass run`.
#[derive(Clone, Debug)]
#[must_use = "a run starts only with `run`"]
pub struct Run {
    program: PathBuf,
    target: PathBuf,
    flags: Vec<(&'static str, OsString)>,
    args: Vec<OsString>,
}

impl Run {
    /// Prepares a run of a target file or a built-in target.
    pub fn new(target: impl Into<PathBuf>) -> Self {
        let program = std::env::var_os("STORMGLASS").unwrap_or_else(|| "stormglass".into());
        Run { program: program.into(), target: target.into(), flags: Vec::new(), args: Vec::new() }
    }

    /// Sets the program. The default is `$STORMGLASS`, or else `stormglass` in `PATH`.
    pub fn program(self, path: impl Into<PathBuf>) -> Self {
        Run { program: path.into(), ..self }
    }

    /// Sets the workload, by name or as a file.
    pub fn workload(self, workload: &str) -> Self {
        self.set("--workload", workload)
    }

    /// Sets the number of nodes.
    pub fn nodes(self, count: usize) -> Self {
        self.set("--nodes", count.to_string())
    }

    /// Sets the faults, such as `partition,kill`. The run fails if the machine cannot inject one of them.
    pub fn faults(self, list: &str) -> Self {
        self.set("--faults", list)
    }

    /// Sets the duration of the load.
    pub fn time_limit(self, limit: Duration) -> Self {
        self.set("--time-limit", format!("{}ms", limit.as_millis()))
    }

    /// Sets the seed.
    pub fn seed(self, seed: u64) -> Self {
        self.set("--seed", seed.to_string())
    }

    /// Sets the directory in which runs are stored.
    pub fn out(self, dir: impl Into<PathBuf>) -> Self {
        self.set("--out", dir.into())
    }

    /// Sets an option of the target or the workload.
    pub fn option(self, name: &str, value: impl Display) -> Self {
        self.args([format!("--opt={name}={value}")])
    }

    /// Adds other arguments of `stormglass run`, such as `["--rate", "200"]`.
    pub fn args(mut self, args: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    fn set(mut self, flag: &'static str, value: impl Into<OsString>) -> Self {
        self.flags.retain(|(other, _)| *other != flag);
        self.flags.push((flag, value.into()));
        self
    }

    /// Starts the cluster, injects the faults under load, and waits for the verdict.
    ///
    /// # Errors
    /// Fails if there is no verdict. A violation is not an error; see [`Outcome::assert_valid`].
    pub fn run(&self) -> Result<Outcome, Error> {
        let mut command = Command::new(&self.program);
        command.arg("run").arg(&self.target).arg("--json").args(&self.args);
        for (flag, value) in &self.flags {
            command.arg(flag).arg(value);
            command.args((*flag == "--faults").then_some("--require-faults"));
        }
        Outcome::of(&command.output().map_err(|error| Error::Start(self.program.clone(), error))?)
    }
}
