//! Histories as other programs spell them: wide numbers, names, capitals, outcomes and odd fields.

use checkers::formats::{self, Format};
use checkers::{Budget, Checker, EventType, History, Value, Verdict, registry};

use super::{one, over_the_window, read};
use crate::simulate::Random;

fn open(text: &str) -> Result<History, String> {
    let format = formats::detect(text.as_bytes(), "").unwrap_or(Format::Csv);
    formats::read(format, text.as_bytes()).map_err(|error| error.to_string())
}

fn events(text: &str) -> Vec<String> {
    let history = open(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    let shown =
        history.events().map(|it| format!("{} {} {} {}", it.process, it.event_type.as_str(), it.f, it.value));
    shown.collect()
}

fn assert_refused(text: &str, expected: &str) {
    let error = open(text).map(|history| history.len()).expect_err(text);
    assert!(error.contains(expected), "{text}: {error}");
}

#[test]
fn a_wide_number_is_the_same_value_in_every_format_and_notation() {
    let mut random = Random(211);
    for _ in 0..300 {
        let size = match random.below(3) {
            0 => (1_u128 << one(&mut random, &[63, 64])) + u128::from(random.below(3)) - 1,
            1 => u128::from(random.next()) | 1 << 62,
            _ => u128::from(random.next()) << 62 | u128::from(random.next()) | 1 << 62,
        };
        let sign = one(&mut random, &["", "-"]);
        let n = format!("{sign}{size}");
        let expected = n.parse().map_or_else(|_| Value::from(n.as_str()), Value::Int);
        let head = r#""process":0,"type":"invoke","f":"w","value""#;
        let edn = [format!("{n}N"), format!("{n}.00M"), format!("{n}0e-1M"), format!("{sign}0x{size:x}")];
        let edn = edn.into_iter().chain([format!("{sign}{}/2", size * 2), n.clone()]);
        let mut texts: Vec<_> =
            edn.map(|n| (Format::Edn, format!("{{:type :invoke :f :w :value {n}}}"))).collect();
        texts.extend([
            (Format::Json, format!("[{{{head}:{n}}}]")),
            (Format::Jsonl, format!("{{{head}:{n}.0}}")),
            (Format::Jsonl, format!("{{\"index\":0,\"time\":1,{head}:{n}}}\n")),
            (Format::Jsonl, format!("{{\"index\":0,\"time\":1,{head}:{n},\"id\":[\"\\\"\",{n}0]}}\n")),
            (Format::JepsenLog, format!("0\t:invoke\t:w\t{n}")),
            (Format::Csv, format!("type,f,value\ninvoke,w,{n}")),
            (Format::Awdit, format!("w {n} {n}")),
            (Format::Plume, format!("w({n},{n},{n},{n})")),
            (Format::DbcopJson, format!("[[{{\"events\":[[\"w\",{n},{n}]]}}]]")),
            (Format::DbcopText, format!("[x:={n}]")),
        ]);
        for (format, text) in texts {
            let history =
                read(&mut random, format, text.as_bytes()).unwrap_or_else(|it| panic!("{text}: {it}"));
            let value = history.event(0).value.to_value();
            let written = value.as_list().and_then(|steps| Some(steps[0].as_triple()?.2));
            assert_eq!(written.unwrap_or(&value), &expected, "{text}");
        }
    }
}

#[test]
fn long_decimals_and_wide_times_are_not_rounded() {
    let numbers = "1234567890.12345670M 1.50000000000000000M 17000000000000000001.0000000001 1e400M 0.0M";
    assert_eq!(
        events(&format!("{{:type :invoke :f :w :value [{numbers}]}}")),
        [r#"0 invoke w ["1234567890.1234567",1.5,"17000000000000000001.0000000001","1e400",0]"#]
    );
    assert_refused("type,f,value\nok,generate,1.84467E+19", "may have been rounded");
    let [a, b, c, d] = [3, 2, 1, 0].map(|less| u64::MAX - less);
    assert_eq!(
        events(&format!("process,op,value,start,end\n1,read,1,{c},{d}\n0,write,1,{a},{b}"))[1],
        "0 ok write 1"
    );
}

/// Checks operations that follow each other, each given by its function, request and answer.
fn verdict(checker: &dyn Checker, operations: &[(&str, &str, &str)]) -> Verdict {
    let text = operations.iter().map(|(f, request, answer)| {
        format!("{{:type :invoke :process 0 :f :{f} :value {request}}}{{:type :ok :process 0 :f :{f} :value {answer}}}")
    });
    let history = open(&text.collect::<String>().replace('@', "1844674407370955161")).unwrap();
    checker.check(&history, &Budget::default()).verdict
}

#[test]
fn checkers_compare_wide_numbers_exactly_or_reject_them() {
    use checkers::invariants::{Monotonic, UniqueIds};

    let ids = |second| verdict(&UniqueIds, &[("generate", "nil", "@6"), ("generate", "nil", second)]);
    assert_eq!([ids("@7"), ids("@6N")], [Verdict::Valid, Verdict::Invalid]);

    let rows = |first: &str, second: &str| {
        let (one, other) = (format!("{{:val 1 :sts {first}}}"), format!("{{:val 2 :sts {second}}}"));
        let all = format!("[{one} {other}]");
        verdict(&Monotonic::default(), &[("add", "nil", &one), ("add", "nil", &other), ("read", "nil", &all)])
    };
    for (small, large) in [("5", "@6"), ("9999999999999999999", "@6"), ("@6.0000000001M", "@6.000000001M")] {
        assert_eq!([rows(small, large), rows(large, small)], [Verdict::Valid, Verdict::Invalid], "{small}");
    }

    type Operations = &'static [(&'static str, &'static str, &'static str)];
    let cases: [(&str, Operations); 8] = [
        ("versioned-kv", &[("put", "[:k 1]", "{:revision @7}"), ("put", "[:k 2]", "{:revision @6}")]),
        ("lock-safety", &[("acquire", "nil", "@7"), ("release", "nil", "nil"), ("acquire", "nil", "@6")]),
        (
            "kafka",
            &[
                ("send", "[[:send :k 1]]", "[[:send :k [@6 1]]]"),
                ("poll", "[[:poll]]", "[[:poll {:k [[@7 1]]}]]"),
            ],
        ),
        ("bank", &[("read", "nil", "{0 @6}")]),
        ("watch", &[("write", "1", "[@6 1]")]),
        ("counter", &[("add", "@6", "@6"), ("read", "nil", "@6")]),
        ("priority-queue", &[("insert", "@6", "@6"), ("insert", "-@6", "-@6"), ("dequeue", "nil", "-@6")]),
        (
            "kv",
            &[
                ("put", "[:k @6]", "[:k @6]"),
                ("increment", "[:k 1]", "[:k 1]"),
                ("get", "[:k nil]", "[:k @7]"),
            ],
        ),
    ];
    for (name, operations) in cases {
        let checker =
            registry::linearizable_by_name(name).or_else(|| registry::checker_by_name(name)).unwrap();
        assert_eq!(verdict(&*checker, operations), Verdict::Unknown, "{name}");
    }
}

