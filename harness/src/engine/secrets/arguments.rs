//! Masks the secrets in command lines, and puts them back when a stored command is repeated.

use std::os::unix::ffi::OsStringExt;

use targets::adapter::Adapter;
use targets::adapter::secrets::Reference;
use targets::endpoints::redact;
use targets::internal::{gives_secret, is_secret_name};

use super::{Secrets, given};
use crate::engine::compose_overview::is_compose_file;
use crate::engine::lookup::target_by_name;

/// What a stored command has in place of a secret.
pub(crate) const STARS: &str = "***";

/// Returns `option` (`name=value`) with the value masked if it is a secret.
pub(crate) fn mask_secret(target: Option<&dyn Adapter>, option: &str) -> String {
    let Some((name, value)) = option.split_once('=').filter(|(name, _)| !name.contains("://")) else {
        return mask_urls(option);
    };
    let declared = target.and_then(|target| target.options().into_iter().find(|option| option.name == name));
    // `--endpoint` adds options for passwords, which the target itself does not declare.
    let is_secret = declared
        .map_or_else(|| name.ends_with("password") || gives_secret(name, value), |option| option.secret);
    // A reference to a secret is not itself secret.
    if is_secret && Reference::parse(value).is_none() {
        format!("{name}={STARS}")
    } else {
        format!("{name}={}", mask_text(value))
    }
}

/// Masks the secrets that a command or the value of an option spells out.
pub(crate) fn mask_text(text: &str) -> String {
    Secrets::new(&given::in_text(text)).mask(&mask_urls(text))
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
    let mask = |flag: &str, text: &str| match flag {
        "--endpoint" if !text.starts_with('-') => redact(text),
        "--opt" => mask_secret(target, text),
        "--client" => mask_text(text),
        _ => mask_urls(text),
    };
    with_flags(words, mask)
}

/// Changes each word, given the flag whose value it is.
fn with_flags(words: &[String], change: impl Fn(&str, &str) -> String) -> Vec<String> {
    let previous = [""].into_iter().chain(words.iter().map(String::as_str));
    let changed = words.iter().zip(previous).map(|(word, previous)| match word.split_once('=') {
        Some((flag @ ("--opt" | "--endpoint" | "--client" | "--token"), value)) => {
            format!("{flag}={}", change(flag, value))
        }
        _ => change(previous, word),
    });
    changed.collect()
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

/// Masks the secrets in the arguments of this process, which every user of the machine can list.
pub(crate) fn hide_own_arguments() {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let hidden = with_flags(&mask_words(None, &words), |flag, text| match (flag, text.split_once('=')) {
        ("--token", _) => STARS.to_owned(),
        ("--opt", Some((name, value))) if is_secret_name(name) && Reference::parse(value).is_none() => {
            format!("{name}={STARS}")
        }
        _ => text.to_owned(),
    });
    if hidden == words {
        return;
    }
    let mut line = Vec::new();
    for (original, hidden) in std::env::args_os().zip(hidden) {
        // Each word must stay in its place.
        let end = line.len() + original.len();
        if original.to_string_lossy() == hidden {
            line.extend(original.into_vec());
        } else {
            line.extend(hidden[..hidden.floor_char_boundary(original.len())].bytes());
        }
        line.resize(end + 1, 0);
    }
    machines::sandbox::replace_command_line(&line);
}

/// Returns the variable that gives a masked option again. A command fault gets the option in the same one.
fn variable_for(name: &str) -> String {
    format!("STORMGLASS_OPT_{}", name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

/// Replaces the stars in the options of a stored command by the user's variables.
///
/// # Errors
/// Names the first variable that is missing.
pub(crate) fn give_again(options: &mut [String]) -> Result<(), MissingSecret> {
    for option in options.iter_mut().filter(|option| option.contains(STARS)) {
        let (name, stored) = option.split_once('=').unwrap_or_default();
        let variable = variable_for(name);
        let Ok(value) = std::env::var(&variable) else {
            return Err(MissingSecret { option: option.clone(), variable });
        };
        *option = if stored == STARS { format!("{name}=env:{variable}") } else { format!("{name}={value}") };
    }
    Ok(())
}

/// A stored command lacks a secret.
#[derive(Debug, thiserror::Error)]
#[error("the stored command has `--opt {option}`; export {variable} with the whole value of that option")]
pub(crate) struct MissingSecret {
    option: String,
    variable: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_loses_the_secrets_that_its_names_announce() {
        for (typed, masked) in [
            ("--opt db_password=Maple-8812", "--opt db_password=***"),
            ("--opt=api-token=tok_51f0", "--opt=api-token=***"),
            ("--opt settings=requirepass=x7Kq;hz=5", "--opt settings=requirepass=***;hz=5"),
            ("--opt url=http://db/?token=tok_51f0&a=1", "--opt url=http://db/?token=***&a=1"),
            ("--client 'c.py --password Maple-8812 -v'", "--client c.py --password *** -v"),
        ] {
            assert_eq!(mask_command(typed), masked);
        }
        let public = "--opt api_token=env:TOKEN --opt shard_key=user --opt auth=trust --opt fencing-token=on";
        assert_eq!(mask_command(public), public);
    }
}
