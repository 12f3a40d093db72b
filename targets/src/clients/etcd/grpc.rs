//! gRPC calls on one HTTP/2 connection.
//!
//! tonic's own channel reconnects in the background. This one never does, so that a request is sent at
//! most once and an error says whether it was sent.

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::http::uri::PathAndQuery;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Status, Streaming};

use super::api::Rpc;
use super::errors::{self, NO_GRPC};
use crate::clients::error::ClientError;
use crate::clients::socket::{self, Socket};
use crate::clients::stream::TlsConfig;
use crate::clients::web::{MAX_BODY, authority};

/// A connection to a gRPC server. It closes when it and all its [`Responses`] are dropped.
#[derive(Clone)]
pub(super) struct Channel {
    sender: SendRequest<Body>,
    origin: hyper::Uri,
}

impl Channel {
    /// Connects and waits for the server's first frame. A server that is paused, or that rejects the
    /// client certificate, therefore fails before any request is sent.
    pub(super) async fn open(address: &str, tls: Option<&TlsConfig>) -> Result<Self, ClientError> {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let origin = format!("{scheme}://{}", authority(address)).parse().map_err(ClientError::unsent)?;
        let socket = socket::connect(address, tls.map(|tls| tls.with_alpn(&["h2"])).as_ref()).await?;
        let (report, first_read) = oneshot::channel();
        let socket = TokioIo::new(FirstRead { socket, report: Some(report) });
        let (sender, connection) = handshake(TokioExecutor::new(), socket)
            .await
            .map_err(|error| ClientError::unsent(root_cause(&error)))?;
        // A connection error surfaces in the next request.
        tokio::spawn(connection);
        first_read.await.unwrap_or_else(|_| Err(closed()))?;
        Ok(Channel { sender, origin })
    }

    pub(super) fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends an encoded message. `token` is empty without a login.
    pub(super) async fn send(&self, rpc: Rpc, message: Bytes, token: &str) -> Result<Responses, ClientError> {
        let (keep_open, dropped) = oneshot::channel::<()>();
        let keep_open = rpc.bidirectional.then_some(keep_open);
        let messages = stream::iter([message]).chain(stream::pending().take_until(dropped));
        let mut request = tonic::Request::new(messages);
        if !token.is_empty() {
            let token: AsciiMetadataValue = token.parse().map_err(ClientError::unsent)?;
            request.metadata_mut().insert("token", token);
        }
        if rpc.needs_leader {
            request.metadata_mut().insert("hasleader", AsciiMetadataValue::from_static("true"));
        }
        let mut client = tonic::client::Grpc::with_origin(self.clone(), self.origin.clone())
            .max_decoding_message_size(MAX_BODY);
        client.ready().await?;
        let response = client.streaming(request, PathAndQuery::from_static(rpc.grpc_path), Encoded).await;
        Ok(Responses { messages: Box::new(response.map_err(classify)?.into_inner()), _keep_open: keep_open })
    }
}

/// The encoded responses to one request. Dropping them cancels the call.
pub(super) struct Responses {
    messages: Box<Streaming<Bytes>>,
    _keep_open: Option<oneshot::Sender<()>>,
}

impl Responses {
    /// Returns `None` when the call has ended successfully. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        self.messages.message().await.map_err(classify)
    }
}

fn classify(status: Status) -> ClientError {
    match status.source() {
        Some(source) => source.downcast_ref::<ClientError>().cloned().unwrap_or_else(|| broken(source)),
        None if status.code() == Code::Unimplemented => {
            ClientError::refused(format!("{NO_GRPC} ({:.200})", status.message()))
        }
        None => errors::from_server(status.message()),
    }
}

