//! What a world stands on: made before the program has a second thread, and what the world is then
//! made on.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use serde::Serialize;
use serde_json::{Value as Json, json};
use tokio::runtime::Runtime;

use super::Environment;
use super::docker::{self, CleanupProcess};
use super::endpoints;
use super::local::{self, LocalOptions};
use super::ssh::{self, SshHost, SshNode, SshOptions};
use crate::nemesis::FaultClass;
use crate::nodes::OnCrash;
use crate::nodes::cluster::futures_all;
use crate::run::Interrupt;
use crate::sandbox::{self, Sandbox};

#[doc(hidden)]
pub use crate::compat::faults::config::*;

/// Where the nodes of a run are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum BackendKind {
    /// Sandboxed processes on this machine
    Local,
    /// Docker containers
    Docker,
    /// Remote hosts, given with --node
    Ssh,
    /// Existing servers, given with --endpoint
    #[value(skip)]
    Endpoints,
}

impl BackendKind {
    /// Returns the name used on the command line and in stored runs.
    pub const fn name(self) -> &'static str {
        match self {
            BackendKind::Local => "local",
            BackendKind::Docker => "docker",
            BackendKind::Ssh => "ssh",
            BackendKind::Endpoints => "endpoints",
        }
    }
}

/// Which kind of nodes a run wants.
#[derive(Clone, Debug)]
pub enum Backend {
    /// Sandboxed processes on this machine.
    Local(LocalOptions),
    /// Containers.
    Docker(docker::Options),
    /// Real hosts, one for each node.
    Ssh {
        /// Where they are.
        hosts: Vec<SshHost>,
        /// How they are used.
        options: SshOptions,
    },
    /// Servers that are there already.
    Endpoints,
}

/// What a world stands on.
pub enum PreparedBackend {
    /// Namespaces that we are in.
    Sandbox(Sandbox, LocalOptions),
    /// A process that removes containers after us.
    Docker(CleanupProcess, docker::Options),
    /// Nothing of ours: hosts clean up when they hear no more of us.
    Ssh(Vec<SshHost>, SshOptions),
    /// Nothing at all.
    Endpoints,
}

type AnyError = Box<dyn std::error::Error>;

impl Backend {
    /// The name on the command line.
    pub const fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// Returns the kind of this backend, without its options.
    pub const fn kind(&self) -> BackendKind {
        match self {
            Backend::Local(_) => BackendKind::Local,
            Backend::Docker(_) => BackendKind::Docker,
            Backend::Ssh { .. } => BackendKind::Ssh,
            Backend::Endpoints => BackendKind::Endpoints,
        }
    }

    /// What hosts know to be missing there for faults of these classes: class, host and reason of each.
    /// Other nodes were asked when the faults were planned.
    ///
    /// # Errors
    /// When a host cannot be asked.
    pub fn missing(&self, classes: &[FaultClass]) -> Result<Vec<(FaultClass, String)>, AnyError> {
        let Backend::Ssh { hosts, options } = self else { return Ok(Vec::new()) };
        if classes.is_empty() {
            return Ok(Vec::new());
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let asked = hosts.iter().map(async |host| (host, ssh::examine(host, options).await));
        let mut missing = Vec::new();
        for (host, found) in runtime.block_on(futures_all(asked)) {
            let found = found?;
            let faults = found["faults"].as_array().into_iter().flatten();
            missing.extend(faults.filter_map(|fault| {
                let class = FaultClass::named(fault["fault"].as_str()?)?;
                // Why not of disks is known without asking, and of clocks the host's own will do if it may.
                let is_known = class == FaultClass::Disk;
                let has_other_means = class == FaultClass::Clock && options.host_clock.is_some();
                let is_relevant = classes.contains(&class) && !is_known && !has_other_means;
                is_relevant.then_some((class, format!("{host} {}", fault["missing"].as_str()?)))
            }));
        }
        missing.sort();
        missing.dedup_by_key(|(class, _)| *class);
        Ok(missing)
    }

    /// Prepares the ground. `out` is where results are written, and must stay visible.
    ///
    /// Must be called before the program has a second thread.
    ///
    /// # Errors
    /// When this machine does not let us.
    pub fn prepare(&self, out: &Path) -> Result<PreparedBackend, AnyError> {
        Ok(match self {
            Backend::Local(options) => {
                let dirs = [Some(out), options.capture.as_deref()].into_iter().flatten();
                let keep_visible: Vec<PathBuf> = dirs.map(Path::to_owned).collect();
                for dir in &keep_visible {
                    // Only what exists by now stays shared below /tmp. The code that writes there reports failures.
                    let _ = std::fs::create_dir_all(dir);
                }
                let sandbox = sandbox::enter(&sandbox::Options { keep_visible })?;
                PreparedBackend::Sandbox(sandbox, options.clone())
            }
            Backend::Docker(options) => PreparedBackend::Docker(CleanupProcess::start()?, options.clone()),
            Backend::Ssh { hosts, options } => PreparedBackend::Ssh(hosts.clone(), options.clone()),
            Backend::Endpoints => PreparedBackend::Endpoints,
        })
    }
}

impl PreparedBackend {
    /// The same in words, for the record.
    pub fn record(&self) -> Json {
        match self {
            PreparedBackend::Sandbox(sandbox, _) => json!(sandbox),
            PreparedBackend::Docker(..) | PreparedBackend::Ssh(..) | PreparedBackend::Endpoints => Json::Null,
        }
    }

    /// Makes the world. `nodes` are names and the nodes' folders here, by absolute path.
    ///
    /// # Errors
    /// Whatever kept it from being made; what was made until then is gone again.
    pub fn create_environment(
        self,
        nodes: &[(String, PathBuf)],
        on_crash: &OnCrash,
        runtime: &Runtime,
        interrupt: &Interrupt,
    ) -> Result<Environment, AnyError> {
        let names = nodes.iter().map(|(name, dir)| (name.as_str(), dir.as_path()));
        Ok(match self {
            PreparedBackend::Sandbox(_, options) => local::create(names, &options, on_crash)?,
            PreparedBackend::Docker(cleanup, options) => {
                runtime.block_on(interrupt.or(docker::create(&options, cleanup, names, on_crash)))?
            }
            PreparedBackend::Ssh(hosts, options) => {
                let nodes: Vec<SshNode<'_>> =
                    names.zip(&hosts).map(|((name, dir), host)| SshNode { name, host, dir }).collect();
                runtime.block_on(interrupt.or(ssh::create(&nodes, &options, on_crash)))?
            }
            PreparedBackend::Endpoints => endpoints::create(names),
        })
    }
}
