//! The names of the backends, and what follows from the choice of one.

use clap::ValueEnum;

/// Where the nodes of a run are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BackendKind {
    /// Sandboxed processes on this machine
    Local,
    /// Docker containers
    Docker,
    /// Remote hosts, given with --node
    Ssh,
    /// One thread and virtual time, for built-in servers
    Simulated,
    /// Existing servers, given with --endpoint
    #[value(skip)]
    Endpoints,
}

impl BackendKind {
    /// Returns the name used on the command line and in stored runs.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            BackendKind::Local => "local",
            BackendKind::Docker => "docker",
            BackendKind::Ssh => "ssh",
            BackendKind::Simulated => "simulated",
            BackendKind::Endpoints => "endpoints",
        }
    }

    /// Returns whether time jumps to the next timer. One thread then runs everything, and a seed repeats a run
    /// exactly.
    pub(crate) const fn has_virtual_time(self) -> bool {
        matches!(self, BackendKind::Simulated)
    }

    /// Returns whether a run ends when a violation is proven. Existing servers cannot be frozen, and may yet
    /// turn out to have evicted keys. A simulation is over before a proof could save time.
    pub(crate) const fn can_end_early(self) -> bool {
        matches!(self, BackendKind::Local | BackendKind::Docker | BackendKind::Ssh)
    }
}