#[test]
fn fields_that_no_checker_reads_may_hold_anything() {
    let mut random = Random(223);
    let deep = "[".repeat(300) + &"]".repeat(300);
    let edn = [
        "{1 2 1 3}",
        "{1}",
        "007",
        "1/0",
        "#'a",
        "#\"\\d+\"",
        "#<A b c>",
        "#a [1x \\) ; ]\n]",
        "\"\\q}\"",
        "'a",
    ];
    let json = [r#"{"a":1,"a":2}"#, "NaN", "-Infinity", r#""\ud800""#, "\"\t\\\"]\"", "[1,]", "{1:2}"];
    for round in 0..300 {
        let is_edn = random.percent(50);
        let odd = one(&mut random, &[if is_edn { &edn[..] } else { &json[..] }, &["1e999", &deep]].concat());
        let field = one(&mut random, &["exception", "error", "evidence", "node", "debug"]);
        let (format, text) = match is_edn {
            true => (
                Format::Edn,
                format!(
                    "{{:value {odd} :type :info :f :kill :process :nemesis}}{{:{field} {odd}, :type :invoke :f :w :value 1}}"
                ),
            ),
            false => (
                Format::Json,
                format!(
                    r#"{{"value":{odd},"type":"info","f":"kill","process":"nemesis"}}{{"{field}":{odd},"type":"invoke","f":"w","value":1}}"#
                ),
            ),
        };
        let padded = if round < 20 { over_the_window(&mut random, &text) } else { text.clone() };
        let history =
            read(&mut random, format, padded.as_bytes()).unwrap_or_else(|it| panic!("{text}: {it}"));
        assert_eq!((history.event(0).value.as_str(), history.event(1).value.as_int()), (Some(odd), Some(1)));
        for checked in [text.replace("nemesis", "0"), text.replace(field, "key")] {
            assert!(read(&mut random, format, checked.as_bytes()).is_err(), "{checked}");
        }
    }
    assert_refused("{:type :invoke :f :w :error [1 }\n{:type :ok :f :w}", "closes a bracket");
}

#[test]
fn clients_may_have_names_and_words_may_have_capitals() {
    let mut random = Random(227);
    for _ in 0..200 {
        let names =
            one(&mut random, &[["bob", "alice"], ["c2", "C2"], ["18446744073709551616", "5000000000"]]);
        let (syntax, mut text) = (random.below(4), String::new());
        let rows = [(0, "invoke", "write"), (1, "invoke", "read"), (1, "ok", "read"), (0, "info", "write")];
        for (index, (client, kind, f)) in rows.into_iter().enumerate() {
            let [kind, f] = [kind, f].map(|word| {
                let capitals = one(&mut random, &[0, 1, word.len()]);
                word[..capitals].to_uppercase() + &word[capitals..]
            });
            let name = names[client];
            let json = format!(r#""process":"{name}","type":"{kind}","f":"{f}","value":1"#);
            text += &match syntax {
                0 => {
                    format!("{}{name},{kind},{f},1\n", if index == 0 { "client,type,op,value\n" } else { "" })
                }
                1 => format!("{{:process {name} :type :{kind} :f :{f} :value 1}}\n"),
                2 => format!("{{{json}}}\n"),
                _ => format!("{{\"index\":{index},\"time\":{index},{json}}}\n"),
            };
        }
        assert_eq!(events(&text), ["0 invoke write 1", "1 invoke read 1", "1 ok read 1", "0 info write 1"]);
        assert!(open(&text).unwrap().warnings()[0].ends_with(&format!("`{}` is 1", names[1])));
    }
    assert_eq!(
        events("0\t:INVOKE\t:CAS\t1\n1\t:invoke\t:Reserve\t1"),
        ["0 invoke cas 1", "1 invoke Reserve 1"]
    );
    assert_refused("process,type,f\nann,invoke,w\nAnn,ok,w", "(process 1 is `Ann`)");
    for (first, second) in [("0", "ann"), ("ann", "0")] {
        assert_refused(
            &format!("process,type,f\n{first},invoke,w\n{second},invoke,w"),
            "give all clients names",
        );
    }
}

#[test]
fn cells_may_hold_json_and_words_for_null() {
    for (cell, expected) in [
        (r#"{"a":5,"b":6}"#, r#"{"a":5,"b":6}"#),
        (r#"{"a": [1, null]}"#, r#"{"a":[1,null]}"#),
        ("[1 None]", "[1,null]"),
        ("{:a 1}", r#"{"a":1}"#),
        ("None", "null"),
        ("\\N", "null"),
        ("\"null\"", "\"null\""),
    ] {
        let text = format!("type,f,value\nok,read,\"{}\"", cell.replace('"', "\"\""));
        assert_eq!(events(&text), [format!("0 ok read {expected}")]);
    }
    assert_eq!(events("op,key,value,start,end\nput,None,1,1,NULL"), [r#"0 invoke put ["None",1]"#]);
    assert_refused("type,f,value\nok,write,None\nok,read,null", "both `null` and the `None` of line 2");
}

#[test]
fn outcome_columns_decide_the_type_of_an_operation() {
    use EventType::{Fail, Info, Ok};
    for (columns, cells, expected) in [
        ("error", "", Ok),
        ("error", "None", Ok),
        ("errno", "0", Ok),
        ("error", "timeout", Info),
        ("Error Message", "disk full", Info),
        ("status", "OK", Ok),
        ("status", "fail", Fail),
        ("status", "failed", Info),
        ("status", "200", Ok),
        ("status", "202", Info),
        ("status", "503", Info),
        ("status,error", "fail,conflict", Fail),
        ("status,error", "fail,timed out", Info),
        ("success", "TRUE", Ok),
        ("success", "0", Info),
        ("result", "ok", Ok),
        ("result", "7", Ok),
        ("result", "false", Info),
        ("result", "ERR no leader", Info),
        ("type,error", "fail,timeout", Fail),
    ] {
        let text = format!("op,value,start,end,{columns}\nwrite,7,1,2,{cells}");
        let history = open(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(history.event(1).event_type, expected, "{text}");
        assert!(!history.warnings().concat().contains("ignore") || cells == "7", "{text}");
    }
    assert_eq!(
        events("process,op,value,result,start,end\n0,enqueue,1,ok,1,2\n0,dequeue,,1,3,4\n0,read,,[],5,6")
            [2..],
        ["0 invoke dequeue null", "0 ok dequeue 1", "0 invoke read null", "0 ok read []"]
    );
    for (rest, expected) in [
        ("status\nwrite,1,1,2,0", "does not say whether"),
        ("result\ncas,[1 2],1,2,0", "does not say whether"),
        ("status\nwrite,1,1,2,\nwrite,1,3,4,ok", "`status` is empty in line 2"),
        ("result\nread,x,1,2,5", "take the answer from `value`"),
        ("result\nread,,1,2,5\nread,,3,4,done", "both answers and words"),
    ] {
        assert_refused(&format!("op,value,start,end,{rest}"), expected);
    }
}

#[test]
fn a_field_that_contradicts_an_ok_is_refused_in_every_format() {
    for (f, name, content, expected) in [
        ("write", "error", "\"timeout\"", Some("set the type")),
        ("write", "error", "\"connection refused\"", Some("set the type")),
        ("write", "outcome", "\"failed\"", Some("set the type")),
        ("write", "status", "500", Some("set the type")),
        ("cas", "success", "false", Some("set the type")),
        ("read", "val", "5", Some("rename it to `value`")),
        ("read", "error", "\"not found\"", None),
        ("read", "status", "404", None),
        ("write", "status", "\"primary\"", None),
        ("write", "success", "true", None),
        ("write", "result", "[1,2]", None),
    ] {
        let json = format!(r#""process":0,"type":"ok","f":"{f}","value":null,"{name}":{content}"#);
        let call = format!(r#"{{"index":0,"time":0,"process":0,"type":"invoke","f":"{f}","value":null}}"#);
        for text in [
            format!("{{:type :ok :f :{f} :value nil :{name} {content} :time 1}}"),
            format!("[{{{json}}}]"),
            format!("{call}\n{{\"index\":1,\"time\":1,{json}}}\n"),
            format!("type;f;{name}\nok;{f};{content}"),
        ] {
            match expected {
                Some(expected) => assert_refused(&text, expected),
                None => assert!(open(&text).is_ok(), "{text}"),
            }
        }
    }
    for answer in ["5", "[1 2]"] {
        assert_refused(
            &format!("{{:type :ok :f :read :value nil :result {answer}}}"),
            "take the answer from",
        );
    }
    assert_eq!(events("{:type :ok :f :read :value 5 :result {:rows 1} :output 5}"), ["0 ok read 5"]);
    assert_refused(
        "{:type :ok :f :write :k 1 :value 1}{:type :ok :f :write :k 2 :value 2}",
        "rename it to `key`",
    );
}

/// Returns the last event of a table whose last column is `column`.
fn last_event(column: &str, rows: &str) -> String {
    events(&format!("process,op,value,start,end,{column}\n{rows}")).pop().unwrap()
}

#[test]
fn a_result_that_was_written_is_an_answer() {
    for word in ["closed", "conflict", "done", "pending", "none", "not found"] {
        for rows in [
            format!("0,write,{word},1,2,ok\n0,read,,3,4,{word}"),
            format!("0,read,,3,4,{word}\n0,write,{word},1,2,ok"),
            format!("0,cas,\"[1,\"\"{word}\"\"]\",1,2,ok\n0,read,,3,4,{word}"),
            format!("0,read,{word},3,4,{word}"),
            format!("0,write,{word},1,2,{word}"),
        ] {
            let last = last_event("result", &rows);
            assert!(last.starts_with("0 ok ") && last.ends_with(&format!("\"{word}\"")), "{rows}: {last}");
        }
    }
    assert_eq!(last_event("result", "0,write,open,1,2,ok\n0,read,,3,4,timeout"), "0 info read null");
    for rows in [
        "write,closed,1,2,ok\nwrite,open,3,4,closed",
        "write,open,1,2,ok\nwrite,conflict,3,4,conflict",
        "write,open,1,2,ok\nread,,3,4,closed",
    ] {
        assert_refused(&format!("op,value,start,end,result\n{rows}"), "add a column `type`");
    }
}

#[test]
fn a_read_that_finds_no_key_succeeds() {
    for column in ["error", "status", "result"] {
        for text in ["key not found", "Not Found", "NoSuchKey"] {
            assert_eq!(last_event(column, &format!("0,read,,1,2,{text}")), "0 ok read null");
        }
        assert_refused(&format!("op,value,start,end,{column}\nread,,1,2,host not found"), "does not say");
    }
    assert_eq!(last_event("error", "0,write,1,1,2,key not found"), "0 info write 1");
    assert_refused("op,value,start,end,error\nread,0,1,2,key not found", "does not say");
    assert_refused("op,value,start,end,status,error\nread,,1,2,500,key not found", "does not say");
}

#[test]
fn a_result_beside_the_answer_is_a_detail() {
    let read = |request: &str, answer: &str, result: &str| {
        format!(
            "{{:process 0 :type :invoke :f :read :value {request}}}\n\
             {{:process 0 :type :ok :f :read :value {answer} :result {result}}}\n"
        )
    };
    for result in ["\"200 OK\"", "200", "true"] {
        assert_eq!(events(&(read("nil", "1", result) + &read("nil", "nil", result))).len(), 4);
    }
    assert_eq!(events(&read("nil", "1", "\"cached\"")).len(), 2);
    assert_refused(&read("1", "1", "200"), "take the answer from");
    assert_refused(&(read("nil", "1", "1") + &read("nil", "nil", "5")), "take the answer from");
}
