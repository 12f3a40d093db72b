//! Finds the secrets that the user has given to a run: in options, and in the environment.

use std::path::Path;
use std::sync::LazyLock;

use targets::TargetOptions;
use targets::adapter::Adapter;
use targets::adapter::secrets::Reference;
use targets::internal::{gives_secret, secret_in};

/// A variable that no file names may be unrelated, so its value must be too long for an ordinary word.
const MIN_UNNAMED_BYTES: usize = 12;
const MIN_TOKEN_BYTES: usize = 16;
/// How much text before `env.NAME` says what the value is for, as in `--password {{ env.X }}`.
const CONTEXT_BYTES: usize = 24;
pub(crate) const SECRET_WORDS: [&str; 8] =
    ["pass", "_pw", "secret", "token", "auth", "bearer", "_key", "credential"];

/// A search plans thousands of runs. The path of a key is no secret.
static VARIABLES: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    let all =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    all.filter(|(_, value)| !(value.starts_with('/') && Path::new(value).exists())).collect()
});

/// Returns the values of the secret options, which include their defaults, and the secrets inside other options.
pub(crate) fn in_options(target: &dyn Adapter, options: &TargetOptions) -> Vec<String> {
    let mut declared = target.options();
    declared.retain(|option| option.secret);
    let mut values = options.options.clone();
    if !declared.is_empty() {
        let effective = target.command_context(&[], options).options.into_iter();
        values.extend(effective.filter(|(name, _)| declared.iter().any(|option| option.name == name)));
    }
    let mut all = Vec::new();
    for (name, value) in values.into_iter().filter(|(_, value)| !value.is_empty()) {
        if declared.iter().any(|option| option.name == name) {
            all.push(value);
        } else {
            all.extend(in_text(&value));
        }
    }
    all
}

/// Returns the secrets that a text spells out: in a URL, after a flag such as `--password`, or as `token=VALUE`.
pub(crate) fn in_text(text: &str) -> Vec<String> {
    let mut all = Vec::new();
    let mut previous = "";
    for word in text.split_whitespace().map(|word| word.trim_matches(['"', '\''])) {
        let login = word.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
        all.extend(login.and_then(|(login, _)| login.split_once(':')).map(|(_, password)| password));
        if previous.starts_with("--") && !previous.contains('=') && gives_secret(previous, word) {
            all.push(word);
        }
        for mut rest in word.split([';', '&', '?']) {
            while let Some((name, value)) = rest.split_once('=') {
                if gives_secret(name, value) {
                    all.push(value.trim_matches(['"', '\'']));
                    break;
                }
                rest = value;
            }
        }
        previous = word;
    }
    let is_literal =
        |value: &&str| !value.starts_with(['-', '$', '{', '/', '*']) && Reference::parse(value).is_none();
    all.into_iter().filter(is_literal).filter(|value| !value.is_empty()).map(str::to_owned).collect()
}

/// Returns the secrets among the variables that servers inherit, or that the `templates` insert.
pub(crate) fn in_environment(templates: &[String]) -> Vec<String> {
    static INHERITED: LazyLock<Vec<String>> = LazyLock::new(|| {
        let secrets = VARIABLES.iter().filter_map(|(name, value)| secret_in(name, value));
        secrets.filter(|secret| secret.len() >= MIN_UNNAMED_BYTES).map(str::to_owned).collect()
    });
    let mut all = INHERITED.clone();
    for template in templates {
        all.extend(
            VARIABLES.iter().filter_map(|(name, value)| inserted(template, name, value)).map(str::to_owned),
        );
    }
    all
}

/// Returns the secret that a template inserts with this variable. Masking a mode such as `panic` could hide a failure.
fn inserted<'v>(template: &str, name: &str, value: &'v str) -> Option<&'v str> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let is_token = value.len() >= MIN_TOKEN_BYTES
        && value.contains(|c: char| c.is_ascii_digit())
        && value.contains(|c: char| c.is_ascii_alphabetic())
        && value.chars().all(|c| is_word(c) || "+-=".contains(c));
    template.match_indices(name).find_map(|(at, _)| {
        let end = at + name.len();
        let is_reference = ["env.", "env['", "env[\""].iter().any(|start| template[..at].ends_with(start));
        if !is_reference || template[end..].starts_with(is_word) {
            return None;
        }
        let from = template.floor_char_boundary(at.saturating_sub(CONTEXT_BYTES));
        let context = template[from..end].lines().next_back()?.to_lowercase();
        let is_named = SECRET_WORDS.iter().any(|word| context.contains(word));
        secret_in(name, value).or((is_named || is_token).then_some(value))
    })
}

#[cfg(test)]
mod tests {
    use super::inserted;

    #[test]
    fn a_variable_is_secret_by_its_name_its_use_or_its_looks() {
        for (template, name, value, secret) in [
            ("{{ env.DB_PASSWORD }}", "DB_PASSWORD", "sesame", Some("sesame")),
            ("--password {{ env['X'] }}", "X", "sesame", Some("sesame")),
            ("{{ env.X }}", "X", "a1b2c3d4e5f6a7b8", Some("a1b2c3d4e5f6a7b8")),
            ("{{ env.DB }}", "DB", "db://u:sesame@host", Some("sesame")),
            ("--mode {{ env.MODE }}", "MODE", "panicked", None),
            ("{{ env.TOKEN_FILE }}", "TOKEN", "sesame", None),
        ] {
            assert_eq!(inserted(template, name, value), secret, "{template}");
        }
    }
}
