//! The SSH backend: Stormglass logs in to each host, installs itself and runs there as an agent.
//!
//! | module | contents |
//! |---|---|
//! | [`host`] | the syntax of `--node` |
//! | [`error`] | errors and their remedies |
//! | `known_hosts`, `host_certificate`, `handshake` | verifies the identity of a host |
//! | `key_file`, `credentials`, `login` | authenticates the user |
//! | `user_config` | `~/.ssh/config` |
//! | `transport`, `session` | connects, and runs remote commands |
//! | `install` | uploads the agent |
//! | `examine` | asks a host which faults it supports |
//! | `leftovers`, `clean` | removes what earlier runs left |
//!
//! ARCHITECTURE.md says why the backend uses `russh` and not `ssh2`. Export no type of `russh`, so that the choice
//! stays inside this module.

mod clean;
mod credentials;
pub mod error;
mod examine;
mod handshake;
pub mod host;
mod host_certificate;
mod install;
mod key_file;
mod known_hosts;
mod leftovers;
mod login;
mod session;
mod transport;
mod user_config;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use targets::NodeAddress;

use super::agents::{AgentHandle, Agents};
use super::{AgentHost, AgentLinks, Environment, Teardown, TeardownError};
use crate::agent::prober::PORT_TAKEN;
use crate::agent::{AgentNode, HostClockUse};
use crate::nodes::OnCrash;
use crate::nodes::cluster::{NodeHandle, futures_all};
use crate::nodes::node::{DATA, LOG};
pub use clean::{CleanScope, clean};
use credentials::Credentials;
pub use error::SshError;
pub use examine::examine;
pub use examine::examine_all;
pub use host::{HostError, SshHost};
use install::{Installed, Package, install};
use known_hosts::KnownHosts;
use session::Session;
use user_config::HostConfig;

/// Starts the agent and exempts its SSH connection from network faults.
const START_AGENT: &str = r#"exec "$@" --spare "$SSH_CONNECTION""#;

/// The options of the SSH backend.
#[derive(Clone, Debug)]
pub struct SshOptions {
    /// Whether to add unknown hosts to `known_hosts` instead of rejecting them.
    pub accept_new: bool,
    /// The file of known host keys; by default `~/.ssh/known_hosts`.
    pub known_hosts: Option<PathBuf>,
    /// The private keys to log in with. If empty, ssh-agent and the user's default keys are tried.
    pub identities: Vec<PathBuf>,
    /// Whether to run the agent with `sudo -n`. Network faults need this unless the login user is root.
    pub sudo: bool,
    /// The remote directory for the binary and the nodes' files; by default `~/.cache/stormglass`.
    pub folder: Option<String>,
    /// The binary to install; by default the running one.
    pub program: Option<PathBuf>,
    /// Whether to upload the shared libraries even if the binary runs without them.
    pub libraries: bool,
    /// When clock faults may change a host's system clock. `None` means never.
    pub host_clock: Option<HostClockUse>,
    /// How long an agent waits for a heartbeat before it cleans up.
    pub lease: Duration,
}

impl Default for SshOptions {
    fn default() -> Self {
        SshOptions {
            accept_new: false,
            known_hosts: None,
            identities: Vec::new(),
            sudo: false,
            folder: None,
            program: None,
            libraries: false,
            host_clock: None,
            lease: Duration::from_secs(5),
        }
    }
}

/// Describes a node to create on a remote host.
#[derive(Clone, Copy, Debug)]
pub struct SshNode<'a> {
    /// The node's name, such as `n1`.
    pub name: &'a str,
    /// The host that runs the node.
    pub host: &'a SshHost,
    /// The local directory that receives the node's log and data at the end.
    pub dir: &'a Path,
}

