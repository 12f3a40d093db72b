//! Masks the secrets in the arguments of a run, wherever they are stored or shown, and those that its setup creates.
//!
//! The run's files are masked before the check, so no fingerprint contains a secret. Only the process of a run
//! knows the secrets from its setup.

pub(crate) mod deployed;
pub(crate) mod given;

use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use aho_corasick::AhoCorasick;
use checkers::{Event, Value};
use results::internal::MESSAGES;
use serving::stepped::EVENTS;
use targets::TargetOptions;
use targets::adapter::Adapter;
use targets::adapter::secrets::{Reference, Referred};
use targets::endpoints::redact;
use targets::internal::attached::DeploymentSecrets;
use targets::internal::{holds_assertions, spellings};

use crate::engine::compose_overview::is_compose_file;
use crate::engine::lookup::target_by_name;

/// Larger than any spelling of a secret.
const CHUNK_BYTES: usize = 1 << 20;
const TELLING_BYTES: usize = 12;
/// Enough for an ordinary word with the name before it.
const NAMED_WORD_BYTES: usize = 256;
/// A shorter value would also match ordinary text.
pub(crate) const MIN_SECRET_BYTES: usize = 6;
/// The fields of the nemesis's events that can quote a server.
const QUOTING_FIELDS: [&str; 8] = ["log_tail", "what", "status", "text", "reason", "error", "line", "values"];

/// Secrets in each spelling. A run removes them before its check, a report, a suite or a hunt reads its record.
#[derive(Clone, Default)]
pub(crate) struct Secrets {
    spellings: Vec<String>,
    /// Finds their starts in one pass, since scenarios can create hundreds of tokens.
    starts: Option<AhoCorasick>,
    /// The passwords of a deployment that are ordinary words. They are masked only where they stand as secrets.
    words: Vec<String>,
}

impl Secrets {
    /// Returns those that the setup of a cluster has created. Only the process of the run knows them.
    pub(crate) fn of_setup(target: &dyn Adapter) -> Self {
        let secrets = target.capabilities().formation.map(|it| it.setup_secrets()).unwrap_or_default();
        let tokens = target.capabilities().own_requests.map(|it| it.tokens()).unwrap_or_default();
        Self::new(&Vec::from_iter(secrets.into_values().chain(tokens)))
    }

    /// Returns those that were read from a variable or a file. The user keeps them out of every other file, so a run
    /// masks them in the servers' configuration and data too.
    pub(crate) fn of_referred(referred: &[Referred], options: &TargetOptions) -> Self {
        let is_referred = |name: &String| referred.iter().any(|referred| referred.option == *name);
        let values = options.options.iter().filter(|(name, _)| is_referred(name));
        Self::new(&Vec::from_iter(values.map(|(_, value)| value.clone())))
    }

    /// Adds the secrets of `other`.
    pub(crate) fn and(mut self, other: Secrets) -> Self {
        self.spellings.extend(other.spellings);
        self.words.extend(other.words);
        self.sorted()
    }

    /// Puts the longest first, because one secret may contain another.
    fn sorted(mut self) -> Self {
        self.spellings.sort_by(|one, other| (other.len(), other).cmp(&(one.len(), one)));
        self.spellings.dedup();
        let starts = self.spellings.iter().map(|secret| telling_start(secret));
        self.starts =
            self.spellings.first().map(|_| AhoCorasick::new(starts).expect("fewer than 2^31 states"));
        self
    }

    pub(crate) fn new(values: &[String]) -> Self {
        let long = values.iter().filter(|value| value.len() >= MIN_SECRET_BYTES);
        Secrets { spellings: long.flat_map(|value| spellings(value)).collect(), ..Secrets::default() }
            .sorted()
    }

    pub(crate) fn of_deployment(secrets: &DeploymentSecrets) -> Self {
        let distinct = Secrets::new(&Vec::from_iter(secrets.distinct.iter().cloned()));
        Secrets { words: secrets.ordinary.iter().cloned().collect(), ..distinct }
    }

    fn is_empty(&self) -> bool {
        self.spellings.is_empty() && self.words.is_empty()
    }

    /// An error without a secret keeps its type.
    pub(crate) fn mask_error(&self, error: Box<dyn Error>) -> Box<dyn Error> {
        let text = error.to_string();
        let masked = self.mask(&text);
        if masked == text { error } else { masked.into() }
    }

