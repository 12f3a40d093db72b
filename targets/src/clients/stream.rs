//! TCP connections with optional TLS.

use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::definite::ClientError;
use crate::user_file::{self, CONFIG_MIB};

#[doc(hidden)]
pub use crate::compat::stream::*;

/// The location of the trusted CA certificates on Debian.
const SYSTEM_CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The TLS settings of a client: trusted CAs and an optional client certificate.
#[derive(Clone)]
pub struct TlsConfig(Arc<ClientConfig>);

impl std::fmt::Debug for TlsConfig {
    /// Omits the contents, which include the private key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TLS")
    }
}

impl PartialEq for TlsConfig {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TlsConfig {}

impl TlsConfig {
    /// Trusts the CAs in the PEM file `authorities`, or the system's CAs by default. `identity` is a
    /// client certificate and its key.
    ///
    /// # Errors
    /// Fails if a file is unreadable or lacks the expected certificate or key.
    pub fn new(authorities: Option<&Path>, identity: Option<(&Path, &Path)>) -> Result<Self, String> {
        let from = authorities.unwrap_or(Path::new(SYSTEM_CA_BUNDLE));
        let mut roots = RootCertStore::empty();
        for authority in certificates(from)? {
            // Skip invalid certificates, since the others are still usable.
            let _ = roots.add(authority);
        }
        if roots.is_empty() {
            return Err(format!("{}: the file contains no usable CA certificate", from.display()));
        }
        // The other provider is written in C and needs CMake, and no database uses its extra algorithms
        // yet.
        #[expect(deprecated, reason = "ring lacks post-quantum algorithms")]
        let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let secret = PrivateKeyDer::from_pem_slice(&pem(key)?)
                    .map_err(|error| format!("{}: {error}", key.display()))?;
                let chain = certificates(certificate)?;
                let invalid = |error| format!("{}: {error}", certificate.display());
                builder.with_client_auth_cert(chain, secret).map_err(invalid)?
            }
        };
        Ok(TlsConfig(Arc::new(config)))
    }
}

fn pem(file: &Path) -> Result<Vec<u8>, String> {
    user_file::read(file, CONFIG_MIB).map_err(|error| format!("{}: {error}", file.display()))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_slice_iter(&pem(file)?).collect::<Result<Vec<_>, _>>();
    read.map_err(|error| format!("{}: {error}", file.display()))
}

/// A connection to a server.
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
        let stream = TcpStream::connect(address).await.map_err(ClientError::unsent)?;
        stream.set_nodelay(true).map_err(ClientError::unsent)?;
        let Some(TlsConfig(config)) = security else { return Ok(Stream::Plain(stream)) };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(ClientError::unsent)?;
        let secured = TlsConnector::from(Arc::clone(config)).connect(name, stream).await;
        secured
            .map(|stream| Stream::Secure(Box::new(stream)))
            .map_err(|error| ClientError::unsent(format!("TLS handshake with {address} failed: {error}")))
    }

    /// Returns whether the connection appears open and has no unsolicited data. Sends nothing.
    pub fn is_idle(&self) -> bool {
        let socket = match self {
            Stream::Plain(stream) => stream,
            Stream::Secure(stream) => stream.get_ref().0,
        };
        let peeked = recv(socket.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT);
        match peeked {
            Err(error) => error == Errno::EAGAIN,
            // Pending bytes may be TLS control messages.
            Ok(bytes) => bytes > 0 && matches!(self, Stream::Secure(_)),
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
