//! The released connection type. The built-in clients use `clients::socket`.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::clients::definite::ClientError;
#[deprecated(note = "use `TlsConfig`")]
pub use crate::clients::stream::TlsConfig as Security;
use crate::clients::stream::{TlsConfig, handshake_error};
use crate::io::transport::{Transport, Unread, connect_tcp};

/// A direct TCP connection to a server, which the proxy does not affect.
pub enum Stream {
    /// An unencrypted connection.
    Plain(TcpStream),
    /// A TLS connection.
    Secure(Box<TlsStream<TcpStream>>),
}

impl Stream {
    /// Connects to `address` (`host:port`).
    ///
    /// # Errors
    /// Fails if the connection or the TLS handshake fails.
    pub async fn connect(address: &str, security: Option<&TlsConfig>) -> Result<Self, ClientError> {
        let stream = connect_tcp(address).await.map_err(ClientError::unsent)?;
        let Some(tls) = security else { return Ok(Stream::Plain(stream)) };
        let secured = tls.handshake(address, stream).await;
        Ok(Stream::Secure(Box::new(secured.map_err(|error| handshake_error(address, &error))?)))
    }

    /// Returns whether the connection appears open and has no unsolicited data. Sends nothing.
    pub fn is_idle(&self) -> bool {
        match self {
            Stream::Plain(stream) => stream.unread() == Unread::Nothing,
            // Pending bytes may be TLS control messages.
            Stream::Secure(stream) => stream.get_ref().0.unread() != Unread::Closed,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Secure(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Stream::Secure(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Stream::Secure(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Stream::Secure(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

impl Stream {
    #[doc(hidden)]
    #[deprecated(note = "use `is_idle`")]
    pub fn is_quiet(&self) -> bool {
        self.is_idle()
    }
}