    pub(crate) fn mask(&self, text: &str) -> String {
        self.starred(&self.spellings.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***")))
    }

    /// Replaces each secret by as many stars, as in a masked file.
    pub(crate) fn starred(&self, text: &str) -> String {
        let mut bytes = text.as_bytes().to_vec();
        self.find(text.as_bytes()).into_iter().for_each(|place| bytes[place].fill(b'*'));
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Masks the texts that an event quotes. The values of clients stay, because the checkers judge them.
    pub(crate) fn mask_event(&self, event: &mut Event) {
        if self.is_empty() {
            return;
        }
        if event.process.is_nemesis() {
            event.value = self.masked_value(&event.value, false);
        }
        if let Some(extra) = &mut event.extra {
            extra.error = extra.error.as_ref().map(|error| self.masked_value(error, true));
            extra.evidence = extra.evidence.as_ref().map(|evidence| self.masked_value(evidence, false));
        }
    }

    fn masked_value(&self, value: &Value, is_quoted: bool) -> Value {
        let field = |(name, value): &(Value, Value)| {
            let quotes = name.as_str().is_some_and(|name| QUOTING_FIELDS.contains(&name));
            (name.clone(), self.masked_value(value, is_quoted || quotes))
        };
        match value {
            Value::Str(text) if is_quoted => self.starred(text).into(),
            Value::List(items) => {
                Value::List(items.iter().map(|it| self.masked_value(it, is_quoted)).collect())
            }
            Value::Map(fields) => Value::Map(fields.iter().map(field).collect()),
            other => other.clone(),
        }
    }

    /// Masks the logs, assertions, messages and events of a run. The servers' data and configuration stay usable.
    ///
    /// # Errors
    /// Names a file that may still have a secret.
    pub(crate) fn mask_record(&self, run: &Path, nodes: &[String]) -> io::Result<()> {
        let node_dirs = nodes.iter().map(|node| run.join(results::store::file::NODES).join(node));
        let dirs = node_dirs.chain([run.to_owned()]).filter(|_| !self.is_empty());
        let mut result = Ok(());
        for entry in dirs.flat_map(fs::read_dir).flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_record =
                name.ends_with(".log") || name == MESSAGES || name == EVENTS || holds_assertions(&name);
            if is_record && entry.file_type().is_ok_and(|kind| kind.is_file()) {
                let path = entry.path();
                result =
                    result.and(self.mask_file(&path).map_err(|error| io::Error::other(failed(&path, error))));
            }
        }
        result
    }

    /// Replaces the secrets in every file below `dir` by as many stars, so that positions in logs stay right.
    ///
    /// # Errors
    /// Names a file that may still have a secret. The other files are masked nevertheless.
    pub(crate) fn mask_files(&self, dir: &Path) -> Result<(), String> {
        if self.is_empty() {
            return Ok(());
        }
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
        let length = file.metadata()?.len();
        let overlap = self.spellings.first().map_or(0, String::len).max(NAMED_WORD_BYTES);
        for from in (0..length).step_by(CHUNK_BYTES) {
            let mut bytes = vec![0; (length - from).min((CHUNK_BYTES + overlap) as u64) as usize];
            file.read_exact_at(&mut bytes, from)?;
            let mut found = self.find(&bytes);
            // These have the user's own fields and numbers, and no verdict depends on them.
            let is_events = path.ends_with(EVENTS);
            if !is_events && path.extension().is_some_and(|it| it == "json" || it == "jsonl") {
                found.retain(|place| !is_json_structure(&bytes, place));
            }
            if !found.is_empty() {
                // The next chunk has the whole of a secret that begins in the overlap.
                found.retain(|place| place.start < CHUNK_BYTES || place.end < bytes.len());
                for place in found {
                    let must_stay_a_number = is_events && bytes[place.clone()].iter().all(u8::is_ascii_digit);
                    bytes[place].fill(if must_stay_a_number { b'1' } else { b'*' });
                }
                // Servers often make a file with a key read-only.
                let mode = file.metadata()?.permissions().mode();
                fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o200))?;
                File::options().write(true).open(path)?.write_all_at(&bytes, from)?;
            }
        }
        Ok(())
    }

    /// Returns where the secrets or their starts are. Spellings share their start, so none is masked before all are found.
    fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let mut places = Vec::from_iter(self.words.iter().flat_map(|word| deployed::places_of(word, bytes)));
        for found in self.starts.iter().flat_map(|starts| starts.find_overlapping_iter(bytes)) {
            let secret = &self.spellings[found.pattern().as_usize()];
            let at = found.start();
            let same =
                bytes[at..].iter().zip(secret.bytes()).take_while(|(one, other)| **one == *other).count();
            let part = &secret[..secret.floor_char_boundary(same)];
            // The last backslash may begin an escape in JSON, and the last quote may end the string.
            let length = if same < secret.len() { part.trim_end_matches(['\\', '"']).len() } else { same };
            places.push(at..at + length);
        }
        places
    }
}

