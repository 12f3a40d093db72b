//! Says in plain words why the certificate of a server was refused, and what to do.

use tokio_rustls::rustls::CertificateError as Problem;
use tokio_rustls::rustls::pki_types::UnixTime;

/// How every such error begins.
pub(crate) const CERTIFICATE_REFUSED: &str = "the server's certificate";
const PIN: &str = "give this certificate itself with --opt tls-ca=FILE";
const SECONDS_PER_DAY: u64 = 86_400;
const MAX_NAMES: usize = 5;

pub(super) fn explain(problem: &Problem) -> String {
    let days =
        |one: &UnixTime, other: &UnixTime| match one.as_secs().abs_diff(other.as_secs()) / SECONDS_PER_DAY {
            0 | 1 => "less than 2 days".to_owned(),
            days => format!("{days} days"),
        };
    // rustls passes the other errors of its verifier on without a type.
    let is_other = |name: &str| format!("{problem:?}").contains(name);
    let reason = match problem {
        Problem::UnknownIssuer => {
            format!("is not signed by a trusted CA; give the CA with its chain, or {PIN}")
        }
        Problem::BadSignature => {
            format!("is signed by another key than that of the trusted CA; correct the CA, or {PIN}")
        }
        Problem::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            format!("has only a common name, and no subject alternative name; add one, or {PIN}")
        }
        Problem::NotValidForNameContext { expected, presented } => {
            let names = Vec::from_iter(presented.iter().take(MAX_NAMES).map(|name| bare(name))).join(", ");
            format!("is for {names}, not for {}; name the server with --opt tls-name=NAME", expected.to_str())
        }
        Problem::ExpiredContext { time, not_after } => {
            format!("or its CA expired {} ago; renew it", days(time, not_after))
        }
        Problem::NotValidYetContext { time, not_before } => {
            format!("becomes valid only in {}; check the clocks", days(time, not_before))
        }
        Problem::Expired => "has expired; renew it".to_owned(),
        Problem::InvalidPurpose | Problem::InvalidPurposeContext { .. } => {
            format!("is not meant for a server; add the key usage serverAuth, or {PIN}")
        }
        _ if is_other("CaUsedAsEndEntity") => format!("is self-signed, or that of a CA; {PIN}"),
        _ if is_other("UnsupportedCertVersion") => {
            format!("has version 1, which cannot name a server; add a subject alternative name, or {PIN}")
        }
        _ if is_other("UnsupportedSignatureAlgorithm") => {
            format!("is signed with an outdated algorithm, such as SHA-1; renew it, or {PIN}")
        }
        _ => format!("cannot be verified ({problem}); renew it, or {PIN}"),
    };
    format!("{CERTIFICATE_REFUSED} {reason}")
}

/// Turns `DnsName("db")` into `db`.
fn bare(name: &str) -> &str {
    name.split_once('(').map_or(name, |(_, rest)| rest.trim_matches([')', '"']))
}
