//! What the adapters share whose servers are compiled into the binary and run as `stormglass node NAME`.
//!
//! These are the three stores of this repository, the textbook systems, and a user's own
//! [`serving::simple::Server`]. This file builds their command lines and sends them single requests.
//!
//! | Module | Contents |
//! |---|---|
//! | `servers` | status, failpoints, simulation and access for client programs |
//! | [`members`] | membership changes |
//! | `kv` | the client of a key-value store |
//! | `simple` | the whole adapter of a `serving::simple::Server` |

pub(crate) mod kv;
pub mod members;
pub(crate) mod servers;
pub(crate) mod simple;
pub(crate) mod stepped;

use std::path::Path;
use std::time::Duration;

use clap::Parser;
use serving::{Connection, Core};
use tokio::time::timeout;

use crate::types::unsandboxed::OWN_PORTS;
use crate::types::{Bug, Failpoint, NodeAddress, OptionError, ProcessSpec, Program, TargetOptions};

#[doc(hidden)]
pub use crate::compat::in_repo::*;

const PEER_PORT: u16 = OWN_PORTS[0];
const CLIENT_PORT: u16 = OWN_PORTS[1];
/// The timeout for connecting to a server.
pub const CONNECT_LIMIT: Duration = Duration::from_millis(300);
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout for one attempt, after which a client tries another server.
pub const ATTEMPT_LIMIT: Duration = Duration::from_millis(600);

/// Returns the process `stormglass node NAME` with the target's options as flags.
pub fn process(
    name: &str,
    node: &NodeAddress,
    cluster: &[NodeAddress],
    data_dir: &Path,
    options: &TargetOptions,
) -> ProcessSpec {
    let mut args: Vec<String> = vec!["node".into(), name.into(), "--failpoints".into()];
    // Use `--name=value`, so that a value is never parsed as a flag.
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

/// The command line of `stormglass node NAME`.
#[derive(clap::Parser)]
struct ServerCommand<A: clap::Args> {
    #[command(flatten)]
    args: A,
}

/// Parses the arguments of `spec` with the server's own parser.
///
/// # Errors
/// Fails if the server would reject the arguments.
pub fn arguments<A: clap::Args>(spec: &ProcessSpec) -> Result<A, OptionError> {
    parse(spec.args.get(1..).unwrap_or_default())
        .map_err(|reason| OptionError { reason: format!("--opt {reason}") })
}

/// Parses the arguments after `node`.
pub(crate) fn parse<A: clap::Args>(words: &[String]) -> Result<A, String> {
    ServerCommand::try_parse_from(words).map(|command| command.args).map_err(|error| {
        error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
    })
}

/// Validates options with the server's own parser, so that the target and the server always agree.
///
/// # Errors
/// Fails if a value is invalid.
pub fn validate<A: clap::Args>(name: &str, options: &TargetOptions) -> Result<(), OptionError> {
    let localhost = std::net::Ipv4Addr::LOCALHOST.into();
    let node = NodeAddress { name: "n1".into(), peer: localhost, client: localhost, log: None };
    let spec = process(name, &node, std::slice::from_ref(&node), Path::new("data"), options);
    arguments::<A>(&spec).map(drop)
}

/// Returns a server's catalogue of seeded bugs.
pub fn bugs<B: serving::bugs::Bug>() -> Vec<Bug> {
    B::CATALOGUE.iter().map(bug).collect()
}

fn bug<B>(info: &serving::bugs::BugInfo<B>) -> Bug {
    Bug {
        name: info.name,
        summary: info.summary,
        precedent: info.precedent,
        workload: info.workload,
        faults: info.faults,
        run: info.run,
        anomaly: info.anomaly,
    }
}

/// Returns the failpoints of a server that defines none of its own.
pub fn failpoints() -> Vec<Failpoint> {
    let all = serving::failpoints::Failpoint::ALL.iter();
    all.map(|(name, failpoint)| Failpoint { name, summary: failpoint.summary() }).collect()
}

/// Returns the address at which clients reach a node's server.
pub fn client_address(node: &NodeAddress) -> String {
    format!("{}:{CLIENT_PORT}", node.client)
}

/// Returns the address at which peers reach a node's server.
pub fn peer_address(node: &NodeAddress) -> String {
    format!("{}:{PEER_PORT}", node.peer)
}

/// Sends one request to a server on a new connection.
///
/// # Errors
/// Fails if the server does not respond.
pub async fn ask<C: Core>(node: &NodeAddress, request: C::Request) -> Result<C::Response, String> {
    ask_within::<C>(node, request, ATTEMPT_LIMIT).await
}

/// Sends a status request. The timeout is short, because servers answer it immediately.
///
/// # Errors
/// Fails if the server does not respond.
pub async fn ask_status<C: Core>(node: &NodeAddress, request: C::Request) -> Result<C::Response, String> {
    ask_within::<C>(node, request, STATUS_TIMEOUT).await
}

/// Accepts only the response to a successful failpoint command.
pub(crate) fn expect_obeyed<C: Core<Response: PartialEq>>(response: &C::Response) -> Result<(), String> {
    if *response == C::obeyed() { Ok(()) } else { Err(unexpected(response)) }
}

/// Describes a response that does not match its request.
pub(crate) fn unexpected(response: &impl std::fmt::Debug) -> String {
    format!("unexpected response: {response:?}")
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
        Err(_) => Err("no response".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_bug_has_a_supported_workload_and_matching_run_options() {
        for target in crate::all() {
            for bug in target.bugs() {
                let (name, workload, faults) = (bug.name, bug.workload, bug.faults);
                assert!(target.workloads().contains(&workload), "{name}");
                assert!(bug.run.contains(&format!("--workload {workload} --faults {faults} ")), "{name}");
            }
        }
    }
}
