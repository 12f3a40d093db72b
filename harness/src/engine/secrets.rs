//! Masks the secrets in the arguments of a run, wherever they are stored or shown, and those that its setup creates.

use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use targets::Target;
use targets::endpoints::redact;

use crate::engine::lookup::target_by_name;

/// Larger than any spelling of a secret.
const CHUNK_BYTES: usize = 1 << 20;
const TELLING_BYTES: usize = 12;

/// The secrets that the setup of a cluster has created, in each spelling. Only the process of the run knows them, so
/// it removes them before a report, a suite or a hunt reads its files.
#[derive(Default)]
pub(crate) struct SetupSecrets(Vec<String>);

impl SetupSecrets {
    pub(crate) fn of(target: &dyn Target) -> Self {
        let secrets = target.formation().map(|it| it.setup_secrets()).unwrap_or_default();
        let mut all: Vec<String> = secrets.values().flat_map(|it| targets::internal::spellings(it)).collect();
        // One secret may contain another.
        all.sort_by(|one, other| (other.len(), other).cmp(&(one.len(), one)));
        all.dedup();
        SetupSecrets(all)
    }

    /// An error without a secret keeps its type.
    pub(crate) fn mask_error(&self, error: Box<dyn Error>) -> Box<dyn Error> {
        let text = error.to_string();
        let masked = self.mask(&text);
        if masked == text { error } else { masked.into() }
    }

    pub(crate) fn mask(&self, text: &str) -> String {
        let mut bytes =
            self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***")).into_bytes();
        self.0.iter().for_each(|secret| fill_with_stars(&mut bytes, secret));
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Replaces the secrets in every file below `dir` by as many stars, so that positions in logs stay right.
    ///
    /// # Errors
    /// Names a file that may still have a secret. The other files are masked nevertheless.
    pub(crate) fn mask_files(&self, dir: &Path) -> Result<(), String> {
        if self.0.is_empty() {
            return Ok(());
        }
        let failed = |path: &Path, error: io::Error| {
            format!("cannot remove the setup's secrets from {}: {error}; delete it", path.display())
        };
        let mut result = Ok(());
        for entry in dir.read_dir().map_err(|error| failed(dir, error))?.flatten() {
            // A link may lead out of the run's directory.
            let masked = match (entry.path(), entry.file_type()) {
                (path, Ok(kind)) if kind.is_dir() => self.mask_files(&path),
                (path, Ok(kind)) if kind.is_file() => {
                    self.mask_file(&path).map_err(|error| failed(&path, error))
                }
                _ => Ok(()),
            };
            result = result.and(masked);
        }
        result
    }

    fn mask_file(&self, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        let (length, overlap) = (file.metadata()?.len(), self.0.first().map_or(0, String::len));
        for from in (0..length).step_by(CHUNK_BYTES) {
            let mut bytes = vec![0; (length - from).min((CHUNK_BYTES + overlap) as u64) as usize];
            file.read_exact_at(&mut bytes, from)?;
            let text = String::from_utf8_lossy(&bytes);
            let found: Vec<&String> =
                self.0.iter().filter(|secret| text.contains(telling_start(secret))).collect();
            if !found.is_empty() {
                found.into_iter().for_each(|secret| fill_with_stars(&mut bytes, secret));
                // Servers often make a file with a key read-only.
                let mode = file.metadata()?.permissions().mode();
                fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o200))?;
                File::options().write(true).open(path)?.write_all_at(&bytes, from)?;
            }
        }
        Ok(())
    }
}

/// Returns the part of a secret that counts as the secret, because a long message may be cut off within it.
fn telling_start(secret: &str) -> &str {
    secret.get(..TELLING_BYTES).unwrap_or(secret)
}

/// Replaces each occurrence of `secret`, or of its start, by as many stars.
pub(crate) fn fill_with_stars(bytes: &mut [u8], secret: &str) {
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(telling_start(secret).as_bytes()) {
            let mut same =
                bytes[at..].iter().zip(secret.bytes()).take_while(|(one, other)| **one == *other).count();
            while !secret.is_char_boundary(same) {
                same -= 1;
            }
            // The last backslash may begin an escape in JSON.
            let length = if same < secret.len() { secret[..same].trim_end_matches('\\').len() } else { same };
            bytes[at..at + length].fill(b'*');
        }
    }
}

fn is_reference(value: &str) -> bool {
    value.starts_with("env:") || value.starts_with("file:")
}

/// Returns `option` (`name=value`) with the value masked if it is a secret.
pub(crate) fn mask_secret(target: &dyn Target, option: &str) -> String {
    let (name, value) = option.split_once('=').unwrap_or((option, ""));
    let is_secret = target.options().iter().any(|option| option.name == name && option.secret);
    // A reference to a secret is not itself secret.
    if is_secret && !(is_reference(value) && target.refers_to_secrets()) {
        format!("{name}=***")
    } else {
        mask_urls(option)
    }
}

/// Masks the passwords of the URLs in a text, such as a command.
pub(crate) fn mask_urls(text: &str) -> String {
    let mask = |word: &str| {
        let Some((before, _)) = word.split_once("://") else { return word.to_owned() };
        let start = before.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len();
        let url = word[start..].trim_end();
        format!("{}{}{}", &word[..start], redact(url), &word[start + url.len()..])
    };
    text.split_inclusive(char::is_whitespace).map(mask).collect()
}

/// Returns the arguments of a run with passwords and the values of secret options masked.
pub fn without_secrets(words: &[String]) -> Vec<String> {
    mask_words(words.iter().find_map(|name| target_by_name(name).ok()).as_deref(), words)
}

/// Like [`without_secrets`], for a known target or none.
fn mask_words(target: Option<&dyn Target>, words: &[String]) -> Vec<String> {
    let mask = |flag: &str, text: &str| match (flag, text.split_once('='), target) {
        ("--endpoint", ..) if !text.starts_with('-') => redact(text),
        ("--opt", Some((_, value)), _) if is_reference(value) => text.to_owned(),
        // `--endpoint` adds these options, which the target itself does not declare.
        ("--opt", Some((name @ ("password" | "sentinel-password"), _)), _) => format!("{name}=***"),
        ("--opt", _, Some(target)) => mask_secret(target, text),
        _ => mask_urls(text),
    };
    let previous = [""].into_iter().chain(words.iter().map(String::as_str));
    let masked = words.iter().zip(previous).map(|(word, previous)| match word.split_once('=') {
        Some((flag @ ("--opt" | "--endpoint"), value)) => format!("{flag}={}", mask(flag, value)),
        _ => mask(previous, word),
    });
    masked.collect()
}

/// Masks the secrets in arguments that are written as one text. Without any, the text stays as it is.
pub(crate) fn mask_command(text: &str) -> String {
    let closed = ["", "'", "\""].iter().find_map(|quote| shlex::split(&format!("{text}{quote}")));
    let words = closed.unwrap_or_else(|| text.split_whitespace().map(str::to_owned).collect());
    let masked = mask_words(None, &words);
    if masked == words { text.to_owned() } else { masked.join(" ") }
}

/// Masks the secrets of the arguments `words` in a message that may quote them.
pub fn message_without_secrets(message: &str, words: &[String]) -> String {
    let changed = words.iter().zip(mask_words(None, words)).filter(|(word, masked)| *word != masked);
    mask_urls(&changed.fold(message.to_owned(), |message, (word, masked)| message.replace(word, &masked)))
}
