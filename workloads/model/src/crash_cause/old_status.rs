//! Reads the cause of a crash from the `status` of versions 0.1 to 0.3, which stored only that.
//!
//! The phrases here are part of that format, and must not follow changes to the product's wording.

use super::{CrashCause, ProtocolMistake};

impl CrashCause {
    /// Reads the `status` of a crash. Returns the name of the process too, unless that is the server.
    pub fn of_old_status(status: &str) -> (Option<String>, Self) {
        // Only the history of another tool has any other status.
        Self::of_known_status(status).unwrap_or_else(|| (None, CrashCause::signal(status)))
    }

    fn of_known_status(status: &str) -> Option<(Option<String>, Self)> {
        if let Some(mistake) = status.strip_prefix("protocol error: it ") {
            let (text, remedy) = mistake.rsplit_once("; ").unwrap_or((mistake, ""));
            let what = text.split([':', ';', '(']).next().unwrap_or_default().trim_end().to_owned();
            let mistake = ProtocolMistake { what, text: text.to_owned(), remedy: remedy.to_owned() };
            return Some((None, CrashCause::Mistake(mistake)));
        }
        let (process, status) = match status.strip_prefix("process `").and_then(|it| it.split_once("`: ")) {
            Some((name, status)) => (Some(name.to_owned()), status),
            None => (None, status),
        };
        if let Some(name) = status.strip_prefix("killed by ") {
            return Some((process, CrashCause::signal(name)));
        }
        let exit = status.strip_prefix("exit code ")?;
        let cause = match exit.split_once(", ") {
            Some(("101", reason)) => CrashCause::Panic { reason: reason.to_owned() },
            Some((code, reason)) => CrashCause::Abort { code: code.parse().ok()?, reason: reason.to_owned() },
            None => CrashCause::Exit { code: exit.parse().ok()? },
        };
        Some((process, cause))
    }
}
