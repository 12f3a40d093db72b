//! Selects and prepares a backend.
//!
//! Setup has two stages, because entering the sandbox and forking must happen before the program starts
//! a second thread. The real backends are in `machines`. `simulated` and `routed` are here, because they
//! write to the run's files.

mod kind;
mod message_links;
pub(crate) mod routed;
pub(crate) mod sandbox_policy;
pub(crate) mod simulated;

use std::path::{Path, PathBuf};
use std::time::Instant;

use machines::backend::docker::{self, CleanupProcess};
use machines::backend::local::{self, LocalOptions};
use machines::backend::ssh::{self, SshHost, SshNode, SshOptions};
use machines::backend::{Environment, attached, endpoints, loopback};
use machines::interrupt::Interrupt;
use machines::nodes::kept::Keeping;
use machines::nodes::{OnCrash, host_names};
use machines::sandbox::{self, Sandbox};
use serde_json::{Value as Json, json};
use tokio::runtime::{Builder, Runtime};

use crate::faults::FaultClass;
pub(crate) use kind::{BackendKind, Capabilities, LinkControl, ONE_CLIENT, POWER_FAILURES, ServerPlace};
use simulated::Simulation;

/// A [`BackendKind`] with its options.
#[derive(Clone)]
pub(crate) enum Backend {
    /// Sandboxed processes on this machine.
    Local(LocalOptions),
    /// The same without a sandbox.
    Loopback(loopback::Options),
    /// One Docker container per node.
    Docker(docker::Options),
    /// One remote host per node.
    Ssh {
        /// The hosts, in node order.
        hosts: Vec<SshHost>,
        /// The login and installation options.
        options: SshOptions,
    },
    /// Existing servers that Stormglass does not manage.
    Endpoints,
    /// Servers in one thread and virtual time.
    Simulated(simulated::Options),
    /// Maelstrom's programs on this machine.
    Routed(routed::Options),
    /// Containers or pods that Compose or Kubernetes starts.
    Attached(attached::Options),
}

/// A backend whose single-threaded setup is done.
pub(crate) enum PreparedBackend {
    /// The controller has entered its namespaces.
    Sandbox(Sandbox, LocalOptions),
    /// The guardian is running.
    Loopback(loopback::Prepared),
    /// The container cleanup process is running.
    Docker(CleanupProcess, docker::Options),
    /// No setup is needed: agents clean up when they lose the controller.
    Ssh(Vec<SshHost>, SshOptions),
    /// Existing servers need no setup.
    Endpoints,
    /// A simulation needs none either, so that many can share a process.
    Simulated(simulated::Options),
    /// The router needs no namespaces, so these programs also run where the kernel allows no sandbox.
    Routed(Option<Sandbox>, routed::Options),
    /// With Docker, the cleanup process is running.
    Attached(attached::Prepared),
}

type AnyError = Box<dyn std::error::Error>;

impl Backend {
    /// Returns the kind of this backend, without its options.
    pub(crate) const fn kind(&self) -> BackendKind {
        match self {
            Backend::Local(_) => BackendKind::Local,
            Backend::Loopback(_) => BackendKind::Loopback,
            Backend::Docker(_) => BackendKind::Docker,
            Backend::Ssh { .. } => BackendKind::Ssh,
            Backend::Endpoints => BackendKind::Endpoints,
            Backend::Simulated(_) => BackendKind::Simulated,
            Backend::Routed(_) => BackendKind::Routed,
            Backend::Attached(options) => match options.source {
                attached::Source::Compose(_) => BackendKind::Compose,
                attached::Source::Containers(_) => BackendKind::RunningContainers,
                attached::Source::Pods(_) => BackendKind::Pods,
            },
        }
    }

