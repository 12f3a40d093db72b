//! Tells errors apart by their code and their words. Other numbers vary from one request to the next.

use std::borrow::Cow;

use checkers::Extra;
use model::error_code::{as_status, code_in};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Wording {
    code: Option<String>,
    /// In lower case, and without digits.
    words: String,
}

impl Wording {
    pub(crate) fn of(fields: Option<&Extra>) -> Self {
        let text = text(fields);
        // The body of an unfit answer may have the real code.
        let recorded = fields.and_then(model::answer::code).filter(|code| *code != model::answer::UNFIT);
        let code = recorded.or_else(|| code_in(&text));
        let words = text.chars().filter(|c| !c.is_ascii_digit()).map(|c| c.to_ascii_lowercase()).collect();
        Wording { code: code.map(str::to_owned), words }
    }

    /// Returns the code, if it can be the status of an HTTP error.
    pub(crate) fn status(&self) -> Option<u16> {
        as_status(self.code.as_deref()?)
    }

    pub(crate) fn is_rate_limit(&self) -> bool {
        match self.status() {
            // Some APIs forbid the requests beyond a quota.
            Some(403) => self.has_any(&["rate limit", "too many requests", "quota"]),
            Some(status) => status == 429,
            None => self.has_any(&["rate limit", "too many requests"]),
        }
    }

    /// A pool or a queue can be "full" because it is stuck, so such words count only if the status blames the request.
    pub(crate) fn is_lack_of_space(&self) -> bool {
        match self.status() {
            Some(413 | 507) => true,
            Some(400 | 403) => self.has_any(&["too large", "too many", "maximum", "limit", "quota", "full"]),
            _ => self.has_any(&["too large"]),
        }
    }

    /// Returns whether an answer that is too long can end so. An HTTP server or gateway need not name that cause.
    pub(crate) fn may_be_of_length(&self) -> bool {
        self.status().is_some() || self.has_any(&["timeout", "timed out", "too large"])
    }

    fn has_any(&self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.words.contains(phrase))
    }
}

/// Returns the error among the fields of a completion.
pub(crate) fn text(fields: Option<&Extra>) -> Cow<'_, str> {
    match fields.and_then(|fields| fields.error.as_ref()) {
        // The answer to a step of a scenario.
        Some(error)
            if let (Some(request), Some(body)) = (error["request"].as_str(), error["body"].as_str()) =>
        {
            format!("{request} gave {} {body}", error["status"]).into()
        }
        Some(error) => error
            .get("body")
            .filter(|_| error["is_dropped"] == true || error["is_mistake"] == true)
            .unwrap_or(error)
            .as_str()
            .map_or_else(|| error.to_string().into(), Cow::Borrowed),
        None => "no error message".into(),
    }
}

/// Returns whether the error has the operating system's words for a port on which nothing listens.
pub(crate) fn is_refused_connection(error: &str) -> bool {
    let error = error.to_lowercase();
    error.contains("connection refused") || error.contains("econnrefused")
}

/// Returns whether the server accepted a connection, and ended it without an answer.
pub fn is_dropped_connection(error: &str) -> bool {
    // The last two are from `hyper`, if the connection ends before the request is written.
    const PHRASES: [&str; 5] =
        ["connection reset", "econnreset", "connection closed", "operation was canceled", "writing a body"];
    let error = error.to_lowercase();
    PHRASES.iter().any(|phrase| error.contains(phrase))
}

/// Returns whether the error has the form of an error reply of Redis, etcd or PostgreSQL.
pub(crate) fn is_from_server(error: &str) -> bool {
    let code = error.split(' ').next().unwrap_or_default();
    let is_code = code.len() >= 3 && code.bytes().all(|byte| byte.is_ascii_uppercase());
    is_code && !["CAS", "HTTP", "TLS"].contains(&code)
        || error.contains("etcdserver: ")
        || error.contains("SQLSTATE")
}
