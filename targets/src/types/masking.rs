//! The forms in which a secret can appear in text.

/// Returns a secret as it is written in a URL, in a JSON string and as plain text.
pub fn spellings(secret: &str) -> [String; 3] {
    let quoted = serde_json::json!(secret).to_string();
    [url_encode(secret), quoted[1..quoted.len() - 1].to_owned(), secret.to_owned()]
}

pub(crate) fn url_encode(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}
