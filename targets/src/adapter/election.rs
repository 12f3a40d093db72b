//! The client for the `election` workload on systems whose nodes report their leader and term.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use workloads::{Client, Op, Outcome};

use crate::adapter::Adapter;
use crate::types::{NodeAddress, NodeStatus};

/// A client that polls the status of one node.
pub struct ElectionClient {
    target: Arc<dyn Adapter>,
    node: NodeAddress,
}

impl ElectionClient {
    /// Creates a client that polls `node`.
    #[doc(hidden)]
    pub fn of_adapter(target: Arc<dyn Adapter>, node: NodeAddress) -> Self {
        ElectionClient { target, node }
    }
}

/// Converts a status to the result of `leader`. Returns `None` if the system has no terms.
fn leader_report(node: &NodeAddress, status: NodeStatus) -> Option<Value> {
    let term = i64::try_from(status.term?).ok()?;
    // A reported leader takes precedence, because the node's own role may be out of date.
    let leader = status.leader.or_else(|| status.primary.then(|| node.name.to_string()));
    let entries = [
        ("leader", leader.map(Value::from).unwrap_or_default()),
        ("node", Value::from(node.name.as_str())),
        ("term", Value::Int(term)),
    ];
    Some(Value::Map(entries.into_iter().map(|(name, value)| (Value::from(name), value)).collect()))
}

#[async_trait]
impl Client for ElectionClient {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        if op.f != *"leader" {
            return Outcome::Fail(Value::from(format!("the election client does not support `{}`", op.f)));
        }
        // A status query changes nothing, so every error is definite.
        match self.target.status(&self.node).await {
            Ok(status) => leader_report(&self.node, status)
                .map_or_else(|| Outcome::Fail(Value::from("the system does not report a term")), Outcome::Ok),
            Err(reason) => Outcome::Fail(Value::from(reason)),
        }
    }
}
