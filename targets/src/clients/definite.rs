//! Classifies client errors as definite (the request had no effect) or indeterminate.
//!
//! Each product has its table in `NAME/definite.rs`. An error that no table lists is indeterminate,
//! and its message starts with `unclassified:`.

pub use crate::compat::client_error::ClientError;
#[doc(hidden)]
pub use crate::compat::definite::*;

/// What an error implies about the outcome of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The request had no effect and never will. Any other node would reject it too.
    Refused,
    /// The request had no effect and never will. Another node may be able to serve it.
    NotHere,
    /// The outcome is unknown: the request may have taken effect, or may do so later.
    Doubtful,
}

/// Maps error prefixes to classes. The first match wins.
#[derive(Clone, Copy)]
pub(super) struct ErrorTable(&'static [(&'static str, ErrorClass)]);

impl ErrorTable {
    /// Panics if an entry can never match. In a constant, that fails the build.
    pub(super) const fn new(entries: &'static [(&'static str, ErrorClass)]) -> Self {
        let mut rest = entries;
        while let [(prefix, _), later @ ..] = rest {
            let mut at = 0;
            while at < later.len() {
                assert!(!starts_with(later[at].0, prefix), "a prefix hides a later entry; swap them");
                at += 1;
            }
            rest = later;
        }
        ErrorTable(entries)
    }

    pub(super) fn class_of(self, error: &str) -> Option<ErrorClass> {
        self.0.iter().find(|(prefix, _)| error.starts_with(prefix)).map(|(_, class)| *class)
    }
}

/// A constant cannot call `str::starts_with`.
const fn starts_with(text: &str, prefix: &str) -> bool {
    let mut at = 0;
    while at < prefix.len() && at < text.len() && text.as_bytes()[at] == prefix.as_bytes()[at] {
        at += 1;
    }
    at == prefix.len()
}

#[cfg(test)]
mod tests {
    use super::ErrorClass::{Doubtful, Refused};
    use super::*;
    use crate::clients::error::ClientError;

    #[test]
    fn unclassified_error_is_indeterminate() {
        for error in [
            ClientError::redis("ERR no idea"),
            ClientError::etcd("etcdserver: no idea"),
            ClientError::postgres("XX000", "no idea"),
        ] {
            assert_eq!(error.meaning, Doubtful);
            assert!(error.reason.starts_with("unclassified: ") && error.reason.contains("no idea"));
        }
    }

    #[test]
    #[should_panic(expected = "hides")]
    fn no_table_entry_is_hidden_by_an_earlier_prefix() {
        ErrorTable::new(&[("40", Refused), ("40003", Doubtful)]);
    }
}
