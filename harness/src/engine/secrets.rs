//! Masks the secrets in the arguments of a run, wherever they are stored or shown.

use targets::Target;
use targets::endpoints::redact;

use crate::engine::lookup::target_by_name;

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
