//! The values that the calls of a test return.

use std::path::PathBuf;

use serde::Deserialize;

/// Where the test's process reaches a node. It stays valid when the node restarts.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Endpoint {
    /// The node's name.
    pub node: String,
    /// `127.0.0.1:PORT`.
    pub address: String,
    /// The host in `address`.
    pub host: String,
    /// The port in `address`.
    pub port: u16,
    /// The URL, with the login if the target has one.
    pub url: String,
    /// Set for Redis with Sentinels.
    pub sentinel: Option<Sentinel>,
}

/// How to ask the Sentinels of Redis for the primary.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Sentinel {
    /// The name under which they monitor the primary.
    pub name: String,
    /// `HOST:PORT` of each Sentinel.
    pub addresses: Vec<String>,
    /// The user for the Sentinels.
    pub user: Option<String>,
    /// The password for the Sentinels.
    pub password: Option<String>,
}

/// What a healed fault has hit.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Effect {
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// The proof of the effect. For a fault at a call, it has `network_call.name`.
    pub evidence: serde_json::Value,
}

/// The result of the background workload.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
#[must_use = "a violation fails the test only if it asserts `valid`"]
pub struct WorkloadVerdict {
    /// Whether `verdict` is `valid`.
    #[serde(skip)]
    pub valid: bool,
    /// `valid`, `invalid`, `unknown` or `not recovered`.
    pub verdict: String,
    /// The name of the first failure, such as `stale-read`.
    pub anomaly: Option<String>,
    /// The lines to show with a failure.
    pub text: String,
    /// The report, if one is kept.
    pub report: Option<PathBuf>,
}
