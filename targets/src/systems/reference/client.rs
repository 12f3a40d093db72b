//! The client of the reference store. It uses only its home node, and never repeats a request.

use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use serving::Connection;
use serving::simple::{Call, Node, Reply, Request, RequestId, Response};
use tokio::time::{sleep, timeout};
use workloads::internal::reference::is_read;
use workloads::{Client, Op, Outcome};

use crate::clients::store::{from_text, to_text};
use crate::systems::in_repo::{CONNECT_LIMIT, unexpected};

/// Prevents a tight loop against a dead node.
const PAUSE_AFTER_NO_CONNECTION: Duration = Duration::from_millis(50);

pub(super) struct ReferenceClient {
    address: String,
    /// `None` during a request, so that a request without an answer drops it.
    connection: Option<Connection<Node>>,
    id: RequestId,
    /// It is shorter than the runner's timeout, so that an unanswered read can be a `fail`.
    time_limit: Duration,
}

impl ReferenceClient {
    pub(super) fn new(address: String, process: Process, op_timeout: Duration) -> Self {
        let id = RequestId { client: process.number().unwrap_or(0), number: 0 };
        ReferenceClient { address, connection: None, id, time_limit: op_timeout.mul_f64(0.75) }
    }
}

#[async_trait]
impl Client for ReferenceClient {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        let mut connection = match self.connection.take().filter(Connection::is_open) {
            Some(connection) => connection,
            None => match Connection::connect(&self.address, CONNECT_LIMIT.min(self.time_limit / 4)).await {
                Ok(connection) => connection,
                Err(error) => {
                    sleep(PAUSE_AFTER_NO_CONNECTION).await;
                    // The store's lock is reentrant. A holder that went on would acquire it again, with its old token.
                    let outcome = if op.f == "release" { Outcome::Info } else { Outcome::Fail };
                    return outcome(error.to_string().into());
                }
            },
        };
        self.id.number += 1;
        let request = Request::Custom { f: op.f.as_str().to_owned(), value: to_text(&op.value) };
        let reply = connection.request(Call::Request(self.id, request));
        let outcome = match timeout(self.time_limit, reply).await {
            Ok(Ok(Reply::Response(Response::Json(answer)))) => Ok(Outcome::Ok(from_text(&answer))),
            Ok(Ok(Reply::Response(Response::Failed(reason)))) => Ok(Outcome::Fail(reason.into())),
            Ok(Ok(other)) => Err(unexpected(&other)),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("no response within {} ms", self.time_limit.as_millis())),
        };
        self.connection = outcome.is_ok().then_some(connection);
        outcome.unwrap_or_else(|reason| {
            if is_read(op) { Outcome::Fail(reason.into()) } else { Outcome::Info(reason.into()) }
        })
    }
}
