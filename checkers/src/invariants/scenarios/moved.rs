//! Finds the masked fields that an action moves, such as an expiry in an unknown form. A lost update of one cannot show.

use super::fields::{at, digits, names_id, names_version};
use super::ledger::Ledger;
use super::outline::Sending;
use super::times::seconds;
use super::trial::Trial;
use crate::record::value::Value;

/// An action moves a number if it changes it this many times more than equal trials differ.
const FACTOR: f64 = 100.0;
/// A time that differs between trials has a year, a day and the seconds.
const MIN_DIGITS: usize = 9;
/// A longer text is a link or a sentence.
const MAX_LENGTH: usize = 40;

/// A masked value as numbers.
struct Reading {
    parts: Vec<f64>,
    /// Whether it seems to be a date.
    has_year: bool,
    /// The least difference that it can show.
    resolution: f64,
}

/// A word without digits, such as the name of a month, gets the sum of its bytes.
fn number_of(word: &str) -> f64 {
    let digits = String::from_iter(word.chars().filter(char::is_ascii_digit));
    digits.parse().unwrap_or_else(|_| word.bytes().map(f64::from).sum())
}

/// Returns `None` for a time that is compared as such, and for a text that is neither a number nor a date.
fn reading(value: &Value) -> Option<Reading> {
    let text = match value {
        _ if seconds(value).is_some() => return None,
        Value::Int(number) => number.to_string(),
        Value::Float(number) => number.0.to_string(),
        other => other.as_str().filter(|text| text.len() <= MAX_LENGTH)?.to_owned(),
    };
    let is_year = |run: &str| run.get(..4).is_some_and(|year| ("2017".."2066").contains(&year));
    let has_year = digits(&text) >= MIN_DIGITS && text.split(|c: char| !c.is_ascii_digit()).any(is_year);
    if let Ok(number) = text.parse::<f64>() {
        let is_whole = !text.contains('.');
        let resolution = if is_whole { 1.0 } else { 0.0 };
        return Some(Reading {
            parts: vec![number],
            has_year: has_year && is_whole && is_year(&text),
            resolution,
        });
    }
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    // A digest has four digits like a year by chance, but also many letters between its digits.
    let is_digest = |word: &str| digits(word) > 0 && word.len() - digits(word) > 3;
    let is_date = has_year && !words.clone().any(is_digest);
    is_date.then(|| Reading { parts: words.map(number_of).collect(), has_year, resolution: 0.0 })
}

/// Each side has the values of equal trials.
fn is_apart(before: &[Reading], after: &[Reading]) -> bool {
    let ([first, second], [third, ..]) = (before, after) else { return false };
    let fourth = after.get(1).unwrap_or(third);
    let all = [first, second, third, fourth];
    // Three random numbers lie like that too often.
    if after.len() < 2 && !all.iter().all(|it| it.has_year) {
        return false;
    }
    let count = all.iter().map(|it| it.parts.len()).min().unwrap_or(0);
    (0..count).any(|part| {
        let [a, b, c, d] = all.map(|it| it.parts[part]);
        let spread = (a - b).abs().max((c - d).abs()).max(first.resolution);
        (a - c).abs() > FACTOR * spread
    })
}

impl Ledger {
    /// The first trials of these orders alternate in time, so a clock or a counter does not set them apart.
    fn first_readings(&self, order: &[Sending], path: &str) -> Vec<Reading> {
        let read = |trial: &Trial| reading(at(&trial.last_fields(), path).last()?);
        self.best_samples(order).into_iter().take(2).filter_map(read).collect()
    }

    fn moves(&self, action: &str, path: &str) -> bool {
        let twice = [Sending::of(action), Sending::of(action)];
        let [never, once, again] = [0, 1, 2].map(|count| self.first_readings(&twice[..count], path));
        // The first action may only set the field.
        is_apart(&never, &once) || never.is_empty() && is_apart(&once, &again)
    }

    /// Returns a clause for each such field, with its remedy.
    pub(super) fn gaps_of_moved_fields(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if !self.scenario.has_edition(1) {
            return gaps;
        }
        for path in self.masks.paths().filter(|path| self.is_of_look(path)) {
            if names_id(path) || names_version(path) || self.masks.clock(path).is_some() {
                continue;
            }
            if let Some(action) = self.scenario.actions.iter().find(|action| self.moves(&action.name, path)) {
                gaps.push(format!(
                    "`{}` moves {path}, whose values cannot be compared, so a lost update would not show; let the \
                     look's `value` give a Unix time or ISO 8601, or list the field in `ignore`",
                    action.name
                ));
            }
        }
        gaps
    }
}