/// Logs in to all hosts, installs the agent and starts it. The connections stay on the current runtime,
/// so call this on the runtime that handles faults and servers.
///
/// # Errors
/// Returns the errors of all hosts, after cleaning up the hosts that succeeded.
pub async fn create(
    nodes: &[SshNode<'_>],
    options: &SshOptions,
    on_crash: &OnCrash,
) -> Result<Environment, SshError> {
    let setup = HostSetup {
        connector: Connector::new(options)?,
        run: format!("{:08x}", rand::random::<u32>()),
        options,
        on_crash,
    };
    let results = futures_all(nodes.iter().map(|node| setup.set_up(node))).await;
    let (mut hosts, mut errors) = (Vec::new(), Vec::new());
    for host in results {
        match host {
            Ok(host) => hosts.push(host),
            Err(error) => errors.push(error),
        }
    }
    for host in &hosts {
        if host.is_busy() {
            errors.push(SshError::Busy { host: host.session.host.to_string() });
        }
    }
    let hosts = Hosts(hosts);
    let agent_hosts = hosts.0.iter().map(Host::agent_host).collect();
    if errors.is_empty() {
        match AgentLinks::open(agent_hosts).await {
            Ok(links) => return Ok(hosts.into_environment(links)),
            Err(error) => errors.push(SshError::Links(error)),
        }
    }
    if let Err(left) = Box::new(hosts).close().await {
        errors.push(SshError::LeftBehind(left));
    }
    Err(if errors.len() == 1 { errors.remove(0) } else { SshError::Several(errors) })
}

/// Logs in to hosts and installs the binary.
struct Connector<'a> {
    package: Package,
    options: &'a SshOptions,
}

impl<'a> Connector<'a> {
    fn new(options: &'a SshOptions) -> Result<Self, SshError> {
        Ok(Connector { package: Package::read(options.program.as_deref(), options.libraries)?, options })
    }

    async fn log_in(&self, host: &SshHost) -> Result<Session, SshError> {
        let home = std::env::home_dir();
        let config = HostConfig::read(host, home.as_deref()).await?;
        let file = self.options.known_hosts.clone().or_else(|| config.known_hosts.clone());
        let known = KnownHosts {
            file: file.or_else(|| Some(home.as_ref()?.join(".ssh/known_hosts"))).unwrap_or_default(),
            accept_new: self.options.accept_new || config.accept_new,
        };
        let credentials = Credentials::gather(&self.options.identities, &config, home.as_deref()).await?;
        let mut session = Session::open(&config, known, &credentials).await?;
        // Suggested commands need the name that the user gave, since the configuration depends on it.
        session.host = host.clone();
        Ok(session)
    }

    async fn connect(&self, host: &SshHost) -> Result<(Session, Installed), SshError> {
        let session = self.log_in(host).await?;
        let installed = install(&session, &self.package, self.options).await?;
        Ok((session, installed))
    }
}

/// Turns hosts into nodes.
struct HostSetup<'a> {
    connector: Connector<'a>,
    /// The run id, which prefixes the remote node directories.
    run: String,
    options: &'a SshOptions,
    on_crash: &'a OnCrash,
}

impl HostSetup<'_> {
    async fn set_up(&self, node: &SshNode<'_>) -> Result<Host, SshError> {
        let (session, installed) = self.connector.connect(node.host).await?;
        let agent = self.start_agent(&session, &installed, node.name).await?;
        let agent = AgentHandle { node: Arc::new(agent), dir: node.dir.to_owned() };
        Ok(Host { agent, session, own_address: installed.own_address })
    }

    async fn start_agent(
        &self,
        session: &Session,
        installed: &Installed,
        name: &str,
    ) -> Result<AgentNode, SshError> {
        let dir = format!("{}/{}-{name}", installed.dir, self.run);
        let lease = format!("{}ms", self.options.lease.as_millis());
        let agent = ["agent", "--dir", &dir, "--name", name, "--lease", &lease];
        let clock = self.options.host_clock.map_or(Vec::new(), |when| vec!["--host-clock", when.name()]);
        let (host, typed) = (session.host.to_string(), manual_command(&session.host, installed));
        let started = session.start(START_AGENT, &[installed.command(&agent), clock].concat()).await;
        let (pipe, result) = started
            .map_err(|error| SshError::Unreachable { host: host.clone(), reason: error.to_string() })?;
        match AgentNode::attach(pipe, name, Arc::clone(self.on_crash)).await {
            Ok(agent) => Ok(agent.with_display_command(typed).with_command(installed.program.clone())),
            Err(source) => {
                let said = result.lock().unwrap_or_else(PoisonError::into_inner).describe();
                let clean = format!("{typed} agent clean --dir {dir}");
                Err(SshError::Agent { host, source: Box::new(source), said, clean })
            }
        }
    }
}

