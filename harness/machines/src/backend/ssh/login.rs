//! Authenticates to a host with keys or a password.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use russh::client::{Handle, KeyboardInteractiveAuthResponse};
use russh::keys::agent::AgentIdentity;
use russh::keys::agent::client::AgentClient;
use russh::keys::{self, HashAlg, PrivateKey, PrivateKeyWithHashAlg, decode_secret_key};
use russh::{MethodKind, MethodSet};
use targets::user_file::{self, CONFIG_MIB};

use super::error::SshError;
use super::handshake::{HostKeyCheck, LoginError};
use super::host::SshHost;
use super::user_config::HostConfig;

/// The environment variable for the login password.
const PASSWORD: &str = "STORMGLASS_SSH_PASSWORD";
/// The environment variable for the passphrase of encrypted keys.
const PASSPHRASE: &str = "STORMGLASS_SSH_PASSPHRASE";
/// The keys in `~/.ssh` to try if none is given.
const DEFAULT_KEYS: [&str; 3] = ["id_ed25519", "id_ecdsa", "id_rsa"];
/// Servers typically disconnect after six attempts.
const MAX_AGENT_KEYS: usize = 4;
/// If there is a password, the sixth attempt is reserved for it.
const MAX_KEYS_BEFORE_PASSWORD: usize = 5;
/// A server that keeps prompting has rejected the password.
const MAX_PROMPTS: usize = 3;

/// The keys and password for logging in. They must never be printed or stored.
pub(super) struct Credentials {
    keys: Vec<(String, Arc<PrivateKey>)>,
    /// The unreadable keys with their errors, which are reported if the login fails.
    unread: Vec<String>,
    password: Option<String>,
    /// Whether to try ssh-agent. It is not used if keys were given explicitly.
    with_agent: bool,
}

impl Credentials {
    /// Reads the `named` keys, or else the configured and default keys, and takes secrets from the environment.
    ///
    /// # Errors
    /// Fails if a named key cannot be read.
    pub(super) fn gather(
        named: &[PathBuf],
        config: &HostConfig,
        home: Option<&Path>,
    ) -> Result<Self, SshError> {
        let secret = |name| std::env::var(name).ok().filter(|secret| !secret.is_empty());
        let passphrase = secret(PASSPHRASE);
        let mut credentials = Credentials {
            keys: Vec::new(),
            unread: Vec::new(),
            password: secret(PASSWORD),
            with_agent: named.is_empty(),
        };
        for file in named {
            let key = read_key(file, passphrase.as_deref())
                .map_err(|reason| SshError::Key { file: file.display().to_string(), reason })?;
            credentials.keys.push((file.display().to_string(), Arc::new(key)));
        }
        let usual = DEFAULT_KEYS.iter().filter_map(|name| Some(home?.join(".ssh").join(name)));
        let mut files = config.identities.clone();
        if files.is_empty() || !config.identities_only {
            files.extend(usual.filter(|file| !config.identities.contains(file)));
        }
        for file in files.into_iter().filter(|file| named.is_empty() && file.exists()) {
            let name = file.display().to_string();
            match read_key(&file, passphrase.as_deref()) {
                Ok(key) => credentials.keys.push((name, Arc::new(key))),
                Err(reason) => credentials.unread.push(format!("{name} ({reason})")),
            }
        }
        // A key that cannot be read here may be unlocked in ssh-agent.
        credentials.with_agent &= !config.identities_only || !credentials.unread.is_empty();
        Ok(credentials)
    }
}

fn read_key(file: &Path, passphrase: Option<&str>) -> Result<PrivateKey, String> {
    let text = user_file::read_text(file, CONFIG_MIB).map_err(|error| error.to_string())?;
    match (decode_secret_key(&text, None), passphrase) {
        (Err(keys::Error::KeyIsEncrypted), None) => {
            Err(format!("it is encrypted; set {PASSPHRASE}, or add it to ssh-agent"))
        }
        (Err(keys::Error::KeyIsEncrypted), passphrase) => decode_secret_key(&text, passphrase)
            .map_err(|_| format!("the passphrase in {PASSPHRASE} is wrong")),
        (key, _) => key.map_err(|error| error.to_string()),
    }
}

/// Tries ssh-agent, the key files and the password, in that order.
pub(super) async fn log_in(
    handle: &mut Handle<HostKeyCheck>,
    host: &SshHost,
    credentials: &Credentials,
) -> Result<(), LoginError> {
    let user = host.login();
    let mut login = Login { handle, user, tried: Vec::new(), accepted: MethodSet::empty() };
    if login.authenticate(credentials).await? {
        return Ok(());
    }
    let mut tried = login.tried;
    tried.extend(credentials.unread.iter().cloned());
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
}

impl Login<'_> {
    async fn authenticate(&mut self, credentials: &Credentials) -> Result<bool, LoginError> {
        // The `none` method makes the server list the methods that it accepts.
        let answer = self.handle.authenticate_none(&self.user).await?;
        if self.is_accepted(answer) {
            return Ok(true);
        }
        if credentials.with_agent && self.try_agent().await? {
            return Ok(true);
        }
        let most = credentials.password.as_ref().map_or(usize::MAX, |_| MAX_KEYS_BEFORE_PASSWORD);
        for (name, key) in &credentials.keys {
            if self.tried.len() >= most {
                break;
            }
            self.tried.push(name.clone());
            let hash = self.hash_for(key.public_key()).await?;
            let key = PrivateKeyWithHashAlg::new(Arc::clone(key), hash);
            let answer = self.handle.authenticate_publickey(&self.user, key).await?;
            if self.is_accepted(answer) {
                return Ok(true);
            }
        }
        match &credentials.password {
            Some(password) => self.try_password(password).await,
            None => Ok(false),
        }
    }

    /// Returns whether the attempt succeeded. On failure, records the remaining methods.
    fn is_accepted(&mut self, answer: russh::client::AuthResult) -> bool {
        match answer {
            russh::client::AuthResult::Success => true,
            russh::client::AuthResult::Failure { remaining_methods, .. } => {
                // The list is empty after a disconnect, so keep the previous one.
                if !remaining_methods.is_empty() {
                    self.accepted = remaining_methods;
                }
                false
            }
        }
    }

    async fn hash_for(&self, key: &keys::PublicKey) -> Result<Option<HashAlg>, LoginError> {
        if !key.algorithm().is_rsa() {
            return Ok(None);
        }
        Ok(self.handle.best_supported_rsa_hash().await?.unwrap_or(Some(HashAlg::Sha512)))
    }

    /// Tries the keys in ssh-agent, if it is running. Errors from the agent are not fatal.
    async fn try_agent(&mut self) -> Result<bool, LoginError> {
        let Ok(mut agent) = AgentClient::connect_env().await else { return Ok(false) };
        let identities = agent.request_identities().await.unwrap_or_default();
        for identity in identities.into_iter().take(MAX_AGENT_KEYS) {
            let AgentIdentity::PublicKey { key, comment } = identity else { continue };
            let hash = self.hash_for(&key).await?;
            let answer = self.handle.authenticate_publickey_with(&self.user, key, hash, &mut agent).await;
            match answer {
                Ok(answer) => {
                    self.tried.push(format!("{comment} from ssh-agent"));
                    if self.is_accepted(answer) {
                        return Ok(true);
                    }
                }
                Err(error) => self.tried.push(format!("{comment} from ssh-agent ({error})")),
            }
        }
        Ok(false)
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