fn failed(path: &Path, error: impl std::fmt::Display) -> String {
    format!("cannot remove the secrets from {}: {error}; delete it", path.display())
}

/// Returns whether a match is the name of a field or part of a number, where stars would damage the file.
fn is_json_structure(bytes: &[u8], place: &Range<usize>) -> bool {
    let line = bytes[..place.start].rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    if bytes[place.clone()].iter().all(u8::is_ascii_digit) {
        let before = line.iter().rposition(|byte| !byte.is_ascii_digit() && !b" ,.-[]".contains(byte));
        return before.is_none_or(|at| line[..=at].ends_with(b"\":") && !line[..=at].ends_with(b"\\\":"));
    }
    line.ends_with(b"\"") && bytes[place.end..].starts_with(b"\":")
}

/// Returns the part of a secret that counts as the secret, because a long message may be cut off within it.
fn telling_start(secret: &str) -> &str {
    secret.get(..TELLING_BYTES).unwrap_or(secret)
}

/// Returns `option` (`name=value`) with the value masked if it is a secret.
pub(crate) fn mask_secret(target: &dyn Adapter, option: &str) -> String {
    let (name, value) = option.split_once('=').unwrap_or((option, ""));
    let is_secret = target.options().iter().any(|option| option.name == name && option.secret);
    // A reference to a secret is not itself secret.
    if is_secret && Reference::parse(value).is_none() { format!("{name}=***") } else { mask_urls(option) }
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
    mask_words(
        words
            .iter()
            .filter(|name| !is_compose_file(name))
            .find_map(|name| target_by_name(name).ok())
            .as_deref(),
        words,
    )
}

/// Like [`without_secrets`], for a known target or none.
fn mask_words(target: Option<&dyn Adapter>, words: &[String]) -> Vec<String> {
    let mask = |flag: &str, text: &str| match (flag, text.split_once('='), target) {
        ("--endpoint", ..) if !text.starts_with('-') => redact(text),
        ("--opt", Some((_, value)), _) if Reference::parse(value).is_some() => text.to_owned(),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_an_escaped_secret_remains() {
        let secrets = Secrets::new(&[r#"open-sesame-now "ü"\<a>/tail"#.to_owned()]);
        for written in [
            r#"open-sesame-now "ü"\<a>/tail"#,
            r#"open-sesame-now \"ü\"\\<a>/tail"#,
            r#"open-sesame-now \"\u00fc\"\\<a>/tail"#,
            r#"open-sesame-now \\\"\\u00fc\\\"\\\\<a>/tail"#,
            r#"open-sesame-now \"ü\"\\\u003ca\u003e/tail"#,
            r#"open-sesame-now "ü"\\<a>/tail"#,
            r#"open-sesame-now "\xc3\xbc"\\<a>/tail"#,
            r"open-sesame-now &quot;ü&quot;\&lt;a&gt;/tail",
            "open-sesame-now+%22%C3%BC%22%5C%3Ca%3E%2Ftail",
            "open-sesame-n",
        ] {
            assert_eq!(secrets.starred(&format!("({written})")), format!("({})", "*".repeat(written.len())));
        }
        let login = data_encoding::BASE64.encode(b"user:open-sesame");
        assert!(Secrets::new(&["open-sesame".to_owned()]).starred(&login).contains(&"*".repeat(14)));
    }

    #[test]
    fn an_ordinary_word_is_masked_only_where_it_stands_as_a_secret() {
        let secrets = DeploymentSecrets { ordinary: ["postgres".to_owned()].into(), ..Default::default() };
        let masked = |text: &str| Secrets::of_deployment(&secrets).starred(text);
        assert_eq!(
            masked("postgres://postgres:postgres@db/postgres"),
            "postgres://postgres:********@db/postgres"
        );
        assert_eq!(masked("USER=postgres PASSWORD=postgres"), "USER=postgres PASSWORD=********");
        assert_eq!(masked(r#"{\"password\": \"postgres\"}"#), r#"{\"password\": \"********\"}"#);
        let unchanged = r#"postgres: password authentication failed for user "postgres"; key postgresql"#;
        assert_eq!(masked(unchanged), unchanged);
    }

    #[test]
    fn numbers_and_field_names_in_json_stay() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(MESSAGES);
        fs::write(&path, r#"{"time":91234567,"after":[1,123456],"message":"pin: 123456 message"}"#).unwrap();
        Secrets::new(&["123456", "message"].map(str::to_owned)).mask_record(dir.path(), &[]).unwrap();
        let masked = fs::read_to_string(path).unwrap();
        assert_eq!(masked, r#"{"time":91234567,"after":[1,123456],"message":"pin: ****** *******"}"#);
    }
}
