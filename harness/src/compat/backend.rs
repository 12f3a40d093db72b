//! The released types for the choice of a backend. They are exhaustive, and have no variant for the simulation.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use machines::backend::Environment;
use machines::backend::docker::{self, CleanupProcess};
use machines::backend::local::LocalOptions;
use machines::backend::ssh::{SshHost, SshOptions};
use machines::compat::{OnCrash, current};
use machines::interrupt::Interrupt;
use machines::nodes::kept::Keeping;
use machines::sandbox::Sandbox;
use serde::Serialize;
use serde_json::{Value as Json, json};
use tokio::runtime::Runtime;

use crate::engine::backend as engine;
use crate::nemesis::FaultClass;

type AnyError = Box<dyn std::error::Error>;

const NOT_SIMULATED: &str = "no released type asks for a simulation";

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

/// A [`BackendKind`] with its options.
#[derive(Clone, Debug)]
pub enum Backend {
    /// Sandboxed processes on this machine.
    Local(LocalOptions),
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
}

/// A backend whose single-threaded setup is done.
pub enum PreparedBackend {
    /// The controller has entered its namespaces.
    Sandbox(Sandbox, LocalOptions),
    /// The container cleanup process is running.
    Docker(CleanupProcess, docker::Options),
    /// No setup is needed: agents clean up when they lose the controller.
    Ssh(Vec<SshHost>, SshOptions),
    /// Existing servers need no setup.
    Endpoints,
}

impl BackendKind {
    /// Returns the name used on the command line and in stored runs.
    pub const fn name(self) -> &'static str {
        self.current().name()
    }

    pub(crate) const fn current(self) -> engine::BackendKind {
        match self {
            BackendKind::Local => engine::BackendKind::Local,
            BackendKind::Docker => engine::BackendKind::Docker,
            BackendKind::Ssh => engine::BackendKind::Ssh,
            BackendKind::Endpoints => engine::BackendKind::Endpoints,
        }
    }
}

impl Backend {
    /// Returns the name used on the command line.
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

    /// Asks the SSH hosts which of `classes` they do not support. Returns each such class with the reason.
    ///
    /// # Errors
    /// Fails if a host cannot be queried.
    pub fn missing(&self, classes: &[FaultClass]) -> Result<Vec<(FaultClass, String)>, AnyError> {
        let classes: Vec<_> = classes.iter().map(|class| class.current()).collect();
        let missing = self.current().missing(&classes)?.into_iter();
        Ok(missing.filter_map(|(class, why)| Some((FaultClass::of(class)?, why))).collect())
    }

    /// Performs the setup that must precede a second thread. `out` stays visible inside the sandbox.
    ///
    /// # Errors
    /// Fails if the sandbox or the cleanup process cannot be created.
    pub fn prepare(&self, out: &Path) -> Result<PreparedBackend, AnyError> {
        Ok(match self.current().prepare(out)? {
            engine::PreparedBackend::Sandbox(sandbox, options) => PreparedBackend::Sandbox(sandbox, options),
            engine::PreparedBackend::Docker(cleanup, options) => PreparedBackend::Docker(cleanup, options),
            engine::PreparedBackend::Ssh(hosts, options) => PreparedBackend::Ssh(hosts, options),
            engine::PreparedBackend::Endpoints => PreparedBackend::Endpoints,
            engine::PreparedBackend::Simulated(_)
            | engine::PreparedBackend::Loopback(_)
            | engine::PreparedBackend::Routed(..)
            | engine::PreparedBackend::Attached(_) => unreachable!("{NOT_SIMULATED}"),
        })
    }

    pub(super) fn of(backend: engine::Backend) -> Self {
        match backend {
            engine::Backend::Local(options) => Backend::Local(options),
            engine::Backend::Routed(options) => Backend::Local(options.local),
            engine::Backend::Loopback(options) => Backend::Local(options.local),
            engine::Backend::Docker(options) => Backend::Docker(options),
            engine::Backend::Ssh { hosts, options } => Backend::Ssh { hosts, options },
            // A target file can name a Compose project, whose servers this interface does not start either.
            engine::Backend::Endpoints | engine::Backend::Attached(_) => Backend::Endpoints,
            engine::Backend::Simulated(_) => unreachable!("{NOT_SIMULATED}"),
        }
    }

    pub(super) fn current(&self) -> engine::Backend {
        match self.clone() {
            Backend::Local(options) => engine::Backend::Local(options),
            Backend::Docker(options) => engine::Backend::Docker(options),
            Backend::Ssh { hosts, options } => engine::Backend::Ssh { hosts, options },
            Backend::Endpoints => engine::Backend::Endpoints,
        }
    }
}

impl PreparedBackend {
    /// Describes the sandbox for the stored run, or returns `null` if there is none.
    pub fn record(&self) -> Json {
        match self {
            PreparedBackend::Sandbox(sandbox, _) => json!(sandbox),
            PreparedBackend::Docker(..) | PreparedBackend::Ssh(..) | PreparedBackend::Endpoints => Json::Null,
        }
    }

    /// Creates the nodes and links. `nodes` has each node's name and the absolute path of its local
    /// directory.
    ///
    /// # Errors
    /// Fails if the backend fails or the run is interrupted. Everything created so far is removed.
    pub fn create_environment(
        self,
        nodes: &[(String, PathBuf)],
        on_crash: &OnCrash,
        runtime: &Runtime,
        interrupt: &Interrupt,
    ) -> Result<Environment, AnyError> {
        let backend = match self {
            PreparedBackend::Sandbox(sandbox, options) => engine::PreparedBackend::Sandbox(sandbox, options),
            PreparedBackend::Docker(cleanup, options) => engine::PreparedBackend::Docker(cleanup, options),
            PreparedBackend::Ssh(hosts, options) => engine::PreparedBackend::Ssh(hosts, options),
            PreparedBackend::Endpoints => engine::PreparedBackend::Endpoints,
        };
        Ok(backend
            .create(
                (&Keeping::new(true), &[]),
                nodes,
                &current(on_crash),
                runtime,
                interrupt,
                std::time::Instant::now(),
            )?
            .0)
    }
}
