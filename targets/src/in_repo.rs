//! What the servers that are part of this binary have in common: how they are started, and asked.

pub mod members;

use std::path::Path;
use std::time::Duration;

use clap::Parser;
use serving::{Connection, Core};
use tokio::time::timeout;

use crate::target::{Bug, Failpoint, NodeAddress, OptionError, ProcessSpec, Program, TargetOptions};

#[doc(hidden)]
pub use crate::compat::in_repo::*;

/// Port of every server for its peers, on the node's peer address.
const PEER_PORT: u16 = 7000;
/// Port of every server for clients, on the node's client address.
const CLIENT_PORT: u16 = 7001;
/// How long a connection may take.
pub const CONNECT_LIMIT: Duration = Duration::from_millis(300);
/// How long a server may take to say how it is.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// How long one attempt of a request may take before another server is tried.
pub const ATTEMPT_LIMIT: Duration = Duration::from_millis(600);

/// The process of `stormglass node NAME`, with the options that the target was given.
pub fn process(
    name: &str,
    node: &NodeAddress,
    cluster: &[NodeAddress],
    data_dir: &Path,
    options: &TargetOptions,
) -> ProcessSpec {
    let mut args: Vec<String> = vec!["node".into(), name.into(), "--failpoints".into()];
    // In one word, so that no value is taken for a flag.
    let mut option = |name: &str, value: String| args.push(format!("--{name}={value}"));
    option("id", node.name.to_string());
    option("listen-peer", peer_address(node));
    option("listen-client", client_address(node));
    for member in cluster {
        option("peer", format!("{}={}", member.name, peer_address(member)));
    }
    option("data", data_dir.display().to_string());
    option("seed", options.seed.to_string());
    for (name, value) in &options.options {
        option(name, value.clone());
    }
    for bug in &options.bugs {
        option("bug", bug.clone());
    }
    ProcessSpec::new(Program::Own, args)
}

/// A server's command line, as `stormglass node` has it.
#[derive(clap::Parser)]
struct ServerCommand<A: clap::Args> {
    #[command(flatten)]
    args: A,
}

/// What a process was told, read as its server reads it.
///
/// # Errors
/// The server would refuse it.
pub fn arguments<A: clap::Args>(spec: &ProcessSpec) -> Result<A, OptionError> {
    ServerCommand::try_parse_from(spec.args.iter().skip(1)).map(|command| command.args).map_err(|error| {
        let text = error.to_string();
        let line = text.lines().next().unwrap_or_default();
        OptionError { reason: format!("--opt {}", line.trim_start_matches("error: ")) }
    })
}

/// Asks the server's own parser about options, so that the two can never disagree.
///
/// # Errors
/// A value that makes no sense, with those that would.
pub fn validate<A: clap::Args>(name: &str, options: &TargetOptions) -> Result<(), OptionError> {
    let localhost = std::net::Ipv4Addr::LOCALHOST.into();
    let node = NodeAddress { name: "n1".into(), peer: localhost, client: localhost, log: None };
    let spec = process(name, &node, std::slice::from_ref(&node), Path::new("data"), options);
    arguments::<A>(&spec).map(drop)
}

/// A server's catalogue of seeded bugs.
pub fn bugs<B: serving::bugs::Bug>() -> Vec<Bug> {
    let bug = |info: &serving::bugs::BugInfo<B>| Bug {
        name: info.name,
        summary: info.summary,
        precedent: info.precedent,
        workload: info.workload,
        faults: info.faults,
        run: info.run,
        anomaly: info.anomaly,
    };
    B::CATALOGUE.iter().map(bug).collect()
}

/// The failpoints that servers have unless they have their own.
pub fn failpoints() -> Vec<Failpoint> {
    let all = serving::failpoints::Failpoint::ALL.iter();
    all.map(|(name, failpoint)| Failpoint { name, summary: failpoint.summary() }).collect()
}

/// Where clients reach a node's server.
pub fn client_address(node: &NodeAddress) -> String {
    format!("{}:{CLIENT_PORT}", node.client)
}

/// Where its peers reach it.
pub fn peer_address(node: &NodeAddress) -> String {
    format!("{}:{PEER_PORT}", node.peer)
}

/// Asks one server once.
///
/// # Errors
/// In words, when it does not answer.
pub async fn ask<C: Core>(node: &NodeAddress, request: C::Request) -> Result<C::Response, String> {
    ask_within::<C>(node, request, ATTEMPT_LIMIT).await
}

/// Has the process of a server do something.
///
/// # Errors
/// In words, when it refuses or does not answer.
pub async fn send_control<C: Core>(node: &NodeAddress, request: C::Request) -> Result<(), String>
where
    C::Response: PartialEq,
{
    let answer = ask::<C>(node, request).await?;
    if answer == C::obeyed() { Ok(()) } else { Err(format!("answered {answer:?}")) }
}

/// Asks a server how it is, which it says at once.
///
/// # Errors
/// In words, when it does not answer.
pub async fn ask_status<C: Core>(node: &NodeAddress, request: C::Request) -> Result<C::Response, String> {
    ask_within::<C>(node, request, STATUS_TIMEOUT).await
}

async fn ask_within<C: Core>(
    node: &NodeAddress,
    request: C::Request,
    limit: Duration,
) -> Result<C::Response, String> {
    let asked = async {
        let mut connection = Connection::<C>::connect(&client_address(node), CONNECT_LIMIT).await?;
        connection.request(request).await
    };
    match timeout(limit, asked).await {
        Ok(answered) => answered.map_err(|error| error.to_string()),
        Err(_) => Err("no answer".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_bug_names_a_workload_of_its_target_and_the_options_of_a_run() {
        for target in crate::all() {
            for bug in target.bugs() {
                let (name, workload, faults) = (bug.name, bug.workload, bug.faults);
                assert!(target.workloads().contains(&workload), "{name}");
                assert!(bug.run.contains(&format!("--workload {workload} --faults {faults} ")), "{name}");
            }
        }
    }
}
