//! The name that another tool gives a fault never changes a verdict.

use serde_json::{Value as Json, json};

use crate::program::{TestDir, finish, stormglass};

const FORMATS: &str = include_str!("../../../../results/FORMATS.md");

/// Returns the names of the nemesis events that the manual reserves.
fn reserved_names() -> Vec<&'static str> {
    let (_, section) = FORMATS.split_once("## Other nemesis events").unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with("## ")).filter(|it| it.starts_with("| `"));
    let cells = rows.skip(1).filter_map(|row| row.split('|').nth(1));
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

/// A write of 1, the nemesis events, and a read that returns `read`.
fn events(nemesis: &[(&str, Json)], read: &Json) -> Vec<(Json, &'static str, String, Json)> {
    let client = |process: u32, kind, f: &str, value| (json!(process), kind, f.to_owned(), value);
    let mut events = vec![client(0, "invoke", "write", json!(1)), client(0, "ok", "write", json!(1))];
    events
        .extend(nemesis.iter().map(|(f, value)| (json!("nemesis"), "info", (*f).to_owned(), value.clone())));
    events.extend([client(1, "invoke", "read", Json::Null), client(1, "ok", "read", read.clone())]);
    events
}

fn edn(value: &Json) -> String {
    match value {
        Json::Null => "nil".to_owned(),
        Json::Object(fields) => {
            let fields: Vec<String> =
                fields.iter().map(|(name, it)| format!(":{name} {}", edn(it))).collect();
            format!("{{{}}}", fields.join(" "))
        }
        other => other.to_string(),
    }
}

fn file(format: &str, nemesis: &[(&str, Json)], read: &Json) -> String {
    let line = |(time, (process, kind, f, value)): (usize, (Json, &str, String, Json))| {
        let keyword = process.as_str().map_or(process.to_string(), |name| format!(":{name}"));
        match format {
            "edn" => {
                format!("{{:time {time} :process {keyword} :type :{kind} :f :{f} :value {}}}\n", edn(&value))
            }
            "jepsen-log" => format!("INFO  jepsen.util - {keyword}\t:{kind}\t:{f}\t{}\n", edn(&value)),
            "csv" => {
                let cell = value.to_string().replace('"', "\"\"");
                format!("{time},{},{kind},{f},\"{cell}\"\n", keyword.trim_start_matches(':'))
            }
            _ => format!(
                "{}\n",
                json!({"time": time, "process": process, "type": kind, "f": f, "value": value})
            ),
        }
    };
    let head = if format == "csv" { "time,process,type,f,value\n" } else { "" };
    head.to_owned() + &events(nemesis, read).into_iter().enumerate().map(line).collect::<String>()
}

#[track_caller]
fn check(format: &str, text: &str, code: i32) -> Json {
    let dir = TestDir::new();
    let path = dir.file("history", text);
    finish(stormglass(["check", &path, "--format", format, "--model", "register", "--json"]))
        .with_code(code)
        .json()
}

#[test]
fn reserved_names_change_no_verdict_in_any_format() {
    let names = reserved_names();
    assert!(names.len() > 25 && names.contains(&"eviction"), "{names:?}");
    // The last values have the fields of our own events.
    let values = [
        Json::Null,
        json!(["n2"]),
        json!("load"),
        json!({"node": "n1", "nodes": ["n1"], "server": "n1", "status": "killed", "reason": "a", "recovered": false}),
        json!({"n1": {"digest": "7"}, "n2": {"digest": "8"}}),
        json!({"text": "two values", "invariant": "term", "nodes": ["n1", "n2"], "time": 1}),
        json!({"action": "install", "id": 1}),
    ];
    let nemesis: Vec<(&str, Json)> =
        names.iter().flat_map(|name| values.iter().map(|value| (*name, value.clone()))).collect();
    for format in ["edn", "json", "jsonl", "csv", "jepsen-log"] {
        let valid = check(format, &file(format, &nemesis, &json!(1)), 0);
        assert_eq!(valid["failures"].as_array().map_or(0, Vec::len), 0, "{format}");
        let stale = check(format, &file(format, &nemesis, &Json::Null), 1);
        assert_eq!(stale["failures"].as_array().map(Vec::len), Some(1), "{format}");
    }
}

#[test]
fn the_same_names_count_in_the_history_of_a_run() {
    let load = ("phase", json!({"phase": "load"}));
    let crash = ("crash", json!({"node": "n1", "status": "exit code 1"}));
    let eviction = ("eviction", json!({"server": "n1", "keys": 3}));
    let evicted = check("jsonl", &file("jsonl", &[load.clone(), eviction], &Json::Null), 2);
    assert!(evicted["reason"].as_str().unwrap().contains("n1 evicted keys"), "{evicted}");
    let crashed = check("jsonl", &file("jsonl", &[load, crash], &json!(1)), 2);
    assert!(crashed["reason"].as_str().unwrap().contains("n1"), "{crashed}");
}
