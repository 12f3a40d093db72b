//! The client for in-repo key-value servers. Each register and each set element is a key.

use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use serving::Core;
use workloads::Client;

use super::servers::ControlApi;
use super::{CONNECT_LIMIT, client_address};
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::protocol::{Connection, Protocol};
use crate::clients::store::{Request, to_text};
use crate::clients::store_client::{Route, StoreClient};
use crate::types::{NodeAddress, NodeStatus, TargetOptions};

/// The key prefix of set elements.
const SET_PREFIX: &str = "set/";

/// Builds the requests of a key-value server and interprets its responses.
pub(crate) trait KvApi: ControlApi {
    fn read_request(key: String) -> Self::Request;
    fn write_request(key: String, value: String) -> Self::Request;
    fn cas_request(key: String, from: String, to: String) -> Self::Request;
    fn scan_request(prefix: String) -> Self::Request;
    fn parse_result(response: Self::Response) -> Result<Value, ClientError>;
}

/// Returns the error for a server that cannot serve a request now, but another server may.
pub(crate) fn unavailable(failure: &dyn Display) -> ClientError {
    ClientError::unsent(failure)
}

/// Returns the error for any other failure. `is_definite` says that the request had no effect.
pub(crate) fn failed(failure: &dyn Display, is_definite: bool) -> ClientError {
    let meaning = if is_definite { ErrorClass::Refused } else { ErrorClass::Doubtful };
    ClientError::new(meaning, failure.to_string())
}

/// Returns the error of a `cas` that found another value. In a simulation it is not marked as contention,
/// because retries and the wait for recovery would change, and with them the runs of stored seeds.
pub(crate) fn mismatch(failure: &dyn Display) -> ClientError {
    ClientError::refused(failure).contention_if(!serving::simulator::is_active())
}

/// Creates a client whose home node is `cluster[home]`.
pub(crate) fn client<C: KvApi>(
    cluster: &[NodeAddress],
    home: usize,
    route: Route,
    options: &TargetOptions,
) -> Box<dyn Client> {
    let nodes = cluster.iter().map(|node| (node.name.clone(), client_address(node)));
    let protocol = Arc::new(KvProtocol::<C>(PhantomData));
    Box::new(StoreClient::with_protocol(protocol, nodes, home, route, options.op_timeout))
}

struct KvProtocol<C>(PhantomData<fn() -> C>);

struct KvConnection<C: Core>(serving::Connection<C>);

pub(super) async fn connect<C: Core>(address: &str) -> Result<serving::Connection<C>, ClientError> {
    let address = crate::clients::socket::address_for_driver(address).await?;
    serving::Connection::connect(&address, CONNECT_LIMIT).await.map_err(ClientError::unsent)
}

#[async_trait]
impl<C: KvApi> Protocol for KvProtocol<C> {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        Ok(Box::new(KvConnection(connect::<C>(address).await?)))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let response = connect::<C>(address).await?.request(C::STATUS).await;
        C::parse_status(response.map_err(ClientError::unanswered)?).map_err(ClientError::unanswered)
    }
}

#[async_trait]
impl<C: KvApi> Connection for KvConnection<C> {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let request = match request {
            Request::Read { key } => C::read_request(key.to_owned()),
            Request::Write { key, value } => C::write_request(key.to_owned(), to_text(value)),
            Request::CompareAndSet { key, from, to } => {
                C::cas_request(key.to_owned(), to_text(from), to_text(to))
            }
            Request::Add { element } => {
                let element = to_text(element);
                C::write_request(format!("{SET_PREFIX}{element}"), element)
            }
            Request::Elements => C::scan_request(SET_PREFIX.to_owned()),
            other => return Err(other.refusal()),
        };
        match self.0.request(request).await {
            Ok(response) => C::parse_result(response),
            Err(error) if error.is_definite() => Err(ClientError::unsent(error)),
            Err(error) => Err(ClientError::unanswered(error)),
        }
    }

    fn is_open(&self) -> bool {
        self.0.is_open()
    }
}
