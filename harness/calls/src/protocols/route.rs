//! The route of an HTTP request: its path, with a star for each value.
//!
//! Nothing in a request marks a value, so only plain words are kept, and not where a REST API has its ids.

use std::collections::{BTreeMap, BTreeSet};

const VALUE: &str = "*";
const MAX_SEGMENTS: usize = 8;
const MAX_SEGMENT_BYTES: usize = 24;
/// A longer run of letters is no word.
const MAX_WORD_BYTES: usize = 14;
const MIN_CAMEL_WORD_BYTES: usize = 2;
/// A place in a path that has more different words holds a value.
const MAX_WORDS_AT_PLACE: usize = 12;
/// A value follows these words, as it follows a plural.
const BEFORE_VALUES: [&str; 9] =
    ["auth", "id", "key", "kv", "password", "secret", "session", "token", "user"];

pub(super) fn of_target(target: &str) -> String {
    let path = target.split(['?', '#', ';']).next().unwrap_or_default();
    // A request to a proxy has a whole URL, which can have a password.
    let path = path.split_once("://").filter(|_| !path.starts_with('/')).map_or(path, |(_, rest)| rest);
    let mut route = String::new();
    let mut previous = "";
    for segment in path.split('/').skip(1).take(MAX_SEGMENTS) {
        let is_id =
            previous.ends_with('s') || BEFORE_VALUES.iter().any(|it| it.eq_ignore_ascii_case(previous));
        let is_kept = segment.is_empty() || is_version(segment) || is_plain(segment) && !is_id;
        previous = if is_kept { segment } else { VALUE };
        route.push('/');
        route.push_str(previous);
    }
    if route.is_empty() { VALUE.to_owned() } else { route }
}

fn is_version(segment: &str) -> bool {
    matches!(segment.as_bytes(), [b'v', b'0'..=b'9'])
}

fn is_plain(segment: &str) -> bool {
    let is_word = |word: &str| word.len() <= MAX_WORD_BYTES && word.bytes().all(|it| it.is_ascii_lowercase());
    let is_camel_case = |part: &str| {
        let mut words = part.split(|it: char| it.is_ascii_uppercase());
        words.next().is_some_and(is_word)
            && words.all(|word| word.len() >= MIN_CAMEL_WORD_BYTES && is_word(word))
    };
    segment.len() <= MAX_SEGMENT_BYTES && segment.split(['-', '_', '.']).all(is_camel_case)
}

/// The words that follow each beginning of a route.
pub(crate) struct Routes<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

/// Returns each segment of a call's route, with the text before it. Other calls have none.
fn segments(call: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_route = call.split_once(' ').is_some_and(|(_, route)| route.starts_with('/'));
    let slashes = call.match_indices('/').filter(move |_| is_route);
    slashes.map(|(at, _)| (&call[..at], call[at + 1..].split('/').next().unwrap_or_default()))
}

impl<'a> Routes<'a> {
    pub(crate) fn among(calls: impl Iterator<Item = &'a String>) -> Self {
        let mut words = BTreeMap::<_, BTreeSet<_>>::new();
        for (before, segment) in calls.flat_map(|call| segments(call)) {
            words.entry(before).or_default().insert(segment);
        }
        Routes(words)
    }

    /// Returns the name of a call, with a star also for the words that have turned out to be values.
    pub(crate) fn without_values(&self, call: &str) -> String {
        let mut name = segments(call).next().map_or(call, |(method, _)| method).to_owned();
        for (before, segment) in segments(call) {
            let is_value = self.0.get(before).is_some_and(|words| words.len() > MAX_WORDS_AT_PLACE);
            name.push('/');
            name.push_str(if is_value { VALUE } else { segment });
        }
        name
    }
}
