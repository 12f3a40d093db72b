//! The flags that point a run at a Compose project, or at containers or pods that run already.

use std::path::PathBuf;

use clap::Args;
use machines::backend::attached::{Allowance, LeftOut};
use targets::internal::attached::NamedService;

/// The heading of these flags in the help.
pub(crate) const HEADING: &str = "Containers and pods";
/// The flags of nodes that Stormglass starts by itself, and of existing servers.
const OF_OTHER_BACKENDS: [&str; 7] = ["endpoint", "hosts", "backend", "image", "bug", "pcap", "mtu"];

/// Where the containers of a run come from, and what it may do with them.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ContainerArgs {
    /// Test a private copy of the Compose project in this directory or file (repeat for override files)
    #[arg(long, value_name = "PATH", conflicts_with_all = OF_OTHER_BACKENDS, help_heading = HEADING)]
    pub(crate) compose: Vec<PathBuf>,
    /// Test running containers: `project=NAME`, `service=NAME`, `LABEL=VALUE` or names, comma-separated
    #[arg(long, value_name = "SELECTOR", conflicts_with = "compose", conflicts_with_all = OF_OTHER_BACKENDS, help_heading = HEADING)]
    pub(crate) containers: Option<String>,
    /// Test the running pods that have these labels, such as `app=redis`
    #[arg(long, value_name = "SELECTOR", conflicts_with_all = ["compose", "containers"], conflicts_with_all = OF_OTHER_BACKENDS, help_heading = HEADING)]
    pub(crate) pods: Option<String>,
    /// Context of the kubeconfig; --pods requires it
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub(crate) context: Option<String>,
    /// Namespace of the pods; --pods requires it
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub(crate) namespace: Option<String>,
    /// Kubeconfig for --pods [default: that of kubectl]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(crate) kubeconfig: Option<String>,
    /// Image with this version of Stormglass, for the sidecars of pods
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub(crate) agent_image: Option<String>,
    /// Service that serves clients; for pods also NAME/CONTAINER (repeatable) [default: those that run the target's server]
    #[arg(long, value_name = "NAME[:PORT]", help_heading = HEADING)]
    pub(crate) service: Vec<NamedService>,
    /// Leave a service, or its mount at PATH, out of the copy (comma-separated)
    #[arg(long, value_name = "SERVICE[:PATH]", value_delimiter = ',', conflicts_with_all = ["containers", "pods"], help_heading = HEADING)]
    pub(crate) without: Vec<LeftOut>,
    /// Allow what a run refuses by default (comma-separated)
    #[arg(long, value_enum, value_name = "WHAT", value_delimiter = ',', help_heading = HEADING)]
    pub(crate) allow: Vec<Allowance>,
    /// List the containers, the faults and how a copy differs, and change nothing
    #[arg(long, help_heading = HEADING)]
    pub(crate) dry_run: bool,
    /// Inject faults into running containers or pods without asking
    #[arg(long, help_heading = HEADING)]
    pub(crate) yes: bool,
}

impl ContainerArgs {
    /// Returns whether the containers run already, and have other users.
    pub(crate) fn is_shared(&self) -> bool {
        self.containers.is_some() || self.pods.is_some()
    }
}
