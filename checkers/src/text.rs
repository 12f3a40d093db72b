//! Helpers for error messages and evidence.

/// Truncates `text` to 40 characters, adding an ellipsis if anything was removed.
pub(crate) fn shortened(text: &str) -> String {
    match text.char_indices().nth(40) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
