//! Verifies the key of a host during the handshake.

use russh::client;
use russh::keys::PublicKeyOrCertificate;

use super::error::SshError;
use super::host::SshHost;
use super::known_hosts::KnownHosts;

/// Verifies the server's host key during the handshake.
pub(super) struct HostKeyCheck {
    pub(super) host: SshHost,
    pub(super) known: KnownHosts,
}

/// An error during the handshake or authentication.
#[derive(Debug)]
pub(super) enum LoginError {
    /// The SSH protocol or the connection failed.
    Protocol(russh::Error),
    /// The host key or the credentials were rejected.
    Rejected(SshError),
}

impl From<russh::Error> for LoginError {
    fn from(error: russh::Error) -> Self {
        LoginError::Protocol(error)
    }
}

impl client::Handler for HostKeyCheck {
    type Error = LoginError;

    async fn check_server_key(&mut self, key: &PublicKeyOrCertificate) -> Result<bool, LoginError> {
        let checked = match key {
            PublicKeyOrCertificate::PublicKey { key, .. } => self.known.check(&self.host, key),
            PublicKeyOrCertificate::Certificate(certificate) => {
                self.known.check_certificate(&self.host, certificate)
            }
        };
        checked.map_err(LoginError::Rejected)?;
        Ok(true)
    }
}
