//! Compares the times of two trials by their distance from each trial's start. All numbers are in seconds.

use super::fields::{is_time, unwrapped, with_separators};
use crate::record::value::Value;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/// What services round their times to.
const UNITS: [i64; 9] = [86_400, 3600, 1800, 900, 600, 300, 60, 10, 5];
/// Whole seconds, and a clock that is read once a second.
const SLACK: i64 = 2;
/// A few serial trials show only a part of a random delay.
const JITTER_FACTOR: i64 = 20;

/// A time that a trial has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Moment {
    /// On the service's clock.
    pub(super) value: i64,
    /// When the trial began, and when it first showed this time, on the run's clock.
    pub(super) span: [i64; 2],
}

impl Moment {
    /// Returns by how much two times differ beyond what the spans of their trials explain.
    fn distance(self, other: Moment) -> i64 {
        let lead = |one: Moment, other: Moment| (one.value - one.span[1]) - (other.value - other.span[0]);
        if self.value == other.value { 0 } else { lead(self, other).max(lead(other, self)).max(0) }
    }
}

/// How the times of one field are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Clock {
    pub(super) tolerance: i64,
    /// Whether the actions move it. Any other field can have any moment of the run, such as that of the last login.
    is_moved: bool,
}

impl Clock {
    pub(super) const UNLEARNED: Clock = Clock { tolerance: SLACK, is_moved: false };

    /// Each group has the sorted times of equal serial trials.
    pub(super) fn learn(groups: &[Vec<Vec<Moment>>], is_forced: bool) -> Self {
        let widest = |one: &[Moment], other: &[Moment]| {
            one.iter().zip(other).map(|(one, other)| one.distance(*other)).max().unwrap_or(0)
        };
        let is_unit = |unit: &i64| groups.iter().flatten().flatten().all(|it| it.value % unit == 0);
        let rounding = UNITS.into_iter().find(is_unit).unwrap_or(0) + SLACK;
        let equal_trials = groups.iter().flat_map(|group| group.windows(2));
        let jitter = equal_trials.map(|pair| widest(&pair[0], &pair[1])).max().unwrap_or(0);
        if jitter > rounding {
            return Clock { tolerance: JITTER_FACTOR * jitter, is_moved: is_forced };
        }
        let repeated =
            Vec::from_iter(groups.iter().filter_map(|group| group.get(1)).filter(|it| !it.is_empty()));
        let is_moved = repeated.windows(2).any(|pair| widest(pair[0], pair[1]) > rounding);
        Clock { tolerance: rounding, is_moved: is_moved || is_forced }
    }

    pub(super) fn agrees(self, one: Moment, other: Moment) -> bool {
        let age_of_run = if self.is_moved { 0 } else { one.span[1].max(other.span[1]) };
        one.distance(other) <= self.tolerance + age_of_run
    }
}

/// Reads a Unix time in any common unit or as .NET writes it, or a date in one of the common orders.
pub(super) fn seconds(value: &Value) -> Option<i64> {
    let number = match value {
        _ if !is_time(value) => return None,
        Value::Int(number) => *number,
        Value::Float(number) => number.0 as i64,
        other => match unwrapped(other.as_str()?).parse::<f64>() {
            Ok(number) => number as i64,
            Err(_) => return of_date(other.as_str()?),
        },
    };
    std::iter::successors(Some(number), |it| Some(it / 1000)).find(|it| *it < 10_000_000_000)
}

fn of_date(text: &str) -> Option<i64> {
    let separated = with_separators(text);
    let text = separated.as_deref().unwrap_or(text);
    let zone_at = text.rfind(['+', '-']).filter(|at| text[..*at].contains(':'));
    let (local, zone) = text.split_at(zone_at.unwrap_or(text.len()));
    let words = local.split(|c: char| !c.is_ascii_digit()).filter(|word| !word.is_empty());
    let mut parts = Vec::from_iter(words.take(6).map_while(|word| word.parse::<u16>().ok().map(i64::from)));
    if let Some(month) = MONTHS.iter().position(|name| local.contains(name)).filter(|_| parts.len() > 1) {
        parts.swap(0, 1);
        parts.insert(1, month as i64 + 1);
    } else if let [first @ ..=31, second, year, ..] = parts[..] {
        // Without a time behind them, three short numbers are a time themselves.
        let year = if year < 100 && parts.len() > 4 { 2000 + year } else { year };
        // A wrong guess shifts all times of one day alike.
        let is_month_first = second > 12 || first <= 12 && local.contains('/');
        parts[..3].copy_from_slice(&if is_month_first {
            [year, first, second]
        } else {
            [year, second, first]
        });
    }
    parts.resize(6, 0);
    let [year @ 1900..=9999, month @ 1..=12, day @ 1..=31, hour, minute, second] = parts[..] else {
        return None;
    };
    // The year begins in March, so that a leap day is its last (Hinnant, "Low-Level Date Algorithms").
    let year = year - i64::from(month < 3);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let days = 365 * year + year / 4 - year / 100 + year / 400 + day_of_year - 719_468;
    let zone = i64::from(format!("{:0<5.5}", zone.replace(':', "")).parse::<i16>().unwrap_or(0));
    Some(((days * 24 + hour - zone / 100) * 60 + minute - zone % 100) * 60 + second)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn the_common_forms_give_the_same_time() {
        for text in [
            "2028-02-29",
            "2028-02-29T00:00:00.123456Z",
            "2028-02-29 05:30+05:30",
            "2028-02-28 21:00:00-03",
            "Tue, 29 Feb 2028 00:00:00 GMT",
            "20280229T000000Z",
            "20280229T000000.123",
            "20280229T0530+0530",
            "1835395200123",
            "/Date(1835395200123+0100)/",
            "02/29/2028 00:00:00",
            "29/02/2028 00:00",
            "02/29/28 00:00:00",
            "29.2.2028, 00:00:00",
        ] {
            assert_eq!(seconds(&text.into()), Some(1_835_395_200), "{text}");
        }
        for text in ["12:30:00", "20280229T000000Z-7", "20280229T000000-000123", "20280229T000000-ab"] {
            assert_eq!(seconds(&text.into()), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(92), failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_text_gives_a_bounded_time_or_none(text in r"(2028-02-29|20280229T|1230|Feb|00:00|9{1,20}|[-+: Té]){0,8}") {
            prop_assert!(seconds(&text.into()).is_none_or(|it| it.abs() < 1 << 42));
        }
    }
}
