//! The client of any [`serving::simple::Server`]. [`StoreClient`] chooses the server and the outcome.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process, Value};
use futures_util::future::{BoxFuture, select_all};
use serving::simple::{Call, Node, Reply, Request, RequestId, Response, Routing};
use tokio::time::timeout;
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use super::translate;
use crate::clients::error::ClientError;
use crate::clients::protocol::{Connection, Protocol};
use crate::clients::request_number;
use crate::clients::store;
use crate::clients::store_client::{Route, StoreClient};
use crate::systems::in_repo::kv::connect;
use crate::systems::in_repo::{client_address, unexpected};
use crate::types::{NodeAddress, NodeStatus, TargetOptions};

/// How long a server may take to answer the previous request before its connection is replaced.
const LATE_ANSWER: Duration = Duration::from_millis(50);

pub(super) fn open(
    routing: Routing,
    cluster: &[NodeAddress],
    home: usize,
    process: Process,
    options: &TargetOptions,
) -> Box<dyn Client> {
    let nodes: Vec<(Name, String)> =
        cluster.iter().map(|node| (node.name.clone(), client_address(node))).collect();
    let voters =
        (routing == Routing::Vote).then(|| nodes.iter().map(|(_, address)| address.clone()).collect());
    let ids = Arc::new(Ids { client: process.number().unwrap_or(0), last: AtomicU64::new(0) });
    let route = match routing {
        Routing::Anywhere => Route::Anywhere,
        Routing::Remembered => Route::Primary,
        _ => Route::Home,
    };
    let protocol = Arc::new(SimpleProtocol { ids, voters });
    let client = StoreClient::with_protocol(protocol, nodes, home, route, options.op_timeout);
    if routing == Routing::Vote {
        Box::new(Voting { client, no_node: Name::from("") })
    } else {
        Box::new(client)
    }
}

/// Takes the answer on which several servers agree, so the history names no node.
struct Voting {
    client: StoreClient,
    no_node: Name,
}

#[async_trait]
impl Perform for Voting {
    async fn perform(&mut self, op: &Op) -> Outcome {
        self.client.invoke_with_cause(op).await
    }

    fn node(&self) -> Option<&Name> {
        Some(&self.no_node)
    }
}

struct Ids {
    client: u32,
    last: AtomicU64,
}

struct SimpleProtocol {
    ids: Arc<Ids>,
    /// The addresses of all servers, if their answers must agree.
    voters: Option<Vec<String>>,
}

#[async_trait]
impl Protocol for SimpleProtocol {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let server =
            |address: &str, connection| Server { address: address.to_owned(), connection, unfinished: None };
        let servers = match &self.voters {
            Some(all) => all.iter().map(|address| server(address, None)).collect(),
            None => vec![server(address, Some(connect::<Node>(address).await?))],
        };
        Ok(Box::new(Servers { ids: Arc::clone(&self.ids), servers }))
    }

    async fn status(&self, _address: &str) -> Result<NodeStatus, ClientError> {
        Err(ClientError::unsent("the target asks for the status itself"))
    }

    fn supports_custom(&self, _op: &Op) -> bool {
        true
    }
}

type Exchange = BoxFuture<'static, Result<(serving::Connection<Node>, Reply), ClientError>>;

struct Server {
    address: String,
    /// `None` during a request.
    connection: Option<serving::Connection<Node>>,
    /// A request whose answer a vote did not need. Dropping it would cost a new connection for every operation.
    unfinished: Option<Exchange>,
}

impl Server {
    async fn ask(&mut self, call: Call) -> Result<Response, ClientError> {
        if let Some(unfinished) = &mut self.unfinished {
            self.connection = timeout(LATE_ANSWER, unfinished).await.ok().and_then(Result::ok).map(|it| it.0);
            self.unfinished = None;
        }
        let (connection, address) =
            (self.connection.take().filter(serving::Connection::is_open), self.address.clone());
        let exchange = self.unfinished.insert(Box::pin(async move {
            let mut connection = if let Some(connection) = connection {
                connection
            } else {
                connect::<Node>(&address).await?
            };
            let reply = connection.request(call).await.map_err(ClientError::unanswered)?;
            Ok((connection, reply))
        }));
        let answered = exchange.await;
        self.unfinished = None;
        let (connection, reply) = answered?;
        self.connection = Some(connection);
        match reply {
            Reply::Response(response) => Ok(response),
            other => Err(ClientError::unanswered(unexpected(&other))),
        }
    }
}

struct Servers {
    ids: Arc<Ids>,
    servers: Vec<Server>,
}

impl Servers {
    async fn ask(&mut self, request: Request) -> Result<Response, ClientError> {
        let number = request_number::chosen().unwrap_or_else(|| self.ids.last.fetch_add(1, Relaxed) + 1);
        let call = Call::Request(RequestId { client: self.ids.client, number }, request);
        if let [server] = &mut self.servers[..] {
            return server.ask(call).await;
        }
        // Of f + 1 servers that agree, at least one is correct.
        let needed = (self.servers.len() - 1) / 3 + 1;
        let mut pending: Vec<_> =
            self.servers.iter_mut().map(|server| Box::pin(server.ask(call.clone()))).collect();
        let mut answers = Vec::new();
        while !pending.is_empty() {
            let answer;
            (answer, _, pending) = select_all(pending).await;
            let Ok(answer) = answer else { continue };
            if answers.iter().filter(|other| **other == answer).count() + 1 >= needed {
                return Ok(answer);
            }
            answers.push(answer);
        }
        Err(ClientError::unanswered(format!("no {needed} servers gave the same answer")))
    }
}

#[async_trait]
impl Connection for Servers {
    async fn perform(&mut self, request: store::Request<'_>) -> Result<Value, ClientError> {
        translate::result(self.ask(translate::store_request(request)?).await?, &Value::Nil)
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        translate::result(self.ask(translate::other_request(op)).await?, &op.value)
    }

    fn is_open(&self) -> bool {
        match &self.servers[..] {
            [server] => server.connection.as_ref().is_some_and(serving::Connection::is_open),
            _ => true,
        }
    }
}
