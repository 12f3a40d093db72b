//! Asks the target to perform a drill.

use std::time::Duration;

use machines::nodes::Cluster;
use targets::drill::{DrillOutcome, DrillRequest, TIME_LIMIT};

use super::outcome::Injection;
use crate::faults::kinds::named::NamedFault;
use crate::faults::schedule::Step;

/// The pause after a drill that must be tried again. Each attempt queries every server.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Performs the drill and sets its nodes to those that it affected.
pub(super) async fn perform(cluster: &Cluster, step: &Step, drill: &mut NamedFault) -> Injection {
    let mut addresses = cluster.addresses().to_vec();
    // A drill needs all servers of its role, or of a cluster without roles.
    let candidates = super::selection::candidates(cluster, step);
    for role in cluster.adapter().roles().iter().filter(|role| !candidates.iter().any(|node| role.has(node)))
    {
        addresses.retain(|address| !role.has(&address.name));
    }
    let request =
        DrillRequest::new(&drill.name, drill.nodes.clone().unwrap_or_default(), drill.choice.into());
    let performing = async {
        match cluster.adapter().capabilities().drills {
            Some(drills) => drills.drill(&request, &addresses, cluster.options()).await,
            None => request.unsupported(),
        }
    };
    let reason = match tokio::time::timeout(TIME_LIMIT, performing).await {
        Ok(DrillOutcome::Observed { nodes, evidence }) => {
            drill.nodes = Some(nodes);
            return Injection::Installed(evidence);
        }
        Ok(DrillOutcome::NotNow(reason)) => {
            tokio::time::sleep(RETRY_PAUSE).await;
            return Injection::Skipped(reason);
        }
        Ok(DrillOutcome::Refused(reason)) => return Injection::Refused(reason),
        Ok(DrillOutcome::Unknown(reason)) => reason,
        Ok(other) => format!("unexpected outcome {other:?}"),
        Err(_) => format!("the drill did not finish within {} s", TIME_LIMIT.as_secs()),
    };
    Injection::Indeterminate(reason, serde_json::json!({}))
}
