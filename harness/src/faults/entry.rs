//! The parts that every entry of `--faults` can have: `FAULT[@PLACE][/for=LENGTH][/share=SHARE]`.

use std::fmt;

use super::kinds::variety::Unit;
use super::spec::{FaultError, FaultSpec, duration};

const LENGTH: &str = "/for=";
const SHARE: &str = "/share=";
/// The places for which a partition has a shape.
const SHAPES: [(&str, &str); 3] = [
    ("partition@one", "partition:one"),
    ("partition@primaries", "partition:primaries"),
    ("partition@clients", "partition:no-clients"),
];

/// What follows the fault and its place.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Settings {
    pub(crate) length_ms: Option<u64>,
    /// The share of requests that are late.
    pub(crate) share: Option<f64>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    /// The fault with its place.
    pub(crate) fault: String,
    pub(crate) settings: Settings,
}

impl Entry {
    pub(crate) fn parse(text: &str) -> Result<Self, FaultError> {
        let bad = |reason: &str| FaultError::Amount { given: text.to_owned(), reason: reason.to_owned() };
        let mut fault = text.to_owned();
        let stated = take_setting(&mut fault, LENGTH);
        let share = take_setting(&mut fault, SHARE);
        if fault[end_of_glob(&fault)..].split('/').skip(1).any(|setting| setting.contains('=')) {
            return Err(bad("after a `/`, write `for=10s` or `share=10%`, each at most once"));
        }
        let length = match (stated, take_length(&mut fault)) {
            (Some(_), Some(_)) => return Err(bad("it has two lengths; remove one")),
            (stated, short) => stated.or(short),
        };
        let read_share = |share: String| {
            let value = Unit::Share.parse(&share).filter(|value| Unit::Share.allows(*value));
            value.ok_or_else(|| bad("write the share as `10%`, and at most `100%`"))
        };
        let settings = Settings {
            length_ms: length.map(|length| duration(text, &length)).transpose()?,
            share: share.map(read_share).transpose()?,
        };
        if let Some((_, shape)) = SHAPES.into_iter().find(|(placed, _)| *placed == fault) {
            fault = shape.to_owned();
        }
        Ok(Entry { fault, settings })
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(ms) = self.length_ms {
            write!(f, "{LENGTH}{ms}ms")?;
        }
        self.share.map_or(Ok(()), |share| write!(f, "{SHARE}{}%", share * 100.0))
    }
}

/// A glob can have any of the separators.
fn end_of_glob(entry: &str) -> usize {
    entry.rfind(')').unwrap_or(0)
}

/// Removes `prefix` with its value, and returns the value.
fn take_setting(entry: &mut String, prefix: &str) -> Option<String> {
    let start = end_of_glob(entry) + entry[end_of_glob(entry)..].find(prefix)?;
    let value = entry[start + prefix.len()..].split(['/', '@']).next()?.to_owned();
    entry.replace_range(start..start + prefix.len() + value.len(), "");
    Some(value)
}

/// Removes the value after `=` if the fault has no other use for it, as in `kill=10s@broker`.
fn take_length(entry: &mut String) -> Option<String> {
    let start = end_of_glob(entry) + entry[end_of_glob(entry)..].find('=')?;
    let is_length = entry[..start].parse::<FaultSpec>().is_ok_and(|spec| !spec.takes_amount());
    if is_length { take_setting(entry, "=") } else { None }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::seq::IndexedRandom;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn a_value_is_a_length_only_where_it_has_no_other_meaning() {
        for (text, fault, length_ms) in [
            ("kill=10s@broker", "kill@broker", Some(10_000)),
            ("partition=2s@primaries", "partition:primaries", Some(2000)),
            ("disk:full=1s", "disk:full", Some(1000)),
            ("terminate=3s", "terminate=3s", None),
            ("network=200ms", "network=200ms", None),
            ("network:delay=500ms@api+db/for=5s", "network:delay=500ms@api+db", Some(5000)),
            ("terminate=1s/for=5s@db", "terminate=1s@db", Some(5000)),
            ("pause@redis/sentinel/for=1s", "pause@redis/sentinel", Some(1000)),
            ("disk:flip(a/for=1s)=3", "disk:flip(a/for=1s)=3", None),
        ] {
            let entry = Entry::parse(text).unwrap();
            assert_eq!((entry.fault.as_str(), entry.settings.length_ms), (fault, length_ms), "{text}");
        }
    }

    #[test]
    fn explains_invalid_settings() {
        for (text, expected) in [
            ("kill=1s/for=2s", "two lengths"),
            ("kill/for=1s/for=2s", "at most once"),
            ("kill@db/during=2s", "write `for=10s`"),
            ("kill=10", "write the duration"),
            ("network:late/share=120%", "at most `100%`"),
        ] {
            let error = Entry::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn an_accepted_entry_keeps_its_settings_when_it_is_written_again() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let parts = ["=2s", "@é", "@a+b", "/for=1s", "/for=", "/share=25%", "(", ")", "/", ":full", "", ""];
        for _ in 0..5000 {
            let mut text =
                (*["kill", "disk", "network:late", "partition"].choose(&mut rng).unwrap()).to_owned();
            text.extend(parts.choose_multiple(&mut rng, 4).copied());
            let Ok(entry) = Entry::parse(&text) else { continue };
            assert_eq!(Entry::parse(&format!("{}{}", entry.fault, entry.settings)), Ok(entry), "{text}");
        }
    }
}
