//! The forms in which a secret can appear in text.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

/// A shorter piece of Base64 would match other text.
const MIN_BASE64_CHARS: usize = 8;

/// Returns a secret as plain text and as common libraries escape it, the longest spelling first. Each is also nested
/// in up to three JSON strings: a server's answer, the error that quotes it, and the history.
pub fn spellings(secret: &str) -> Vec<String> {
    let json = in_json(secret);
    let debug = format!("{secret:?}");
    let markup = secret.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let url = url_encode(secret);
    let plain_url = url.replace("%2D", "-").replace("%2E", ".").replace("%5F", "_").replace("%7E", "~");
    let mut forms = vec![
        secret.to_owned(),
        // The JSON of Python, Go and PHP.
        with_unicode_escapes(&json, |c| c > '~'),
        with_unicode_escapes(&json, |c| "<>&".contains(c)),
        with_unicode_escapes(&json, |c| !c.is_ascii()).replace('/', "\\/"),
        // The literals of Rust, Python and shells.
        debug[1..debug.len() - 1].to_owned(),
        secret.as_bytes().escape_ascii().to_string(),
        secret.as_bytes().escape_ascii().to_string().replace("\\\"", "\""),
        json.replace("\\\"", "\"").replace('\'', "\\'"),
        secret.replace('\'', "'\\''"),
        markup.replace('"', "&quot;").replace('\'', "&#x27;"),
        markup.replace('"', "&quot;").replace('\'', "&#39;"),
        markup,
        plain_url.replace("%20", "+"),
        plain_url.replace("%2F", "/"),
        plain_url,
        url,
    ];
    forms.extend((0..3).filter_map(|offset| in_base64(secret, offset)));
    let nested = |form| std::iter::successors(Some(form), |text: &String| Some(in_json(text))).take(4);
    let mut all: Vec<String> = forms.into_iter().flat_map(nested).collect();
    checkers::internal::cold::sort_by(&mut all, |one, other| (other.len(), other).cmp(&(one.len(), one)));
    all.dedup();
    all
}

fn in_json(text: &str) -> String {
    let quoted = serde_json::json!(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

fn with_unicode_escapes(text: &str, is_escaped: fn(char) -> bool) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        if is_escaped(c) {
            escaped.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Returns the characters that depend only on the secret if `offset` bytes precede it, as a user name does in HTTP.
fn in_base64(secret: &str, offset: usize) -> Option<String> {
    let encoded = STANDARD_NO_PAD.encode(" ".repeat(offset) + secret);
    let own = encoded.get((offset * 8).div_ceil(6)..(offset + secret.len()) * 8 / 6)?;
    (own.len() >= MIN_BASE64_CHARS).then(|| own.to_owned())
}

/// An inherited variable counts as a secret if its name ends with one of these.
const SECRET_NAMES: [&str; 7] = ["PASSWORD", "PASSWD", "PASS", "SECRET", "TOKEN", "AUTH", "KEY"];
/// Shorter values of such variables are switches, as in `USE_AUTH=1`.
const MIN_INHERITED_SECRET: usize = 4;

/// Returns the secret part of an inherited variable, if it appears to have one.
pub fn secret_in<'v>(name: &str, value: &'v str) -> Option<&'v str> {
    let name = name.to_ascii_uppercase();
    let secret = match name.as_str() {
        name if SECRET_NAMES.iter().any(|ending| name.ends_with(ending)) => value.trim(),
        "ETCDCTL_USER" => value.split_once(':')?.1,
        _ => {
            let login = value.split_once("://")?.1.rsplit_once('@')?.0;
            login.split_once(':').map_or(login, |(_, password)| password)
        }
    };
    (secret.len() >= MIN_INHERITED_SECRET).then_some(secret)
}

/// In a deployment, a name with one of these parts is that of a secret too.
const NAME_PARTS: [&str; 5] = ["PASSWORD", "_PWD", "SECRET", "COOKIE", "REQUIREPASS"];
/// A variable with such an ending says where a secret is, or how it is used.
const OTHER_ENDINGS: [&str; 8] =
    ["_FILE", "_PATH", "_DIR", "_NAME", "_TYPE", "_METHOD", "_ENCRYPTION", "_ENABLED"];

fn has_secret_part(name: &str) -> bool {
    let name = name.to_ascii_uppercase().replace('-', "_");
    let is_about_secret = OTHER_ENDINGS.iter().any(|ending| name.ends_with(ending));
    NAME_PARTS.iter().any(|part| name.contains(part)) && !is_about_secret
}

/// Returns whether a variable of a deployment is a secret, whatever its value.
pub fn is_secret_name(name: &str) -> bool {
    has_secret_part(name) || SECRET_NAMES.iter().any(|ending| name.to_ascii_uppercase().ends_with(ending))
}

/// Returns whether a value only turns something on or off.
pub fn is_switch(value: &str) -> bool {
    ["yes", "no", "true", "false", "on", "off", "none", "null"]
        .iter()
        .any(|switch| value.eq_ignore_ascii_case(switch))
}

/// Returns whether an option of a target file is secret although the file does not say so. Its name decides, as that of
/// a variable does, unless its default shows that it is a switch or a number.
pub(crate) fn is_secret_option(name: &str, default: &str) -> bool {
    let is_placeholder = default == "none" || default.parse::<f64>().is_ok();
    if is_placeholder {
        let name = name.to_ascii_lowercase();
        return name.ends_with("password") || name.ends_with("secret");
    }
    is_secret_name(name) && !is_switch(default)
}

/// Returns whether `name=value` gives a secret, where nothing declares the name. A mere `key` is more often an id.
pub fn gives_secret(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase().replace('-', "_");
    let is_named = has_secret_part(&name)
        || ["PASSWD", "_PASS", "TOKEN", "API_KEY", "APIKEY", "ACCESS_KEY"]
            .iter()
            .any(|ending| name.ends_with(ending));
    let is_count = value.len() < MIN_INHERITED_SECRET && value.bytes().all(|byte| byte.is_ascii_digit());
    is_named && !is_count && !is_switch(value)
}

/// Returns the secret part of a variable or another setting of a deployment, if it appears to have one.
pub fn secret_in_setting<'v>(name: &str, value: &'v str) -> Option<&'v str> {
    if has_secret_part(name) { Some(value) } else { secret_in(name, value) }
}

pub(crate) fn url_encode(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_option_is_secret_by_its_name_unless_it_is_a_switch_or_a_number() {
        for (name, default, is_secret) in [
            ("db_password", "", true),
            ("api-token", "dev", true),
            ("stripe_key", "", true),
            ("password", "1234", true),
            ("password_file", "", false),
            ("use_password", "false", false),
            ("auth", "none", false),
            ("hot_key", "5", false),
            ("keys", "", false),
        ] {
            assert_eq!(super::is_secret_option(name, default), is_secret, "{name}");
        }
    }

    #[test]
    fn a_secret_with_quotes_is_known_in_a_stored_error() {
        let secret = r#"{"key":"a\b"}"#;
        let stored =
            serde_json::json!(format!("500 {:?}", serde_json::json!(secret).to_string())).to_string();
        assert!(super::spellings(secret).iter().any(|it| stored.contains(it)), "{stored}");
    }
}
