//! Reads a user's key and the files that OpenSSH keeps beside it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use russh::keys::{self, Certificate, PrivateKey, PublicKey, decode_secret_key, ssh_key};
use targets::user_file::{self, CONFIG_MIB};
use thiserror::Error;

/// The environment variable for the passphrase of encrypted keys.
const PASSPHRASE: &str = "STORMGLASS_SSH_PASSPHRASE";

/// A file that names a key. If it has no usable private key, its public key selects one in ssh-agent.
pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    pub(super) private: Result<Arc<PrivateKey>, KeyError>,
    pub(super) public: Option<PublicKey>,
}

/// Why a file cannot be used by itself.
#[derive(Debug, Error)]
pub(super) enum KeyError {
    #[error(transparent)]
    Unreadable(#[from] std::io::Error),
    #[error("it is encrypted; set {PASSPHRASE}, or add it to ssh-agent")]
    Encrypted,
    #[error("the passphrase in {PASSPHRASE} is wrong")]
    WrongPassphrase,
    #[error("it is a public key; add its private key to ssh-agent")]
    OnlyPublic,
    #[error(transparent)]
    Malformed(#[from] keys::Error),
    #[error("it is not a certificate: {0}")]
    NoCertificate(ssh_key::Error),
}

impl KeyFile {
    /// Returns whether the key or its `.pub` file exists.
    pub(super) fn exists(path: &Path) -> bool {
        path.exists() || with_suffix(path, ".pub").exists()
    }

    pub(super) fn read(path: &Path) -> Self {
        let private = read_private(path);
        let public = match &private {
            Ok(key) => Some(key.public_key().clone()),
            Err(_) => read_public(path).or_else(|| read_public(&with_suffix(path, ".pub"))),
        };
        KeyFile { path: path.to_owned(), private: private.map(Arc::new), public }
    }

    pub(super) fn has(&self, key: &PublicKey) -> bool {
        self.public.as_ref().is_some_and(|public| public.key_data() == key.key_data())
    }

    /// Returns the file in which `ssh-keygen -s` leaves this key's certificate, if it exists.
    pub(super) fn certificate_path(&self) -> Option<PathBuf> {
        let is_public = self.path.extension().is_some_and(|extension| extension == "pub");
        let stem = if is_public { self.path.with_extension("") } else { self.path.clone() };
        Some(with_suffix(&stem, "-cert.pub")).filter(|path| path.exists())
    }
}

pub(super) fn read_certificate(path: &Path) -> Result<Certificate, KeyError> {
    let text = user_file::read_text(path, CONFIG_MIB)?;
    Certificate::from_openssh(&text).map_err(KeyError::NoCertificate)
}

fn read_private(path: &Path) -> Result<PrivateKey, KeyError> {
    let text = user_file::read_text(path, CONFIG_MIB)?;
    match decode_secret_key(&text, None) {
        Ok(key) => Ok(key),
        Err(keys::Error::KeyIsEncrypted) => {
            let passphrase = std::env::var(PASSPHRASE).ok().filter(|passphrase| !passphrase.is_empty());
            let passphrase = passphrase.ok_or(KeyError::Encrypted)?;
            decode_secret_key(&text, Some(&passphrase)).map_err(|_| KeyError::WrongPassphrase)
        }
        Err(_) if PublicKey::from_openssh(&text).is_ok() => Err(KeyError::OnlyPublic),
        Err(error) => Err(error.into()),
    }
}

fn read_public(path: &Path) -> Option<PublicKey> {
    let text = user_file::read_text(path, CONFIG_MIB).ok()?;
    // OpenSSH's format does not encrypt the public half of a private key.
    let of_private = || Some(PrivateKey::from_openssh(&text).ok()?.public_key().clone());
    PublicKey::from_openssh(&text).ok().or_else(of_private)
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
