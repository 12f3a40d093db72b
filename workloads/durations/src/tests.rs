use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const ANY: RangeInclusive<Duration> = Duration::ZERO..=Duration::MAX;

#[test]
fn each_spelling_has_its_meaning() {
    for (text, ms) in [
        ("250ms", 250),
        ("30s", 30_000),
        ("1.5m", 90_000),
        ("24h", 86_400_000),
        (".5s", 500),
        ("5.s", 5000),
        ("+5s", 5000),
        (" 5 s ", 5000),
        ("1e3ms", 1000),
        ("-0s", 0),
    ] {
        assert_eq!(parse(text, ANY), Ok(Duration::from_millis(ms)), "{text}");
        assert_eq!(parse_or_seconds(text, ANY), Ok(Duration::from_millis(ms)), "{text}");
    }
    assert_eq!(milliseconds("-1.5s"), Some(-1500.0));
}

#[test]
fn an_ambiguous_spelling_is_refused() {
    for text in ["", "s", "5x", "1h30m", "1,5s", "1:30", "5M", "5 m s", "1d", "infs", "NaN", "5us", "0x10s"] {
        assert_eq!(parse_or_seconds(text, ANY), Err(DurationError::Malformed(text.to_owned())));
    }
}

#[test]
fn errors_give_the_cause_and_the_remedy() {
    let error = |text, range| parse(text, range).unwrap_err().to_string();
    assert_eq!(
        error("5", TIMEOUT),
        "`5` is not a duration; write a number with one unit, such as `500ms`, `30s`, `1.5m` or `1h`"
    );
    assert_eq!(error("61m", TIMEOUT), "`61m` is out of range; use a duration from 10ms to 1h");
    assert_eq!(error("0s", POSITIVE), "`0s` is out of range; use a duration above 0 and up to 24h");
    let short = Duration::ZERO..=Duration::from_secs(90);
    assert_eq!(error("-1s", short), "`-1s` is out of range; use a duration from 0 to 90s");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 5000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// A difference of one nanosecond would change the trace of a simulation.
    #[test]
    fn thousandths_of_each_unit_are_exact(thousandths in 0..=86_400_000_u64, unit in 0..UNITS.len()) {
        let (unit, length) = UNITS[unit];
        let thousandths = thousandths * 1000 / u64::from(length);
        let text = format!("{}.{:03}{unit}", thousandths / 1000, thousandths % 1000);
        prop_assert_eq!(parse(&text, ANY), Ok(Duration::from_micros(thousandths * u64::from(length))));
    }

    #[test]
    fn a_bare_number_is_seconds_or_refused(ms in 0..=86_400_000_u64) {
        let text = (ms as f64 / 1000.0).to_string();
        prop_assert_eq!(parse_or_seconds(&text, ANY), Ok(Duration::from_millis(ms)));
        prop_assert_eq!(parse(&text, ANY), Err(DurationError::Malformed(text.clone())));
    }

    #[test]
    fn a_range_includes_its_ends_as_an_error_writes_them(count in 1..=1000_u32, unit in 0..UNITS.len()) {
        let end = Duration::from_millis(UNITS[unit].1.into()) * count;
        prop_assert_eq!(parse(&written(end), end..=end), Ok(end));
        for outside in [end.as_millis() - 1, end.as_millis() + 1] {
            let text = format!("{outside}ms");
            prop_assert_eq!(parse(&text, end..=end), Err(DurationError::OutOfRange(text.clone(), end..=end)));
        }
    }

    #[test]
    fn any_text_gives_an_error_or_a_duration_in_range(text in "[-+ ]?[0-9.e]{0,6}[ msh]{0,3}|\\PC{0,80}") {
        match parse_or_seconds(&text, TIMEOUT) {
            Ok(duration) => prop_assert!(TIMEOUT.contains(&duration)),
            Err(error) => prop_assert!(error.to_string().chars().count() < 160),
        }
    }
}
