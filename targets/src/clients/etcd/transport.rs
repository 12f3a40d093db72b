//! Carries etcd's messages over gRPC or over the JSON gateway.

use bytes::Bytes;
use serde_json::Value as Json;

use super::Interface;
use super::api::Rpc;
use super::encoding::JsonMapping;
use super::errors::{self, COMMON_NAME, NO_GATEWAY, unexpected};
use super::grpc::{self, Channel};
use crate::clients::error::ClientError;
use crate::clients::stream::TlsConfig;
use crate::clients::web::{HttpRequest, Lines, WebConnection};

/// A request that either transport can encode.
pub(super) trait Outgoing: Sync {
    fn protobuf(&self) -> Bytes;
    fn json(&self) -> Json;
}

/// A message of etcd's API.
pub(super) trait Message: prost::Message + JsonMapping + Send + Sync {}

impl<T: prost::Message + JsonMapping + Send + Sync> Message for T {}

impl<T: Message> Outgoing for T {
    fn protobuf(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    fn json(&self) -> Json {
        self.to_json()
    }
}

/// A successful response that is not decoded yet.
pub(super) enum Incoming {
    Protobuf(Bytes),
    Json(Json),
}

impl Incoming {
    pub(super) fn decode<R: Message>(self) -> Result<R, ClientError> {
        match self {
            Incoming::Protobuf(bytes) => R::decode(bytes).map_err(|error| unexpected(&error.to_string())),
            Incoming::Json(json) => R::from_json(&json).ok_or_else(|| unexpected(&json.to_string())),
        }
    }
}

/// A connection to one member.
pub(super) enum Transport {
    Grpc(Channel),
    Gateway(WebConnection),
}

impl Transport {
    pub(super) async fn open(
        interface: Interface,
        address: &str,
        tls: Option<&TlsConfig>,
    ) -> Result<Self, ClientError> {
        match interface {
            Interface::Grpc => Channel::open(address, tls).await.map(Transport::Grpc),
            Interface::Json => WebConnection::connect(address, tls).await.map(Transport::Gateway),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        match self {
            Transport::Grpc(channel) => channel.is_open(),
            Transport::Gateway(web) => web.is_open(),
        }
    }

    /// Returns a second handle to the connection, if it can carry concurrent calls.
    pub(super) fn share(&self) -> Option<Self> {
        match self {
            Transport::Grpc(channel) => Some(Transport::Grpc(channel.clone())),
            Transport::Gateway(_) => None,
        }
    }

    /// Sends a request that has one response. `token` is empty without a login.
    pub(super) async fn call(
        &mut self,
        rpc: Rpc,
        request: &dyn Outgoing,
        token: &str,
    ) -> Result<Incoming, ClientError> {
        match self {
            Transport::Grpc(channel) => {
                let mut responses = channel.send(rpc, request.protobuf(), token).await?;
                let response = responses.next().await?.ok_or_else(ended)?;
                if !rpc.bidirectional {
                    // Read the final status. After a response, no error proves that nothing happened.
                    responses.next().await.map_err(ClientError::unanswered)?;
                }
                Ok(Incoming::Protobuf(response))
            }
            Transport::Gateway(web) => {
                let response = web.fetch(&gateway_request(rpc, request, token)).await?;
                gateway_response(rpc, response.status, &response.body)
            }
        }
    }

    /// Sends a request that has many responses.
    pub(super) async fn stream(
        self,
        rpc: Rpc,
        request: &dyn Outgoing,
        token: &str,
    ) -> Result<Responses, ClientError> {
        Ok(match self {
            Transport::Grpc(channel) => Responses::Grpc(channel.send(rpc, request.protobuf(), token).await?),
            Transport::Gateway(web) => {
                Responses::Gateway(rpc, Box::new(web.stream(&gateway_request(rpc, request, token)).await?))
            }
        })
    }
}

/// The responses of a streaming call.
pub(super) enum Responses {
    Grpc(grpc::Responses),
    Gateway(Rpc, Box<Lines>),
}

impl Responses {
    /// Fails at the end of the stream. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Incoming, ClientError> {
        match self {
            Responses::Grpc(responses) => responses.next().await?.map(Incoming::Protobuf).ok_or_else(ended),
            Responses::Gateway(rpc, lines) => {
                let line = lines.next_line().await?;
                gateway_response(*rpc, lines.status, &line)
            }
        }
    }
}

fn ended() -> ClientError {
    ClientError::unanswered("the server ended the response stream")
}

fn gateway_request(rpc: Rpc, request: &dyn Outgoing, token: &str) -> HttpRequest {
    let mut request = HttpRequest::post_json(rpc.gateway_path, &request.json());
    if !token.is_empty() {
        request.headers.push(("authorization".to_owned(), token.to_owned()));
    }
    if rpc.needs_leader {
        request.headers.push(("grpc-metadata-hasleader".to_owned(), "true".to_owned()));
    }
    request
}

fn gateway_response(rpc: Rpc, status: u16, body: &str) -> Result<Incoming, ClientError> {
    let mut json: Json = serde_json::from_str(body).unwrap_or_default();
    // Streaming calls wrap each response in `result`, and an error in `error`.
    if let Some(wrapper) = ["result", "error"].into_iter().find(|name| json[name].is_object()) {
        json = json[wrapper].take();
    }
    // This precedes the test for 404, which is also the status of an unknown lease.
    if let Some(message) = json["message"].as_str().or_else(|| json["error"].as_str()) {
        return Err(errors::from_server(message));
    }
    // Without this test, any JSON object would count as an empty read or a failed comparison.
    let is_from_etcd = json["header"].is_object() || rpc.gateway_path.starts_with("/v3/maintenance/");
    match status {
        200 if json.is_object() && is_from_etcd => Ok(Incoming::Json(json)),
        400 if body.starts_with("CommonName of client") => Err(ClientError::refused(COMMON_NAME)),
        404 => Err(ClientError::refused(NO_GATEWAY)),
        _ => Err(unexpected(body)),
    }
}
