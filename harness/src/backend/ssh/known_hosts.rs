//! Whether a host is the one that it was.
//!
//! Lines are read as OpenSSH reads them: patterns with `*`, `?` and `!`, names in any case, hashed names,
//! and `[host]:port`. Where it would pass over a line that it cannot read, we refuse the host: the line may
//! have held the key that it should have.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use ring::hmac;
use russh::keys::known_hosts::learn_known_hosts_path;
use russh::keys::{Algorithm, HashAlg, PublicKey};

use super::error::SshError;
use super::host::SshHost;

/// Where an administrator remembers hosts for everybody.
const SYSTEM_FILE: &str = "/etc/ssh/ssh_known_hosts";

/// What is remembered of hosts, and what is done about strangers.
#[derive(Clone, Debug)]
pub(super) struct KnownHosts {
    /// The user's own file, to which new hosts are added.
    pub(super) file: PathBuf,
    pub(super) accept_new: bool,
}

/// A line that is about a host.
#[derive(Debug)]
struct Entry {
    file: PathBuf,
    /// Counted as editors do.
    line: usize,
    is_revoked: bool,
    /// `None` if it cannot be read.
    key: Option<PublicKey>,
}

impl KnownHosts {
    /// What all files say of a host by this name.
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

    /// Puts kinds of keys first that are remembered of this host: a server has several, and one of
    /// another kind would be unknown.
    pub(super) fn prefer(&self, host: &SshHost, algorithms: &[Algorithm]) -> Vec<Algorithm> {
        // Whatever is wrong with the files is said when the key is there.
        let entries = self.entries(host, &host.known_name()).unwrap_or_default();
        let known: Vec<Algorithm> = entries
            .iter()
            .filter(|entry| !entry.is_revoked)
            .filter_map(|entry| Some(entry.key.as_ref()?.algorithm()))
            .collect();
        let is_known = |algorithm: &Algorithm| {
            known.iter().any(|known| match (known, algorithm) {
                // One key for several ways to sign.
                (Algorithm::Rsa { .. }, Algorithm::Rsa { .. }) => true,
                (known, algorithm) => known == algorithm,
            })
        };
        let (first, last): (Vec<_>, Vec<_>) = algorithms.iter().cloned().partition(is_known);
        first.into_iter().chain(last).collect()
    }

    /// Whether this key is the host's.
    ///
    /// # Errors
    /// When it is unknown, and new hosts are not to be accepted; when it is another one; when it was
    /// revoked; when a line about the host cannot be read.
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
        // What is known of the machine is enough for another port of it.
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
            Ok(()) => tracing::info!(%host, fingerprint, "a new host"),
            Err(error) => tracing::warn!(%host, fingerprint, %error, "a new host that cannot be remembered"),
        }
        Ok(())
    }
}

impl Entry {
    fn unparsable(&self, host: &SshHost) -> SshError {
        unreadable(host, &self.file, Some(self.line), "there is no key on it that can be read".to_owned())
    }
}

fn unreadable(host: &SshHost, file: &Path, line: Option<usize>, reason: String) -> SshError {
    let file = file.display();
    let place = line.map_or_else(|| file.to_string(), |line| format!("line {line} of {file}"));
    SshError::KnownHosts { host: host.to_string(), place, reason }
}

/// What a line says of the host by this name: whether its key is revoked, and the key. `None` if it is
/// about others.
fn read(line: &str, name: &str) -> Option<(bool, Option<PublicKey>)> {
    let mut words = line.split_ascii_whitespace().peekable();
    let is_revoked = match *words.peek()? {
        "@revoked" => words.next().is_some(),
        // Of certificates, which we do not ask for.
        "@cert-authority" => return None,
        comment if comment.starts_with('#') => return None,
        _ => false,
    };
    // A stolen key is nobody's, whomever the line names.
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

/// Whether a list of patterns means this name; one with a `!` before it rules the name out.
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

/// Whether a hash, with its salt before it, is that of the name. One that cannot be read may be that of
/// any name.
fn is_hash_of(name: &str, hashed: &str) -> bool {
    let parts = hashed.split_once('|');
    let parts = parts.and_then(|(salt, hash)| {
        Some((BASE64.decode(salt.as_bytes()).ok()?, BASE64.decode(hash.as_bytes()).ok()?))
    });
    let Some((salt, hash)) = parts else { return true };
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &salt);
    hmac::verify(&key, name.as_bytes(), &hash).is_ok()
}

