//! The connections of built-in clients: TCP or Unix sockets, with optional TLS. Those of workload
//! clients pass through the [proxy].
//!
//! A task-local scope selects the proxy, so a spawned task connects directly, as the harness does.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::Error as TlsError;

use super::error::ClientError;
use super::standing::Rebuff;
use super::stream::{TlsConfig, handshake_error, plain_text, tls_error};
use crate::io::proxy;
use crate::io::transport::{self, Transport, Unread};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Redis and HTTP servers answer this without any effect. It is longer than the HTTP/2 preface, for which
/// etcd waits, and a valid request line, without which etcd 3.5 closes the connection.
const PLAIN_PROBE: &[u8] = b"PING /stormglass-checks-for-tls HTTP/1.0\r\n\r\n";
/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 0x15;

/// A connection to a server.
pub(crate) type Socket = Box<dyn Transport>;

/// Connects to `host:port`, `unix:PATH` or an absolute path. The caller limits the time.
pub(crate) async fn connect(address: &str, tls: Option<&TlsConfig>) -> Result<Socket, ClientError> {
    let stream = proxy::connect(address).await.map_err(ClientError::unsent)?;
    Ok(secure(address, stream, tls).await?)
}

/// Like [`connect`], with an error that tells a refused certificate from a server that is down.
pub(super) async fn reach(address: &str, tls: Option<&TlsConfig>) -> Result<Socket, Rebuff> {
    secure(address, connect(address, None).await?, tls).await
}

/// Begins TLS on an open connection, if there are settings for it.
pub(super) async fn secure(address: &str, stream: Socket, tls: Option<&TlsConfig>) -> Result<Socket, Rebuff> {
    let Some(tls) = tls else { return Ok(stream) };
    match tls.handshake(address, stream).await {
        Ok(secured) => Ok(Box::new(secured)),
        Err(error) if tls_error(&error).is_some() => {
            Err(Rebuff::Login(handshake_error(address, &error).reason))
        }
        Err(error) => Err(handshake_error(address, &error).into()),
    }
}

/// Returns the address to give a driver that opens its own socket, so that it too passes through the proxy.
pub(crate) async fn address_for_driver(address: &str) -> Result<String, ClientError> {
    proxy::expose(address, proxy::Announcements::Opaque).await.map_err(ClientError::unsent)
}

impl Transport for TlsStream<Socket> {
    fn unread(&self) -> Unread {
        self.get_ref().0.unread()
    }

    fn is_idle(&self) -> bool {
        // Pending bytes may be TLS control messages.
        self.unread() != Unread::Closed
    }
}

/// Explains a failed first contact if only one side uses TLS. That takes a second connection, because
/// servers answer the wrong protocol with silence or a reset.
pub(crate) async fn tls_mismatch(address: &str, uses_tls: bool) -> Option<(String, &'static str)> {
    let probe = async {
        let mut stream = transport::connect(address).await.ok()?;
        if uses_tls {
            stream.write_all(PLAIN_PROBE).await.ok()?;
            return (stream.read_u8().await.ok()? != TLS_ALERT).then(|| plain_text(address));
        }
        let error = TlsConfig::without_authorities().ok()?.handshake(address, stream).await.err()?;
        matches!(tls_error(&error)?, TlsError::InvalidCertificate(_) | TlsError::AlertReceived(_)).then(
            || {
                let cause = format!("{address} expects TLS, but the client sent plain text");
                (cause, "add --opt tls=true, and --opt tls-ca=FILE for a private CA")
            },
        )
    };
    timeout(PROBE_TIMEOUT, probe).await.ok()?
}
