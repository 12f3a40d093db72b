//! The backend for existing servers. Only the clients' connections to them are under its control.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use network::Partition;
use serde_json::json;
use targets::NodeAddress;
use targets::proxy::Proxy;

use super::{Environment, LinkCheck, LinkConditions, LinkError, Links, Teardown, TeardownError};
use crate::nodes::cluster::NodeHandle;
use crate::nodes::{Answer, Node, NodeError, ServerState, Task};

/// The reason given for rejecting a fault that needs control of the servers.
pub const FAULTS_UNSUPPORTED: &str =
    "Stormglass does not control servers given by --endpoint; use a `drill` or `command` fault";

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
        links: Arc::new(ClientLinks(None)),
        description: "existing servers".to_owned(),
        keeper: Box::new(ClientLinks(None)),
    }
}

/// Puts `proxy`, if there is one, between the clients and the servers of an environment from [`create`].
pub fn with_proxy(environment: Environment, proxy: Option<Proxy>) -> Environment {
    let Some(proxy) = proxy else { return environment };
    let links = ClientLinks(Some(Arc::new(proxy)));
    Environment { links: Arc::new(links.clone()), keeper: Box::new(links), ..environment }
}

/// Returns a node without a process, for a running server among the nodes of another backend.
#[doc(hidden)]
pub fn placeholder() -> Arc<dyn Node> {
    Arc::new(Endpoint)
}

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

#[derive(Clone)]
struct ClientLinks(Option<Arc<Proxy>>);

#[async_trait]
impl Teardown for ClientLinks {
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        if let Some(proxy) = &self.0 {
            proxy.close();
        }
        Ok(())
    }
}

#[async_trait]
impl Links for ClientLinks {
    fn proxy(&self) -> Option<&Arc<Proxy>> {
        self.0.as_ref()
    }

    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        accept_only_empty(partition.blocked().next().is_none())
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        accept_only_empty(link_conditions.is_empty())
    }
}
