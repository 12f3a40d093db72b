//! The options that configure a target for a run.

use std::time::Duration;

use serde::Serialize;
use thiserror::Error;

/// The configuration of a target for one run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TargetOptions {
    /// The names of the seeded bugs to enable.
    pub bugs: Vec<String>,
    /// The target-specific options from `--opt`, as names and values.
    pub options: Vec<(String, String)>,
    /// The initial number of nodes.
    pub nodes: usize,
    /// The seed of the run, which also seeds the servers.
    pub seed: u64,
    /// The timeout for one operation, after which its outcome is unknown.
    pub op_timeout: Duration,
}

impl TargetOptions {
    /// Returns the value of an option. If it was given several times, the last one counts.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.options.iter().rfind(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of an option that must be one of the names in `all`.
    pub(crate) fn choice<T: Copy>(&self, name: &str, all: &[(&str, T)]) -> Result<Option<T>, OptionError> {
        let Some(given) = self.get(name) else { return Ok(None) };
        let known = || all.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        let found = all.iter().find(|(name, _)| *name == given).map(|(_, value)| Some(*value));
        found.ok_or_else(|| OptionError {
            reason: format!("--opt {name}={given}: expected one of: {}", known()),
        })
    }
}

/// An option that a target accepts with `--opt`.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TargetOption<'a> {
    /// The name before the `=`.
    pub name: &'a str,
    /// The help text, including the allowed values and the default.
    pub summary: &'a str,
    /// Whether the value must be kept out of stored results.
    pub secret: bool,
}

impl<'a> TargetOption<'a> {
    /// Creates an option that is not secret.
    pub const fn new(name: &'a str, summary: &'a str) -> Self {
        TargetOption { name, summary, secret: false }
    }
}

/// An error in the configuration of a target.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct OptionError {
    /// The offending option or file, the cause and the remedy.
    pub reason: String,
}

/// The protocol of existing servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One Redis server, or several from the same deployment.
    Redis,
    /// Members of one etcd cluster.
    Etcd,
}
