//! Authenticates to a host with keys or a password.

use std::path::Path;
use std::sync::Arc;

use russh::client::{AuthResult, Handle, KeyboardInteractiveAuthResponse};
use russh::keys::agent::client::AgentClient;
use russh::keys::{self, HashAlg, PrivateKeyWithHashAlg};
use russh::{AgentAuthError, MethodKind, MethodSet};

use super::credentials::{Credentials, Offer, PASSWORD, Signer};
use super::error::SshError;
use super::handshake::{HostKeyCheck, LoginError};
use super::host::SshHost;

/// Servers typically disconnect after six attempts. If there is a password, the sixth is reserved for it.
const MAX_KEYS_BEFORE_PASSWORD: usize = 5;
/// A server that keeps prompting has rejected the password.
const MAX_PROMPTS: usize = 3;

/// Tries the keys, and then the password.
pub(super) async fn log_in(
    handle: &mut Handle<HostKeyCheck>,
    host: &SshHost,
    credentials: &Credentials,
) -> Result<(), LoginError> {
    let user = host.login();
    let mut login = Login { handle, user, tried: Vec::new(), accepted: MethodSet::empty(), is_closed: false };
    if login.authenticate(credentials).await? {
        return Ok(());
    }
    let mut tried = login.tried;
    tried.extend(credentials.unusable.iter().cloned());
    let accepted: Vec<&str> = login.accepted.iter().map(<&str>::from).collect();
    Err(LoginError::Rejected(SshError::Refused {
        host: host.to_string(),
        user: login.user,
        tried: if tried.is_empty() { "nothing (no key was found)".to_owned() } else { tried.join(", ") },
        accepted: if accepted.is_empty() { "no other method".to_owned() } else { accepted.join(" or ") },
    }))
}

struct Login<'a> {
    handle: &'a mut Handle<HostKeyCheck>,
    user: String,
    tried: Vec<String>,
    accepted: MethodSet,
    /// Whether the server allows no further attempt.
    is_closed: bool,
}

impl Login<'_> {
    async fn authenticate(&mut self, credentials: &Credentials) -> Result<bool, LoginError> {
        // The `none` method makes the server list the methods that it accepts.
        let answer = self.handle.authenticate_none(&self.user).await?;
        if self.is_accepted(answer) {
            return Ok(true);
        }
        let most = credentials.password.as_ref().map_or(usize::MAX, |_| MAX_KEYS_BEFORE_PASSWORD);
        for offer in credentials.offers.iter().take(most) {
            if !self.is_closed && self.try_key(offer).await? {
                return Ok(true);
            }
        }
        match &credentials.password {
            Some(password) if !self.is_closed => self.try_password(password).await,
            _ => Ok(false),
        }
    }

    /// Returns whether the attempt succeeded. On failure, records the remaining methods.
    fn is_accepted(&mut self, answer: AuthResult) -> bool {
        let AuthResult::Failure { remaining_methods, .. } = answer else { return true };
        // The list is empty after a disconnect, so keep the previous one.
        if remaining_methods.is_empty() {
            self.is_closed = true;
        } else {
            self.accepted = remaining_methods;
        }
        false
    }

    async fn hash_for(&self, key: &keys::PublicKey) -> Result<Option<HashAlg>, LoginError> {
        if !key.algorithm().is_rsa() {
            return Ok(None);
        }
        Ok(self.handle.best_supported_rsa_hash().await?.unwrap_or(Some(HashAlg::Sha512)))
    }

    async fn try_key(&mut self, offer: &Offer) -> Result<bool, LoginError> {
        let hash = self.hash_for(&offer.key).await?;
        let answer = match &offer.signer {
            Signer::File(key) => {
                let key = PrivateKeyWithHashAlg::new(Arc::clone(key), hash);
                match offer.certificate.clone() {
                    Some(certificate) => {
                        self.handle.authenticate_openssh_cert(&self.user, key, certificate).await?
                    }
                    None => self.handle.authenticate_publickey(&self.user, key).await?,
                }
            }
            Signer::Agent(socket) => match self.ask_agent(socket, offer, hash).await {
                Ok(answer) => answer,
                // The agent may refuse one key and sign with the next.
                Err(error) => {
                    self.tried.push(format!("{} ({error})", offer.name));
                    return Ok(false);
                }
            },
        };
        self.tried.push(offer.name.clone());
        Ok(self.is_accepted(answer))
    }

    async fn ask_agent(
        &mut self,
        socket: &Path,
        offer: &Offer,
        hash: Option<HashAlg>,
    ) -> Result<AuthResult, AgentAuthError> {
        let mut agent = AgentClient::connect_uds(socket).await?;
        match offer.certificate.clone() {
            Some(certificate) => {
                self.handle.authenticate_certificate_with(&self.user, certificate, hash, &mut agent).await
            }
            None => {
                self.handle.authenticate_publickey_with(&self.user, offer.key.clone(), hash, &mut agent).await
            }
        }
    }

    async fn try_password(&mut self, password: &str) -> Result<bool, LoginError> {
        self.tried.push(format!("the password in {PASSWORD}"));
        if self.accepted.contains(&MethodKind::Password) {
            let answer = self.handle.authenticate_password(&self.user, password).await?;
            return Ok(self.is_accepted(answer));
        }
        if !self.accepted.contains(&MethodKind::KeyboardInteractive) {
            return Ok(false);
        }
        let mut answer = self.handle.authenticate_keyboard_interactive_start(&self.user, None).await?;
        for _ in 0..MAX_PROMPTS {
            match answer {
                KeyboardInteractiveAuthResponse::Success => return Ok(true),
                KeyboardInteractiveAuthResponse::Failure { .. } => return Ok(false),
                KeyboardInteractiveAuthResponse::InfoRequest { prompts, .. } => {
                    let responses = prompts.iter().map(|_| password.to_owned()).collect();
                    answer = self.handle.authenticate_keyboard_interactive_respond(responses).await?;
                }
            }
        }
        Ok(false)
    }
}
