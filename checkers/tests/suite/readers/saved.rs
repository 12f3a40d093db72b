//! Reads the same history in the layouts and encodings that logs, editors and spreadsheets produce.

use std::io::{BufReader, Read};

use checkers::formats::{self, Format, charset};
use checkers::{History, Value};

use super::{Pieces, WINDOW, one, text};
use crate::simulate::Random;

#[derive(Clone, Copy, Debug)]
struct Row {
    process: u64,
    kind: &'static str,
    key: u64,
    /// The number of the operation.
    value: u64,
    time: u64,
}

/// Overlapping writes of three clients, at distinct times below 60,000.
fn rows(random: &mut Random, count: u64) -> Vec<Row> {
    let mut open: [Option<Row>; 3] = [None; 3];
    let row = |step| {
        let (process, time) = (random.below(3), 10 + step * 4);
        let slot = &mut open[process as usize];
        match slot.take() {
            Some(call) => Row { kind: one(random, &["ok", "ok", "fail"]), time, ..call },
            None => *slot.insert(Row { process, kind: "invoke", key: random.below(3), value: step, time }),
        }
    };
    (0..count).map(row).collect()
}

/// Renders the rows in a random format and time notation. Also returns the line of each row.
fn render(random: &mut Random, rows: &[Row], blank_percent: u64) -> (String, Vec<usize>) {
    let (syntax, notation, separator) =
        (random.below(3), random.below(4), one(random, &[",", ";", "\t", "|"]));
    let header = ["process", "type", "f", "key", "value", "time"].join(separator);
    let (mut lines, mut numbers) = (Vec::new(), Vec::new());
    if syntax == 0 {
        lines = vec![one(random, &["", "# a, b, \"c", "Test run", "sep=;"]).to_owned(), header.clone()];
    }
    for Row { process, kind, key, value, time } in rows {
        let time = match notation {
            0 => time.to_string(),
            1 => format!("1700000000.{time:05}"),
            2 => format!("-{}", 100_000 - time),
            _ => format!("\"2024-05-31T12:00:{:02}.{:03}Z\"", time / 1000, time % 1000),
        };
        // A completion may leave its key to the invocation.
        let named = *kind == "invoke" || random.percent(50);
        let key = |none: &str| if named { key.to_string() } else { none.to_owned() };
        lines.push(match syntax {
            0 => format!("{process},{kind},write,{},{value},{time}", key("")).replace(',', separator),
            1 => format!("{{:process {process} :type :{kind} :f :write :key {} :value {value} :time {time}}}", key("nil")),
            _ => format!(r#"{{"process":{process},"type":"{kind}","f":"write","key":{},"value":{value},"time":{time}}}"#, key("null")),
        });
        numbers.push(lines.len());
        if random.below(100) < blank_percent {
            let skipped = [String::new(), header.clone(), separator.repeat(5), "# it's \"late".into()];
            lines.push(if syntax == 0 { one(random, &skipped) } else { String::new() });
        }
    }
    let end = one(random, &["\n", "\r\n", "\r"]);
    (lines.join(end) + one(random, &["", end]), numbers)
}

fn encode(random: &mut Random, text: &str) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    match random.below(4) {
        0 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        1 => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        2 => marked.into_bytes(),
        _ => text.into(),
    }
}

fn decode(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut text = Vec::new();
    charset::decode(Pieces { rest: bytes, length: 7 })?.read_to_end(&mut text)?;
    Ok(text)
}

fn open(bytes: impl AsRef<[u8]>) -> Result<History, String> {
    let text = decode(bytes.as_ref()).unwrap();
    let format = formats::detect(&text, "").unwrap_or(Format::Csv);
    formats::read(format, BufReader::new(&text[..])).map_err(|error| error.to_string())
}

/// Saves `written` in a random way and expects to read `expected`, with the right lines and partners.
fn reads_as(random: &mut Random, written: &[Row], expected: &[Row]) {
    let (text, lines) = render(random, written, 10);
    let history = open(encode(random, &text)).unwrap_or_else(|error| panic!("{error}\n{text:?}"));
    assert!(history.len() == expected.len() && history.key_field(), "{text:?}");
    for (position, (event, row)) in history.events().zip(expected).enumerate() {
        let value = Value::pair(row.key as i64, row.value as i64);
        assert_eq!((event.event_type.as_str(), event.value.to_value()), (row.kind, value), "{text:?}");
        let at = written.iter().position(|other| (other.value, other.kind) == (row.value, row.kind));
        assert_eq!(history.line(position), at.map(|at| lines[at]), "{text:?}");
        let partner = expected.iter().position(|other| other.value == row.value && other.kind != row.kind);
        assert_eq!(history.partner(position), partner, "{text:?}");
    }
    let warned = history.warnings().iter().any(|warning| warning.contains("times go back"));
    assert_eq!(warned, !written.is_sorted_by_key(|row| row.time), "{text:?}");
}

#[test]
fn logs_per_client_per_machine_or_per_operation_are_merged_by_time() {
    let mut random = Random(151);
    for _ in 0..300 {
        let real = rows(&mut random, 40);
        let mut written = real.clone();
        match random.below(4) {
            0 => written.sort_by_key(|row| row.process),
            1 => written.sort_by_key(|row| row.process / 2),
            2 => written.sort_by_key(|row| row.value),
            _ => {}
        }
        reads_as(&mut random, &written, &real);
    }
}

