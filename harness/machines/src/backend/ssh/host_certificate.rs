//! Decides whether a certificate proves the identity of a host.

use std::time::{SystemTime, UNIX_EPOCH};

use russh::keys::{Algorithm, Certificate, HashAlg, PublicKey};
use thiserror::Error;

/// Why a certificate proves nothing, with the remedy.
#[derive(Debug, Error)]
pub(super) enum Flaw {
    #[error("is signed by {0}, which no `@cert-authority` line trusts for this host; add that authority")]
    ForeignAuthority(String),
    #[error("has expired; renew it, or correct this machine's clock")]
    Expired,
    #[error("is not valid yet; check its start time and this machine's clock")]
    NotYetValid,
    #[error("is for {}; connect by such a name, or set HostKeyAlias", .0.join(", "))]
    OtherHost(Vec<String>),
    #[error("is a user certificate; sign the key with `ssh-keygen -h`")]
    ForUser,
    #[error("has critical options, which hosts cannot have; sign the key without `-O`")]
    CriticalOptions,
    #[error("is signed with SHA-1; sign the key with `ssh-keygen -t rsa-sha2-512`")]
    WeakSignature,
    #[error("has an invalid signature; do not log in to this host")]
    InvalidSignature,
}

/// Verifies that one of the `authorities` has certified the key for the host `name`, for the present time.
pub(super) fn verify(certificate: &Certificate, name: &str, authorities: &[PublicKey]) -> Result<(), Flaw> {
    let signer = certificate.signature_key();
    let fingerprint = signer.fingerprint(HashAlg::Sha256);
    if !authorities.iter().any(|authority| authority.key_data() == signer) {
        return Err(Flaw::ForeignAuthority(fingerprint.to_string()));
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    if now < certificate.valid_after() {
        return Err(Flaw::NotYetValid);
    }
    if now >= certificate.valid_before() {
        return Err(Flaw::Expired);
    }
    if certificate.signature().algorithm() == (Algorithm::Rsa { hash: None }) {
        return Err(Flaw::WeakSignature);
    }
    certificate.validate_at(now, [&fingerprint]).map_err(|_| Flaw::InvalidSignature)?;
    if !certificate.cert_type().is_host() {
        return Err(Flaw::ForUser);
    }
    if !certificate.critical_options().is_empty() {
        return Err(Flaw::CriticalOptions);
    }
    // As in OpenSSH 9, a certificate without principals is valid for every host of its authority.
    let principals = certificate.valid_principals();
    if !principals.is_empty() && !principals.iter().any(|principal| principal.eq_ignore_ascii_case(name)) {
        return Err(Flaw::OtherHost(principals.to_vec()));
    }
    Ok(())
}
