//! Verifies host keys and certificates against `known_hosts` files.
//!
//! The syntax follows OpenSSH: patterns with `*`, `?` and `!`, case-insensitive names, hashed names and
//! `[host]:port`. OpenSSH skips a malformed line, but Stormglass rejects the host, because that line may
//! have held its real key.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use ring::hmac;
use russh::Preferred;
use russh::keys::known_hosts::learn_known_hosts_path;
use russh::keys::{Algorithm, Certificate, HashAlg, PublicKey};

use super::error::SshError;
use super::host::SshHost;
use super::host_certificate;

const SYSTEM_FILE: &str = "/etc/ssh/ssh_known_hosts";

/// The known host keys and the policy for unknown hosts.
#[derive(Clone, Debug)]
pub(super) struct KnownHosts {
    /// The user's own file, to which new hosts are added.
    pub(super) file: PathBuf,
    pub(super) accept_new: bool,
}

/// A line that applies to a host.
#[derive(Debug)]
struct Entry {
    file: PathBuf,
    /// The line number, starting at 1.
    line: usize,
    role: Role,
    /// `None` if the key is malformed.
    key: Option<PublicKey>,
}

/// What a line says about its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    HostKey,
    Authority,
    Revoked,
}

impl KnownHosts {
    /// Returns the entries for `name` from the user's file and the system file.
    fn entries(&self, host: &SshHost, name: &str) -> Result<Vec<Entry>, SshError> {
        let mut entries = Vec::new();
        for file in [self.file.as_path(), Path::new(SYSTEM_FILE)] {
            let text = match std::fs::read(file) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                text => text.map_err(|error| unreadable(host, file, None, error.to_string()))?,
            };
            let text = String::from_utf8_lossy(&text);
            let lines = text.lines().enumerate().filter_map(|(at, line)| {
                let (role, key) = read(line, name)?;
                Some(Entry { file: file.to_owned(), line: at + 1, role, key })
            });
            entries.extend(lines);
        }
        Ok(entries)
    }

    /// Returns the authorities that may certify the host. One that is known without a port applies to any port.
    fn authorities(&self, host: &SshHost) -> Result<Vec<PublicKey>, SshError> {
        let mut entries = self.entries(host, &host.known_name())?;
        entries.extend(self.entries(host, &host.host)?);
        let authorities = entries.into_iter().filter(|entry| entry.role == Role::Authority);
        Ok(authorities.filter_map(|entry| entry.key).collect())
    }

    /// Asks for the algorithms of the host's known keys first. A server has several keys, and the others
    /// would not be recognized. Asks for a certificate only if an authority could verify it.
    pub(super) fn preferred(&self, host: &SshHost) -> Preferred {
        // `check` reports unreadable files later.
        let entries = self.entries(host, &host.known_name()).unwrap_or_default();
        let has_authority = !self.authorities(host).unwrap_or_default().is_empty();
        let known: Vec<Algorithm> = entries
            .iter()
            .filter(|entry| entry.role == Role::HostKey)
            .filter_map(|entry| Some(entry.key.as_ref()?.algorithm()))
            .collect();
        let is_known = |algorithm: &Algorithm| {
            known.iter().any(|known| match (known, algorithm) {
                // One RSA key serves several signature algorithms.
                (Algorithm::Rsa { .. }, Algorithm::Rsa { .. }) => true,
                (known, algorithm) => known == algorithm,
            })
        };
        let defaults = Preferred::DEFAULT;
        let (first, last): (Vec<_>, Vec<_>) = defaults.key.iter().cloned().partition(is_known);
        let certificates = match (has_authority, first.is_empty()) {
            (false, _) => Vec::new(),
            (true, true) => last.clone(),
            // If the certificate is invalid, the key inside it must be one that can be recognized.
            (true, false) => first.clone(),
        };
        Preferred {
            key: [first, last].concat().into(),
            host_key_certificates: certificates.into(),
            ..defaults
        }
    }

    /// Verifies that `certificate` belongs to the host. As in OpenSSH, an invalid one counts as a plain key.
    ///
    /// # Errors
    /// Fails if its key or its authority is revoked, or if it is invalid and [`Self::check`] rejects its key.
    pub(super) fn check_certificate(
        &self,
        host: &SshHost,
        certificate: &Certificate,
    ) -> Result<(), SshError> {
        let key = PublicKey::from(certificate.public_key().clone());
        let authority = PublicKey::from(certificate.signature_key().clone());
        let entries = self.entries(host, &host.known_name())?;
        ensure_not_revoked(host, &entries, &key)?;
        ensure_not_revoked(host, &entries, &authority)?;
        let Err(flaw) = host_certificate::verify(certificate, &host.host, &self.authorities(host)?) else {
            return Ok(());
        };
        self.check(host, &key).map_err(|error| match error {
            SshError::UnknownHost { host, .. } => SshError::Certificate { host, flaw: flaw.to_string() },
            error => error,
        })
    }

    /// Verifies that `key` belongs to the host.
    ///
    /// # Errors
    /// Fails if the key has changed or is revoked, if the host's entry is malformed, or if the host is
    /// unknown and `accept_new` is false.
    pub(super) fn check(&self, host: &SshHost, key: &PublicKey) -> Result<(), SshError> {
        let fingerprint = fingerprint_of(key);
        let entries = self.entries(host, &host.known_name())?;
        ensure_not_revoked(host, &entries, key)?;
        let known: Vec<&Entry> = entries.iter().filter(|entry| entry.role == Role::HostKey).collect();
        if known.iter().any(|entry| entry.has(key)) {
            return Ok(());
        }
        if let Some(entry) = known.iter().find(|entry| entry.key.is_none()) {
            return Err(entry.unparsable(host));
        }
        if let Some(entry) = known.first() {
            return Err(SshError::ChangedKey {
                host: host.to_string(),
                name: host.known_name(),
                fingerprint,
                file: entry.file.display().to_string(),
                line: entry.line,
            });
        }
        // A key known for the host without a port is accepted on any port.
        let of_machine = self.entries(host, &host.host)?;
        if of_machine.iter().any(|entry| entry.role == Role::HostKey && entry.has(key)) {
            return Ok(());
        }
        if !self.accept_new {
            return Err(SshError::UnknownHost {
                host: host.to_string(),
                name: host.host.clone(),
                port: host.port,
                fingerprint,
                file: self.file.display().to_string(),
            });
        }
        match learn_known_hosts_path(&host.host, host.port, key, &self.file) {
            Ok(()) => tracing::info!(%host, fingerprint, "added a new host to known_hosts"),
            Err(error) => tracing::warn!(%host, fingerprint, %error, "cannot add a new host to known_hosts"),
        }
        Ok(())
    }
}

