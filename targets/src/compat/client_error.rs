//! The released error of a request, which cannot gain a field for the cause, and the functions that return it.

use hyper::header::HeaderValue;

use crate::clients::definite::ErrorClass;
use crate::clients::error;
use crate::clients::lock_service;
use crate::clients::postgres::definite::POSTGRES_CONTENTION;
use crate::clients::store::Request;
use crate::clients::stream::TlsConfig;
use crate::clients::web::{HttpRequest, HttpResponse, Lines, WebConnection};

/// The error of a request to a server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct ClientError {
    /// Whether the request may have taken effect.
    pub meaning: ErrorClass,
    /// The message to record in the history.
    pub reason: String,
}

impl From<error::ClientError> for ClientError {
    fn from(error: error::ClientError) -> Self {
        ClientError { meaning: error.meaning, reason: error.reason }
    }
}

impl From<ClientError> for error::ClientError {
    fn from(ClientError { meaning, reason }: ClientError) -> Self {
        // `ClientError::postgres` marks contention, and the released type has only its text to carry that.
        let is_contention =
            POSTGRES_CONTENTION.iter().any(|state| reason.ends_with(&format!("(SQLSTATE {state})")));
        error::ClientError::new(meaning, reason).contention_if(is_contention)
    }
}

impl ClientError {
    /// Creates a definite error for a request that was never sent.
    pub fn unsent(reason: impl ToString) -> Self {
        error::ClientError::unsent(reason).into()
    }

    /// Creates an indeterminate error for a request that was sent but got no complete response.
    pub fn unanswered(reason: impl ToString) -> Self {
        error::ClientError::unanswered(reason).into()
    }

    /// Creates a definite error for a request that the server rejected.
    pub fn refused(reason: impl ToString) -> Self {
        error::ClientError::refused(reason).into()
    }

    /// Creates the error of a compare-and-set that did not find the expected value.
    pub fn cas_mismatch() -> Self {
        error::ClientError::cas_mismatch().into()
    }

    /// Classifies a Redis error reply, including its leading error code.
    pub fn redis(text: &str) -> Self {
        error::ClientError::redis(text).into()
    }

    /// Classifies an etcd error by its message.
    pub fn etcd(message: &str) -> Self {
        error::ClientError::etcd(message).into()
    }

    /// Classifies a PostgreSQL error by its SQLSTATE.
    pub fn postgres(state: &str, message: &str) -> Self {
        error::ClientError::postgres(state, message).into()
    }
}

/// Returns the error for renewing or releasing a lock that is no longer held.
pub fn lock_lost() -> ClientError {
    lock_service::lock_lost().into()
}

/// Returns the error for a write that fencing rejects.
pub fn stale_token() -> ClientError {
    lock_service::stale_token().into()
}

impl Request<'_> {
    /// Returns the error for a store that does not support this request.
    pub fn unsupported(&self) -> ClientError {
        self.refusal().into()
    }
}

impl WebConnection {
    /// Connects to `address` (`host:port`).
    ///
    /// # Errors
    /// Fails if no connection can be established.
    pub async fn open(address: &str) -> Result<Self, ClientError> {
        Ok(Self::connect(address, None).await?)
    }

    /// Connects to `address`, using TLS if `security` is given.
    ///
    /// # Errors
    /// Fails if the connection or the TLS handshake fails.
    pub async fn open_with_tls(address: &str, security: Option<&TlsConfig>) -> Result<Self, ClientError> {
        Ok(Self::connect(address, security).await?)
    }

    /// Sets the `Authorization` header of all later requests.
    ///
    /// # Errors
    /// Fails if `token` is not a valid header value.
    pub fn authorize(&mut self, token: &str) -> Result<(), ClientError> {
        self.authorization = Some(HeaderValue::from_str(token).map_err(ClientError::unsent)?);
        Ok(())
    }

    /// Sends a request and waits for the complete response.
    ///
    /// # Errors
    /// Fails if the request cannot be sent or the response is incomplete.
    pub async fn ask(&mut self, ask: &HttpRequest) -> Result<HttpResponse, ClientError> {
        Ok(self.fetch(ask).await?)
    }

    /// Sends a request whose response is an unbounded stream of lines.
    ///
    /// # Errors
    /// Fails if the request cannot be sent or no response starts.
    pub async fn listen(self, ask: &HttpRequest) -> Result<Lines, ClientError> {
        Ok(self.stream(ask).await?)
    }
}

impl Lines {
    /// Returns the next line. This method is cancel safe.
    ///
    /// # Errors
    /// Fails if the stream ends or a line is too long.
    pub async fn next(&mut self) -> Result<String, ClientError> {
        Ok(self.next_line().await?)
    }
}
