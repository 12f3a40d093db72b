//! Tells whether a fault has outlasted the length that the target promises to survive.
//!
//! Injecting, verifying and healing a real fault take time, and more of it on a busy machine. A failure after such a
//! fault may be one that the promise allows.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::faults::choice::Choice;

/// No real fault keeps its length exactly.
const TOLERANCE: f64 = 1.1;

/// Returns whether a fault of one of the `varieties` took too long. `longest` has the times of the run.
pub(super) fn has_overrun(
    menu: &[Choice],
    varieties: &[String],
    longest: &BTreeMap<String, Duration>,
) -> bool {
    let is_too_long = |variety: &String| {
        let limit = promised_length(menu, variety).map(|length| length.mul_f64(TOLERANCE));
        limit.zip(longest.get(variety)).is_some_and(|(limit, length)| *length > limit)
    };
    varieties.iter().any(is_too_long)
}

/// Returns `None` unless every promise of the variety has a length.
fn promised_length(menu: &[Choice], variety: &str) -> Option<Duration> {
    let class = variety.split(':').next().unwrap_or(variety);
    let covers = |choice: &&Choice| choice.name() == class && choice.row().is_none_or(|row| row == variety);
    let promises = menu.iter().filter(|choice| choice.is_promised).filter(covers);
    let lengths: Option<Vec<u64>> = promises.map(|choice| choice.settings.length_ms).collect();
    lengths?.into_iter().max().map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fault_before_the_failure_that_exceeds_all_its_promises_is_an_overrun() {
        for (promises, variety, ms, expected) in [
            ("partition/for=100ms", "partition:halves", 135, true),
            ("partition/for=100ms", "partition:halves", 105, false),
            ("partition@db/for=100ms", "partition:custom", 135, true),
            ("partition/for=100ms,partition:halves/for=1s", "partition:halves", 135, false),
            ("partition/for=100ms,partition:halves", "partition:halves", 9000, false),
            ("partition/for=100ms,partition:halves", "partition:one", 135, true),
            ("partition/for=100ms,pause", "pause", 9000, false),
            ("kill=1s", "kill", 1200, true),
        ] {
            let menu = Choice::expand(promises).unwrap();
            let longest = BTreeMap::from([(variety.to_owned(), Duration::from_millis(ms))]);
            assert_eq!(
                has_overrun(&menu, &[variety.to_owned()], &longest),
                expected,
                "{promises}: {variety}"
            );
            assert!(!has_overrun(&menu, &[], &longest));
        }
    }
}
