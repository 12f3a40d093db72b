//! Connections to servers, plain or by TLS.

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

/// Whom Debian's systems trust.
const SYSTEM_CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";

/// How connections are secured, and whom we trust.
#[derive(Clone)]
pub struct TlsConfig(Arc<ClientConfig>);

impl std::fmt::Debug for TlsConfig {
    /// Without the key that is in it.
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
    /// Trusts the authorities in this PEM file, or those of the system; shows the certificate and its key if
    /// the server wants to know who we are.
    ///
    /// # Errors
    /// A file that cannot be read or does not have what it should.
    pub fn new(authorities: Option<&Path>, identity: Option<(&Path, &Path)>) -> Result<Self, String> {
        let from = authorities.unwrap_or(Path::new(SYSTEM_CA_BUNDLE));
        let mut roots = RootCertStore::empty();
        for authority in certificates(from)? {
            // One that is broken does not make the others useless.
            let _ = roots.add(authority);
        }
        if roots.is_empty() {
            return Err(format!("{}: there is no certificate in it that could be trusted", from.display()));
        }
        // The other one is written in C and wants CMake, for what no database speaks so far.
        #[expect(deprecated, reason = "it lacks algorithms against quantum computers")]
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

/// A connection.
pub enum Stream {
    /// Whoever is on the way can read it.
    Plain(TcpStream),
    /// By TLS.
    Secure(Box<TlsStream<TcpStream>>),
}

impl Stream {
    /// Connects to `address`, a host and a port.
    ///
    /// # Errors
    /// When there is no connection, or none that can be trusted.
    pub async fn connect(address: &str, security: Option<&TlsConfig>) -> Result<Self, ClientError> {
        let stream = TcpStream::connect(address).await.map_err(ClientError::unsent)?;
        stream.set_nodelay(true).map_err(ClientError::unsent)?;
        let Some(TlsConfig(config)) = security else { return Ok(Stream::Plain(stream)) };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(ClientError::unsent)?;
        let secured = TlsConnector::from(Arc::clone(config)).connect(name, stream).await;
        secured
            .map(|stream| Stream::Secure(Box::new(stream)))
            .map_err(|error| ClientError::unsent(format!("no TLS with {address}: {error}")))
    }

    /// Whether the server has neither hung up nor said what nobody asked for, as far as is known without
    /// asking.
    pub fn is_idle(&self) -> bool {
        let socket = match self {
            Stream::Plain(stream) => stream,
            Stream::Secure(stream) => stream.get_ref().0,
        };
        let peeked = recv(socket.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT);
        match peeked {
            Err(error) => error == Errno::EAGAIN,
            // TLS has things to say of its own.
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
