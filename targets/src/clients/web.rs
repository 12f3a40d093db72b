//! HTTP/1.1 over one connection that is kept: requests one after the other, each known to have been
//! sent or not.

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue};
use hyper::{Method, Request, Response, Uri};
use hyper_util::rt::TokioIo;
use tokio::task::JoinHandle;

use super::definite::ClientError;
use super::stream::{Stream, TlsConfig};

#[doc(hidden)]
pub use crate::compat::web::*;

/// The largest answer that is read.
const MAX_BODY: usize = 64 << 20;

/// What is asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpRequest {
    /// `GET`, `PUT`, …
    pub method: String,
    /// With the query: `/v1/kv/a?consistent`.
    pub path: String,
    /// Names and values.
    pub headers: Vec<(String, String)>,
    /// What is sent along.
    pub body: String,
}

impl HttpRequest {
    /// The content of this path.
    pub fn get(path: &str) -> Self {
        HttpRequest { method: "GET".to_owned(), path: path.to_owned(), ..HttpRequest::default() }
    }

    /// A JSON document sent to this path.
    pub fn post_json(path: &str, body: &serde_json::Value) -> Self {
        let headers = vec![("content-type".to_owned(), "application/json".to_owned())];
        HttpRequest { method: "POST".to_owned(), path: path.to_owned(), headers, body: body.to_string() }
    }
}

/// What a server answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// Such as 200.
    pub status: u16,
    /// The text that came with it.
    pub body: String,
}

impl HttpResponse {
    /// Whether the status says that it was done.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }
}

/// A connection to a server.
pub struct WebConnection {
    sender: SendRequest<Full<Bytes>>,
    /// Moves the bytes; ends with us.
    driver: JoinHandle<()>,
    host: HeaderValue,
    /// Who we are, once that was found out.
    authorization: Option<HeaderValue>,
}

impl Drop for WebConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl WebConnection {
    /// Connects to `address`, a host and a port.
    ///
    /// # Errors
    /// When there is no connection.
    pub async fn open(address: &str) -> Result<Self, ClientError> {
        Self::open_with_tls(address, None).await
    }

    /// The same, by TLS if there is a word about it.
    ///
    /// # Errors
    /// When there is no connection, or none that can be trusted.
    pub async fn open_with_tls(address: &str, security: Option<&TlsConfig>) -> Result<Self, ClientError> {
        let host = HeaderValue::from_str(address).map_err(ClientError::unsent)?;
        let stream = Stream::connect(address, security).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(ClientError::unsent)?;
        let driver = tokio::spawn(async move {
            // Its end is seen by whoever asks.
            let _ = connection.await;
        });
        Ok(WebConnection { sender, driver, host, authorization: None })
    }

    /// Sends this as `Authorization` with every request from now on.
    ///
    /// # Errors
    /// When it cannot stand in a header.
    pub fn authorize(&mut self, token: &str) -> Result<(), ClientError> {
        self.authorization = Some(HeaderValue::from_str(token).map_err(ClientError::unsent)?);
        Ok(())
    }

    /// Whether another request may be tried on it.
    pub fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Asks, and waits for the whole answer.
    ///
    /// # Errors
    /// When it could not be sent, or was not answered.
    pub async fn ask(&mut self, ask: &HttpRequest) -> Result<HttpResponse, ClientError> {
        let response = self.send(ask).await?;
        let status = response.status().as_u16();
        let body = Limited::new(response.into_body(), MAX_BODY).collect().await;
        let body = body.map_err(ClientError::unanswered)?.to_bytes();
        Ok(HttpResponse { status, body: String::from_utf8_lossy(&body).into_owned() })
    }

    /// Asks for what comes line by line, and has no end.
    ///
    /// # Errors
    /// When it could not be sent, or no answer begins.
    pub async fn listen(mut self, ask: &HttpRequest) -> Result<Lines, ClientError> {
        let body = self.send(ask).await?.into_body();
        Ok(Lines { body, received: Vec::new(), _web: self })
    }

    async fn send(&mut self, ask: &HttpRequest) -> Result<Response<Incoming>, ClientError> {
        let request = self.request(ask).map_err(ClientError::unsent)?;
        self.sender.ready().await.map_err(ClientError::unsent)?;
        self.sender.try_send_request(request).await.map_err(|mut error| {
            // It is handed back if not a byte of it was written.
            let unsent = error.take_message().is_some();
            let error = error.into_error();
            if unsent { ClientError::unsent(error) } else { ClientError::unanswered(error) }
        })
    }

    fn request(&self, ask: &HttpRequest) -> Result<Request<Full<Bytes>>, String> {
        let HttpRequest { method, path, headers, body } = ask;
        let method = Method::from_bytes(method.as_bytes()).map_err(|_| format!("`{method}` is no method"))?;
        let path: Uri = path.parse().map_err(|error| format!("the path `{path}`: {error}"))?;
        let mut request = Request::new(Full::new(Bytes::from(body.clone())));
        *request.method_mut() = method;
        *request.uri_mut() = path;
        request.headers_mut().insert(HOST, self.host.clone());
        if let Some(authorization) = &self.authorization {
            request.headers_mut().insert(AUTHORIZATION, authorization.clone());
        }
        for (name, value) in headers {
            let bad = |error: &dyn std::fmt::Display| format!("the header `{name}`: {error}");
            let header: HeaderName = name.parse().map_err(|error| bad(&error))?;
            request.headers_mut().insert(header, value.parse().map_err(|error| bad(&error))?);
        }
        Ok(request)
    }
}

/// An answer that comes line by line.
pub struct Lines {
    body: Incoming,
    received: Vec<u8>,
    _web: WebConnection,
}

impl Lines {
    /// The next line. May be dropped at any await, and asked for again.
    ///
    /// # Errors
    /// When there is none any more, or one without an end.
    pub async fn next(&mut self) -> Result<String, ClientError> {
        loop {
            if let Some(end) = self.received.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.received.drain(..=end).collect();
                return Ok(String::from_utf8_lossy(&line[..end]).into_owned());
            }
            if self.received.len() > MAX_BODY {
                return Err(ClientError::unanswered("a line without an end"));
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    self.received.extend_from_slice(frame.data_ref().map(Bytes::as_ref).unwrap_or_default());
                }
                Some(Err(error)) => return Err(ClientError::unanswered(error)),
                None => return Err(ClientError::unanswered("the server has ended the answer")),
            }
        }
    }
}

/// The address and the path of an `http://` URL.
///
/// # Errors
/// What is none.
pub fn split_url(url: &str) -> Result<(String, String), String> {
    let uri: Uri = url.parse().map_err(|error| format!("`{url}` is no URL: {error}"))?;
    match (uri.scheme_str(), uri.authority()) {
        (Some("http"), Some(authority)) => {
            let port = authority.port_u16().unwrap_or(80);
            let path = uri.path_and_query().map_or("/", |path| path.as_str());
            Ok((format!("{}:{port}", authority.host()), path.to_owned()))
        }
        _ => Err(format!("`{url}` is no URL that is understood here; write http://HOST:PORT/PATH")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_an_address_and_a_path() {
        let parts = |url: &str| split_url(url).map(|(address, path)| format!("{address} {path}"));
        assert_eq!(parts("http://10.0.0.1:2379/health?x=1").unwrap(), "10.0.0.1:2379 /health?x=1");
        assert_eq!(parts("http://localhost").unwrap(), "localhost:80 /");
        for bad in ["10.0.0.1:2379/health", "https://a/", "http://", "", "/health", "http://a b/"] {
            assert!(parts(bad).is_err(), "{bad}");
        }
    }
}
