//! The backend for existing servers. Clients connect to them, but no faults can be injected.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use serde_json::json;
use targets::NodeAddress;

use super::{Environment, LinkCheck, LinkConditions, LinkError, Links, Teardown};
use crate::net::Partition;
use crate::nodes::cluster::NodeHandle;
use crate::nodes::{Answer, Node, NodeError, ServerState, Task};

#[doc(hidden)]
pub use crate::compat::faults::endpoints::*;

/// The reason given for rejecting any fault on this backend.
pub const FAULTS_UNSUPPORTED: &str = "faults cannot be injected into servers given by --endpoint; let Stormglass start the servers, or \
     give their hosts with --node";

/// Creates a placeholder node for each endpoint. The target resolves the addresses by node name.
pub fn create<'a>(nodes: impl Iterator<Item = (&'a str, &'a Path)>) -> Environment {
    let unspecified = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
    let handle = |(name, dir): (&str, &Path)| {
        let address = NodeAddress { name: name.into(), peer: unspecified, client: unspecified, log: None };
        let node = Arc::new(Endpoint);
        NodeHandle { bound: address.clone(), address, data_dir: PathBuf::new(), log: dir.to_owned(), node }
    };
    Environment {
        seats: nodes.map(handle).collect(),
        links: Arc::new(NoLinks),
        description: "existing servers".to_owned(),
        keeper: Box::new(NoTeardown),
    }
}

struct NoTeardown;

impl Teardown for NoTeardown {}

struct Endpoint;

#[async_trait]
impl Node for Endpoint {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        Ok(match task {
            // The process cannot be inspected, so assume that it is running.
            Task::Look => Answer::Done(json!(ServerState { running: true, ..ServerState::default() })),
            Task::Kill | Task::Resume => Answer::Nothing(FAULTS_UNSUPPORTED.to_owned()),
            _ => Answer::Cannot(FAULTS_UNSUPPORTED.to_owned()),
        })
    }
}

fn accept_only_empty(is_empty: bool) -> Result<LinkCheck, LinkError> {
    if is_empty {
        Ok(LinkCheck { holds: true, evidence: json!({}) })
    } else {
        Err(LinkError::Cannot(FAULTS_UNSUPPORTED.to_owned()))
    }
}

struct NoLinks;

#[async_trait]
impl Links for NoLinks {
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        accept_only_empty(partition.blocked().next().is_none())
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        accept_only_empty(link_conditions.is_empty())
    }
}
