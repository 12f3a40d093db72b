//! Systems that Compose or Kubernetes starts. The harness learns only afterwards which of their nodes are servers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::service::RestartPolicy;
use crate::types::{NodeAddress, TargetOptions};

/// A service of a Compose project, or the pods of one controller.
#[derive(Clone, Debug, Default)]
pub struct ServiceOutline {
    /// The name that the platform has for it.
    pub name: String,
    /// The name of its role, which means nothing else in `--faults`.
    pub role: String,
    /// A step that runs once has none.
    pub nodes: Vec<String>,
    /// The name of its image.
    pub image: String,
    /// Whether the project builds that image.
    pub is_built: bool,
    /// The words of its command. They can hold secrets.
    pub command: Vec<String>,
    /// The image on which the project builds its own, if that is known.
    pub base_image: String,
    /// Its other host names.
    pub aliases: Vec<String>,
    /// Its variables. They can hold secrets.
    pub environment: BTreeMap<String, String>,
    /// The words of its health check.
    pub health_check: Vec<String>,
    /// The small text files that the platform gives it, by their paths in the container.
    pub files: BTreeMap<String, String>,
    /// The values that the platform has for it as secrets.
    pub secrets: Vec<String>,
    /// The ports that it declares.
    pub ports: Vec<u16>,
    /// The services without which it does not start.
    pub needs: Vec<String>,
    /// Those of them that must also pass their health check.
    pub needs_healthy: Vec<String>,
    /// When the platform starts it again.
    pub restart: Option<RestartPolicy>,
    /// Whether its volumes can lie on a simulated disk.
    pub takes_disk: bool,
    /// Whether a fault on it would reach beyond it.
    pub is_spared: bool,
    /// Whether it is a further container in the pods of another service, which a fault has named.
    pub is_part: bool,
}

/// What an agent sees in a container.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// The TCP ports on which other machines can connect, in ascending order.
    pub listening: Vec<u16>,
    /// Those of them that belong to another container with the same network namespace.
    pub listening_elsewhere: Vec<u16>,
    /// The other ends of its connections.
    pub peers: Vec<SocketAddr>,
    /// The command line of each process. They can hold secrets.
    pub commands: Vec<String>,
    /// How many bytes its processes have written to files.
    pub written: u64,
}

/// How a running container was started. It has secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Invocation {
    /// The variables of its processes.
    pub environment: BTreeMap<String, String>,
    /// The words of its command, and of those of its processes.
    pub words: Vec<String>,
}

/// Reads the inside of running containers.
#[async_trait]
pub trait Inside: Send + Sync {
    /// Returns as much as the platform and the agent of a node know.
    async fn invocation(&self, node: &str) -> Invocation;

    /// Returns a small text file, if an agent can read it.
    async fn file(&self, node: &str, path: &str) -> Option<String>;
}

/// The nodes of a run at one moment of their start.
pub struct Starting<'a> {
    /// All nodes.
    pub cluster: &'a [NodeAddress],
    /// An entry for each node, which is `None` if its work is done.
    pub activities: &'a [Option<Activity>],
    /// For how long no node has made progress.
    pub quiet: Duration,
    /// Their settings.
    pub inside: &'a dyn Inside,
}

/// The secrets in the settings of a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeploymentSecrets {
    /// Those that appear in a text only as secrets.
    pub distinct: BTreeSet<String>,
    /// Those that are also common words or names of the deployment, such as `postgres`.
    pub ordinary: BTreeSet<String>,
}

impl Activity {
    /// Returns whether a process only keeps the container alive, as a script does after its last step.
    pub(crate) fn is_parked(&self) -> bool {
        self.commands.iter().any(|command| {
            let words = Vec::from_iter(command.split_whitespace());
            let Some((program, args)) = words.split_first() else { return false };
            match (program.rsplit('/').next(), args) {
                (Some("sleep"), [time]) => is_endless(time),
                (Some("tail"), ["-f" | "-F", _]) => true,
                _ => false,
            }
        })
    }

    /// Returns whether the start script of an image still runs. It may use a temporary server, and stop that again.
    pub(crate) fn is_initializing(&self) -> bool {
        self.commands.iter().any(|command| {
            let mut names = command.split_whitespace().map(|word| word.rsplit('/').next().unwrap_or(word));
            let is_shell =
                names.next().is_some_and(|program| ["sh", "bash", "ash", "dash"].contains(&program));
            let script = names.find(|word| !word.starts_with('-')).unwrap_or_default();
            is_shell && (script.contains("entrypoint") || script == "setup.sh")
        })
    }

    /// Returns the longest time for which a script sleeps.
    pub(crate) fn sleep(&self) -> Duration {
        let seconds = |command: &String| {
            command.rsplit('/').next()?.strip_prefix("sleep ")?.trim_end_matches('s').parse().ok()
        };
        Duration::from_secs(self.commands.iter().filter_map(seconds).max().unwrap_or(0))
    }
}

/// Returns whether an argument of `sleep` means an hour or more.
fn is_endless(time: &str) -> bool {
    // `infinity` is a number too.
    time.ends_with(['h', 'd']) || time.parse::<f64>().is_ok_and(|seconds| seconds >= 3600.0)
}

/// Why clients cannot begin.
#[derive(Debug)]
pub enum Unready {
    /// The system may still be starting.
    NotYet(String),
    /// Waiting would not help.
    Never(String),
    /// The servers run, but the user must give other options or services. The text has the remedy.
    Refused(String),
}

/// A system whose nodes a platform has started.
#[async_trait]
pub trait Attachment: Send + Sync {
    /// Decides which nodes serve clients, and contacts them. Returns warnings.
    ///
    /// # Errors
    /// Fails if the servers cannot be used. The harness asks again after [`Unready::NotYet`].
    async fn find_servers(
        &self,
        start: &Starting<'_>,
        options: &TargetOptions,
    ) -> Result<Vec<String>, Unready>;

    /// Returns the secrets that are known so far. Running containers show more than their outline.
    fn secrets(&self) -> Arc<DeploymentSecrets>;

    /// Asks a server with the login of the clients. Returns its protocol and its settings, which can have secrets.
    async fn reported_settings(&self, node: &NodeAddress)
    -> Option<(&'static str, BTreeMap<String, String>)>;

    /// Returns the setup steps that were still at work when the servers were found.
    fn unfinished_steps(&self) -> &[String];
}