#[test]
fn a_shared_log_keeps_its_order_under_jitter_and_skewed_clocks() {
    let mut random = Random(157);
    for _ in 0..200 {
        let (mut real, skew) = (rows(&mut random, 40), one(&mut random, &[0, 20_000]));
        real.iter_mut().for_each(|row| row.time += row.process * skew + random.below(8));
        reads_as(&mut random, &real, &real);
    }
}

#[test]
fn lines_are_right_beyond_the_first_window() {
    let mut random = Random(163);
    let real = rows(&mut random, WINDOW as u64 / 40);
    for blank_percent in [0, 0, 0, 1, 1] {
        let (text, lines) = render(&mut random, &real, blank_percent);
        let history = open(text).unwrap();
        assert!((0..=lines.len()).all(|position| history.line(position) == lines.get(position).copied()));
    }
}

#[test]
fn text_survives_every_encoding_and_damage_is_an_error() {
    let mut random = Random(167);
    for round in 0..200 {
        let long = if round < 8 { "😀".repeat(20_000) } else { String::new() };
        let text = format!("ab\nc{}{long}", text(&mut random));
        let bytes = encode(&mut random, &text);
        assert_eq!(decode(&bytes).unwrap(), text.as_bytes());
        assert_eq!(decode(&bytes[..bytes.len() - 1]).is_err(), bytes[0] >= 0xfe);
    }
}

#[test]
fn operations_of_different_logs_that_touch_are_concurrent() {
    let history = open(
        "process,type,f,time\n0,invoke,r,5\n0,ok,r,6\n1,invoke,w,1\n1,ok,w,5\n1,invoke,w,5\n1,info,w,\n",
    )
    .unwrap();
    assert_eq!((0..6).filter_map(|position| history.line(position)).collect::<Vec<_>>(), [4, 2, 5, 6, 7, 3]);
}

#[test]
fn ambiguous_files_are_rejected() {
    let first =
        "process,type,f,time\n0,invoke,w,1\n0,ok,w,5\n0,invoke,w,5\n0,ok,w,9\n1,invoke,w,2\n1,ok,w,5\n";
    for (text, expected) in [
        (format!("{first}1,invoke,w,5\n"), "line 7, column 1: the times are too coarse"),
        (format!("{first}1,invoke,w,\n"), "this event has no time"),
        (format!("{first}1,invoke,w,3\n"), "the time of this process goes back"),
        (format!("2,invoke,w,0\n{first}"), "line 1, column 1: expected a header"),
        ("type;f;time\ninvoke;w;1.000".into(), "thousands or decimals"),
        ("// run 1\n{\"type\":\"ok\"}".into(), "not a comment"),
        (r#"[{"type":"ok","f":"w"},]"#.into(), "remove the comma"),
        (format!("{first}#N/A,invoke,w,7\n"), "line 8, column 1: a process must be a number"),
        (
            "{:type :invoke :f :w :key 1 :time 1}\n{:type :ok :f :w :key 2}".into(),
            "line 2, column 1: this completion has the key 2",
        ),
    ] {
        let error = open(&text).map(|history| history.len()).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn values_are_kept_and_assumptions_are_reported() {
    for (text, value, warning) in [
        ("{:type :invoke :f :write :key 1 :value [1 2] :time 1}", "[1,2]", "fields: `key`"),
        ("{:type :invoke :f :cas :key 1 :value [1 2] :time 1}", "[1,[1,2]]", ""),
        (r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"w","value":2,"key":1}"#, "[1,2]", ""),
        (r#"{"type":"invoke","f":"w","ts":4}"#, "null", "`ts` (if it means `time`, rename it)"),
        (r#"{"type":"invoke","f":"w","time":"noon"}"#, "null", "line 1: a `time` that is neither"),
        (r#"{"type":"ok","f":"read"}"#, "null", "without a `value` field"),
        ("type,f,value\nInvoke,w,a;b\n", r#""a;b""#, ""),
        ("type,f,value\ninvoke,w,\"a\nb\"\n", r#""a\nb""#, ""),
        ("process,type,f\n1.0,invoke,w\n", "null", ""),
        ("[INFO] 0\t:invoke\t:w\t1\nc0\t:ok\t:w\t1\n", "1", "line 2: lines that resemble an operation"),
        ("key,type,f\n# 1,invoke,w\n", r##"["# 1",null]"##, ""),
        ("type,f,value\nok,read,NULL\n", "null", "line 2: the value `NULL` is read as null"),
    ] {
        let history = open(text).unwrap();
        assert_eq!(history.event(0).value.to_string(), value, "{text}");
        let warnings = history.warnings().concat();
        assert!(
            warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
            "{text}: {warnings}"
        );
    }
}

#[test]
fn advice_never_names_the_model_that_was_chosen() {
    let rejection = |model: &str, f: &str, value: &str| {
        let history =
            open(format!("{{:type :invoke :f :{f} :value {value}}} {{:type :ok :f :{f} :value {value}}}"))
                .unwrap();
        checkers::registry::linearizable_by_name(model)?
            .understands(&history)
            .err()
            .map(|error| error.problem)
    };
    let models = checkers::registry::MODELS.iter().map(|model| model.name);
    for model in models.flat_map(|name| [name.to_owned(), format!("per-key-{name}")]) {
        for f in ["read", "write", "cas", "acquire", "dequeue"] {
            for value in ["nil", "1", "[1 2]", "[1 2 3]", "[1 [2 3 4]]"] {
                let problem = rejection(&model, f, value).unwrap_or_default();
                assert!(!problem.contains(&format!("choose `{model}`")), "{problem}");
            }
        }
    }
    assert!(rejection("per-key-cas-register", "cas", "[:k 1 2]").unwrap().ends_with("[key, [from, to]]"));
}
