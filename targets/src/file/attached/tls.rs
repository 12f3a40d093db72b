//! Takes the TLS settings of clients from those of the servers.
//!
//! Clients trust the authority that a server names, and the server's own certificate. If it asks for one of theirs,
//! they show `client.crt` from the same directory, or the server's.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::sync::{Mutex, PoisonError};

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::logins::{Options, options};
use super::settings::{Settings, client_files_beside};
use crate::types::{OptionError, TargetOptions};

/// The files for the options, by their contents. They exist only in memory, because one is a private key.
static FILES: Mutex<BTreeMap<String, File>> = Mutex::new(BTreeMap::new());

/// The settings and variables that name the files of a server.
struct Names {
    certificate: &'static [&'static str],
    key: &'static [&'static str],
    authority: &'static [&'static str],
}

fn names(protocol: &str) -> Option<Names> {
    let names = |certificate, key, authority| Some(Names { certificate, key, authority });
    match protocol {
        "redis" => names(
            &["tls-cert-file", "REDIS_TLS_CERT_FILE", "VALKEY_TLS_CERT_FILE", "REDIS_SENTINEL_TLS_CERT_FILE"],
            &["tls-key-file", "REDIS_TLS_KEY_FILE", "VALKEY_TLS_KEY_FILE"],
            &["tls-ca-cert-file", "REDIS_TLS_CA_FILE", "VALKEY_TLS_CA_FILE"],
        ),
        "etcd" => names(
            &["cert-file", "ETCD_CERT_FILE"],
            &["key-file", "ETCD_KEY_FILE"],
            &["trusted-ca-file", "ETCD_TRUSTED_CA_FILE"],
        ),
        "postgres" => names(
            &["ssl_cert_file", "POSTGRESQL_TLS_CERT_FILE"],
            &["ssl_key_file", "POSTGRESQL_TLS_KEY_FILE"],
            &["ssl_ca_file", "POSTGRESQL_TLS_CA_FILE"],
        ),
        "mongodb" => {
            let both = &["tlsCertificateKeyFile", "certificateKeyFile", "sslPEMKeyFile", "PEMKeyFile"];
            names(both, both, &["tlsCAFile", "sslCAFile", "CAFile"])
        }
        "nats" => names(&["tlscert", "cert_file"], &["tlskey", "key_file"], &["tlscacert", "ca_file"]),
        "rabbitmq" => names(&["ssl_options.certfile"], &["ssl_options.keyfile"], &["ssl_options.cacertfile"]),
        "consul" => names(&["cert_file"], &["key_file"], &["ca_file"]),
        _ => None,
    }
}

pub(super) fn is_supported(protocol: &str) -> bool {
    names(protocol).is_some()
}

fn is_given(given: &TargetOptions, name: &str) -> bool {
    given.get(name).is_some_and(|value| !value.is_empty())
}

pub(super) fn check_identity(given: &TargetOptions) -> Result<(), OptionError> {
    if is_given(given, "tls-cert") == is_given(given, "tls-key") {
        return Ok(());
    }
    Err(OptionError { reason: "--opt tls-cert and tls-key must be given together".to_owned() })
}

/// Returns the ways to connect, the simplest first. What the user has `given` replaces what is found.
pub(super) fn candidates(protocol: &str, servers: &[&Settings], given: &TargetOptions) -> Vec<Options> {
    let mut all = Vec::new();
    let has_files = ["tls-ca", "tls-cert"].into_iter().any(|name| is_given(given, name));
    let is_required = given.get("tls").map_or(has_files, |tls| tls == "true");
    if !is_required {
        all.push(Options::new());
    }
    if given.get("tls") != Some("false") {
        all.extend(names(protocol).and_then(|names| secured(&names, servers)).unwrap_or_default());
    }
    if all.is_empty() {
        all.push(options(&[("tls", "true")]));
    }
    for way in &mut all {
        way.retain(|(name, _)| given.get(name).is_none());
    }
    all.dedup();
    all
}

fn secured(names: &Names, servers: &[&Settings]) -> Option<Vec<Options>> {
    let paths = |settings: &Settings, names| {
        Vec::from_iter(settings.values(names).into_iter().filter(|path| settings.files.contains_key(path)))
    };
    let mut trusted = String::new();
    for settings in servers {
        for path in [paths(settings, names.authority), paths(settings, names.certificate)].concat() {
            trusted.push_str(&settings.files[&path]);
            trusted.push('\n');
        }
    }
    let (first, certificate) = servers
        .iter()
        .find_map(|settings| Some((settings, paths(settings, names.certificate).into_iter().next()?)))?;
    let anonymous = options(&[("tls", "true"), ("tls-ca", &in_memory(&trusted)?)]);
    let mut identities = client_files_beside(&certificate);
    identities.extend(paths(first, names.key).into_iter().next().map(|key| [certificate, key]));
    let with_identity = |[certificate, key]: &[String; 2]| {
        let certificate = in_memory(first.files.get(certificate)?)?;
        let key = in_memory(first.files.get(key).filter(|text| text.contains("PRIVATE KEY"))?)?;
        Some([anonymous.clone(), options(&[("tls-cert", &certificate), ("tls-key", &key)])].concat())
    };
    let identified = Vec::from_iter(identities.iter().filter_map(with_identity));
    Some([vec![anonymous], identified].concat())
}

/// Returns a path that client programs can read too, while this process runs.
fn in_memory(contents: &str) -> Option<String> {
    let mut files = FILES.lock().unwrap_or_else(PoisonError::into_inner);
    if !files.contains_key(contents) {
        let mut file = File::from(memfd_create("stormglass-tls", MFdFlags::MFD_CLOEXEC).ok()?);
        file.write_all(contents.as_bytes()).ok()?;
        files.insert(contents.to_owned(), file);
    }
    // `/proc` may belong to another PID namespace, in which this process has another number.
    let process = std::fs::read_link("/proc/self").ok()?;
    Some(format!("/proc/{}/fd/{}", process.display(), files[contents].as_raw_fd()))
}
