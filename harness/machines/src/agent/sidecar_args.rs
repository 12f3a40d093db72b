//! The command line of an agent beside a container.

use std::path::PathBuf;

use clap::Args;

/// The key among a sidecar's facts that is true if it may not filter packets or trace its container.
pub(crate) const HINDERED: &str = "hindered";

/// Inject faults into the container whose namespaces this process shares
#[derive(Clone, Debug, Default, Args)]
pub struct SidecarArgs {
    /// Name of the node
    #[arg(long, value_name = "NAME", default_value = "")]
    pub(crate) name: String,
    /// Filter packets, answer probes and relay connections
    #[arg(long)]
    pub(crate) network: bool,
    /// Pause, kill and skew the processes of the container with this id
    #[arg(long, value_name = "ID")]
    pub(crate) container: Option<String>,
    /// Serve a simulated disk in this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) disk: Option<PathBuf>,
    /// Seed of the disk
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) seed: u64,
    /// Only wait until an agent has come and gone
    #[arg(long)]
    pub(crate) wait: bool,
    /// End the process that has --wait together with this agent
    #[arg(long)]
    pub(crate) awaited: bool,
}

impl SidecarArgs {
    /// Returns the words that follow `stormglass`.
    pub(crate) fn words(&self) -> Vec<String> {
        let mut words =
            vec!["sidecar".to_owned(), format!("--name={}", self.name), format!("--seed={}", self.seed)];
        let switches = [("--network", self.network), ("--wait", self.wait), ("--awaited", self.awaited)];
        words.extend(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| flag.to_owned()));
        words.extend(self.container.iter().map(|id| format!("--container={id}")));
        words.extend(self.disk.iter().map(|dir| format!("--disk={}", dir.display())));
        words
    }
}
