//! What a world stands on: made before the program has a second thread, and what the world is then
//! made on.

use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};
use tokio::runtime::Runtime;

use super::World;
use super::docker::{self, Caretaker};
use super::endpoints;
use super::local::{self, LocalOptions};
use super::ssh::{self, SshHost, SshNode, SshOptions};
use crate::nemesis::FaultClass;
use crate::nodes::OnCrash;
use crate::nodes::cluster::futures_all;
use crate::run::Interrupt;
use crate::sandbox::{self, Sandbox};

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
pub enum Ground {
    /// Namespaces that we are in.
    Sandbox(Sandbox, LocalOptions),
    /// A process that removes containers after us.
    Docker(Caretaker, docker::Options),
    /// Nothing of ours: hosts clean up when they hear no more of us.
    Ssh(Vec<SshHost>, SshOptions),
    /// Nothing at all.
    Endpoints,
}

type AnyError = Box<dyn std::error::Error>;

impl Backend {
    /// The name on the command line.
    pub const fn name(&self) -> &'static str {
        match self {
            Backend::Local(_) => "local",
            Backend::Docker(_) => "docker",
            Backend::Ssh { .. } => "ssh",
            Backend::Endpoints => "endpoints",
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
                let is_news = classes.contains(&class) && !is_known && !has_other_means;
                is_news.then_some((class, format!("{host} {}", fault["missing"].as_str()?)))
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
    pub fn prepare(&self, out: &Path) -> Result<Ground, AnyError> {
        Ok(match self {
            Backend::Local(options) => {
                let folders = [Some(out), options.capture.as_deref()].into_iter().flatten();
                let keep_visible: Vec<PathBuf> = folders.map(Path::to_owned).collect();
                for folder in &keep_visible {
                    // Only what exists by now stays shared below /tmp. The code that writes there reports failures.
                    let _ = std::fs::create_dir_all(folder);
                }
                let sandbox = sandbox::enter(&sandbox::Options { keep_visible })?;
                Ground::Sandbox(sandbox, options.clone())
            }
            Backend::Docker(options) => Ground::Docker(Caretaker::start()?, options.clone()),
            Backend::Ssh { hosts, options } => Ground::Ssh(hosts.clone(), options.clone()),
            Backend::Endpoints => Ground::Endpoints,
        })
    }
}

impl Ground {
    /// The same in words, for the record.
    pub fn record(&self) -> Json {
        match self {
            Ground::Sandbox(sandbox, _) => json!(sandbox),
            Ground::Docker(..) | Ground::Ssh(..) | Ground::Endpoints => Json::Null,
        }
    }

    /// Makes the world. `nodes` are names and the nodes' folders here, by absolute path.
    ///
    /// # Errors
    /// Whatever kept it from being made; what was made until then is gone again.
    pub fn make_world(
        self,
        nodes: &[(String, PathBuf)],
        on_crash: &OnCrash,
        runtime: &Runtime,
        interrupt: &Interrupt,
    ) -> Result<World, AnyError> {
        let names = nodes.iter().map(|(name, dir)| (name.as_str(), dir.as_path()));
        Ok(match self {
            Ground::Sandbox(_, options) => local::create(names, &options, on_crash)?,
            Ground::Docker(caretaker, options) => {
                runtime.block_on(interrupt.or(docker::create(&options, caretaker, names, on_crash)))?
            }
            Ground::Ssh(hosts, options) => {
                let nodes: Vec<SshNode<'_>> =
                    names.zip(&hosts).map(|((name, dir), host)| SshNode { name, host, dir }).collect();
                runtime.block_on(interrupt.or(ssh::create(&nodes, &options, on_crash)))?
            }
            Ground::Endpoints => endpoints::create(names),
        })
    }
}
