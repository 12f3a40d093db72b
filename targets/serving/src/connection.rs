//! A client connection to one server. It never retries or follows redirects.
//!
//! Inside a [simulation](crate::simulator), it leads to a simulated server.

use std::marker::PhantomData;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::core::Core;
use crate::simulator::{self, Channel};
use crate::wire::{self, Encodable, FrameError, MAX_CLIENT_FRAME};

/// A connection that sends one request at a time.
///
/// Dropping a request's future, for example on a timeout, makes the connection unusable. Its late
/// response could otherwise be mistaken for the next one.
#[derive(Debug)]
pub struct Connection<C> {
    transport: Transport,
    is_usable: bool,
    core: PhantomData<fn() -> C>,
}

#[derive(Debug)]
enum Transport {
    Socket(Socket),
    Simulated(Channel),
}

#[derive(Debug)]
struct Socket {
    stream: TcpStream,
    received: BytesMut,
    last_number: u64,
}

/// The reason why a request got no response.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectionError {
    /// The connection could not be established.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// The server's client address.
        address: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The connection was left unusable by an earlier request; nothing was sent.
    #[error("the connection is unusable because an earlier request got no response")]
    Unusable,
    /// The connection broke while a request was in flight.
    #[error("the connection broke: {0}")]
    Broken(#[from] std::io::Error),
    /// The server closed the connection while a request was in flight.
    #[error("the server closed the connection")]
    Closed,
    /// The response could not be decoded.
    #[error("invalid response from the server: {0}")]
    Protocol(#[from] FrameError),
}

impl ConnectionError {
    /// Returns whether the request definitely was not executed and never will be.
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
    /// Returns [`ConnectionError::Connect`] if connecting fails or takes longer than `limit`.
    pub async fn connect(address: &str, limit: Duration) -> Result<Self, ConnectionError> {
        let connecting = async {
            if simulator::is_active() {
                return Channel::connect(address).await.map(Transport::Simulated);
            }
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(Transport::Socket(Socket { stream, received: BytesMut::new(), last_number: 0 }))
        };
        let late = |_| Err(std::io::ErrorKind::TimedOut.into());
        let transport = (timeout(limit, connecting).await)
            .unwrap_or_else(late)
            .map_err(|source| ConnectionError::Connect { address: address.to_owned(), source })?;
        Ok(Connection { transport, is_usable: true, core: PhantomData })
    }

    /// Returns whether the connection appears usable. Sends nothing to the server.
    pub fn is_open(&self) -> bool {
        self.is_usable
            && match &self.transport {
                // No request is in flight, so a readable socket means EOF or unexpected data.
                Transport::Socket(socket) => socket
                    .stream
                    .try_read(&mut [0])
                    .is_err_and(|it| it.kind() == std::io::ErrorKind::WouldBlock),
                Transport::Simulated(channel) => channel.is_open(),
            }
    }

    /// Sends a request and waits for the response, without a timeout.
    ///
    /// # Errors
    /// Fails if no response arrives. [`ConnectionError::is_definite`] indicates whether the request may
    /// have been executed.
    pub async fn request(&mut self, request: C::Request) -> Result<C::Response, ConnectionError> {
        if !std::mem::replace(&mut self.is_usable, false) {
            return Err(ConnectionError::Unusable);
        }
        let response = match &mut self.transport {
            Transport::Socket(socket) => socket.request::<C>(request).await?,
            Transport::Simulated(channel) => {
                channel.request::<C>(request).await.ok_or(ConnectionError::Closed)?
            }
        };
        self.is_usable = true;
        Ok(response)
    }
}

impl Socket {
    async fn request<C: Core>(&mut self, request: C::Request) -> Result<C::Response, ConnectionError> {
        self.last_number += 1;
        let number = self.last_number;
        let mut bytes = Vec::with_capacity(128);
        wire::put_numbered(number, &request, &mut bytes);
        self.stream.write_all(&bytes).await?;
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