/// A server or proxy can reset a stream or a connection after the request was proposed.
fn broken(error: &(dyn Error + 'static)) -> ClientError {
    ClientError::unanswered(format!("the gRPC call was interrupted: {}", root_cause(error)))
}

fn closed() -> ClientError {
    ClientError::unsent("the server closed the connection")
}

fn root_cause(error: &(dyn Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// tonic panics if this header is not valid base64. etcd does not use it.
const STATUS_DETAILS: &str = "grpc-status-details-bin";

impl GrpcService<Body> for Channel {
    type ResponseBody = Body;
    type Error = ClientError;
    type Future = BoxFuture<'static, Result<hyper::Response<Body>, ClientError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ClientError>> {
        self.sender.poll_ready(cx).map_err(|_| closed())
    }

    fn call(&mut self, request: hyper::Request<Body>) -> Self::Future {
        let mut sender = self.sender.clone();
        Box::pin(async move {
            let mut response = sender.try_send_request(request).await.map_err(|mut error| {
                // hyper returns the request only if it wrote none of it.
                if error.take_message().is_some() { closed() } else { broken(&error.into_error()) }
            })?;
            response.headers_mut().remove(STATUS_DETAILS);
            Ok(response.map(|body| {
                Body::new(body.map_frame(|mut frame| {
                    if let Some(trailers) = frame.trailers_mut() {
                        trailers.remove(STATUS_DETAILS);
                    }
                    frame
                }))
            }))
        })
    }
}

/// The codec of messages that are already encoded.
struct Encoded;

impl Codec for Encoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Encoded
    }

    fn decoder(&mut self) -> Self {
        Encoded
    }
}

impl Encoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

/// A socket that reports whether the first bytes from the server are HTTP/2.
struct FirstRead {
    socket: Socket,
    report: Option<oneshot::Sender<Result<(), ClientError>>>,
}

impl AsyncRead for FirstRead {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buf.filled().len();
        let read = ready!(Pin::new(&mut self.socket).poll_read(cx, buf));
        if let Some(report) = self.report.take() {
            let _ = report.send(match (&read, buf.filled().get(start)) {
                (Err(error), _) => Err(ClientError::unsent(error)),
                (Ok(()), None) => Err(closed()),
                // The high byte of the length of a SETTINGS frame.
                (Ok(()), Some(0)) => Ok(()),
                (Ok(()), Some(_)) => Err(ClientError::unsent(NO_GRPC)),
            });
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for FirstRead {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match ready!(Pin::new(&mut self.socket).poll_write(cx, bytes)) {
            // The first read fails too, and names the cause if the server sent a TLS alert.
            Err(_) if self.report.is_some() => Poll::Ready(Ok(bytes.len())),
            written => Poll::Ready(written),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = ready!(Pin::new(&mut self.socket).poll_flush(cx));
        Poll::Ready(if self.report.is_some() { Ok(()) } else { flushed })
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::super::api::PUT;
    use super::*;
    use crate::clients::definite::ErrorClass;

    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];

    /// Returns the error of a call to a server that sends `greeting`, and `response` after the request.
    async fn error_of(greeting: &'static [u8], response: &'static [u8]) -> ClientError {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await?;
            socket.write_all(greeting).await?;
            let mut received = Vec::new();
            while !received.ends_with(b"request") {
                received.push(socket.read_u8().await?);
            }
            socket.write_all(response).await?;
            socket.shutdown().await?;
            socket.read_to_end(&mut received).await
        });
        let call = async {
            Channel::open(&address, None).await?.send(PUT.rpc, "request".into(), "").await?.next().await
        };
        call.await.unwrap_err()
    }

    #[tokio::test]
    async fn interrupted_call_is_indeterminate() {
        let reset: &[u8] = &[0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 8];
        let go_away: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];
        let only_headers: &[u8] = &[0, 0, 1, 1, 4, 0, 0, 0, 1, 0x88];
        for response in [reset, go_away, only_headers, &[]] {
            let error = error_of(SETTINGS, response).await;
            assert_eq!(error.meaning, ErrorClass::Doubtful, "{error}");
        }
    }

    #[tokio::test]
    async fn no_request_is_sent_to_a_server_without_http2() {
        assert_eq!(error_of(b"HTTP/1.1 400 Bad Request\r\n\r\n", &[]).await, ClientError::unsent(NO_GRPC));
    }
}