impl Entry {
    fn has(&self, key: &PublicKey) -> bool {
        self.key.as_ref().is_some_and(|known| known.key_data() == key.key_data())
    }

    fn unparsable(&self, host: &SshHost) -> SshError {
        unreadable(host, &self.file, Some(self.line), "the line has no valid key".to_owned())
    }
}

/// Fails if `key` is revoked, or if a malformed line may have revoked it.
fn ensure_not_revoked(host: &SshHost, entries: &[Entry], key: &PublicKey) -> Result<(), SshError> {
    let mut revoked = entries.iter().filter(|entry| entry.role == Role::Revoked);
    if let Some(entry) = revoked.clone().find(|entry| entry.has(key)) {
        let file = entry.file.display().to_string();
        return Err(SshError::RevokedKey { host: host.to_string(), fingerprint: fingerprint_of(key), file });
    }
    revoked.find(|entry| entry.key.is_none()).map_or(Ok(()), |entry| Err(entry.unparsable(host)))
}

fn fingerprint_of(key: &PublicKey) -> String {
    format!("{} {}", key.algorithm(), key.fingerprint(HashAlg::Sha256))
}

fn unreadable(host: &SshHost, file: &Path, line: Option<usize>, reason: String) -> SshError {
    let file = file.display();
    let place = line.map_or_else(|| file.to_string(), |line| format!("line {line} of {file}"));
    SshError::KnownHosts { host: host.to_string(), place, reason }
}

/// Parses a line. Returns `None` if it does not apply to `name`.
fn read(line: &str, name: &str) -> Option<(Role, Option<PublicKey>)> {
    let mut words = line.split_ascii_whitespace();
    let (role, patterns) = match words.next()? {
        "@revoked" => (Role::Revoked, words.next()?),
        "@cert-authority" => (Role::Authority, words.next()?),
        comment if comment.starts_with('#') => return None,
        patterns => (Role::HostKey, patterns),
    };
    // A revoked key is rejected for every host, regardless of the line's patterns.
    let is_match = matches_list(&name.to_lowercase(), patterns);
    if !is_match && role != Role::Revoked {
        return None;
    }
    let text = words.take(2).collect::<Vec<_>>().join(" ");
    let key = match Certificate::from_openssh(&text) {
        // Revoking a certificate revokes the key inside it.
        Ok(certificate) if role == Role::Revoked => Some(certificate.public_key().clone().into()),
        _ => PublicKey::from_openssh(&text).ok(),
    };
    (is_match || key.is_some()).then_some((role, key))
}

/// Returns whether a pattern list matches `name`. A matching `!` pattern overrides all others.
fn matches_list(name: &str, list: &str) -> bool {
    let mut is_match = false;
    for pattern in list.split(',') {
        match pattern.strip_prefix('!') {
            Some(pattern) if matches(name, pattern) => return false,
            Some(_) => {}
            None => is_match |= matches(name, pattern),
        }
    }
    is_match
}

fn matches(name: &str, pattern: &str) -> bool {
    match pattern.strip_prefix("|1|") {
        Some(hashed) => is_hash_of(name, hashed),
        None => matches_wildcard(name.as_bytes(), pattern.to_lowercase().as_bytes()),
    }
}

/// Returns whether `salt|hash` matches `name`. A malformed hash could stand for any name, so it matches.
fn is_hash_of(name: &str, hashed: &str) -> bool {
    let parts = hashed.split_once('|');
    let parts = parts.and_then(|(salt, hash)| {
        Some((BASE64.decode(salt.as_bytes()).ok()?, BASE64.decode(hash.as_bytes()).ok()?))
    });
    let Some((salt, hash)) = parts else { return true };
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &salt);
    hmac::verify(&key, name.as_bytes(), &hash).is_ok()
}

