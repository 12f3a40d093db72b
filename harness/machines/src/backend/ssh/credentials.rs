//! Finds the keys and certificates to log in with, and puts them in order.
//!
//! A server ends the connection after a few failed attempts, so the order decides whether a login works.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use russh::keys::agent::AgentIdentity;
use russh::keys::agent::client::AgentClient;
use russh::keys::{self, Certificate, PrivateKey, PublicKey};
use tokio::time::timeout;

use super::error::SshError;
use super::key_file::{KeyFile, read_certificate};
use super::user_config::HostConfig;

/// The environment variable for the login password.
pub(super) const PASSWORD: &str = "STORMGLASS_SSH_PASSWORD";
/// The keys in `~/.ssh` to try if none is given.
const DEFAULT_KEYS: [&str; 3] = ["id_ed25519", "id_ecdsa", "id_rsa"];
/// Servers typically allow six attempts, and two of them are kept for key files.
const AGENT_KEYS_BEFORE_FILES: usize = 4;
/// The agent of a password manager may first ask the user to unlock it.
const AGENT_LIMIT: Duration = Duration::from_secs(30);

/// The keys and password for logging in. They must never be printed or stored.
pub(super) struct Credentials {
    /// In the order in which to try them.
    pub(super) offers: Vec<Offer>,
    /// What could not be used, and why. This is reported if the login fails.
    pub(super) unusable: Vec<String>,
    pub(super) password: Option<String>,
}

/// One attempt to log in with a key.
pub(super) struct Offer {
    pub(super) name: String,
    pub(super) key: PublicKey,
    pub(super) certificate: Option<Certificate>,
    pub(super) signer: Signer,
}

/// What holds the private key.
#[derive(Clone)]
pub(super) enum Signer {
    File(Arc<PrivateKey>),
    /// The socket of an ssh-agent.
    Agent(PathBuf),
}

impl Credentials {
    /// Reads the `named` keys, or else the configured and default keys, and takes secrets from the environment.
    ///
    /// # Errors
    /// Fails if a named key cannot be read and is not in ssh-agent.
    pub(super) async fn gather(
        named: &[PathBuf],
        config: &HostConfig,
        home: Option<&Path>,
    ) -> Result<Self, SshError> {
        let paths = if named.is_empty() { configured_files(config, home) } else { named.to_vec() };
        let files: Vec<KeyFile> = paths.iter().map(|path| KeyFile::read(path)).collect();
        // Without its public key, an unreadable file may stand for any key in the agent.
        let is_selection_known = files.iter().all(|file| file.public.is_some());
        let uses_whole_agent = named.is_empty() && !(config.identities_only && is_selection_known);
        let needs_agent = uses_whole_agent || files.iter().any(|file| file.private.is_err());

        let mut unusable = Vec::new();
        let mut in_agent = Vec::new();
        if let Some(socket) = config.agent.as_deref().filter(|_| needs_agent) {
            match list_agent(socket).await {
                Ok(offers) => in_agent = offers,
                Err(error) => unusable.push(format!("ssh-agent at {} ({error})", socket.display())),
            }
        }
        let (selected, others): (Vec<Offer>, Vec<Offer>) =
            in_agent.into_iter().partition(|offer| files.iter().any(|file| file.has(&offer.key)));

        let mut from_files = Vec::new();
        for file in &files {
            if selected.iter().any(|offer| offer.certificate.is_none() && file.has(&offer.key)) {
                continue;
            }
            let name = file.path.display().to_string();
            match &file.private {
                Ok(key) => from_files.push(Offer::of_file(name, key)),
                Err(_) if selected.iter().any(|offer| file.has(&offer.key)) => {}
                Err(reason) if named.is_empty() => unusable.push(format!("{name} ({reason})")),
                Err(reason) => return Err(SshError::Key { file: name, reason: reason.to_string() }),
            }
        }
        // A key that is read from its file does not depend on an agent that may refuse to sign.
        let mut offers: Vec<Offer> = selected.into_iter().map(|offer| offer.preferring(&files)).collect();

        let signers: Vec<&Offer> = offers.iter().chain(&from_files).chain(&others).collect();
        let beside_keys = files.iter().filter_map(KeyFile::certificate_path);
        let certificates = config.certificates.iter().cloned().chain(beside_keys);
        let certified = certified_offers(certificates, &signers, &mut unusable);
        offers.splice(..0, certified);

        let mut others = others.into_iter().filter(|_| uses_whole_agent);
        let room = AGENT_KEYS_BEFORE_FILES.saturating_sub(offers.len());
        offers.extend(others.by_ref().take(room));
        offers.extend(from_files);
        offers.extend(others);
        let password = std::env::var(PASSWORD).ok().filter(|password| !password.is_empty());
        Ok(Credentials { offers: without_repeats(offers), unusable, password })
    }
}