    /// Asks the SSH hosts which of `classes` they do not support. Returns each such class with a message
    /// that names the host and the reason. Other backends are checked during planning.
    ///
    /// # Errors
    /// Fails if a host cannot be queried.
    pub(crate) fn missing(&self, classes: &[FaultClass]) -> Result<Vec<(FaultClass, String)>, AnyError> {
        let Backend::Ssh { hosts, options } = self else { return Ok(Vec::new()) };
        if classes.is_empty() {
            return Ok(Vec::new());
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let mut missing = Vec::new();
        for (host, found) in hosts.iter().zip(runtime.block_on(ssh::examine_all(hosts, options))?) {
            let faults = found["faults"].as_array().into_iter().flatten();
            missing.extend(faults.filter_map(|fault| {
                let class = FaultClass::named(fault["fault"].as_str()?)?;
                // The plan already reports disk faults as unsupported, and clock faults may be allowed
                // to use the host's clock.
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

    /// Performs the single-threaded setup. The results directory `out` stays visible inside the sandbox.
    ///
    /// This must be called before the program starts a second thread.
    ///
    /// # Errors
    /// Fails if the sandbox or the cleanup process cannot be created.
    pub(crate) fn prepare(&self, out: &Path) -> Result<PreparedBackend, AnyError> {
        Ok(match self {
            Backend::Local(options) => {
                let dirs = [Some(out), options.capture.as_deref()].into_iter().flatten();
                let keep_visible: Vec<PathBuf> = dirs.map(Path::to_owned).collect();
                for dir in &keep_visible {
                    // Under /tmp, only directories that exist now stay shared. The code that writes
                    // there reports failures.
                    let _ = std::fs::create_dir_all(dir);
                }
                let sandbox = sandbox::enter(&sandbox::Options { keep_visible })?;
                host_names::prepare();
                PreparedBackend::Sandbox(sandbox, options.clone())
            }
            Backend::Loopback(options) => PreparedBackend::Loopback(options.prepare()?),
            Backend::Routed(options) => {
                let _ = std::fs::create_dir_all(out);
                let enter = || sandbox::enter(&sandbox::Options { keep_visible: vec![out.to_owned()] });
                let sandbox = sandbox::support::is_possible()?.then(enter).transpose()?;
                PreparedBackend::Routed(sandbox, options.clone())
            }
            Backend::Docker(options) => {
                let cleanup = CleanupProcess::start()?;
                host_names::prepare();
                PreparedBackend::Docker(cleanup, options.clone())
            }
            Backend::Ssh { hosts, options } => PreparedBackend::Ssh(hosts.clone(), options.clone()),
            Backend::Endpoints => PreparedBackend::Endpoints,
            Backend::Simulated(options) => PreparedBackend::Simulated(options.clone()),
            Backend::Attached(options) => PreparedBackend::Attached(options.prepare()?),
        })
    }
}

impl PreparedBackend {
    /// Describes the sandbox for the stored run, or returns `null` if there is none.
    pub(crate) fn record(&self) -> Json {
        match self {
            PreparedBackend::Sandbox(sandbox, _) | PreparedBackend::Routed(Some(sandbox), _) => {
                json!(sandbox)
            }
            _ => Json::Null,
        }
    }

    /// Creates the runtime for faults and server processes.
    pub(crate) fn runtime(&self) -> std::io::Result<Runtime> {
        match self {
            PreparedBackend::Simulated(_) => {
                Builder::new_current_thread().enable_time().start_paused(true).build()
            }
            _ => Builder::new_multi_thread().worker_threads(1).thread_name("nemesis").enable_all().build(),
        }
    }

    /// Creates the nodes and links, with addresses that suit a kept cluster and the roles. `nodes` has each node's name and the
    /// absolute path of its local directory. `began` is the start of the run's clock. Simulated nodes come with
    /// their [`Simulation`].
    ///
    /// # Errors
    /// Fails if the backend fails or the run is interrupted. Everything created so far is removed.
    pub(crate) fn create(
        self,
        (keeping, roles): (&Keeping, &[targets::internal::Role]),
        nodes: &[(String, PathBuf)],
        on_crash: &OnCrash,
        runtime: &Runtime,
        interrupt: &Interrupt,
        began: Instant,
    ) -> Result<(Environment, Option<Simulation>), AnyError> {
        let names = nodes.iter().map(|(name, dir)| (name.as_str(), dir.as_path()));
        let environment = match self {
            PreparedBackend::Sandbox(_, options) => {
                local::create_with_roles(names, roles, &options, on_crash)?
            }
            PreparedBackend::Loopback(prepared) => loopback::create(prepared, nodes, on_crash)?,
            PreparedBackend::Docker(cleanup, options) => {
                let environment = runtime.block_on(interrupt.or(docker::create(
                    keeping.known_ranges(),
                    &options,
                    cleanup,
                    names,
                    on_crash,
                )))?;
                let addresses: Vec<_> = environment.seats.iter().map(|seat| seat.address.clone()).collect();
                if let Some((_, dir)) = nodes.first() {
                    host_names::install(&addresses, dir);
                }
                environment
            }
            PreparedBackend::Ssh(hosts, options) => {
                let nodes: Vec<SshNode<'_>> =
                    names.zip(&hosts).map(|((name, dir), host)| SshNode { name, host, dir }).collect();
                runtime.block_on(interrupt.or(ssh::create(&nodes, &options, on_crash)))?
            }
            PreparedBackend::Routed(_, options) => routed::create(&options, nodes, on_crash, began)?,
            PreparedBackend::Attached(prepared) => {
                runtime.block_on(interrupt.or(attached::create(prepared, nodes, on_crash)))?
            }
            PreparedBackend::Endpoints => endpoints::create(names),
            PreparedBackend::Simulated(options) => {
                let names = names.map(|(name, _)| name.to_owned()).collect();
                let (simulation, environment) = Simulation::start(&options, names, on_crash.clone())?;
                return Ok((environment, Some(simulation)));
            }
        };
        Ok((environment, None))
    }
}
