//! Verifies host keys against `known_hosts` files.
//!
//! The syntax follows OpenSSH: patterns with `*`, `?` and `!`, case-insensitive names, hashed names and
//! `[host]:port`. OpenSSH skips a malformed line, but Stormglass rejects the host, because that line may
//! have held its real key.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use ring::hmac;
use russh::keys::known_hosts::learn_known_hosts_path;
use russh::keys::{Algorithm, HashAlg, PublicKey};

use super::error::SshError;
use super::host::SshHost;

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
    is_revoked: bool,
    /// `None` if the key is malformed.
    key: Option<PublicKey>,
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
                let (is_revoked, key) = read(line, name)?;
                Some(Entry { file: file.to_owned(), line: at + 1, is_revoked, key })
            });
            entries.extend(lines);
        }
        Ok(entries)
    }

    /// Sorts the algorithms of the host's known keys first. A server has several keys, and the others
    /// would not be recognized.
    pub(super) fn prefer(&self, host: &SshHost, algorithms: &[Algorithm]) -> Vec<Algorithm> {
        // `check` reports unreadable files later.
        let entries = self.entries(host, &host.known_name()).unwrap_or_default();
        let known: Vec<Algorithm> = entries
            .iter()
            .filter(|entry| !entry.is_revoked)
            .filter_map(|entry| Some(entry.key.as_ref()?.algorithm()))
            .collect();
        let is_known = |algorithm: &Algorithm| {
            known.iter().any(|known| match (known, algorithm) {
                // One RSA key serves several signature algorithms.
                (Algorithm::Rsa { .. }, Algorithm::Rsa { .. }) => true,
                (known, algorithm) => known == algorithm,
            })
        };
        let (first, last): (Vec<_>, Vec<_>) = algorithms.iter().cloned().partition(is_known);
        first.into_iter().chain(last).collect()
    }

    /// Verifies that `key` belongs to the host.
    ///
    /// # Errors
    /// Fails if the key has changed or is revoked, if the host's entry is malformed, or if the host is
    /// unknown and `accept_new` is false.
    pub(super) fn check(&self, host: &SshHost, key: &PublicKey) -> Result<(), SshError> {
        let fingerprint = format!("{} {}", key.algorithm(), key.fingerprint(HashAlg::Sha256));
        let is_same =
            |entry: &&Entry| entry.key.as_ref().is_some_and(|known| known.key_data() == key.key_data());
        let entries = self.entries(host, &host.known_name())?;
        let (revoked, known): (Vec<&Entry>, Vec<&Entry>) = entries.iter().partition(|entry| entry.is_revoked);
        if let Some(entry) = revoked.iter().find(|entry| is_same(entry)) {
            let (host, file) = (host.to_string(), entry.file.display().to_string());
            return Err(SshError::RevokedKey { host, fingerprint, file });
        }
        let unparsable = |entry: &&&Entry| entry.key.is_none();
        if let Some(entry) = revoked.iter().find(unparsable) {
            return Err(entry.unparsable(host));
        }
        if known.iter().any(is_same) {
            return Ok(());
        }
        if let Some(entry) = known.iter().find(unparsable) {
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
        if of_machine.iter().any(|entry| !entry.is_revoked && is_same(&entry)) {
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
    fn unparsable(&self, host: &SshHost) -> SshError {
        unreadable(host, &self.file, Some(self.line), "the line has no valid key".to_owned())
    }
}

fn unreadable(host: &SshHost, file: &Path, line: Option<usize>, reason: String) -> SshError {
    let file = file.display();
    let place = line.map_or_else(|| file.to_string(), |line| format!("line {line} of {file}"));
    SshError::KnownHosts { host: host.to_string(), place, reason }
}

/// Parses a line into `(is_revoked, key)`. Returns `None` if it does not apply to `name`.
fn read(line: &str, name: &str) -> Option<(bool, Option<PublicKey>)> {
    let mut words = line.split_ascii_whitespace().peekable();
    let is_revoked = match *words.peek()? {
        "@revoked" => words.next().is_some(),
        // Host certificates are never requested.
        "@cert-authority" => return None,
        comment if comment.starts_with('#') => return None,
        _ => false,
    };
    // A revoked key is rejected for every host, regardless of the line's patterns.
    let is_match = matches_list(&name.to_lowercase(), words.next()?);
    if !is_match && !is_revoked {
        return None;
    }
    let key = (words.next(), words.next());
    let key = match key {
        (Some(kind), Some(data)) => PublicKey::from_openssh(&format!("{kind} {data}")).ok(),
        _ => None,
    };
    (is_match || key.is_some()).then_some((is_revoked, key))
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
