//! Groups the errors of failed operations by their cause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use checkers::internal::cold;
use model::error_code::code_in;
use serde::Serialize;

use crate::evidence::service::Request;
use crate::evidence::wording::is_from_server;
use crate::record::addresses::Addresses;
use crate::text::shorten;

const MAX_GROUPS: usize = 1024;
const MAX_LISTED: usize = 10;
const MAX_ERROR_CHARS: usize = 300;

/// Operations that failed for the same cause.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ErrorCount {
    /// The text of the first occurrence.
    pub(crate) error: String,
    pub(crate) count: usize,
    operations: BTreeSet<String>,
}

impl ErrorCount {
    /// Returns a line such as `12× cas, write: OOM command not allowed`.
    pub(crate) fn line(&self) -> String {
        let operations: Vec<&str> = self.operations.iter().map(String::as_str).collect();
        format!("{}× {}: {}", self.count, operations.join(", "), self.error)
    }
}

/// Returns the most frequent causes. A server's own errors come first, because they explain the timeouts
/// and lost connections around them.
pub(super) fn count<'a, 'h: 'a>(
    requests: impl IntoIterator<Item = &'a Request<'h>>,
    addresses: &Addresses,
) -> Vec<ErrorCount> {
    let failures = Vec::from_iter(requests.into_iter().filter_map(|it| Some((it, it.error()?))));
    let mut groups: BTreeMap<(Option<&str>, Vec<&str>), ErrorCount> = BTreeMap::new();
    for (request, error) in &failures {
        let error = cause(error);
        let key = (request.code().or_else(|| code_in(error)), stable_words(error, request.node()));
        if groups.len() >= MAX_GROUPS && !groups.contains_key(&key) {
            continue;
        }
        let group = groups.entry(key).or_insert_with(|| ErrorCount {
            error: addresses.replace(&shorten(error, MAX_ERROR_CHARS)),
            ..ErrorCount::default()
        });
        group.count += 1;
        if group.operations.len() < MAX_LISTED && !group.operations.contains(request.f.as_str()) {
            group.operations.insert(request.f.to_string());
        }
    }
    let mut groups: Vec<ErrorCount> = groups.into_values().collect();
    cold::sort_by_key(&mut groups, |group| Reverse((is_from_server(&group.error), group.count)));
    groups.truncate(MAX_LISTED);
    groups
}

/// Removes the parts of an error that describe the request, such as the arguments that Redis repeats.
fn cause(error: &str) -> &str {
    let error = error.trim_start_matches("unclassified: ");
    let ends = [", with args beginning with", " script: "].iter().filter_map(|tail| error.find(tail));
    let end = ends.min().filter(|_| !error.starts_with("ERR Error running"));
    error[..end.unwrap_or(error.len())].trim_end_matches(['.', ' '])
}

/// Drops slots, revisions and keys, which differ between requests. Keeps nodes and addresses.
fn stable_words<'e>(error: &'e str, node: Option<&str>) -> Vec<&'e str> {
    let is_stable = |word: &str| {
        let is_address = word.trim_end_matches(':').contains(':') && !word.starts_with('\'');
        let is_node = word.starts_with('n') || node == Some(word.trim_end_matches(':'));
        !word.contains(|c: char| c.is_ascii_digit()) || is_node || is_address
    };
    let mut words = error.split(' ');
    words.next().into_iter().chain(words.filter(|word| is_stable(word))).collect()
}