/// Whether the text is like the pattern, in which `*` is anything and `?` any one character.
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
    fn a_host_is_known_by_any_of_its_keys() {
        assert!(check(&format!("[db1]:2222 {ONE}\n"), false).0.is_ok());
        assert!(check(&format!("[db1]:2222 {OTHER}\n[db1]:2222 {ONE}\n"), false).0.is_ok());
    }

    #[test]
    fn an_unknown_host_is_refused_or_remembered() {
        // Another key of the same machine is no word about this port.
        let known = format!("db1 {OTHER}\n");
        assert!(matches!(check(&known, false).0, Err(SshError::UnknownHost { .. })));
        let (checked, file) = check(&known, true);
        assert!(checked.is_ok() && file.contains(&format!("[db1]:2222 {ONE}")), "{file}");
    }

    #[test]
    fn a_changed_or_revoked_key_is_refused_whatever_was_said() {
        for accept_new in [false, true] {
            let (checked, _) = check(&format!("# a comment\n[db1]:2222 {OTHER}\n"), accept_new);
            assert!(matches!(checked, Err(SshError::ChangedKey { line: 2, .. })), "{checked:?}");
            let (checked, _) = check(&format!("@revoked * {ONE}\n[db1]:2222 {ONE}\n"), accept_new);
            assert!(matches!(checked, Err(SshError::RevokedKey { .. })), "{checked:?}");
        }
    }

    /// How our host is known by `[db1]:2222`, if this line has another key for it.
    fn matches_host(names: &str) -> bool {
        match check(&format!("{names} {OTHER}\n"), true).0 {
            Err(SshError::ChangedKey { line: 1, .. }) => true,
            Ok(()) => false,
            other => panic!("{names}: {other:?}"),
        }
    }

    #[test]
    fn a_changed_key_is_found_however_the_host_is_written() {
        for names in
            ["[db1]:2222", "[DB1]:2222", "db2,[db?]:2222", "[db*]:*", "*", "!db1,*", "  [db1]:2222\t"]
        {
            assert!(matches_host(names), "{names}");
        }
        for names in ["db1", "[db1]:22", "[db?1]:2222", "*,![db1]:2222", "#[db1]:2222"] {
            assert!(!matches_host(names), "{names}");
        }
        // Made by `ssh-keygen -H`.
        let hashed = "|1|uX6ZcNysdonYxBgMoSjnO7woXuY=|Yr+n2Aeck9AGvqUzkbXuiLeCfXo=";
        assert!(matches_host(hashed));
        assert!(!matches_host(&hashed.replace("|1|u", "|1|v")));
    }

    #[test]
    fn what_cannot_be_read_is_refused_with_its_line() {
        for line in
            ["[db1]:2222 ssh-ed25519 AAAAC3Nza", "[db1]:2222", "|1|?|? ssh-ed25519", "@revoked * ssh-rsa x"]
        {
            let (checked, _) = check(&format!("\n{line}\n"), true);
            let text = checked.expect_err(line).to_string();
            assert!(text.contains("line 2 of") && text.contains("known_hosts"), "{text}");
        }
        // The key itself, on another line, is proof enough.
        assert!(check(&format!("[db1]:2222 ssh-ed25519 AAAA\n[db1]:2222 {ONE}\n"), false).0.is_ok());
        // What is wrong with others is theirs.
        assert!(matches!(check("db7 ssh-ed25519 AAAA\n", false).0, Err(SshError::UnknownHost { .. })));
    }

    #[test]
    fn another_port_of_a_known_machine_is_known_by_the_same_key() {
        assert!(check(&format!("db1 {ONE}\n"), false).0.is_ok());
    }
}
