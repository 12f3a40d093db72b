use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn parse(text: &str) -> Parsed<Field> {
    Field::from_toml("f.toml".as_ref(), text)
}

fn value(written: &str) -> Field {
    parse(&format!("\n[t]\nx = {written}")).unwrap().get("t").unwrap().get("x").unwrap().clone()
}

#[test]
fn a_duration_is_seconds_or_has_a_unit() {
    for written in ["90", "90.0", "'90'", "'90.0'", "0x5a", "'90s'", "'1.5m'", "'90000 ms'", "'0.025h'"] {
        assert_eq!(value(written).duration(durations::TIMEOUT), Ok(Duration::from_secs(90)), "{written}");
    }
    assert_eq!(value("0.25").duration(durations::TIMEOUT), Ok(Duration::from_millis(250)));
}

#[test]
fn errors_name_the_line_the_cause_and_the_remedy() {
    let duration = |written| value(written).duration(durations::TIMEOUT).map(drop);
    for (result, expected) in [
        (duration("0"), "t.x: `0` is out of range; use a duration from 10ms to 1h"),
        (duration("inf"), "t.x: expected a duration such as \"30s\", not inf"),
        (duration("[1]"), "t.x: expected a duration such as \"30s\", not this list"),
        (parse("\n\nx = 30s").map(drop), "a duration with a unit needs quotes; write it like \"30s\""),
        (parse("\n\nx = 1.5m").map(drop), "a duration with a unit needs quotes; write it like \"30s\""),
        (value("2.5").within(1..=3).map(drop), "t.x: expected an integer from 1 to 3, not 2.5"),
        (value("['a', 1]").texts().map(drop), "t.x[1]: expected a string in quotes, not 1"),
        (value("['password=a']").text().map(drop), "t.x: expected a string in quotes, not this list"),
        (
            value("{ tmeout = 1, a = 2 }").table(&["timeout"]).map(drop),
            "t.x.tmeout: unknown field `tmeout` (did you mean `timeout`?); expected one of: timeout",
        ),
    ] {
        assert_eq!(result.unwrap_err().to_string(), format!("f.toml:3: {expected}"));
    }
}

#[test]
fn a_word_keeps_its_digits() {
    for written in ["1.10", "1.0", "1e3", "18446744073709551616", "true", "2027-01-01"] {
        assert_eq!(value(written).word().unwrap(), written);
    }
    assert!(value("0o755").word().is_err());
}

#[test]
fn a_text_begins_in_the_line_of_its_first_character() {
    let line = |written| value(written).text().unwrap().location.line;
    assert_eq!([line("'''a\nb'''"), line("'''\na'''"), line("\"\"\"\r\na\"\"\"")], [3, 4, 4]);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn each_spelling_of_an_integer_has_its_value(number: u64) {
        for written in [format!("{number}"), format!("{number:#x}"), format!("' {number} '")] {
            prop_assert_eq!(value(&written).integer(), Ok(number));
        }
        let small = number as u32;
        prop_assert_eq!(value(&format!("{small}.0")).integer(), Ok(small));
    }

    #[test]
    fn entries_have_their_lines_and_both_orders(
        entries in prop::collection::vec(("[a-z]{1,3}", 0..3_usize), 1..12),
        newline in "\n|\r\n",
    ) {
        let mut lines = Vec::new();
        let mut expected = Vec::new();
        for (index, (name, gap)) in entries.iter().enumerate() {
            lines.extend(vec!["# a comment with é".to_owned(); *gap]);
            lines.push(format!("{name}{index} = 1"));
            expected.push((format!("{name}{index}"), lines.len()));
        }
        let root = parse(&lines.join(&newline)).unwrap();
        let found = root.entries_as_written().unwrap().into_iter().map(|(key, it)| (key.clone(), it.at.line));
        prop_assert_eq!(Vec::from_iter(found), expected);
        prop_assert!(root.entries().unwrap().is_sorted_by_key(|(key, _)| key.clone()));
    }

    #[test]
    fn an_error_is_one_printable_line_within_the_file(
        text in r#"([a\[\]{}.,'"=\n 1\x1b]|"\\u001b" = |x = |null|é){0,24}"#,
    ) {
        if let Err(error) = parse(&text).and_then(|root| root.table(&[]).map(drop)) {
            prop_assert!(error.place.line <= text.split('\n').count());
            prop_assert!(!error.to_string().contains(char::is_control));
        }
    }
}
