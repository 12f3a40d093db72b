//! Tells final reads that make progress from those that only change.
//!
//! Progress is an element or a value that the same read never returned before. Answers that alternate between
//! diverged replicas, or that shrink, must not keep a loss from being proven.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use checkers::{History, Value};

/// Hashes an answer. Sets and rows may come in any order, so the order of lists does not count.
pub(super) fn digest(value: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    match value.as_list() {
        Some(items) => items.iter().map(digest).fold(0, u64::wrapping_add).hash(&mut hasher),
        None => value.hash(&mut hasher),
    }
    hasher.finish()
}

/// Everything that one read has returned so far.
#[derive(Default)]
pub(super) struct Arrivals {
    seen: HashSet<u64>,
    first_number: Option<i64>,
    /// How far the latest number is from the first.
    distance: u64,
    has_news: bool,
}

impl Arrivals {
    pub(super) fn note(&mut self, request: &Value, answer: &Value) {
        let keyed = request.as_pair().and(answer.as_pair());
        let content = keyed.map_or(answer, |(_, content)| content);
        for item in content.as_list().unwrap_or(std::slice::from_ref(content)) {
            self.has_news |= self.seen.insert(digest(item));
        }
        if let Some(number) = content.as_int() {
            self.distance = number.abs_diff(*self.first_number.get_or_insert(number));
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.has_news = false;
    }

    /// A counter that moves further than all updates [`reach`] is running away, not catching up.
    pub(super) fn is_progress(&self, reach: impl FnOnce() -> u64) -> bool {
        self.has_news && (self.distance == 0 || self.distance <= reach())
    }
}

/// Returns a bound on how far all requests together can move a number.
pub(super) fn reach(history: &History) -> u64 {
    let amounts = history.operations().map(|it| magnitude(&it.invocation.value.to_value()).max(1));
    amounts.fold(0, u64::saturating_add)
}

fn magnitude(value: &Value) -> u64 {
    match value {
        Value::Int(number) => number.unsigned_abs(),
        Value::List(items) => items.iter().map(magnitude).fold(0, u64::saturating_add),
        Value::Map(entries) => entries.iter().map(|(_, it)| magnitude(it)).fold(0, u64::saturating_add),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_with_something_new_is_progress() {
        for (request, answers, is_progress) in [
            ("null", "[[1], [2, 1]]", true),
            ("null", "[[1, 2], [2, 1]]", false),
            ("null", "[[1, 2, 3], [1, 2]]", false),
            ("null", "[[1], [2], [1]]", false),
            ("[7, null]", "[[7, [1, 2]], [7, [1]]]", false),
            ("[7, null]", "[[7, [1]], [7, [1, 7]]]", true),
            ("[7, null]", "[[7, 500], [7, 490]]", true),
            ("null", "[500, 505, 511]", false),
        ] {
            let mut arrivals = Arrivals::default();
            for answer in serde_json::from_str::<Vec<Value>>(answers).unwrap() {
                arrivals.begin_round();
                arrivals.note(&serde_json::from_str(request).unwrap(), &answer);
            }
            assert_eq!(arrivals.is_progress(|| 10), is_progress, "{answers}");
        }
    }
}
