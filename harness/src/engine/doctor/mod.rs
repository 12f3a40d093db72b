//! Probes the capabilities of this machine.
//!
//! Each capability is tested by using it (opening a device, mounting a file system, attaching to a
//! process), not by reading version numbers. A probe runs in a child process with separate namespaces
//! and a timeout, so it leaves nothing behind.
//!
//! * `probe`: runs a probe in a child process
//! * `kernel`: probes for kernel features
//! * `services`: probes for Docker and SSH
//! * `container`: the remedies in a container
//! * `apparmor`: the remedy for Ubuntu's restriction of user namespaces
//! * `table`: formats the findings
//! * `faults`: the faults that each backend supports

mod apparmor;
mod container;
mod faults;
mod kernel;
mod probe;
mod services;
mod table;

use serde::Serialize;

pub(crate) use apparmor::apparmor_advice;
pub(crate) use container::missing_container_flags;
pub use faults::{Backend, FaultFinding, faults, faults_on_host, render_faults};
pub(crate) use faults::{
    NO_SANDBOX, kinds_on_endpoints, lack_of_backend, lack_of_machine, never_available, unavailable_reason,
};
pub use table::render;

/// The result of probing one capability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The short name of the capability.
    pub name: &'static str,
    /// Whether the probe succeeded.
    pub works: bool,
    /// A description of what the probe did or why it failed.
    pub detail: String,
    /// How to enable the capability, if the probe failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<&'static str>,
    /// The faults and features that need the capability.
    pub faults: &'static [&'static str],
}

struct Capability {
    name: &'static str,
    /// Returns a description of the success or the failure.
    attempt: fn() -> Result<String, String>,
    fix: &'static str,
    faults: &'static [&'static str],
}

const CAPABILITIES: &[Capability] = &[
    Capability {
        name: "sandbox",
        attempt: kernel::sandbox,
        fix: "run as root, or allow user namespaces",
        faults: &["disk and packet faults on local nodes", "keeping your programs off the real network"],
    },
    Capability {
        name: "user namespaces",
        attempt: kernel::user_namespace,
        fix: "set sysctl user.max_user_namespaces above 0, and kernel.unprivileged_userns_clone=1 if it exists",
        faults: &["the sandbox, unless run as root"],
    },
    Capability {
        name: "TAP",
        attempt: kernel::tap,
        fix: "run `chmod 666 /dev/net/tun` as root; without TAP, Stormglass uses AF_PACKET",
        // Without TAP, local networks are slower but support the same faults.
        faults: &[],
    },
    Capability {
        name: "AF_PACKET",
        attempt: kernel::packet,
        fix: "run as root or allow user namespaces, on a kernel with CONFIG_VETH and CONFIG_PACKET",
        faults: &["partition, delay, loss in a sandbox without TAP", "client partitions in a sandbox"],
    },
    Capability {
        name: "nftables",
        attempt: kernel::nftables,
        fix: "load the module nf_tables, or use a kernel with CONFIG_NF_TABLES",
        faults: &["partition on docker and ssh nodes"],
    },
    Capability {
        name: "iptables",
        attempt: kernel::iptables,
        fix: "install it (Debian: apt install iptables)",
        // It is only a fallback for nftables.
        faults: &[],
    },
    Capability {
        name: "packet queue",
        attempt: kernel::packet_queue,
        fix: "load the module nfnetlink_queue, or use a kernel with CONFIG_NETFILTER_NETLINK_QUEUE",
        faults: &["delay, loss, duplicate, reorder, corrupt on docker and ssh nodes"],
    },
    Capability {
        name: "FUSE",
        attempt: kernel::fuse,
        fix: "load the module fuse and `chmod 666 /dev/fuse` as root, or run as root",
        faults: &["every disk fault"],
    },
    Capability {
        name: "ptrace",
        attempt: kernel::ptrace,
        fix: "set sysctl kernel.yama.ptrace_scope to 0 or 1",
        faults: &["every clock fault"],
    },
    Capability {
        name: "Docker",
        attempt: services::docker,
        fix: "install it (Debian: apt install docker.io), start it, and join the group docker",
        faults: &["docker nodes"],
    },
    Capability {
        name: "SSH client",
        attempt: services::ssh_client,
        fix: "install it (Debian: apt install openssh-client)",
        faults: &["setting up keys and host keys for ssh nodes"],
    },
];

/// The capabilities whose probes create namespaces, and so fail for the same reason as the sandbox.
const PROBED_IN_SANDBOX: [&str; 6] = ["TAP", "AF_PACKET", "nftables", "iptables", "packet queue", "FUSE"];

const ROOT: Capability = Capability {
    name: "root",
    attempt: kernel::root,
    fix: "log in as root, or use --sudo",
    faults: &["partition, delay, loss on ssh nodes"],
};

/// Probes every capability. This takes well under a second, or a few seconds if a probe hangs.
///
/// The probes fork, so call this function while the process has only one thread.
pub fn examine() -> Vec<Finding> {
    CAPABILITIES.iter().map(Capability::examine).collect()
}

/// Like [`examine`], but also probes what an agent on an SSH host needs.
pub fn examine_as_node() -> Vec<Finding> {
    CAPABILITIES.iter().chain([&ROOT]).map(Capability::examine).collect()
}

/// Probes one capability. Returns why it is missing and how to enable it, or `None` if it works.
pub(crate) fn missing_reason(name: &str) -> Option<String> {
    let finding = CAPABILITIES.iter().find(|capability| capability.name == name)?.examine();
    finding.fix.map(|fix| format!("{}; to fix: {fix}", finding.detail))
}

fn has_sandbox() -> bool {
    probe::in_child(kernel::sandbox).is_ok()
}

impl Capability {
    fn examine(&self) -> Finding {
        let outcome = probe::in_child(self.attempt);
        let works = outcome.is_ok();
        let mut finding = Finding {
            name: self.name,
            works,
            detail: outcome.unwrap_or_else(|reason| reason),
            fix: (!works).then_some(self.fix),
            faults: self.faults,
        };
        if !works && machines::sandbox::container::is_inside() {
            container::advise(&mut finding, has_sandbox);
        } else if !works && machines::sandbox::apparmor::restricts_user_namespaces() {
            apparmor::advise(&mut finding, has_sandbox);
        }
        finding
    }
}
