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

use crate::clients::product::login::{Options, options};
use crate::clients::product::settings::{ContainerSettings, client_files_beside};
use crate::clients::product::{Product, TlsSettings};
use crate::types::{OptionError, TargetOptions};

/// The files for the options, by their contents. They exist only in memory, because one is a private key.
static FILES: Mutex<BTreeMap<String, File>> = Mutex::new(BTreeMap::new());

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
pub(super) fn candidates(
    product: &Product,
    servers: &[&ContainerSettings],
    given: &TargetOptions,
) -> Vec<Options> {
    let mut all = Vec::new();
    let has_files = ["tls-ca", "tls-cert"].into_iter().any(|name| is_given(given, name));
    let is_required = given.get("tls").map_or(has_files, |tls| tls == "true");
    if !is_required {
        all.push(Options::new());
    }
    if given.get("tls") != Some("false") {
        all.extend(product.tls.as_ref().and_then(|names| secured(names, servers)).unwrap_or_default());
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

fn secured(names: &TlsSettings, servers: &[&ContainerSettings]) -> Option<Vec<Options>> {
    let paths = |settings: &ContainerSettings, names| {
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
