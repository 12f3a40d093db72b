//! The clients of the reference store with a deposed primary. They are those of a target file with
//! `reads = "primary"`, because it depends on their routing whether any read is stale.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Process, Value};
use workloads::internal::reference::{IS_PRIMARY, REPORTS, is_read};
use workloads::{Client, Op, Outcome};

use super::client::ReferenceClient;
use crate::clients::primary_client::{Candidate, PrimaryClient, Routing, Writes};
use crate::clients::succession::{Claims, follow};
use crate::systems::in_repo::client_address;
use crate::types::NodeAddress;

struct Roles {
    addresses: Vec<String>,
    process: Process,
    op_timeout: Duration,
}

impl Roles {
    fn client(&self, node: usize) -> ReferenceClient {
        ReferenceClient::new(self.addresses[node].clone(), self.process, self.op_timeout)
    }
}

#[async_trait]
impl Claims for Roles {
    fn nodes(&self) -> usize {
        self.addresses.len()
    }

    async fn is_primary(&self, node: usize) -> bool {
        self.client(node).invoke(&Op::new(IS_PRIMARY, Value::Nil)).await == Outcome::Ok(Value::Bool(true))
    }
}

pub(super) fn open(
    cluster: &[NodeAddress],
    home: usize,
    process: Process,
    op_timeout: Duration,
) -> Box<dyn Client> {
    let roles = Roles { addresses: cluster.iter().map(client_address).collect(), process, op_timeout };
    let mut nodes = Vec::new();
    for (at, node) in cluster.iter().enumerate() {
        nodes.push(Candidate { name: node.name.clone(), client: Box::new(roles.client(at)) });
    }
    let is_read = Box::new(|op: &Op| is_read(op) || op.f == REPORTS);
    let routing = Routing { claims: Arc::new(roles), is_read, writes: Writes::Primary };
    follow(PrimaryClient::new(nodes, home, routing, op_timeout), op_timeout)
}
