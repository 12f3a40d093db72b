//! Cancels commits that wait for a synchronous standby, as a driver does at its query timeout.
//!
//! PostgreSQL then reports success with a warning, although no standby has the commit
//! (<https://github.com/patroni/patroni/issues/1412>).

use std::time::Duration;

use checkers::Name;
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::timeout;

use super::Connector;
use crate::types::drill::{Drill, DrillOutcome};

pub(super) const CANCEL_COMMITS: Drill = Drill::new(
    "cancel-commits",
    "isolates the primary and cancels the commits that wait for a standby; can lose writes",
)
.during_isolation();

const REQUEST_LIMIT: Duration = Duration::from_secs(2);
/// A healthy standby answers much sooner. Only the sessions of the built-in client are cancelled.
const CANCEL: &str = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity \
    WHERE wait_event = 'SyncRep' AND application_name = 'stormglass' \
    AND clock_timestamp() - query_start > interval '200 ms'";

pub(super) async fn cancel_commits(postgres: &Connector, servers: &[(Name, String)]) -> DrillOutcome {
    let asked: Vec<_> = servers.iter().map(|(_, address)| cancel_at(postgres, address)).collect();
    let (mut nodes, mut cancelled, mut unanswered) = (Vec::new(), 0, None);
    for ((name, _), count) in servers.iter().zip(join_all(asked).await) {
        match count {
            Some(0) => {}
            Some(count) => {
                nodes.push(name.to_string());
                cancelled += count;
            }
            None => unanswered = Some(name),
        }
    }
    match (cancelled, unanswered) {
        (0, None) => DrillOutcome::NotNow("no commit waits for a synchronous standby".to_owned()),
        (0, Some(name)) => DrillOutcome::Unknown(format!("{name} did not answer pg_cancel_backend")),
        _ => DrillOutcome::Observed { nodes, evidence: json!({"cancelled_commits": cancelled}) },
    }
}

/// Returns the number of cancelled commits, or `None` if it is unknown.
async fn cancel_at(postgres: &Connector, address: &str) -> Option<usize> {
    let Ok(Ok(connection)) = timeout(REQUEST_LIMIT, postgres.dial(address)).await else { return Some(0) };
    let rows = timeout(REQUEST_LIMIT, connection.client.query_typed(CANCEL, &[])).await.ok()?.ok()?;
    Some(rows.iter().filter(|row| row.try_get(0).unwrap_or(false)).count())
}
