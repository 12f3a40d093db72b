//! Asks a host which faults it supports.

use std::time::Duration;

use bytes::Bytes;
use serde_json::Value as Json;
use tokio::time::timeout;

use super::session::ExitStatus;
use super::{Connector, SshError, SshHost, SshOptions};
use crate::nodes::cluster::futures_all;

/// The timeout for all checks on a host.
const LIMIT: Duration = Duration::from_secs(60);

/// Runs `stormglass doctor` on a host with the privileges that an agent would have. Returns its report,
/// with `capabilities` and `faults`.
///
/// # Errors
/// Fails if the login or installation fails, or the host returns no valid report.
pub async fn examine(host: &SshHost, options: &SshOptions) -> Result<Json, SshError> {
    ask(&Connector::new(options)?, host).await
}

/// Like [`examine`] for several hosts at once, for which the binary is read and compressed once.
pub async fn examine_all(hosts: &[SshHost], options: &SshOptions) -> Result<Vec<Json>, SshError> {
    let connector = Connector::new(options)?;
    futures_all(hosts.iter().map(|host| ask(&connector, host))).await.into_iter().collect()
}

async fn ask(connector: &Connector<'_>, host: &SshHost) -> Result<Json, SshError> {
    let (session, installed) = connector.connect(host).await?;
    let words = installed.command(&["doctor", "--as-node", "--json"]);
    let result = timeout(LIMIT, session.run(r#"exec "$@""#, &words, Bytes::new())).await;
    session.close().await;
    let unreachable = |reason: String| SshError::Unreachable { host: host.to_string(), reason };
    let result = result.map_err(|_| unreachable(format!("no answer within {} s", LIMIT.as_secs())))?;
    let result = result.map_err(|error| unreachable(error.to_string()))?;
    if result.end != ExitStatus::Code(0) {
        return Err(unreachable(result.describe()));
    }
    serde_json::from_str(&result.output)
        .map_err(|error| unreachable(format!("invalid output from `stormglass doctor`: {error}")))
}
