//! The backends, and what each one can do.

use clap::ValueEnum;

use crate::faults::FaultClass;
use crate::faults::kinds::network_fault::Carrier;
use crate::faults::simulated::UNSIMULATED;

/// A firewall cannot tell one client from another.
pub(crate) const ONE_CLIENT: &[(FaultClass, &str)] = &[(FaultClass::Partition, "one-client")];

/// A Maelstrom program gets the partitions that Maelstrom lacks only by name.
const NOT_DRAWN_FOR_MAELSTROM: &[(FaultClass, &str)] = &[
    (FaultClass::Network, "tamper"),
    (FaultClass::Partition, "one-way"),
    (FaultClass::Partition, "flapping"),
    (FaultClass::Partition, "swizzle"),
    (FaultClass::Partition, "bridge"),
];

/// The only faults of the disk under a volume are power failures.
pub(crate) const POWER_FAILURES: [&str; 3] = ["lose-unsynced", "torn", "reordered"];

/// Where the nodes of a run are. Ask for its [`capabilities`](Self::capabilities) instead of comparing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BackendKind {
    /// Sandboxed processes on this machine
    Local,
    /// Docker containers
    Docker,
    /// Remote hosts, given with --node
    Ssh,
    /// Virtual time, for Stormglass's own servers and for simulated programs
    Simulated,
    /// Existing servers, given with --endpoint
    #[value(skip)]
    Endpoints,
    /// Maelstrom's programs on this machine
    #[value(skip)]
    Routed,
    /// Processes on this machine, where no sandbox can be created
    #[value(skip)]
    Loopback,
    /// A private copy of a Compose project
    #[value(skip)]
    Compose,
    /// Containers that run already
    #[value(skip)]
    RunningContainers,
    /// Pods that run already
    #[value(skip)]
    Pods,
}

/// What a backend can do.
#[derive(Clone, Copy)]
pub(crate) struct Capabilities {
    pub(crate) servers: ServerPlace,
    pub(crate) links: LinkControl,
    /// The kinds that a whole class of faults does not include here, besides those that its carrier lacks.
    pub(crate) not_drawn: &'static [(FaultClass, &'static str)],
}

/// Where the servers run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerPlace {
    ChildProcesses,
    Containers,
    OtherHosts,
    Simulator,
    /// The servers run already, and have other users.
    Unmanaged,
    /// Containers that Compose starts for the run.
    PrivateCopy,
    /// Containers or pods that run already, and have other users. Agents join them.
    SharedContainers,
}

/// What injects partitions and `network` faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkControl {
    /// The user-space switch, which passes every packet.
    Switch,
    /// A proxy in front of each node, which passes the bytes of TCP connections.
    Relays,
    /// The firewall of each node.
    Firewall,
    /// A proxy between the clients and the servers.
    Proxy,
    /// Queues of whole messages in this process.
    Messages,
}

impl BackendKind {
    /// Returns the name used on the command line and in stored runs.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            // Users select these with `--backend local`, and the target and the machine decide.
            BackendKind::Local | BackendKind::Routed | BackendKind::Loopback => "local",
            BackendKind::Docker => "docker",
            BackendKind::Ssh => "ssh",
            BackendKind::Simulated => "simulated",
            BackendKind::Endpoints => "endpoints",
            BackendKind::Compose => "compose",
            BackendKind::RunningContainers => "containers",
            BackendKind::Pods => "pods",
        }
    }

    pub(crate) const fn capabilities(self) -> Capabilities {
        use LinkControl::{Firewall, Messages, Proxy, Relays, Switch};
        use ServerPlace::{
            ChildProcesses, Containers, OtherHosts, PrivateCopy, SharedContainers, Simulator, Unmanaged,
        };
        let (servers, links, not_drawn) = match self {
            BackendKind::Local => (ChildProcesses, Switch, [].as_slice()),
            BackendKind::Loopback => (ChildProcesses, Relays, [].as_slice()),
            BackendKind::Docker => (Containers, Firewall, ONE_CLIENT),
            BackendKind::Ssh => (OtherHosts, Firewall, ONE_CLIENT),
            BackendKind::Simulated => (Simulator, Messages, UNSIMULATED),
            BackendKind::Endpoints => (Unmanaged, Proxy, ONE_CLIENT),
            BackendKind::Routed => (ChildProcesses, Messages, NOT_DRAWN_FOR_MAELSTROM),
            BackendKind::Compose => (PrivateCopy, Firewall, ONE_CLIENT),
            BackendKind::RunningContainers | BackendKind::Pods => (SharedContainers, Firewall, ONE_CLIENT),
        };
        Capabilities { servers, links, not_drawn }
    }

    pub(crate) fn has_virtual_time(self) -> bool {
        self.capabilities().has_virtual_time()
    }
}

impl Capabilities {
    /// Returns whether time jumps to the next timer. One thread then runs everything, and a seed repeats a run
    /// exactly.
    pub(crate) fn has_virtual_time(self) -> bool {
        self.servers == ServerPlace::Simulator
    }

    /// Returns whether Stormglass starts and stops the servers.
    pub(crate) fn manages_servers(self) -> bool {
        self.servers != ServerPlace::Unmanaged
    }

    /// Returns whether Compose or Kubernetes has started the servers, and agents run beside them.
    pub(crate) fn is_attached(self) -> bool {
        matches!(self.servers, ServerPlace::PrivateCopy | ServerPlace::SharedContainers)
    }

    /// Returns whether the servers outlast the run, and may hold the data of others.
    pub(crate) fn is_shared(self) -> bool {
        matches!(self.servers, ServerPlace::Unmanaged | ServerPlace::SharedContainers)
    }

    /// Returns whether the servers are programs of this machine. They end with the run's
    /// process.
    pub(crate) fn has_local_processes(self) -> bool {
        self.servers == ServerPlace::ChildProcesses
    }

    pub(crate) fn uses_this_kernel(self) -> bool {
        matches!(self.servers, ServerPlace::ChildProcesses | ServerPlace::Containers)
    }

    /// Returns whether a run ends when a violation is proven. Existing servers cannot be frozen, and may yet
    /// turn out to have evicted keys. A simulation is over before a proof could save time.
    pub(crate) fn can_end_early(self) -> bool {
        !self.is_shared() && !self.has_virtual_time()
    }

    /// Returns what performs the faults on its links, unless they carry whole messages.
    pub(crate) fn carrier(self) -> Option<Carrier> {
        match self.links {
            LinkControl::Switch => Some(Carrier::Switch),
            LinkControl::Relays => Some(Carrier::Relays),
            LinkControl::Firewall => Some(Carrier::Queue),
            LinkControl::Proxy => Some(Carrier::Proxy),
            LinkControl::Messages => None,
        }
    }

    /// Returns whether faults reach only the clients' connections.
    pub(crate) fn has_proxy(self) -> bool {
        self.links == LinkControl::Proxy
    }

    /// Returns whether clients reach the servers over TCP.
    pub(crate) fn has_sockets(self) -> bool {
        self.links != LinkControl::Messages
    }

    /// Returns whether the calls of one role to another can be watched. Those of shared containers have the data of
    /// other users.
    pub(crate) fn sees_calls_between_roles(self) -> bool {
        matches!(self.links, LinkControl::Switch | LinkControl::Relays)
            || self.servers == ServerPlace::PrivateCopy
    }

    /// Returns whether the traffic between nodes passes through this process.
    pub(crate) fn sees_traffic(self) -> bool {
        matches!(self.links, LinkControl::Switch | LinkControl::Messages)
    }
}
