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
const BEFORE_VALUES: [&str; 6] = ["auth", "id", "password", "session", "token", "user"];
/// All that follows these words is a key, which can have slashes.
const BEFORE_KEYS: [&str; 5] = ["key", "keys", "kv", "secret", "secrets"];

pub(super) fn of_target(target: &str) -> String {
    let path = target.split(['?', '#', ';']).next().unwrap_or_default();
    // A request to a proxy has a whole URL, which can have a password.
    let path = path.split_once("://").filter(|_| !path.starts_with('/')).map_or(path, |(_, rest)| rest);
    let mut route = String::new();
    let mut previous = "";
    let mut is_in_key = false;
    for segment in path.split('/').skip(1).take(MAX_SEGMENTS) {
        let is_id =
            previous.ends_with('s') || BEFORE_VALUES.iter().any(|it| it.eq_ignore_ascii_case(previous));
        is_in_key |= BEFORE_KEYS.iter().any(|it| it.eq_ignore_ascii_case(previous));
        let is_word = is_version(segment) || is_plain(segment) && !is_id;
        let is_kept = segment.is_empty() || is_word && !is_in_key;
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

/// The beginnings of routes that a value follows.
pub(crate) struct Routes(BTreeSet<String>);

/// Returns the method of a call with its space, and the segments of its route. Other calls have no segments.
fn parts(call: &str) -> (&str, Vec<&str>) {
    match call.split_once(' ').and_then(|(method, route)| Some((method, route.strip_prefix('/')?))) {
        Some((method, route)) => (&call[..=method.len()], route.split('/').collect()),
        None => (call, Vec::new()),
    }
}

impl Routes {
    pub(crate) fn among<'a>(calls: impl Iterator<Item = &'a String>) -> Self {
        let calls = Vec::from_iter(calls.map(|call| parts(call)));
        let mut routes = Routes(BTreeSet::new());
        // From the left, so that the words after different values count together.
        for place in 0..MAX_SEGMENTS {
            let mut words = BTreeMap::<_, BTreeSet<_>>::new();
            for (method, segments) in calls.iter().filter(|(_, segments)| place < segments.len()) {
                words.entry(routes.join(method, &segments[..place])).or_default().insert(segments[place]);
            }
            words.retain(|_, words| words.len() > MAX_WORDS_AT_PLACE);
            routes.0.extend(words.into_keys());
        }
        routes
    }

    /// Returns the name of a call, with a star also for the words that have turned out to be values.
    pub(crate) fn without_values(&self, call: &str) -> String {
        let (method, segments) = parts(call);
        self.join(method, &segments)
    }

    fn join(&self, method: &str, segments: &[&str]) -> String {
        let mut name = method.to_owned();
        for segment in segments {
            let is_value = self.0.contains(&name);
            name.push('/');
            name.push_str(if is_value { VALUE } else { segment });
        }
        name
    }
}
