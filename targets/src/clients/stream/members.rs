//! Verifies the certificates of servers, also of containers and pods.
//!
//! A certificate that is itself among the trusted ones is pinned: it identifies its server, whatever its names and its
//! issuer. Clients dial a container by a name that Stormglass has invented, so any of its real names counts.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error as TlsError, RootCertStore, SignatureScheme,
};

use crate::io::route;

/// The tag of the version, which a certificate of version 1 omits.
const VERSION_TAG: u8 = 0xA0;
/// The serial number, the algorithm, the issuer, the validity and the subject.
const FIELDS_BEFORE_KEY: usize = 5;
/// Marks a length that is itself the number of bytes with the length.
const LONG_LENGTH: u8 = 0x80;

#[derive(Debug)]
pub(super) struct MemberVerifier {
    usual: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
}

impl MemberVerifier {
    pub(super) fn new(
        roots: RootCertStore,
        trusted: Vec<CertificateDer<'static>>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, String> {
        let usual =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build();
        Ok(MemberVerifier { usual: usual.map_err(|error| error.to_string())?, trusted, provider })
    }

    /// `names` are those of a member.
    fn verify_member(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        names: &[String],
        now: UnixTime,
    ) -> Option<Result<ServerCertVerified, TlsError>> {
        if self.trusted.contains(certificate) {
            return Some(Ok(ServerCertVerified::assertion()));
        }
        let names = names.iter().filter_map(|name| ServerName::try_from(name.as_str()).ok());
        let results =
            names.map(|name| self.usual.verify_server_cert(certificate, intermediates, &name, &[], now));
        results.reduce(|earlier, later| if later.is_ok() { later } else { earlier })
    }
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        dialed: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        let names = route::installed().map(|router| router.names(&dialed.to_str()));
        let of_member = names.and_then(|names| self.verify_member(certificate, intermediates, &names, now));
        let usual = || self.usual.verify_server_cert(certificate, intermediates, dialed, ocsp_response, now);
        match of_member.unwrap_or_else(usual) {
            // The verifier looks at the dates before anything that a pin overrides, if it can read them.
            Err(
                error @ TlsError::InvalidCertificate(
                    CertificateError::Expired
                    | CertificateError::ExpiredContext { .. }
                    | CertificateError::NotValidYetContext { .. },
                ),
            ) => Err(error),
            Err(_) if self.trusted.contains(certificate) => Ok(ServerCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        if is_version_1(certificate) {
            return self.verify_tls13_signature(message, certificate, signed);
        }
        self.usual.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        // The usual verifier cannot read such a certificate, so only a trusted one gets here.
        let Some(key) = key_of_version_1(certificate) else {
            return self.usual.verify_tls13_signature(message, certificate, signed);
        };
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &SubjectPublicKeyInfoDer::from(key), signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

/// The first value in DER.
struct Element<'a> {
    whole: &'a [u8],
    contents: &'a [u8],
    rest: &'a [u8],
}

fn element(bytes: &[u8]) -> Option<Element<'_>> {
    let first = *bytes.get(1)?;
    let length_bytes = usize::from(first.saturating_sub(LONG_LENGTH));
    let long = bytes
        .get(2..2 + length_bytes)?
        .iter()
        .try_fold(0_usize, |length, byte| length.checked_mul(256)?.checked_add(usize::from(*byte)))?;
    let length = if first < LONG_LENGTH { usize::from(first) } else { long };
    let header = 2 + length_bytes;
    let (whole, rest) = bytes.split_at_checked(header.checked_add(length)?)?;
    Some(Element { whole, contents: &whole[header..], rest })
}

fn key_of_version_1(certificate: &[u8]) -> Option<&[u8]> {
    let mut fields = element(element(certificate)?.contents)?.contents;
    if *fields.first()? == VERSION_TAG {
        return None;
    }
    for _ in 0..FIELDS_BEFORE_KEY {
        fields = element(fields)?.rest;
    }
    Some(element(fields)?.whole)
}

pub(super) fn is_version_1(certificate: &[u8]) -> bool {
    key_of_version_1(certificate).is_some()
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

    use super::*;

    fn authority() -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    fn issued(name: &str, authority: &CertifiedIssuer<'_, KeyPair>) -> CertificateDer<'static> {
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        params.signed_by(&KeyPair::generate().unwrap(), authority).unwrap().der().clone()
    }

    #[test]
    fn a_member_needs_a_trusted_certificate_for_one_of_its_names() {
        let (ours, stranger) = (authority(), authority());
        let own = issued("generic", &stranger);
        let mut roots = RootCertStore::empty();
        roots.add(ours.der().clone()).unwrap();
        let verifier = MemberVerifier::new(roots, vec![own.clone()], super::super::provider()).unwrap();
        let names = ["db-1", "db", "db-0.db.shop.svc"].map(str::to_owned);
        let accepts =
            |certificate| verifier.verify_member(&certificate, &[], &names, UnixTime::now()).unwrap().is_ok();
        assert!(accepts(issued("db", &ours)));
        assert!(accepts(issued("*.db.shop.svc", &ours)));
        assert!(accepts(own));
        assert!(!accepts(issued("cache", &ours)));
        assert!(!accepts(issued("db", &stranger)));
    }

    #[test]
    fn only_a_whole_certificate_without_a_version_gives_its_key() {
        let fields = [[2, 1, 7].as_slice(), &[0x30, 0].repeat(4), &[0x30, 0x81, 1, 9]].concat();
        let certificate = [[0x30, 17, 0x30, 15].as_slice(), &fields].concat();
        assert_eq!(key_of_version_1(&certificate), Some([0x30, 0x81, 1, 9].as_slice()));
        assert!((0..certificate.len()).all(|length| !is_version_1(&certificate[..length])));
        assert!(!is_version_1(authority().der()));
    }
}