/// Returns the command with which a user can run the installed binary from this machine.
fn manual_command(host: &SshHost, installed: &Installed) -> String {
    let port = if host.port == host::SSH_PORT { String::new() } else { format!("-p {} ", host.port) };
    let user = host.user.as_ref().map_or_else(String::new, |user| format!("{user}@"));
    let sudo = if installed.by_sudo { "sudo " } else { "" };
    format!("ssh {port}{user}{} {sudo}{}", host.host, installed.program.join(" "))
}

/// A host with a running agent.
struct Host {
    agent: AgentHandle,
    session: Session,
    /// The host's local address, which differs from the public one behind NAT.
    own_address: Option<IpAddr>,
}

impl Host {
    /// Returns whether the agent found its probe port in use.
    fn is_busy(&self) -> bool {
        self.agent.node.hello().facts[PORT_TAKEN] == true
    }

    fn agent_host(&self) -> AgentHost {
        let address = self.session.address;
        AgentHost {
            name: self.agent.node.hello().name.clone(),
            node: Arc::clone(&self.agent.node) as _,
            peer: self.session.host.peer.unwrap_or(address),
            client: address,
        }
    }

    fn handle(&self) -> NodeHandle {
        let AgentHost { name, node, peer, client } = self.agent_host();
        let own = self.own_address.unwrap_or(client);
        let bound = NodeAddress {
            name: name.as_str().into(),
            peer: self.session.host.peer.unwrap_or(own),
            client: own,
            log: None,
        };
        NodeHandle {
            address: NodeAddress { peer, client, ..bound.clone() },
            bound,
            data_dir: self.agent.node.hello().dir.join(DATA),
            log: self.agent.dir.join(LOG),
            node,
        }
    }
}

/// All hosts of a run.
struct Hosts(Vec<Host>);

impl Hosts {
    fn into_environment(self, links: AgentLinks) -> Environment {
        let names: Vec<String> = self.0.iter().map(|host| host.session.host.to_string()).collect();
        Environment {
            seats: self.0.iter().map(Host::handle).collect(),
            links: Arc::new(links),
            description: format!("hosts over SSH: {}", names.join(", ")),
            keeper: Box::new(self),
        }
    }
}

#[async_trait]
impl Teardown for Hosts {
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        let agents = Agents(self.0.iter().map(|host| host.agent.clone()).collect());
        let closed = Box::new(agents).close().await;
        futures_all(self.0.iter().map(|host| host.session.close())).await;
        closed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_command_has_user_port_and_sudo() {
        let dir = "/home/me/.cache/stormglass".to_owned();
        let installed =
            Installed { program: vec![format!("{dir}/5f3a")], dir, by_sudo: true, own_address: None };
        let command = |host: &str| manual_command(&host.parse().unwrap(), &installed);
        assert_eq!(command("me@db1,peer=10.0.0.1"), "ssh me@db1 sudo /home/me/.cache/stormglass/5f3a");
        assert_eq!(command("[fd00::1]:2222"), "ssh -p 2222 fd00::1 sudo /home/me/.cache/stormglass/5f3a");
    }
}
