//! The world of real hosts: this program logs in over SSH, installs itself and lives there as an
//! agent.
//!
//! | module | what lives there |
//! |---|---|
//! | [`host`] | a host as it is typed |
//! | [`error`] | why one cannot be had, and what helps |
//! | `known_hosts`, `login` | who they are, and who we are |
//! | `session` | programs that run there |
//! | `install` | this program brought there |
//! | `examine` | what can happen there |

pub mod error;
mod examine;
pub mod host;
mod install;
mod known_hosts;
mod login;
mod session;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use targets::NodeAddress;

pub use error::SshError;
pub use examine::examine;
pub use host::{HostError, SshHost};

use super::agents::{AgentHandle, Agents};
use super::{AgentHost, AgentLinks, Environment, Teardown, TeardownError};
use crate::agent::{AgentNode, HostClockUse};
use crate::cli::args::LoginArgs;
use crate::nodes::OnCrash;
use crate::nodes::cluster::{NodeHandle, futures_all};
use crate::nodes::local::{DATA, LOG};
use install::{Installed, Package, install};
use known_hosts::KnownHosts;
use login::Credentials;
use session::Session;

/// Starts the agent. The connection that carries us must not be cut by ourselves.
const START_AGENT: &str = r#"exec "$@" --spare "$SSH_CONNECTION""#;

/// How hosts are used.
#[derive(Clone, Debug)]
pub struct SshOptions {
    /// Remember hosts that are unknown, instead of refusing them.
    pub accept_new: bool,
    /// Where hosts are remembered; by default the user's own `known_hosts`.
    pub known_hosts: Option<PathBuf>,
    /// Keys to log in with; by default those of ssh-agent, and the usual ones of the user.
    pub identities: Vec<PathBuf>,
    /// Be root there, by `sudo -n`. Faults of the network need it, unless root logs in.
    pub sudo: bool,
    /// The folder there for the program and the nodes' files; by default `~/.cache/stormglass`.
    pub folder: Option<String>,
    /// The program that is installed there; by default this one.
    pub program: Option<PathBuf>,
    /// Bring our own libraries along even where the program runs without them.
    pub libraries: bool,
    /// When the hosts' own clocks may go wrong; never if the user has not said so.
    pub host_clock: Option<HostClockUse>,
    /// How long a host waits for a sign of life before it cleans up.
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

impl From<&LoginArgs> for SshOptions {
    fn from(args: &LoginArgs) -> Self {
        SshOptions {
            accept_new: args.accept_new_hosts,
            identities: args.identity.clone(),
            sudo: args.sudo,
            program: args.agent_binary.clone(),
            folder: args.remote_dir.clone(),
            ..SshOptions::default()
        }
    }
}

/// A node that is to be: its name, its host, and its folder of the run here.
#[derive(Clone, Copy, Debug)]
pub struct SshNode<'a> {
    /// `n1`, `n2`, …
    pub name: &'a str,
    /// Where it shall live.
    pub host: &'a SshHost,
    /// Where its log and its data are brought at the end.
    pub dir: &'a Path,
}

/// Logs in everywhere, installs what is missing, and makes a node of each host. To be called on the
/// runtime that faults and servers are handled on: connections live there.
///
/// # Errors
/// Everything that is wrong with any of the hosts. Those that were well are clean again.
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

/// What it takes to be let in, and to bring something along.
struct Connector<'a> {
    known: KnownHosts,
    credentials: Credentials,
    package: Package,
    options: &'a SshOptions,
}

impl<'a> Connector<'a> {
    fn new(options: &'a SshOptions) -> Result<Self, SshError> {
        let home = std::env::home_dir();
        let file = options.known_hosts.clone().or_else(|| Some(home.as_ref()?.join(".ssh/known_hosts")));
        Ok(Connector {
            known: KnownHosts { file: file.unwrap_or_default(), accept_new: options.accept_new },
            credentials: Credentials::gather(&options.identities, home.as_deref())?,
            package: Package::read(options.program.as_deref(), options.libraries)?,
            options,
        })
    }

    async fn connect(&self, host: &SshHost) -> Result<(Session, Installed), SshError> {
        let session = Session::open(host, self.known.clone(), &self.credentials).await?;
        let installed = install(&session, &self.package, self.options).await?;
        Ok((session, installed))
    }
}

/// What it takes to make a node of a host.
struct HostSetup<'a> {
    connector: Connector<'a>,
    /// Names the folders of this run.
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
        let sudo: &[&str] = if installed.by_sudo { &["sudo", "-n"] } else { &[] };
        let program: Vec<&str> = installed.program.iter().map(String::as_str).collect();
        let agent = ["agent", "--dir", &dir, "--name", name, "--lease", &lease];
        let clock = self.options.host_clock.map_or(Vec::new(), |when| vec!["--host-clock", when.name()]);
        let (host, typed) = (session.host.to_string(), manual_command(&session.host, installed));
        let started = session.start(START_AGENT, &[sudo, &program, &agent, &clock].concat()).await;
        let (pipe, result) = started
            .map_err(|error| SshError::Unreachable { host: host.clone(), reason: error.to_string() })?;
        match AgentNode::connect(pipe, name, Arc::clone(self.on_crash)).await {
            Ok(agent) => Ok(agent.run_by(typed).started_by(installed.program.clone())),
            Err(source) => {
                let said = result.lock().unwrap_or_else(PoisonError::into_inner).describe();
                let clean = format!("{typed} agent clean --dir {dir}");
                Err(SshError::Agent { host, source: Box::new(source), said, clean })
            }
        }
    }
}

/// What a person types here to run our program there.
fn manual_command(host: &SshHost, installed: &Installed) -> String {
    let port = if host.port == host::SSH_PORT { String::new() } else { format!("-p {} ", host.port) };
    let user = host.user.as_ref().map_or_else(String::new, |user| format!("{user}@"));
    let sudo = if installed.by_sudo { "sudo " } else { "" };
    format!("ssh {port}{user}{} {sudo}{}", host.host, installed.program.join(" "))
}

/// A host that is a node.
struct Host {
    agent: AgentHandle,
    session: Session,
    /// By which address it knows itself, which is another one behind a router that translates.
    own_address: Option<IpAddr>,
}

impl Host {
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
    fn a_person_can_run_what_is_advised() {
        let dir = "/home/me/.cache/stormglass".to_owned();
        let installed =
            Installed { program: vec![format!("{dir}/5f3a")], dir, by_sudo: true, own_address: None };
        let command = |host: &str| manual_command(&host.parse().unwrap(), &installed);
        assert_eq!(command("me@db1,peer=10.0.0.1"), "ssh me@db1 sudo /home/me/.cache/stormglass/5f3a");
        assert_eq!(command("[fd00::1]:2222"), "ssh -p 2222 fd00::1 sudo /home/me/.cache/stormglass/5f3a");
    }
}