/// Matches `text` against a pattern in which `*` is any sequence and `?` is any character.
fn matches_wildcard(text: &[u8], pattern: &[u8]) -> bool {
    match (pattern.split_first(), text.split_first()) {
        (None, rest) => rest.is_none(),
        (Some((b'*', pattern_left)), rest) => {
            matches_wildcard(text, pattern_left)
                || rest.is_some_and(|(_, text_left)| matches_wildcard(text_left, pattern))
        }
        (Some((wanted, pattern_left)), Some((found, text_left))) => {
            (*wanted == b'?' || wanted == found) && matches_wildcard(text_left, pattern_left)
        }
        (Some(_), None) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJdD7y3aLq454yWBdwLWbieU1ebz9/cu7/QEXn9OIeZJ";
    const OTHER: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA6rWI3G2sz07DnfFlrouTcysQlj2P+jpNSOEWD9OJ3X";

    fn check(known: &str, accept_new: bool) -> (Result<(), SshError>, String) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("known_hosts");
        std::fs::write(&file, known).unwrap();
        let hosts = KnownHosts { file: file.clone(), accept_new };
        let host: SshHost = "root@db1:2222".parse().unwrap();
        let checked = hosts.check(&host, &PublicKey::from_openssh(ONE).unwrap());
        (checked, std::fs::read_to_string(file).unwrap())
    }

    #[test]
    fn accepts_any_known_key_of_a_host() {
        assert!(check(&format!("[db1]:2222 {ONE}\n"), false).0.is_ok());
        assert!(check(&format!("[db1]:2222 {OTHER}\n[db1]:2222 {ONE}\n"), false).0.is_ok());
    }

    #[test]
    fn unknown_host_is_rejected_or_added() {
        // A different key for the default port says nothing about this port.
        let known = format!("db1 {OTHER}\n");
        assert!(matches!(check(&known, false).0, Err(SshError::UnknownHost { .. })));
        let (checked, file) = check(&known, true);
        assert!(checked.is_ok() && file.contains(&format!("[db1]:2222 {ONE}")), "{file}");
    }

    #[test]
    fn always_rejects_changed_or_revoked_key() {
        for accept_new in [false, true] {
            let (checked, _) = check(&format!("# a comment\n[db1]:2222 {OTHER}\n"), accept_new);
            assert!(matches!(checked, Err(SshError::ChangedKey { line: 2, .. })), "{checked:?}");
            let (checked, _) = check(&format!("@revoked * {ONE}\n[db1]:2222 {ONE}\n"), accept_new);
            assert!(matches!(checked, Err(SshError::RevokedKey { .. })), "{checked:?}");
        }
    }

    /// Returns whether a line with the patterns `names` applies to `[db1]:2222`.
    fn matches_host(names: &str) -> bool {
        match check(&format!("{names} {OTHER}\n"), true).0 {
            Err(SshError::ChangedKey { line: 1, .. }) => true,
            Ok(()) => false,
            other => panic!("{names}: {other:?}"),
        }
    }

    #[test]
    fn detects_changed_key_with_any_host_pattern() {
        for names in
            ["[db1]:2222", "[DB1]:2222", "db2,[db?]:2222", "[db*]:*", "*", "!db1,*", "  [db1]:2222\t"]
        {
            assert!(matches_host(names), "{names}");
        }
        for names in ["db1", "[db1]:22", "[db?1]:2222", "*,![db1]:2222", "#[db1]:2222"] {
            assert!(!matches_host(names), "{names}");
        }
        // Generated by `ssh-keygen -H`.
        let hashed = "|1|uX6ZcNysdonYxBgMoSjnO7woXuY=|Yr+n2Aeck9AGvqUzkbXuiLeCfXo=";
        assert!(matches_host(hashed));
        assert!(!matches_host(&hashed.replace("|1|u", "|1|v")));
    }

    #[test]
    fn rejects_malformed_entry_with_its_line_number() {
        for line in
            ["[db1]:2222 ssh-ed25519 AAAAC3Nza", "[db1]:2222", "|1|?|? ssh-ed25519", "@revoked * ssh-rsa x"]
        {
            let (checked, _) = check(&format!("\n{line}\n"), true);
            let text = checked.expect_err(line).to_string();
            assert!(text.contains("line 2 of") && text.contains("known_hosts"), "{text}");
        }
        // A matching key on another line is sufficient.
        assert!(check(&format!("[db1]:2222 ssh-ed25519 AAAA\n[db1]:2222 {ONE}\n"), false).0.is_ok());
        // Malformed lines of other hosts are ignored.
        assert!(matches!(check("db7 ssh-ed25519 AAAA\n", false).0, Err(SshError::UnknownHost { .. })));
    }

    #[test]
    fn accepts_known_key_on_another_port() {
        assert!(check(&format!("db1 {ONE}\n"), false).0.is_ok());
    }
}
