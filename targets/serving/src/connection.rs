//! A client's connection to one server: no retries, no redirects, nothing hidden.

use std::marker::PhantomData;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::core::Core;
use crate::wire::{self, Encodable, FrameError, MAX_CLIENT_FRAME};

/// Appends a request or an answer as a frame. Both carry the number that the client chose; answers may
/// come in any order.
pub(crate) fn put_numbered(number: u64, body: &impl Encodable, out: &mut Vec<u8>) {
    wire::put_frame(out, |out| {
        number.put(out);
        body.put(out);
    });
}

/// A connection on which one request at a time is asked.
///
/// A request whose future is dropped before it finished, by a time limit for example, leaves the
/// connection unusable: its answer could be taken for the next one's.
#[derive(Debug)]
pub struct Connection<C> {
    stream: TcpStream,
    received: BytesMut,
    last_number: u64,
    is_usable: bool,
    core: PhantomData<fn() -> C>,
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectionError {
    /// No connection came about.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// Where to.
        address: String,
        /// Why not.
        source: std::io::Error,
    },
    /// The connection was left unusable by an earlier request; nothing was sent.
    #[error("the connection is unusable since an earlier request was not answered")]
    Unusable,
    /// The connection broke while a request was under way.
    #[error("the connection broke: {0}")]
    Broken(#[from] std::io::Error),
    /// The server closed the connection while a request was under way.
    #[error("the server closed the connection")]
    Closed,
    /// The server's answer made no sense.
    #[error("the server's answer makes no sense: {0}")]
    Protocol(#[from] FrameError),
}

impl ConnectionError {
    /// Whether it is certain that the request was never executed and never will be.
    pub fn is_definite(&self) -> bool {
        match self {
            ConnectionError::Connect { .. } | ConnectionError::Unusable => true,
            ConnectionError::Broken(_) | ConnectionError::Closed | ConnectionError::Protocol(_) => false,
        }
    }
}

impl<C: Core> Connection<C> {
    /// Connects to a server's client address, such as `10.0.0.1:7000`.
    ///
    /// # Errors
    /// [`ConnectionError::Connect`], also when `limit` has passed.
    pub async fn connect(address: &str, limit: Duration) -> Result<Self, ConnectionError> {
        let connected = timeout(limit, TcpStream::connect(address)).await;
        let late = |_| Err(std::io::ErrorKind::TimedOut.into());
        let stream = connected
            .unwrap_or_else(late)
            .and_then(|stream| stream.set_nodelay(true).map(|()| stream))
            .map_err(|source| ConnectionError::Connect { address: address.to_owned(), source })?;
        Ok(Connection {
            stream,
            received: BytesMut::new(),
            last_number: 0,
            is_usable: true,
            core: PhantomData,
        })
    }

    /// Whether requests can be asked, and the server has not hung up, as far as is known without asking.
    pub fn is_open(&self) -> bool {
        // Nothing is under way, so whatever can be read is the end, or what nobody asked for.
        let read = self.stream.try_read(&mut [0]);
        self.is_usable && matches!(read, Err(error) if error.kind() == std::io::ErrorKind::WouldBlock)
    }

    /// Asks, and waits for the answer for as long as the connection lives.
    ///
    /// # Errors
    /// There is no answer; whether the request was executed, [`ConnectionError::is_definite`] says.
    pub async fn request(&mut self, request: C::Request) -> Result<C::Response, ConnectionError> {
        if !std::mem::replace(&mut self.is_usable, false) {
            return Err(ConnectionError::Unusable);
        }
        self.last_number += 1;
        let number = self.last_number;
        let mut bytes = Vec::with_capacity(128);
        put_numbered(number, &request, &mut bytes);
        self.stream.write_all(&bytes).await?;
        let response = self.answer_to(number).await?;
        self.is_usable = true;
        Ok(response)
    }

    async fn answer_to(&mut self, number: u64) -> Result<C::Response, ConnectionError> {
        loop {
            while let Some(body) = wire::next_frame(&mut self.received, MAX_CLIENT_FRAME)? {
                let (answered, response) = wire::decode_prefix::<u64>(&body).map_err(FrameError::from)?;
                if answered == number {
                    return Ok(C::Response::take(response).map_err(FrameError::from)?);
                }
            }
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(ConnectionError::Closed);
            }
        }
    }
}
