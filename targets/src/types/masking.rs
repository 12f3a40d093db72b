//! The forms in which a secret can appear in text.

/// Returns a secret as it is written in a URL, as plain text, and in up to three nested JSON strings: a server's
/// answer, the error that quotes it, and the history.
pub fn spellings(secret: &str) -> Vec<String> {
    let escape = |text: &String| {
        let quoted = serde_json::json!(text).to_string();
        Some(quoted[1..quoted.len() - 1].to_owned()).filter(|escaped| escaped != text)
    };
    let nested = std::iter::successors(Some(secret.to_owned()), escape).take(4);
    nested.chain([url_encode(secret)]).collect()
}

pub(crate) fn url_encode(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_secret_with_quotes_is_known_in_a_stored_error() {
        let secret = r#"{"key":"a\b"}"#;
        let stored =
            serde_json::json!(format!("500 {:?}", serde_json::json!(secret).to_string())).to_string();
        assert!(super::spellings(secret).iter().any(|it| stored.contains(it)), "{stored}");
    }
}
