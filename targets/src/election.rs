//! Clients of the workload `election`: they ask a node whom it takes for the leader, and of which term.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use workloads::{Client, Op, Outcome};

use crate::target::{NodeAddress, NodeStatus, Target};

/// A client that asks one node.
pub struct ElectionClient {
    target: Arc<dyn Target>,
    node: NodeAddress,
}

impl ElectionClient {
    /// A client that is at home on this node.
    pub fn new(target: Arc<dyn Target>, node: NodeAddress) -> Self {
        ElectionClient { target, node }
    }
}

/// What a status says of the leader; `None` if the system does not count its elections.
fn leader_report(node: &NodeAddress, status: NodeStatus) -> Option<Value> {
    let term = i64::try_from(status.term?).ok()?;
    // Whoever tells a leader means that one, also when it was primary itself a moment ago.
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
            return Outcome::Fail(Value::from(format!("an election has no operation `{}`", op.f)));
        }
        // Nothing is changed by asking.
        match self.target.status(&self.node).await {
            Ok(status) => leader_report(&self.node, status)
                .map_or_else(|| Outcome::Fail(Value::from("the system tells no term")), Outcome::Ok),
            Err(reason) => Outcome::Fail(Value::from(reason)),
        }
    }
}