impl Offer {
    fn of_file(name: String, key: &Arc<PrivateKey>) -> Self {
        let signer = Signer::File(Arc::clone(key));
        Offer { name, key: key.public_key().clone(), certificate: None, signer }
    }

    /// Signs with the private key in one of `files`, if it could be read.
    fn preferring(mut self, files: &[KeyFile]) -> Self {
        let private =
            files.iter().filter(|file| file.has(&self.key)).find_map(|file| file.private.as_ref().ok());
        if let Some(key) = private {
            self.signer = Signer::File(Arc::clone(key));
        }
        self
    }
}

/// Returns the key files of the configuration and the default ones, as far as they exist.
fn configured_files(config: &HostConfig, home: Option<&Path>) -> Vec<PathBuf> {
    let mut files = config.identities.clone();
    if files.is_empty() || !config.identities_only {
        let usual = DEFAULT_KEYS.iter().filter_map(|name| Some(home?.join(".ssh").join(name)));
        files.extend(usual.filter(|file| !config.identities.contains(file)));
    }
    files.retain(|file| KeyFile::exists(file));
    files
}

async fn list_agent(socket: &Path) -> Result<Vec<Offer>, keys::Error> {
    let list = async { AgentClient::connect_uds(socket).await?.request_identities().await };
    let identities = timeout(AGENT_LIMIT, list).await.map_err(io::Error::from)??;
    let offer = |identity: AgentIdentity| Offer {
        name: format!("{} from ssh-agent", identity.comment()),
        key: identity.public_key().into_owned(),
        signer: Signer::Agent(socket.to_owned()),
        certificate: match identity {
            AgentIdentity::Certificate { certificate, .. } => Some(certificate),
            AgentIdentity::PublicKey { .. } => None,
        },
    };
    Ok(identities.into_iter().map(offer).collect())
}

/// Pairs each certificate file with the one of `signers` that has its key.
fn certified_offers(
    paths: impl Iterator<Item = PathBuf>,
    signers: &[&Offer],
    unusable: &mut Vec<String>,
) -> Vec<Offer> {
    let mut offers = Vec::new();
    for path in paths {
        let name = path.display().to_string();
        let certificate = match read_certificate(&path) {
            Ok(certificate) => certificate,
            Err(error) => {
                unusable.push(format!("{name} ({error})"));
                continue;
            }
        };
        match signers.iter().find(|offer| offer.key.key_data() == certificate.public_key()) {
            Some(holder) => offers.push(Offer {
                name,
                key: holder.key.clone(),
                certificate: Some(certificate),
                signer: holder.signer.clone(),
            }),
            None => unusable.push(format!("{name} (its private key was not found)")),
        }
    }
    offers
}

/// `ssh-add` copies a certificate into the agent, and a second attempt with it would be wasted.
fn without_repeats(offers: Vec<Offer>) -> Vec<Offer> {
    let mut distinct: Vec<Offer> = Vec::new();
    for offer in offers {
        let signature = offer.certificate.as_ref().map(Certificate::signature);
        let is_same = |earlier: &Offer| {
            earlier.key.key_data() == offer.key.key_data()
                && earlier.certificate.as_ref().map(Certificate::signature) == signature
        };
        if !distinct.iter().any(is_same) {
            distinct.push(offer);
        }
    }
    distinct
}
