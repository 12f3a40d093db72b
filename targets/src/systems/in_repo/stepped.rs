//! The client of a stepped program. [`StoreClient`] chooses the node and the outcome.

mod crowd;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use async_trait::async_trait;
use checkers::{Process, Value};
use serde_json::json;
use serving::NodeId;
use serving::simple::RequestId;
use serving::stepped::{Call, Node, Reply};
use workloads::{Client, Op};

use super::kv::connect;
use super::members::{ChangesMembers, MembershipReply};
use super::{ask_status, client_address, unexpected};
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::protocol::{Connection, Protocol};
use crate::clients::request_number;
use crate::clients::store::{Request, from_text};
use crate::clients::store_client::{Route, StoreClient};
use crate::types::{NodeAddress, NodeStatus, TargetOptions};
pub(crate) use crowd::Crowd;

pub(crate) async fn status(node: &NodeAddress) -> Result<NodeStatus, String> {
    match ask_status::<Node>(node, Call::Status).await? {
        Reply::Status(_, it) => {
            Ok(NodeStatus { primary: it.leads, term: Some(it.term), leader: None, applied: Some(it.applied) })
        }
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn open(
    route: Route,
    crowd: Option<Crowd>,
    cluster: &[NodeAddress],
    home: usize,
    process: Process,
    options: &TargetOptions,
) -> Box<dyn Client> {
    let nodes = cluster.iter().map(|node| (node.name.clone(), client_address(node)));
    let protocol =
        Sender { client: process.number().unwrap_or(0), last: Arc::default(), crowd: crowd.map(Arc::new) };
    Box::new(StoreClient::with_protocol(Arc::new(protocol), nodes, home, route, options.op_timeout))
}

#[derive(Clone)]
struct Sender {
    client: u32,
    last: Arc<AtomicU64>,
    crowd: Option<Arc<Crowd>>,
}

#[async_trait]
impl Protocol for Sender {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        Ok(Box::new(Channel(self.clone(), connect::<Node>(address).await?, crowd::node_at(address))))
    }

    async fn status(&self, _address: &str) -> Result<NodeStatus, ClientError> {
        Err(ClientError::unsent("the target asks for the status itself"))
    }

    fn supports_custom(&self, _op: &Op) -> bool {
        true
    }

    fn avoids_a_server(&self) -> bool {
        self.crowd.as_ref().is_some_and(|crowd| crowd.avoids_a_node())
    }
}

/// A connection, with the number of its node.
struct Channel(Sender, serving::Connection<Node>, u8);

impl Channel {
    /// Returns the result, if the program has given one.
    async fn ask(&mut self, operation: String) -> Result<Option<Value>, ClientError> {
        let Channel(sender, connection, node) = self;
        let request = async {
            let number = request_number::chosen().unwrap_or_else(|| sender.last.fetch_add(1, Relaxed) + 1);
            let call = Call::Operation(RequestId { client: sender.client, number }, operation);
            connection.request(call).await.map_err(ClientError::unanswered)
        };
        let reply = match &sender.crowd {
            Some(crowd) => crowd.ask(*node, request).await?,
            None => request.await?,
        };
        match reply {
            Reply::Ok(result) => Ok(result.as_deref().map(from_text)),
            Reply::Fail(reason) if reason == "mismatch" => Err(ClientError::cas_mismatch()),
            Reply::Fail(reason) => Err(ClientError::refused(reason)),
            Reply::Contention(reason) => Err(ClientError::contention(reason)),
            Reply::Redirect(reason) => Err(ClientError::unsent(reason)),
            Reply::Info(reason) => Err(ClientError::unanswered(reason)),
            other => Err(ClientError::unanswered(unexpected(&other))),
        }
    }
}

#[async_trait]
impl Connection for Channel {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let operation = match request {
            Request::Read { key } => json!({"f": "read", "key": key}),
            Request::Write { key, value } => json!({"f": "write", "key": key, "value": value}),
            Request::CompareAndSet { key, from, to } => {
                json!({"f": "cas", "key": key, "from": from, "to": to})
            }
            Request::Increment { key, by } => json!({"f": "increment", "key": key, "value": by}),
            Request::Add { element } => json!({"f": "add", "value": element}),
            Request::Elements => json!({"f": "elements"}),
            Request::Enqueue { element } => json!({"f": "enqueue", "value": element}),
            Request::Dequeue => {
                return match self.ask(json!({"f": "dequeue"}).to_string()).await {
                    // As for a client program, this failure is an observation that the checker needs.
                    Err(ClientError { meaning: ErrorClass::Refused, reason, .. }) if reason == "empty" => {
                        Ok(Value::Nil)
                    }
                    result => Ok(result?.unwrap_or_default()),
                };
            }
            Request::Transact { steps } => json!({"f": "txn", "value": steps}),
            other => return Err(other.refusal()),
        };
        Ok(self.ask(operation.to_string()).await?.unwrap_or_default())
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        let result = self.ask(json!({"f": op.f.as_str(), "value": op.value}).to_string()).await?;
        Ok(result.unwrap_or_else(|| op.value.clone()))
    }

    fn is_open(&self) -> bool {
        self.1.is_open()
    }
}

impl ChangesMembers for Node {
    fn members() -> Call {
        Call::Membership(json!({"f": "members"}).to_string())
    }

    fn add(id: NodeId, _address: String) -> Call {
        Call::Membership(json!({"f": "add-member", "value": id}).to_string())
    }

    fn remove(id: NodeId) -> Call {
        Call::Membership(json!({"f": "remove-member", "value": id}).to_string())
    }

    fn status() -> Call {
        Call::Status
    }

    fn said(reply: Reply) -> MembershipReply {
        match reply {
            Reply::Status(id, _) => MembershipReply::Identity(id),
            Reply::Members(members) => MembershipReply::Members(members),
            Reply::Fail(reason)
            | Reply::Contention(reason)
            | Reply::Redirect(reason)
            | Reply::Info(reason) => MembershipReply::No(reason),
            other => MembershipReply::No(unexpected(&other)),
        }
    }
}
